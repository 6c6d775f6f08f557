// team.js FOLDER URL ROLE - a team's BullMQ application, for ../teams.py. FOLDER has node_modules.
//
// "fill" adds large jobs until one is rejected, and prints how many it has added. "drain" does all waiting jobs.
// "steady" adds and does jobs until its standard input closes, and prints how many. Any other error ends the process.
'use strict';

const path = require('path');

const [folder, url, role] = process.argv.slice(2);
const { Queue, Worker } = require(path.resolve(folder, 'node_modules', 'bullmq'));

const queue = new Queue('jobs', { connection: { url }, defaultJobOptions: { removeOnComplete: true } });

function fail(error) {
    console.error(error);
    process.exit(1);
}

async function fill() {
    for (let count = 0; ; count++) {
        try {
            await queue.add('large', 'v'.repeat(10000));
        } catch (error) {
            if (!/OOM/.test(error.message)) throw error;
            return count;
        }
    }
}

async function work(isDone, add) {
    let count = 0;
    const worker = new Worker('jobs', async () => {}, { connection: { url } });
    worker.on('error', fail).on('failed', (_, error) => fail(error)).on('completed', () => count++);
    while (!isDone() || await queue.getJobCountByTypes('waiting', 'active') > 0) {
        await add();
        await new Promise((resolve) => setTimeout(resolve, 10));
    }
    await worker.close();
    return count;
}

let hasEnded = false;
process.stdin.on('end', () => { hasEnded = true; }).resume();
queue.on('error', fail);
const roles = {
    fill,
    drain: () => work(() => true, () => {}),
    steady: () => work(() => hasEnded, () => hasEnded || queue.add('small', {})),
};
roles[role]().then((count) => {
    console.log(count);
    process.exit(0);
}, fail);
