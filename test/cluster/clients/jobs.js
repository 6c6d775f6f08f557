// jobs.js LIBRARY PORT ROLE NODES - sends or does jobs with a library for Node.js, as ../libraries_test.c describes.
// ../lib/applications.py describes what differs if NODES is "restart".
'use strict';

const assert = require('assert');
const path = require('path');
const readline = require('readline');
const { setTimeout: pause } = require('timers/promises');

const CONCURRENCY = 20;
const FLOW_SIZE = 4; // a parent and its children
const RETRY_MS = 100;
const DELAY_MS = 300; // of a scheduled or a retried job
const STALL_MS = 1000; // the libraries would wait up to 30 seconds until they hand out an abandoned job again
const STALLS = { lockDuration: 2 * STALL_MS, stalledInterval: STALL_MS, maxStalledCount: 1000 };

const [library, port, role, nodes] = process.argv.slice(2);
const isWorker = role === 'worker';
const nodeDies = nodes === 'die';
const load = (name) => require('module').createRequire(path.resolve(process.env.CLIENTS, 'package.json'))(name);
const address = { host: '127.0.0.1', port: Number(port) };
const report = (error) => console.error(error.message);
const connect = () => new (load('ioredis'))(address).on('error', report);
const work = async ({ data }) => console.log(`done ${data.number}`);

// A library keeps its default settings, unless the client's own node dies.
const ifNodeDies = (settings) => (nodeDies ? settings : {});

let finish = async () => {}; // runs when the input has ended

// Jobs come in fives: the parent of a flow, its three children, and one job that stands alone.
function bullmqWithFlows({ FlowProducer, Queue, Worker }) {
    const options = { connection: address };
    const queue = new Queue('jobs', options).on('error', report);
    const place = (number) => number % (FLOW_SIZE + 1);
    const childrenOf = (number) => Array.from({ length: FLOW_SIZE - 1 }, (_, i) => number + 1 + i);
    if (!isWorker) {
        const flows = new FlowProducer(options).on('error', report);
        const job = (number) => ({ name: 'job', queueName: 'jobs', data: { number } });
        return async (number) => {
            if (place(number) === 0)
                await flows.add({ ...job(number), children: childrenOf(number).map(job) });
            else if (place(number) === FLOW_SIZE)
                await queue.add('job', { number });
        };
    }
    let jobs = 0;
    const worker = new Worker('jobs', async (job) => {
        const { number } = job.data;
        if (place(number) === 0)
            assert.deepStrictEqual(new Set(Object.values(await job.getChildrenValues())), new Set(childrenOf(number)));
        jobs++;
        await work(job);
        return number;
    }, { ...options, concurrency: CONCURRENCY });
    worker.on('error', report).on('failed', (_, error) => report(error));
    finish = async () => {
        await worker.close();
        const counts = Object.entries(await queue.getJobCounts()).filter(([, count]) => count > 0);
        assert.deepStrictEqual(counts, [['completed', jobs]]);
    };
}

function bullmqThroughRestarts({ Queue, Worker }) {
    const lines = process.env.CONNECT;
    const connection = lines ? new Function('require', `${lines}; return connection`)(require) : address;
    const options = { connection, concurrency: CONCURRENCY };
    const kinds = { plain: {}, scheduled: { delay: DELAY_MS }, retried: { attempts: 2, backoff: DELAY_MS } };
    const attempt = async (job) => {
        if (job.name !== 'retried' || job.failedReason)
            return work(job);
        console.log(`raised ${job.data.number}`);
        throw new Error('the first attempt fails');
    };
    const queue = isWorker ? new Worker('jobs', attempt, options) : new Queue('jobs', { connection });
    queue.on('error', report);
    return async (number, kind) => {
        try {
            await queue.add(kind, { number }, kinds[kind]);
            console.log(`sent ${number}`);
        } catch (error) {
            report(error);
            console.log(`failed ${number}`);
        }
    };
}

// Each function prepares a library, starts the work if this is the worker, and returns a function that sends one job.
const LIBRARIES = {
    'bullmq': (bullmq) => {
        if (nodes === 'restart')
            return bullmqThroughRestarts(bullmq);
        if (!nodeDies)
            return bullmqWithFlows(bullmq);
        const { Queue, Worker } = bullmq;
        const options = { connection: address, concurrency: CONCURRENCY, runRetryDelay: RETRY_MS, ...STALLS };
        const queue = isWorker ? new Worker('jobs', work, options) : new Queue('jobs', { connection: address });
        queue.on('error', report);
        return (number) => queue.add('job', { number }, { jobId: `job${number}` });
    },
    'bull': (Queue) => {
        const settings = ifNodeDies({ retryProcessDelay: RETRY_MS, ...STALLS });
        const queue = new Queue('jobs', { redis: address, settings }).on('error', report);
        if (isWorker)
            queue.process(CONCURRENCY, work);
        return (number) => queue.add({ number }, ifNodeDies({ jobId: `job${number}` }));
    },
    'bee-queue': async (Queue) => {
        const redis = { ...address, ...ifNodeDies({ retry_strategy: () => RETRY_MS }) };
        const options = { redis, isWorker, getEvents: !isWorker, ...ifNodeDies({ stallInterval: STALL_MS }) };
        const open = () => new Queue('jobs', options).on('error', report).ready();
        for (let i = 0; isWorker && i < CONCURRENCY; i++) // one queue fetches only one job at a time
            (await open()).process(work).checkStalledJobs(STALL_MS).catch(report);
        const queue = await open();
        return (number) => queue.createJob({ number }).setId(`job${number}`).save();
    },
    '@socket.io/redis-adapter': async ({ createAdapter }) => {
        const subscriber = connect();
        const adapter = createAdapter(connect(), subscriber);
        const io = new (load('socket.io').Server)({ adapter });
        io.on('job', work).on('role', (answer) => answer(role));
        await subscriber.ping();
        if (!isWorker) // the adapter waits for as many answers as PUBSUB NUMSUB has counted
            assert.deepStrictEqual(await io.serverSideEmitWithAck('role'), ['worker']);
        return (number) => io.serverSideEmit('job', { data: { number } });
    },
    // Imitates the indexed sessions of Spring Session, which Debian does not have. A job is a session. It is done when
    // the worker has heard of the expiry of its marker, and has read its hash.
    'ioredis': async () => {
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

// Sends a job again after an error, which the death of the client's own node can cause.
async function insist(send, number) {
    for (;; await pause(RETRY_MS)) {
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
    for await (const line of readline.createInterface(process.stdin)) {
        const words = line.split(' ');
        if (nodes === 'restart')
            await send(...words);
        else
            await Promise.all(words.map(Number).map((n) => (nodeDies ? insist(send, n) : send(n))));
    }
    await finish();
    process.stdout.write('', () => process.exit());
}

main();
