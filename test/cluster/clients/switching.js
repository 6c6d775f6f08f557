// switching.js PORT old|new - an application of BullMQ before and after a switch of servers, for ../moving.py.
//
// A worker prints "run ID" whenever it begins a job. The old application adds a batch of jobs for each line of its
// input, and prints "ready" when they are in the states of STATES. The new one does the jobs of the batches "early" and
// "late".
'use strict';

const assert = require('assert');
const path = require('path');
const readline = require('readline');
const { setTimeout: pause } = require('timers/promises');

const load = require('module').createRequire(path.resolve(process.env.CLIENTS, 'package.json'));
const { FlowProducer, Queue, Worker } = load('bullmq');

const HOUR_MS = 3600000; // for all that must not happen by itself, however slow the machine is
const WAIT_MS = 20000;

// The queue of each kind of job, its state at the switch, and its options. The old workers serve only "busy" and "ticks".
const STATES = {
    completed: ['busy', 'completed'],
    retried: ['busy', 'completed', { attempts: 2 }],
    failed: ['busy', 'failed'],
    backoff: ['busy', 'delayed', { attempts: 2, backoff: HOUR_MS }],
    active: ['busy', 'active'],
    waiting: ['idle', 'waiting'],
    prioritized: ['idle', 'prioritized', { priority: 5 }],
    delayed: ['idle', 'delayed', { delay: 300 }],
    paused: ['paused', 'waiting'],
    parent: ['busy', 'waiting-children'],
    child1: ['busy', 'completed'],
    child2: ['idle', 'waiting'],
};
const KINDS = Object.keys(STATES);

const [port, role] = process.argv.slice(2);
const connection = { host: '127.0.0.1', port: Number(port) };
const queues = Object.fromEntries(['busy', 'idle', 'paused', 'ticks'].map((name) => [name, new Queue(name, { connection })]));
const queueOf = (kind) => queues[STATES[kind][0]];
let ticks = 0;

async function until(what, holds) {
    for (const deadline = Date.now() + WAIT_MS; !(await holds()); await pause(10))
        assert(Date.now() < deadline, `waited in vain for ${what}`);
}

const untilState = (kind, id, state) => until(id, async () => (await queueOf(kind).getJobState(id)) === state);

async function work(job) {
    console.log(`run ${job.id}`);
    ticks += job.name === 'tick';
    if (['retried', 'failed', 'backoff'].includes(job.name) && job.attemptsMade === 0)
        throw new Error('the first attempt fails');
    if (job.name === 'active' && role === 'old')
        await new Promise(() => {});
    if (job.name === 'parent')
        assert.deepStrictEqual(Object.values(await job.getChildrenValues()).sort(), ['child1', 'child2']);
    return job.name;
}

const serve = (name) => new Worker(name, work, { connection, concurrency: 4, lockDuration: HOUR_MS, stalledInterval: 100 });

async function tickTwice() {
    const wanted = ticks + 2;
    await until('the repeated job', () => ticks >= wanted);
}

async function runOld() {
    const flows = new FlowProducer({ connection });
    const ticker = serve('ticks');
    serve('busy');
    await queues.paused.pause();
    await queues.ticks.upsertJobScheduler('clock', { every: 50 }, { name: 'tick' });
    for await (const batch of readline.createInterface(process.stdin)) {
        const job = (name) => ({ name, queueName: STATES[name][0], opts: { jobId: `${batch}-${name}`, ...STATES[name][2] } });
        for (const kind of KINDS.slice(0, KINDS.indexOf('parent')))
            await queueOf(kind).add(kind, {}, job(kind).opts);
        await flows.add({ ...job('parent'), children: [job('child1'), job('child2')] });
        for (const kind of KINDS)
            await untilState(kind, `${batch}-${kind}`, STATES[kind][1]);
        await until('the first attempt', async () => (await queues.busy.getJob(`${batch}-backoff`)).attemptsMade === 1);
        await untilState('backoff', `${batch}-backoff`, STATES.backoff[1]);
        await tickTwice();
        console.log('ready');
    }
    await ticker.close(); // the other worker dies with the process, and leaves its locks
}

async function runNew() {
    const jobs = ['early', 'late'].flatMap((batch) => KINDS.map((kind) => [kind, `${batch}-${kind}`]));
    for (const [kind, id] of jobs)
        assert.strictEqual(await queueOf(kind).getJobState(id), STATES[kind][1], id);
    assert(await queues.paused.isPaused());
    const redis = new (load('ioredis'))(connection);
    for (const [, id] of jobs.filter(([kind]) => kind === 'active')) {
        const lock = `bull:busy:${id}:lock`;
        const left = await redis.pttl(lock);
        assert(left > HOUR_MS / 2 && left < 2 * HOUR_MS, `${lock} expires in ${left} ms`);
        await redis.pexpire(lock, 1); // the hour is over
    }
    await queues.busy.promoteJobs();
    await queues.busy.retryJobs();
    Object.keys(queues).forEach(serve);
    await queues.paused.resume();
    for (const [kind, id] of jobs)
        await untilState(kind, id, 'completed');
    await tickTwice();
}

(role === 'old' ? runOld : runNew)().then(() => process.stdout.write('', () => process.exit()));
