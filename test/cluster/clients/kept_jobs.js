// kept_jobs.js PORT [KEPT] - adds a job to a queue of BullMQ, and completes it. The worker keeps only KEPT completed
// jobs, or else all. Any error ends the program with status 1.
'use strict';

const path = require('path');

const { Queue, Worker } = require('module').createRequire(path.resolve(process.env.CLIENTS, 'package.json'))('bullmq');

const [port, count] = process.argv.slice(2).map(Number);
const connection = { host: '127.0.0.1', port };

// A script runs again if its leader dies before the commit. On a busy machine, the first run can outlast the default
// lock of 30 seconds, and the second run then rightly finds no lock.
const lockDuration = 600000;

function fail(error) {
    console.error(error);
    process.exit(1);
}

new Queue('jobs', { connection }).on('error', fail).add('job', { to: 'somebody@example.com' }).catch(fail);
new Worker('jobs', async () => {}, { connection, lockDuration, removeOnComplete: count && { count } })
    .on('error', fail)
    .on('completed', () => process.exit(0));
