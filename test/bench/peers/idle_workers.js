// idle_workers.js - a worker of BullMQ with its default options at each port of the arguments. They never get a job.
// The process ends with its standard input.
'use strict';
const {Worker} = require('bullmq');

const workers = process.argv.slice(2).map(
    port => new Worker('idle', async () => 1, {connection: {host: '127.0.0.1', port: Number(port)}}));
Promise.all(workers.map(worker => worker.waitUntilReady())).then(() => console.log('ready'));
process.stdin.on('end', () => process.exit(0)).resume();
