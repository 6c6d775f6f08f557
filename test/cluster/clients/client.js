// client.js FOLDER LIBRARY plain|sentinel NAME PORT... - a client for Node.js that keeps running whatever happens to
// nodes.
//
// In each round, it sets a key, adds to a counter, and reads the key again, which must have its value. Then it prints
// "round N". When its standard input ends, it reads all its keys again and prints "done rounds=N acked=A uncertain=U":
// the number of acknowledged additions, and of those whose result is unknown. A wrong reply ends the program, and so
// does an error that has nothing to do with the cluster or the connection.
//
// FOLDER has node_modules. LIBRARY is the name of a package there, such as ioredis-5. With "plain", the client connects
// to the first port, and uses database 1. With "sentinel", it asks the nodes at all ports for the leader. The first
// line of output is "state: ready".
//
// If $REDISCLI_AUTH has a password, the client logs in, and uses TLS with the authority in $SSL_CERT_FILE.
'use strict';

const assert = require('assert');
const fs = require('fs');
const path = require('path');
const { promisify } = require('util');

const [folder, library, mode, name, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const password = process.env.REDISCLI_AUTH;
const tls = password && { ca: fs.readFileSync(process.env.SSL_CERT_FILE) };

// ---- Differences between the libraries ----

function silent() {} // commands report the same errors

async function connectIoredis(Redis) {
    const guard = password && { password, tls, sentinelPassword: password, sentinelTLS: tls };
    const place = mode === 'sentinel' ? { sentinels: nodes, name } : { ...nodes[0], db: 1 };
    const client = new Redis({ ...place, ...guard, enableTLSForSentinelMode: Boolean(tls) });
    client.on('error', silent);
    return {
        set: (key, value) => client.set(key, value),
        get: (key) => client.get(key),
        incr: (key) => client.incr(key),
        transaction: async (key) => (await client.multi().incr(key).get(key).exec()).map(([error, value]) => {
            assert.ifError(error);
            return value;
        }),
        quit: () => client.quit(),
    };
}

function connectRedis3(redis) {
    const client = redis.createClient({ ...nodes[0], db: 1, password, tls, retry_strategy: () => 50 });
    client.on('error', silent);
    const call = (verb, ...rest) => promisify(client[verb]).call(client, ...rest);
    return {
        set: (key, value) => call('set', key, value),
        get: (key) => call('get', key),
        incr: (key) => call('incr', key),
        transaction: (key) => {
            const multi = client.multi().incr(key).get(key);
            return promisify(multi.exec).call(multi);
        },
        quit: () => call('quit'),
    };
}

async function connectRedis(redis) {
    const options = (node) => ({ password, socket: { ...node, ...tls, tls: Boolean(tls) } });
    const guard = { nodeClientOptions: options(), sentinelClientOptions: options() };
    const client =
        mode === 'sentinel'
            ? redis.createSentinel({ name, sentinelRootNodes: nodes, ...guard })
            : redis.createClient({ ...options(nodes[0]), database: 1 });
    client.on('error', silent);
    await client.connect();
    return {
        set: (key, value) => client.set(key, value),
        get: (key) => client.get(key),
        incr: (key) => client.incr(key),
        transaction: (key) => client.multi().incr(key).get(key).exec(),
        quit: () => (client.close ? client.close() : client.quit()),
    };
}

function connect(package_) {
    if (library.startsWith('ioredis'))
        return connectIoredis(package_);
    return library === 'redis-3' ? connectRedis3(package_) : connectRedis(package_);
}

// ---- The rounds ----

const told = { rounds: 0, acked: 0, uncertain: 0 };
let stopping = false;

// Whether a command that failed was certainly not executed.
function notExecuted(error) {
    assert.ok(!/^(ERR|WRONGTYPE|EXECABORT|READONLY|LOADING|NO|OOM|MISCONF)/.test(error.message), error);
    console.log(`failed: ${error.message}`);
    return error.message.startsWith('CLUSTERDOWN');
}

// Repeats a command that may be executed twice until it succeeds.
async function persist(command) {
    for (;;) {
        try {
            return await command();
        } catch (error) {
            notExecuted(error);
            await new Promise((resolve) => setTimeout(resolve, 10));
        }
    }
}

async function add(command) {
    try {
        await command();
        told.acked++;
    } catch (error) {
        told.uncertain += notExecuted(error) ? 0 : 1;
    }
}

async function round(client, number) {
    const key = `${library}:${mode}:${number}`;
    const counter = `${library}:${mode}:count`;
    assert.strictEqual(await persist(() => client.set(key, String(number))), 'OK');
    await add(() => client.incr(counter));
    await add(async () => {
        const [added, read] = await client.transaction(counter);
        assert.strictEqual(String(added), read);
    });
    assert.strictEqual(await persist(() => client.get(key)), String(number));
}

async function main() {
    const package_ = require(path.resolve(folder, 'node_modules', library));
    console.log('state: ready');
    const client = await connect(package_);
    while (!stopping) {
        await round(client, told.rounds + 1);
        console.log(`round ${++told.rounds}`);
    }
    for (let number = 1; number <= told.rounds; number++)
        assert.strictEqual(await persist(() => client.get(`${library}:${mode}:${number}`)), String(number));
    console.log(`done rounds=${told.rounds} acked=${told.acked} uncertain=${told.uncertain}`);
    await client.quit();
    process.exit(0);
}

process.stdin.resume();
process.stdin.on('end', () => {
    stopping = true;
});
main().catch((error) => {
    console.error(error);
    process.exit(1);
});
