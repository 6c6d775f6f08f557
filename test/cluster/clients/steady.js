// steady.js FOLDER URL... - a BullMQ producer and worker at each URL, for ../restarts.py. FOLDER has node_modules.
//
// They add and do jobs until standard input closes. Then the process prints how many were added, and how many ran.
'use strict';

const path = require('path');

const [folder, ...urls] = process.argv.slice(2);
const { Queue, Worker } = require(path.resolve(folder, 'node_modules', 'bullmq'));

const runs = [];
let added = 0;
let hasEnded = false;

async function work(url) {
    const queue = new Queue('jobs', { connection: { url } }).on('error', () => {});
    const worker = new Worker('jobs', async (job) => runs.push(job.name), { connection: { url } });
    worker.on('error', () => {}); // a node that restarts refuses connections for a moment
    while (!hasEnded || await queue.getJobCountByTypes('waiting', 'active') > 0) {
        if (!hasEnded) await queue.add(String(added++), {});
        await new Promise((resolve) => setTimeout(resolve, 5));
    }
    await worker.close();
}

process.stdin.on('end', () => { hasEnded = true; }).resume();
Promise.all(urls.map(work)).then(() => {
    console.log(JSON.stringify({ added, runs: runs.length, distinct: new Set(runs).size }));
    process.exit(0);
});
