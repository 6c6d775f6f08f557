"""loads.py - the clients of a soak. Each load repeats a step, which checks its answers, and keeps its data bounded.

A step may end at any point with one of the errors that a fault allows. Its last command may then still take effect."""
import itertools
import random
import re
import threading
import urllib.request

import redis
from nodes import IDS, connect
from processes import error_text, failures, wait_for

STEPS_PER_CONNECTION = 50
CALM_STEPS = 30  # must succeed in a row after the last fault
REMOVALS_MAX = 128 * 1024  # as in src/data/keyspace.h


class Missed(Exception):
    """Ends a step whose message or page has not come. After the last fault, steps must succeed again."""


def is_allowed(error):
    if isinstance(error, redis.ResponseError):
        return re.search("CLUSTERDOWN|UNCERTAIN|MASTERDOWN", error_text(error)) is not None
    is_broken = isinstance(error, (redis.ConnectionError, redis.TimeoutError, Missed))
    return is_broken and not isinstance(error, redis.AuthenticationError)


def anywhere(**options):
    return connect(random.choice(IDS), **options)


class Load(threading.Thread):
    database = 0
    pause_s = 0.002  # leaves the nodes a part of the machine

    def __init__(self):
        super().__init__(daemon=True, name=type(self).__name__.lower())
        self.ends = threading.Event()
        self.is_calm = False  # the faults are over. Each step goes to the next node, so that none is left out
        self.steps = self.errors = 0
        self.calm_steps = 0  # since the last error
        self.serials = itertools.count(1)

    def run(self):
        server = None
        while not self.ends.wait(self.pause_s):
            if is_calm := self.is_calm:
                server = connect(IDS[self.steps % len(IDS)], db=self.database)
            elif server is None or self.steps % STEPS_PER_CONNECTION == 0:
                server = anywhere(db=self.database)
            try:
                self.step(server)
                self.steps += 1
                self.calm_steps += is_calm
            except Exception as error:
                if not is_allowed(error):
                    failures.append(f"{self.name}: {error!r}")
                    raise
                self.errors += 1
                self.calm_steps = 0
                server = None
                self.ends.wait(0.02)

    def has_recovered(self):
        return self.calm_steps >= CALM_STEPS

    def is_done(self):
        """Says whether the load has seen what it has written."""
        return True


class Counter(Load):
    """Counts at one node, and reads at all. A lost write would make it count a number twice."""

    def __init__(self):
        super().__init__()
        self.acknowledged = self.attempted = 0
        self.readers = [connect(id) for id in IDS]

    def add(self, server):
        return server.incr(self.name)

    def step(self, server):
        self.attempted += 1
        count = self.add(server)
        assert self.acknowledged < count <= self.attempted, f"counted {count} after {self.acknowledged}"
        self.acknowledged = count
        self.check(random.choice(self.readers))

    def check(self, reader):
        count = int(reader.get(self.name) or 0)
        assert self.acknowledged <= count <= self.attempted, f"read {count} after {self.acknowledged}"


class Scripts(Counter):
    """Counts in a script, which also moves money between accounts. Some scripts have a text that is new. They
    are long, so that the caches for their texts and for their code are soon full."""
    TRANSFER = """local ballast = '%s'
                  redis.call('HINCRBY', KEYS[2], ARGV[1], -ARGV[3])
                  redis.call('HINCRBY', KEYS[2], ARGV[2], ARGV[3])
                  redis.call('SET', KEYS[3], cjson.encode(ARGV), 'PX', 500)
                  return redis.call('INCR', KEYS[1])"""

    def add(self, server):
        serial = next(self.serials)
        script = self.TRANSFER % str(serial // 2).ljust(16000)
        return server.eval(script, 3, self.name, "accounts", f"receipt:{serial}",
                           *random.sample(range(100), 2), random.randrange(1, 1000))

    def check(self, reader):
        super().check(reader)
        assert sum(map(int, reader.hvals("accounts"))) == 0, "half of a script has taken effect"


class Producer(Load):
    """Puts jobs into a list and into a stream. Each that is acknowledged must reach a worker."""
    BACKLOG = 200

    def __init__(self):
        super().__init__()
        self.owed = set()

    def step(self, server):
        if len(self.owed) > self.BACKLOG:
            return
        serial = next(self.serials)
        self.owed.add(job := f"job {serial}")  # first, because a worker may be faster than the answer
        try:
            server.lpush("waiting", job) if serial % 2 else server.xadd("stream", {"job": job})
        except redis.RedisError:
            self.owed.discard(job)
            raise

    def is_done(self):
        return not self.owed


class ListWorker(Load):
    def __init__(self, producer):
        super().__init__()
        self.owed = producer.owed

    def step(self, server):
        server.brpoplpush("waiting", "active", 1)
        for job in server.lrange("active", 0, -1):  # also those whose answer was lost
            self.owed.discard(job)
            server.lrem("active", 1, job)


class StreamWorker(ListWorker):
    def step(self, server):
        server.xreadgroup("workers", "one", {"stream": ">"}, count=20, block=1000)
        for id, fields in server.xreadgroup("workers", "one", {"stream": "0"})[0][1]:
            self.owed.discard(fields["job"])
            server.pipeline().xack("stream", "workers", id).xdel("stream", id).execute()


class Cache(Load):
    """Floods a cache with new keys of all sizes, and reads recent ones, which the node tracks."""
    database = 1
    pause_s = 0.01
    hits = 0

    @staticmethod
    def value(serial):
        return str(serial).ljust(random.Random(serial).randrange(4000), ".")

    def step(self, server):
        serials = [next(self.serials) for _ in range(10)]
        pipeline = server.pipeline(transaction=False)
        for serial in serials:
            pipeline.set(serial, self.value(serial), px=random.choice([None, 1000, 60000]))
        recent = [serial - random.randrange(3000) for serial in serials]
        for serial, value in zip(recent, pipeline.mget(recent).execute()[-1]):
            assert value in (None, self.value(serial)), f"the key {serial} has another value"
            self.hits += value is not None

    def is_done(self):
        return self.hits > 0


class Subscribers(Load):
    """Subscribes to new names, tracks new keys, and leaves without a word. A fault may cost a message."""
    pause_s = 0.02

    @staticmethod
    def hear(listener):
        if message := listener.get_message(timeout=1):
            return message["data"]
        raise Missed

    def step(self, server):
        name, id = f"channel:{next(self.serials)}", random.choice(IDS)
        with connect(id) as subscriber, connect(id) as tracker, subscriber.pubsub() as listener:
            target = subscriber.client_id()  # the listener takes this connection over
            listener.subscribe(name, "__redis__:invalidate")
            listener.psubscribe(name + "*")
            assert [self.hear(listener) for _ in range(3)] == [1, 2, 3]
            server.publish(name, name * 20)
            assert [self.hear(listener) for _ in range(2)] == [name * 20] * 2
            try:
                tracker.execute_command("CLIENT TRACKING ON REDIRECT", target)
            except redis.ResponseError as error:
                raise Missed from error  # a fault has closed the listener
            tracker.mget(name, name + ":unchanged")
            server.set(name, "x", px=100)
            while self.hear(listener) not in ([name], None):  # None: all keys. A full table also drops the other key
                pass


class Users(Load):
    """Makes a user, who can write at once at any node, and deletes it, after which it cannot."""
    pause_s = 0.02

    def step(self, server):
        name = f"user{next(self.serials)}"
        server.execute_command("ACL SETUSER", name, "on", ">sesame", f"~{name}", "+set")
        with anywhere(username=name, password="sesame") as user:
            user.set(name, "x", px=100)
            server.acl_deluser(name, *(old for old in server.acl_users() if old not in ("default", name)))
            try:
                user.set(name, "y", px=100)
            except redis.RedisError:
                return
        raise AssertionError(f"{name} could write after it was deleted")


class Operator(Load):
    """Asks what monitoring asks."""
    pause_s = 0.2

    def step(self, server):
        for words in "INFO everything", "CLIENT LIST", "SLOWLOG GET", "ACL LOG", "RAFT WHY":
            server.execute_command(*words.split())
        try:
            urllib.request.urlopen(f"http://127.0.0.1:{7200 + random.choice(IDS)}/metrics", timeout=3).read()
        except OSError as error:
            raise Missed from error


def await_recovery(clients):
    """Checks that the errors have ended with the faults, at every node."""
    for load in clients:
        load.is_calm = True
    for load in clients:
        wait_for(f"{CALM_STEPS} steps of {load.name} without an error", load.has_recovered)


def fill_cache(id):
    """Writes until this node has evicted a key. On a slow machine, the flood would take minutes for that."""
    server, serials = connect(id, db=Cache.database), itertools.count()
    wait_for("a full cache", lambda: server.mset({f"ballast:{next(serials)}": "." * 40000 for _ in range(10)}) and
             server.info("stats")["evicted_keys"])


def fill_removals():
    """Fills the nodes' ring of removed keys, which no setting makes smaller. The loads would take many minutes."""
    server, keys = anywhere(), {f"removed:{number}": "" for number in range(1024)}
    for _ in range(REMOVALS_MAX // len(keys)):
        wait_for("removed keys", lambda: server.mset(keys) and server.delete(*keys))


def make():
    """Returns all loads, which are not started yet."""
    anywhere().xgroup_create("stream", "workers", mkstream=True)
    producer = Producer()
    return [Counter(), Scripts(), producer, ListWorker(producer), StreamWorker(producer), Cache(), Subscribers(),
            Users(), Operator()]
