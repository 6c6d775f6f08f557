"""job_state.py LIBRARY HOST... - stores the state of a job, for abandoned.py. LIBRARY is redis-py or asyncio.

For each line "KEY VALUE" of its input, it repeats the write until it succeeds, and prints what it then reads. It
begins at the first host, and turns to the next after an error. With the single host "sentinel", it uses the leader of
127.0.0.1 to 127.0.0.3. If $REDISCLI_AUTH has a password, it logs in, and uses TLS with the CA in $SSL_CERT_FILE."""
import asyncio
import inspect
import itertools
import os
import sys

import redis
import redis.asyncio

library, *hosts = sys.argv[1:]
module = redis.asyncio if library == "asyncio" else redis
options = {"socket_timeout": 1, "socket_connect_timeout": 1}
if password := os.environ.get("REDISCLI_AUTH"):
    options |= {"password": password, "ssl": True, "ssl_ca_certs": os.environ["SSL_CERT_FILE"]}


def connect(host):
    if host != "sentinel":
        return module.Redis(host=host, retry=None, **options)
    nodes = [(f"127.0.0.{id}", 6379) for id in (1, 2, 3)]
    return module.Sentinel(nodes, sentinel_kwargs={**options, "retry": None}, **options).master_for("mailraft")


async def result(call):
    return await call if inspect.isawaitable(call) else call


async def main():
    clients = map(connect, itertools.cycle(hosts))
    client = next(clients)
    while line := await asyncio.to_thread(sys.stdin.readline):
        key, value = line.split()
        while True:
            try:
                await result(client.set(key, value))
                print((await result(client.get(key))).decode(), flush=True)
                break
            except (redis.RedisError, OSError):
                client = next(clients)
                await asyncio.sleep(0.05)


asyncio.run(main())
