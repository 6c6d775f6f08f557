"""jobs.py LIBRARY PORT ROLE NODES - sends or does jobs with a Python library, as ../libraries_test.c describes.

../lib/applications.py describes what differs if NODES is "restart"."""

import asyncio
import os
import sys
import threading
import warnings
from datetime import timedelta

import redis

CONCURRENCY = 20
DELAY_S = 0.3  # of a scheduled or a retried job

library, port, role, nodes = sys.argv[1:]
url = f"redis://127.0.0.1:{port}/0"
manual = {"__name__": __name__}  # what the manual's lines define
exec(os.environ.get("CONNECT", ""), manual)


def say(line):
    os.write(1, f"{line}\n".encode())  # Celery replaces sys.stdout


def work(number):
    say(f"done {number}")


def work_at_second_attempt(number, is_first):
    if is_first:
        say(f"raised {number}")
        raise RuntimeError("the first attempt fails")
    work(number)


def retried_rq_job(number):
    from rq import get_current_job

    work_at_second_attempt(number, get_current_job().retries_left > 0)


def report_celery_jobs():
    """Celery notes each popped job in Redis before it runs, and drops it if that fails."""
    from kombu.transport.redis import QoS

    def append(qos, message, tag, original=QoS.append):
        if "argsrepr" in message.headers:
            say(f"received {message.decode()[0][0]}")
        original(qos, message, tag)

    QoS.append = append


def run_celery(app, *options):
    warnings.filterwarnings("ignore", message="You're running the worker with superuser")
    app.worker_main(["--quiet", "worker", f"--hostname={os.getpid()}", *options])


# Each of the next functions prepares a library. It returns a function that works for ever, and one that sends jobs.
# For restarts, it returns one sending function for each kind of job.


def celery():
    from celery import Celery

    app = Celery(broker=url)
    task = app.task(work, ignore_result=True)
    return lambda: run_celery(app, "--pool=solo"), lambda numbers: [task.delay(number) for number in numbers]


def forking_celery():
    from celery import VERSION, Celery

    report_celery_jobs()
    app = manual.get("app") or Celery(broker=url)
    task = app.task(work, ignore_result=True)

    @app.task(bind=True, ignore_result=True, autoretry_for=[RuntimeError], default_retry_delay=DELAY_S)
    def retried(self, number):
        work_at_second_attempt(number, self.request.retries == 0)

    options = ["--without-mingle", "--without-gossip"] if VERSION[:2] == (5, 2) else []  # as the manual says
    return lambda: run_celery(app, "--concurrency=2", *options), {
        "plain": task.delay,
        "scheduled": lambda number: task.apply_async([number], countdown=DELAY_S),
        "retried": retried.delay}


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
        threading.Event().wait()

    queue = Queue(connection=redis.Redis.from_url(url))
    return serve, lambda numbers: queue.enqueue_many([Queue.prepare_data("__main__.work", [n]) for n in numbers])


def forking_rq():
    from redis.backoff import ConstantBackoff
    from rq import Queue, Retry, Worker
    from rq.scheduler import RQScheduler

    if "queue" not in manual:  # the scheduler would exit while the node is down; the workers need no such help
        RQScheduler.connection = redis.Redis.from_url(url, retry=redis.retry.Retry(ConstantBackoff(0.5), 120))
    queue = manual.get("queue", Queue(connection=redis.Redis.from_url(url)))
    serve = manual.get("run_worker", lambda: Worker([queue], connection=queue.connection).work(with_scheduler=True))
    return serve, {
        "plain": lambda number: queue.enqueue("__main__.work", number),
        # RQ rounds the time down to seconds, and schedules a job before it saves it. Its scheduler drops a job that is
        # due between these two commands, also with Redis.
        "scheduled": lambda number: queue.enqueue_in(timedelta(seconds=1 + DELAY_S), "__main__.work", number),
        "retried": lambda number: queue.enqueue("__main__.retried_rq_job", number, retry=Retry(1, interval=1))}


def run_all(loop, function, items):
    return loop.run_until_complete(asyncio.gather(*[loop.create_task(function(item)) for item in items]))


def channels_redis():
    from channels_redis.core import RedisChannelLayer

    layer = RedisChannelLayer([url])
    loop = asyncio.new_event_loop()

    async def receive(channel):
        while True:
            work((await layer.receive(f"jobs{channel}"))["number"])

    async def send(number):
        await layer.send(f"jobs{int(number) % CONCURRENCY}", {"number": number})

    return lambda: run_all(loop, receive, range(CONCURRENCY)), lambda numbers: run_all(loop, send, numbers)


def channels_groups(layer_name):
    """Each consumer gets its jobs through a group. For a job, a guest joins a new group and sends a greeting there, as
    in a chat. The job is done when the guest hears its own greeting.

    The pub/sub layer does not await the answer to SUBSCRIBE, and sends PUBLISH over another connection. Even Redis may
    read the two in the wrong order if they arrive together. So there is one guest at a time, and a PING makes sure that
    the node has read the SUBSCRIBE."""
    from django.utils.module_loading import import_string

    layer = import_string(layer_name)(hosts=[url])
    node = redis.Redis.from_url(url)
    loop = asyncio.new_event_loop()
    turn = asyncio.Lock()

    async def join(group):
        channel = await layer.new_channel()
        await layer.group_add(f"jobs{group}", channel)
        return channel

    async def greet(guest, message):
        room = f"room{message['number']}"
        await layer.group_add(room, guest)
        node.ping()
        await layer.group_send(room, message)
        work((await layer.receive(guest))["number"])
        await layer.group_discard(room, guest)

    async def receive(channel):
        guest = await layer.new_channel()
        while True:
            message = await layer.receive(channel)
            async with turn:
                await greet(guest, message)

    async def send(number):
        await layer.group_send(f"jobs{int(number) % CONCURRENCY}", {"number": number})

    channels = run_all(loop, join, range(CONCURRENCY)) if role == "worker" else []
    return lambda: run_all(loop, receive, channels), lambda numbers: run_all(loop, send, numbers)


def send_and_report(number, kind):
    try:
        send[kind](number)
        say(f"sent {number}")
    except Exception as error:
        print(repr(error), file=sys.stderr)
        say(f"failed {number}")


def end_with_input():
    os.read(0, 1)  # a forked child would inherit the lock of sys.stdin
    os._exit(0)


serve, send = {
    "celery": forking_celery if nodes == "restart" else celery,
    "rq": forking_rq if nodes == "restart" else rq,
    "channels_redis": channels_redis,
    "channels_redis/core.py": lambda: channels_groups("channels_redis.core.RedisChannelLayer"),
    "channels_redis/pubsub.py": lambda: channels_groups("channels_redis.pubsub.RedisPubSubChannelLayer"),
}[library]()
say("ready")
if role == "worker":
    threading.Thread(target=end_with_input, daemon=True).start()
    serve()
else:
    for line in sys.stdin:
        if nodes == "restart":
            send_and_report(*line.split())
        else:
            send(line.split())
    os._exit(0)  # Channels would complain about connections that are still open
