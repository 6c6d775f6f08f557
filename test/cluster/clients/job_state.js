// job_state.js FOLDER HOST... - does the same as job_state.py, but with ioredis. FOLDER has node_modules.
'use strict';

const fs = require('fs');
const path = require('path');
const readline = require('readline');
const { setTimeout: delay } = require('timers/promises');

const [folder, ...hosts] = process.argv.slice(2);
const Redis = require(path.resolve(folder, 'node_modules', 'ioredis'));
const password = process.env.REDISCLI_AUTH;
const tls = password && { ca: fs.readFileSync(process.env.SSL_CERT_FILE) };
const options = { password, tls, connectTimeout: 1000, socketTimeout: 2000 };

function connect(host) {
    const sentinels = [1, 2, 3].map((id) => ({ host: `127.0.0.${id}`, port: 6379 }));
    const discovery = { sentinels, name: 'mailraft', sentinelCommandTimeout: 1000 };
    const login = { sentinelPassword: password, sentinelTLS: tls, enableTLSForSentinelMode: Boolean(tls) };
    const place = host === 'sentinel' ? { ...discovery, ...login } : { host, retryStrategy: null };
    return new Redis({ ...place, ...options }).on('error', () => {});
}

async function main() {
    let turn = 0;
    let client = connect(hosts[0]);
    for await (const line of readline.createInterface({ input: process.stdin })) {
        const [key, value] = line.split(' ');
        for (let stored = null; stored === null; ) {
            try {
                await client.set(key, value);
                console.log((stored = await client.get(key)));
            } catch (error) {
                console.error(error.message);
                client.disconnect();
                await delay(50);
                client = connect(hosts[++turn % hosts.length]);
            }
        }
    }
    client.disconnect();
}

main();
