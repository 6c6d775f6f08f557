// workers.js PORT... - starts a worker of BullMQ at each port, and ends when a queue at each port counts all of them.
'use strict';

const path = require('path');
const { setTimeout: pause } = require('timers/promises');

const load = require('module').createRequire(path.resolve(process.env.CLIENTS, 'package.json'));
const { Queue, Worker } = load('bullmq');

async function main() {
    const options = process.argv.slice(2).map((port) => ({ connection: { host: '127.0.0.1', port: Number(port) } }));
    const workers = options.map((each) => new Worker('counted', async () => {}, each));
    for (const queue of options.map((each) => new Queue('counted', each))) {
        while ((await queue.getWorkers()).length !== workers.length)
            await pause(20);
    }
    process.exit(0);
}

main();
