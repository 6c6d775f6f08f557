// jobs.js - the benchmark's clients of BullMQ. One process serves all turns, because Node.js is slow until it is warm.
//
// Each line of the standard input gets one line as its answer:
//   PORT COUNT   runs this many jobs. The answer has the jobs per second, and the 99th percentile in milliseconds.
//   close        closes all connections.
'use strict';
const {Queue, Worker} = require('bullmq');
const {performance} = require('perf_hooks');
const readline = require('readline');

const ADDERS = 20, WORKERS = 2, CONCURRENCY = 20, TEXT = 'x'.repeat(256);
const servers = new Map();

async function open(port) {
    const connection = {host: '127.0.0.1', port};
    const queue = new Queue('bench', {connection});
    const workers = Array.from({length: WORKERS},
        () => new Worker('bench', async () => 1, {connection, concurrency: CONCURRENCY}));
    await Promise.all([queue, ...workers].map(client => client.waitUntilReady()));
    servers.set(port, {queue, workers});
}

async function run({queue, workers}, count) {
    const times = [], began = performance.now();
    const completed = new Promise(resolve => workers.forEach(worker => worker.on('completed', job => {
        if (times.push(performance.now() - job.data.added) === count)
            resolve();
    })));
    let left = count;
    await Promise.all(Array.from({length: ADDERS}, async () => {
        while (left-- > 0)
            await queue.add('job', {text: TEXT, added: performance.now()}, {removeOnComplete: true});
    }));
    await completed;
    const seconds = (performance.now() - began) / 1000;
    workers.forEach(worker => worker.removeAllListeners('completed'));
    return `${count / seconds} ${times.sort((a, b) => a - b)[Math.floor(count * 0.99)]}`;
}

async function answer(line) {
    if (line === 'close') {
        const clients = [...servers.values()].flatMap(({queue, workers}) => [queue, ...workers]);
        servers.clear();
        await Promise.all(clients.map(client => client.close()));
        return 'closed';
    }
    const [port, count] = line.split(' ').map(Number);
    if (!servers.has(port))
        await open(port);
    return run(servers.get(port), count);
}

(async () => {
    for await (const line of readline.createInterface({input: process.stdin}))
        console.log(await answer(line));
    process.exit(0);
})();
