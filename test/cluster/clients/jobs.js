// jobs.js LIBRARY PORT ROLE - sends or does jobs with a library for Node.js, as ../libraries_test.c describes.
'use strict';

const assert = require('assert');
const path = require('path');
const readline = require('readline');
const { setTimeout: pause } = require('timers/promises');

const CONCURRENCY = 20;
const STALL_MS = 1000; // the libraries would wait up to 30 seconds until they hand out an abandoned job again
const STALLS = { lockDuration: 2 * STALL_MS, stalledInterval: STALL_MS, maxStalledCount: 1000 };
const RETRY_MS = 100;

const [library, port, role] = process.argv.slice(2);
const isWorker = role === 'worker';
const load = (name) => require('module').createRequire(path.resolve(process.env.CLIENTS, 'package.json'))(name);
const address = { host: '127.0.0.1', port: Number(port) };
const report = (error) => console.error(error.message);
const connect = () => new (load('ioredis-5'))(address).on('error', report);
const work = async ({ data }) => console.log(`done ${data.number}`);

// Each function prepares a library, starts the work if this is the worker, and returns a function that sends one job.
const LIBRARIES = {
    'bullmq': ({ Queue, Worker }) => {
        const options = { connection: address, concurrency: CONCURRENCY, runRetryDelay: RETRY_MS, ...STALLS };
        const queue = isWorker ? new Worker('jobs', work, options) : new Queue('jobs', { connection: address });
        queue.on('error', report);
        return (number) => queue.add('job', { number }, { jobId: `job${number}` });
    },
    'bull': (Queue) => {
        const queue = new Queue('jobs', { redis: address, settings: { retryProcessDelay: RETRY_MS, ...STALLS } });
        queue.on('error', report);
        if (isWorker)
            queue.process(CONCURRENCY, work);
        return (number) => queue.add({ number }, { jobId: `job${number}` });
    },
    'bee-queue': async (Queue) => {
        const redis = { ...address, retry_strategy: () => RETRY_MS };
        const options = { redis, isWorker, getEvents: !isWorker, stallInterval: STALL_MS };
        const open = () => new Queue('jobs', options).on('error', report).ready();
        for (let i = 0; isWorker && i < CONCURRENCY; i++) // one queue fetches only one job at a time
            (await open()).process(work).checkStalledJobs(STALL_MS).catch(report);
        const queue = await open();
        return (number) => queue.createJob({ number }).setId(`job${number}`).save();
    },
    '@socket.io/redis-adapter': async ({ createAdapter }) => {
        // The adapter ignores the result of PUBLISH, so an error would end the process as an unhandled rejection.
        let published;
        const publisher = connect();
        publisher.publish = (...words) => (published = publisher.call('publish', ...words));
        const subscriber = connect();
        const adapter = createAdapter(publisher, subscriber, { requestsTimeout: 60000 });
        const io = new (load('socket.io').Server)({ adapter });
        io.on('job', work).on('role', (answer) => answer(role));
        await subscriber.ping();
        if (!isWorker) // the adapter waits for as many answers as PUBSUB NUMSUB has counted
            assert.deepStrictEqual(await io.serverSideEmitWithAck('role'), ['worker']);
        return (number) => {
            io.serverSideEmit('job', { data: { number } });
            return published;
        };
    },
    // Imitates the indexed sessions of Spring Session, which Debian does not have. A job is a session. It is done when
    // the worker has heard of the expiry of its marker, and has read its hash.
    'ioredis-5': async () => {
        const client = connect();
        if (isWorker) {
            await client.config('SET', 'notify-keyspace-events', 'Egx');
            await connect().on('message', async (_, marker) => {
                work({ data: await client.hgetall(marker.replace('expires:', '')) });
                client.srem('expirations', marker).catch(report);
            }).subscribe('__keyevent@0__:expired');
        }
        return async (number) => {
            const [session, marker] = [`sessions:${number}`, `sessions:expires:${number}`];
            await client.hmset(session, { number, creationTime: Date.now() });
            await Promise.all([client.sadd('expirations', marker), client.append(marker, ''),
                client.pexpire(marker, 50), client.expire(session, 3600), client.publish(`created:${number}`, '')]);
        };
    },
};

async function insist(send, number) {
    for (;; await pause(RETRY_MS)) {
        console.log(`sending ${number}`);
        try {
            return await send(number);
        } catch (error) {
            report(error);
        }
    }
}

async function main() {
    const send = await LIBRARIES[library](load(library));
    console.log('ready');
    for await (const line of readline.createInterface(process.stdin))
        await Promise.all(line.split(' ').map((number) => insist(send, number)));
    process.stdout.write('', () => process.exit());
}

main();
