// cache.js LIBRARY PORT... - node-redis with its client-side cache, for ../caching_test.c.
//
// There is one client for each port. Each line of the input is "N KEY VALUE". Client N then reads the key until it has
// that value ("nil": none) and comes from the cache. Then the program prints "cached" and the line. A client whose node
// is gone connects again by itself.
'use strict';

const assert = require('assert');
const path = require('path');
const readline = require('readline');
const { setTimeout: pause } = require('timers/promises');

const [library, ...ports] = process.argv.slice(2);
const redis = require('module').createRequire(path.resolve(process.env.CLIENTS, 'package.json'))(library);

async function connect(port) {
    const cache = new redis.BasicClientSideCache({ ttl: 0, maxEntries: 0 }); // only the server ends an entry
    const socket = { host: '127.0.0.1', port: Number(port), reconnectStrategy: 50 };
    const client = redis.createClient({ RESP: 3, socket, clientSideCache: cache }).on('error', () => {});
    return { cache, client: await client.connect() };
}

async function hasCached({ cache, client }, key, value) {
    const hits = cache.stats().hitCount;
    try {
        return ((await client.get(key)) ?? 'nil') === value && cache.stats().hitCount > hits;
    } catch (error) {
        assert(!(error instanceof redis.ErrorReply) || error.message.startsWith('CLUSTERDOWN'), error);
        return false;
    }
}

async function main() {
    const clients = await Promise.all(ports.map(connect));
    for await (const line of readline.createInterface(process.stdin)) {
        const [number, key, value] = line.split(' ');
        while (!(await hasCached(clients[number - 1], key, value)))
            await pause(5);
        console.log(`cached ${line}`);
    }
}

main().then(() => process.stdout.write('', () => process.exit()));
