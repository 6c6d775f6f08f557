// writer.js KEY CODE AFTER HOST PORT ADDRESS... - the writer for ioredis, node-redis and GLIDE. See the program matrix.
// $NODE_PATH has the libraries. The key begins with the library's name.
//
// Like a server with many users, it does not wait for one write before it sends the next. That matters, because a
// socket that is written to never counts as idle.
'use strict';

const [key, code, after, host, portText, ...addresses] = process.argv.slice(2);
const port = Number(portText);
const nodes = addresses.map((address) => ({ host: address, port }));

// Runs the manual's code, in which the names of `library` are known.
function evaluate(library) {
    const known = { ...library, host, port, nodes, name: 'test' };
    return new Function(...Object.keys(known), `return ${code}`)(...Object.values(known));
}

function listen(client) {
    return client.on('error', (error) => console.log(`event ${error}`));
}

async function connect() {
    if (key.startsWith('ioredis'))
        return listen(evaluate({ Redis: require('ioredis') }));
    if (key.startsWith('GLIDE')) {
        const { GlideClient, GlideClusterClient } = require('@valkey/valkey-glide');
        return evaluate({ GlideClient, GlideClusterClient });
    }
    const { createClient, createMultiDbClient, createSentinel, createCluster } = require('redis-6');
    const client = listen(evaluate({ createClient, createMultiDbClient, createSentinel, createCluster }));
    await client.connect();
    return client;
}

function close(client) {
    return key.startsWith('GLIDE') ? client.close() : client.destroy();
}

let current = null; // the promise of a client

function discard(used) {
    if (used !== current)
        return; // an earlier failure has done it
    current = null;
    used.then(close).catch((error) => console.log(`event ${error}`));
}

async function write() {
    const began = Date.now() / 1000;
    const used = (current = current || connect());
    try {
        const count = await (await used).incr(key);
        console.log(`wrote ${began} ${Date.now() / 1000} ${count}`);
    } catch (error) {
        console.log(`failed ${began} ${Date.now() / 1000} ${error}`);
        if (after === 'replace')
            discard(used);
    }
}

setInterval(write, 50);
