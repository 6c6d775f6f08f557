// jobs.js - the benchmark's clients in Node.js. One process serves all turns, because Node.js is slow until it is warm.
//
// Each line of the standard input gets one line as its answer:
//   PORT COUNT jobs    runs this many jobs of BullMQ. The answer has the rate, and the 99th percentile in milliseconds.
//   PORT COUNT mixed   does the same for calls that share one connection of ioredis.
//   close              closes all connections.
'use strict';
const {Queue, Worker} = require('bullmq');
const Redis = require('ioredis');
const {performance} = require('perf_hooks');
const readline = require('readline');

const ADDERS = 20, WORKERS = 2, CONCURRENCY = 20, CALLERS = 50, KEYS = 10000, TEXT = 'x'.repeat(256);
const servers = new Map();

function figures(times, began) {
    const seconds = (performance.now() - began) / 1000;
    return `${times.length / seconds} ${times.sort((a, b) => a - b)[Math.floor(times.length * 0.99)]}`;
}

function call(client) {
    const kind = Math.random(), number = String(Math.floor(Math.random() * KEYS)).padStart(12, '0');
    if (kind < 0.8)
        return client.get(`key:${number}`);
    if (kind < 0.9)
        return client.multi().set(`key:${number}`, TEXT).incr(`version:${number}`).exec();
    return client.count(`counter:${number}`);
}

async function mix(port, count) {
    const client = new Redis(port, '127.0.0.1');
    client.defineCommand('count', {numberOfKeys: 1, lua: "return redis.call('incr', KEYS[1])"});
    await client.ping();
    const times = [], began = performance.now();
    let left = count;
    await Promise.all(Array.from({length: CALLERS}, async () => {
        while (left-- > 0) {
            const sent = performance.now();
            await call(client);
            times.push(performance.now() - sent);
        }
    }));
    client.disconnect();
    return figures(times, began);
}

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
    workers.forEach(worker => worker.removeAllListeners('completed'));
    return figures(times, began);
}

async function answer(line) {
    if (line === 'close') {
        const clients = [...servers.values()].flatMap(({queue, workers}) => [queue, ...workers]);
        servers.clear();
        await Promise.all(clients.map(client => client.close()));
        return 'closed';
    }
    const [port, count] = line.split(' ').map(Number);
    if (line.endsWith('mixed'))
        return mix(port, count);
    if (!servers.has(port))
        await open(port);
    return run(servers.get(port), count);
}

(async () => {
    for await (const line of readline.createInterface({input: process.stdin}))
        console.log(await answer(line));
    process.exit(0);
})();
