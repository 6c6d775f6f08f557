// worker.js LIBRARY PORT WITNESS - takes a lock or counts with a library for Node.js, as ../libraries_test.c describes.
'use strict';

const assert = require('assert');
const fs = require('fs');
const path = require('path');
const { setTimeout: pause } = require('timers/promises');

const LEASE_MS = 3000;
const TRUSTED_MS = 2000;
const LIMIT = 30;

const [library, port, witness] = process.argv.slice(2);
const load = (name) => require('module').createRequire(path.resolve(process.env.CLIENTS, 'package.json'))(name);
const Redis = load('ioredis-5');
const guard = { password: process.env.REDISCLI_AUTH, tls: { ca: fs.readFileSync(process.env.SSL_CERT_FILE) } };

// Ends the program unless the other holder, or a lock that has expired, explains the error.
function report(error) {
    if (!/^(Lock|ResourceLocked|Execution)Error$/.test(error.name)) {
        console.error(error);
        process.exit(1);
    }
}

const client = new Redis({ host: '127.0.0.1', port: Number(port), ...guard });
client.on('error', report).on('reconnecting', () => report(new Error('the connection broke')));

async function hold(began, work) {
    const token = await client.incr('token');
    fs.appendFileSync(witness, `${token}\n`);
    await work();
    fs.appendFileSync(witness, `${token}\n`);
    if (performance.now() - began < TRUSTED_MS)
        console.log(`got ${token}`);
}

function locking(Redlock) {
    const redlock = new Redlock([client], { retryCount: 0 }).on('clientError', report).on('error', report);
    return async () => {
        const began = performance.now();
        let lock = await redlock.acquire(['lock'], LEASE_MS);
        await hold(began, async () => (lock = await lock.extend(LEASE_MS))).finally(() => redlock.release(lock));
    };
}

// Each function prepares a library, and returns a function for one attempt.
const LIBRARIES = {
    'redlock': locking,
    '@sesamecare-oss/redlock': ({ Redlock }) => locking(Redlock),
    'redis-semaphore': ({ MultiSemaphore }) => async () => {
        const began = performance.now();
        const options = { lockTimeout: LEASE_MS, refreshInterval: 0, acquireAttemptsLimit: 1, retryInterval: 1 };
        const semaphore = new MultiSemaphore(client, 'permits', 3, 2, options); // each worker needs 2 of 3 permits
        if (await semaphore.tryAcquire())
            await hold(began, () => client.dbsize()).finally(() => semaphore.release());
    },
    'rate-limiter-flexible': ({ RateLimiterRedis }) => {
        const limiter = new RateLimiterRedis({ storeClient: client, points: LIMIT, duration: 3600 });
        const note = (allowed) => (result) => {
            if (result instanceof Error)
                throw result;
            assert.strictEqual(allowed, result.consumedPoints <= LIMIT);
            console.log(`got ${result.consumedPoints}`);
        };
        return () => limiter.consume('user').then(note(true), note(false));
    },
    'rate-limit-redis': async ({ RedisStore }) => {
        const store = new RedisStore({ sendCommand: (...words) => client.call(...words) });
        await store.init({ windowMs: 3600000 });
        return async () => console.log(`got ${(await store.increment('user')).totalHits}`);
    },
};

async function main() {
    const attempt = await LIBRARIES[library](load(library));
    process.stdin.resume();
    while (!process.stdin.readableEnded) {
        await attempt().catch(report);
        await pause(Math.random() * 4);
    }
    client.disconnect();
}

main();
