// cleanup.js PORT STEP COUNT - one step of bulk.py with BullMQ. The step "add" makes the jobs that the others remove.
'use strict';
const {Queue} = require('bullmq');

const BATCH = 1000;
const [port, step, count] = process.argv.slice(2);
const queue = new Queue('bulk', {connection: {host: '127.0.0.1', port: Number(port)}});
const STEPS = {
    async add() {
        const job = {name: 'job', data: {text: 'x'.repeat(256)}, opts: {delay: 3600000}};
        for (let added = 0; added < Number(count); added += BATCH)
            await queue.addBulk(Array(BATCH).fill(job));
    },
    clean: () => queue.clean(0, 0, 'delayed'),
    drain: () => queue.drain(true),
    obliterate: () => queue.obliterate(),
};

(async () => {
    await STEPS[step]();
    const left = await queue.getDelayedCount();
    process.exit(left === (step === 'add' ? Number(count) : 0) ? 0 : 1);
})();
