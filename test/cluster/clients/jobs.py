"""jobs.py LIBRARY PORT ROLE - sends or does jobs with a library for Python, as ../libraries_test.c describes."""

import asyncio
import functools
import os
import sys
import threading
import time

import redis.asyncio
import redis.backoff

CONCURRENCY = 20

library, port, role = sys.argv[1:]
url = f"redis://127.0.0.1:{port}/0"


def say(line):
    os.write(1, f"{line}\n".encode())  # Celery replaces sys.stdout


def work(number):
    say(f"done {number}")


def repeat_commands():
    """The README recommends this. Otherwise a worker drops the job that it has just popped if its next write fails."""

    class Failover(redis.ConnectionError, redis.TimeoutError):
        pass

    for api in redis, redis.asyncio:
        api.connection.BaseParser.EXCEPTION_CLASSES.update(UNCERTAIN=Failover, CLUSTERDOWN=Failover)
        retry = api.retry.Retry(redis.backoff.ConstantBackoff(0.1), 100)
        api.Connection.__init__ = functools.partialmethod(api.Connection.__init__, retry=retry, retry_on_timeout=True)


# Each of the next functions prepares a library. It returns a function that works for ever, and one that sends jobs.


def celery():
    from celery import Celery

    app = Celery(broker=url)
    app.conf.update(task_publish_retry=False, broker_transport_options={"retry_on_timeout": role == "worker"})
    task = app.task(work, ignore_result=True)
    arguments = ["--quiet", "worker", "--pool=solo"]
    return lambda: app.worker_main(arguments), lambda numbers: [task.delay(number) for number in numbers]


def rq():
    from rq import Queue, SimpleWorker, timeouts

    class Worker(SimpleWorker):
        """A worker that needs no signals, so that several can run in threads."""

        death_penalty_class = timeouts.TimerDeathPenalty

        def _install_signal_handlers(self):
            pass

        def teardown(self):
            os._exit(1)  # otherwise the other workers would hide that this one has given up

    def serve():
        for _ in range(CONCURRENCY):
            worker = Worker([queue], connection=queue.connection)
            threading.Thread(target=worker.work, kwargs={"logging_level": "ERROR"}, daemon=True).start()
        sys.stdin.read()

    queue = Queue(connection=redis.Redis.from_url(url))
    return serve, lambda numbers: queue.enqueue_many([Queue.prepare_data("__main__.work", [n]) for n in numbers])


def channels_redis():
    from channels_redis.core import RedisChannelLayer

    layer = RedisChannelLayer([url], expiry=3600, capacity=100000)
    loop = asyncio.new_event_loop()

    async def receive(channel):
        while True:
            work((await layer.receive(f"jobs{channel}"))["number"])

    async def send(number):
        await layer.send(f"jobs{int(number) % CONCURRENCY}", {"number": number})

    def run(function, items):
        loop.run_until_complete(asyncio.gather(*[loop.create_task(function(item)) for item in items]))

    return lambda: run(receive, range(CONCURRENCY)), lambda numbers: run(send, numbers)


def insist(send, numbers):
    while True:
        say("\n".join(f"sending {number}" for number in numbers))
        try:
            return send(numbers)
        except Exception as error:  # Celery wraps the errors of redis-py
            print(repr(error), file=sys.stderr)
            time.sleep(0.1)


serve, send = {"celery": celery, "rq": rq, "channels_redis": channels_redis}[library]()
say("ready")
if role == "worker":
    repeat_commands()
    serve()
else:
    for line in sys.stdin:
        insist(send, line.split())
