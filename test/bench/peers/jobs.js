// jobs.js - the benchmark's clients in Node.js. One process serves all turns, because Node.js is slow until it is warm.
//
// Each line of the standard input gets one line as its answer:
//   PORT COUNT jobs    runs this many jobs of BullMQ. The answer has the rate, and the 99th percentile in milliseconds.
//                      With several ports, separated by commas, the adders take them in turn, and each has a worker.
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

async function open(ports) {
    const connections = ports.split(',').map(port => ({host: '127.0.0.1', port: Number(port)}));
    const queues = connections.map(connection => new Queue('bench', {connection}));
    const workers = Array.from({length: Math.max(WORKERS, connections.length)}, (_, i) =>
        new Worker('bench', async () => 1, {connection: connections[i % connections.length], concurrency: CONCURRENCY}));
    await Promise.all([...queues, ...workers].map(client => client.waitUntilReady()));
    servers.set(ports, {queues, workers});
}

async function run({queues, workers}, count) {
    const times = [], began = performance.now();
    const completed = new Promise(resolve => workers.forEach(worker => worker.on('completed', job => {
        if (times.push(performance.now() - job.data.added) === count)
            resolve();
    })));
    let left = count;
    await Promise.all(Array.from({length: ADDERS}, async (_, i) => {
        const queue = queues[i % queues.length];
        while (left-- > 0)
            await queue.add('job', {text: TEXT, added: performance.now()}, {removeOnComplete: true});
    }));
    await completed;
    workers.forEach(worker => worker.removeAllListeners('completed'));
    return figures(times, began);
}

async function answer(line) {
    if (line === 'close') {
        const clients = [...servers.values()].flatMap(({queues, workers}) => [...queues, ...workers]);
        servers.clear();
        await Promise.all(clients.map(client => client.close()));
        return 'closed';
    }
    const [ports, count, kind] = line.split(' ');
    if (kind === 'mixed')
        return mix(Number(ports), Number(count));
    if (!servers.has(ports))
        await open(ports);
    return run(servers.get(ports), Number(count));
}

(async () => {
    for await (const line of readline.createInterface({input: process.stdin}))
        console.log(await answer(line));
    process.exit(0);
})();
