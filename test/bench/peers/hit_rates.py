"""Uses servers as caches, and counts their hits. eviction.md describes the method."""
import contextlib
import itertools
import random
import socket
import time
from collections import OrderedDict
from collections.abc import Iterator
from statistics import mean
from typing import NamedTuple

import redis

from loads import VALUE_BYTES
from servers import PATIENCE_S, Server, wait_for

KEYS_PER_ROOM = 10  # the load uses this many times the keys that a cache has room for
ZIPF_EXPONENT = 0.99
BATCH = 100  # GETs at once
COUNT_EVERY = 10  # batches between two counts of a cache's keys
PER_SECOND = 20000  # GETs for each server, at most, because Redis's LRU sees only whole seconds
ROUNDS, WARM_UP_ROUNDS = 16, 6  # the first rounds calibrate the limits, and their hits do not count
GET = b'*2\r\n$3\r\nGET\r\n$16\r\nkey:%012d\r\n'
SET = b'*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%s\r\n'
LOADS = ZIPF, SCANS, VISITORS, SIZES = 'Zipf', 'with scans', 'visitors', 'mixed sizes'
CLICKS = 10  # of a visitor, on average
BUDGET = 'budget'  # in place of a policy: database 0 is a cache with the default one

Batches = list[list[int]]  # of keys


class Outcome(NamedTuple):
    percent: float  # of hits
    keys: float  # that the cache held, on average


def visits(generator: random.Random, present: int) -> Iterator[int]:
    """Yields the keys of visitors. After each click, one may leave, and a new one takes its place."""
    visitors, new = list(range(present)), itertools.count(present)
    while True:
        yield visitors[place := generator.randrange(present)]
        if generator.randrange(CLICKS) == 0:
            visitors[place] = next(new)


def size_of(key: int, load: str) -> int:
    """Mixed sizes are the powers of two from 16 bytes to 32 KiB, whatever the popularity is."""
    return 16 << key % 12 if load == SIZES else VALUE_BYTES


def rounds(room: int, load: str) -> Iterator[tuple[Batches, Batches]]:
    """Yields the reads of popular keys and the scan of each round. They are the same in every run."""
    generator, popular = random.Random(1), range(KEYS_PER_ROOM * room)
    weights = list(itertools.accumulate((rank + 1) ** -ZIPF_EXPONENT for rank in popular))
    unused, clicks = itertools.count(len(popular)), visits(generator, room // 2)
    for _ in range(ROUNDS):
        yield ([list(itertools.islice(clicks, BATCH)) if load == VISITORS else
                generator.choices(popular, cum_weights=weights, k=BATCH) for _ in range(2 * room // BATCH)],
               [list(itertools.islice(unused, BATCH)) for _ in range(room // BATCH if load == SCANS else 0)])


class ExactLru:
    """A model of the policy that Redis's allkeys-lru approximates."""

    def __init__(self, room: int) -> None:
        self.room = room
        self.keys: OrderedDict[int, None] = OrderedDict()

    def use(self, keys: list[int]) -> int:
        hits = sum(key in self.keys for key in keys)
        for key in keys:
            self.keys[key] = None
            self.keys.move_to_end(key)
        while len(self.keys) > self.room:
            self.keys.popitem(last=False)
        return hits

    def key_count(self) -> int:
        return len(self.keys)


def set_policy(server: Server, policy: str) -> redis.Redis:
    """Returns a client of the leader. A new cluster refuses a policy until it has raised its feature level."""
    client = server.clients[wait_for(server.leader_port)]
    wait_for(lambda: client.config_set('maxmemory-policy', policy))
    return client


def present_size(client: redis.Redis) -> int:
    memory = client.info('memory')
    return memory['used_memory'] - memory['mem_not_counted_for_evict']


class Cache(contextlib.AbstractContextManager):
    """A server that becomes full when it holds `room` keys. The load has its own socket, because redis-py is slow."""

    def __init__(self, server: Server, policy: str, room: int, load: str) -> None:
        self.client = set_policy(server, 'noeviction' if policy == BUDGET else policy)
        self.policy, self.room, self.load = policy, room, load
        self.limit = 0
        self.missing_keys = room  # until the cache is full
        self.socket = socket.create_connection(('127.0.0.1', wait_for(server.leader_port)), PATIENCE_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.replies = self.socket.makefile('rb')

    def __exit__(self, *_: object) -> None:
        self.replies.close()
        self.socket.close()

    def read_reply(self, *expected: bytes) -> bytes:
        if (line := self.replies.readline()) not in expected:
            raise RuntimeError(f'A cache answered with {line!r}')
        return line

    def set_limit(self, limit: int) -> None:
        self.limit = limit
        self.client.config_set(*(('cache-databases', f'0={limit}') if self.policy == BUDGET else ('maxmemory', limit)))

    def read_value(self, size: int) -> bytes | None:
        if self.read_reply(b'$-1\r\n', b'$%d\r\n' % size) == b'$-1\r\n':
            return None
        return self.replies.read(size + 2)

    def use(self, keys: list[int]) -> int:
        """Gets the keys, and then sets those that were missing. Returns the number of hits."""
        self.socket.sendall(b''.join(GET % key for key in keys))
        misses = [key for key in keys if self.read_value(size_of(key, self.load)) is None]
        added = {key: size_of(key, self.load) for key in misses}
        self.socket.sendall(b''.join(SET % (key, size, b'v' * size) for key, size in added.items()))
        for _ in added:
            self.read_reply(b'+OK\r\n')
        if 0 < self.missing_keys <= len(added):
            self.set_limit(present_size(self.client))
        self.missing_keys -= len(added)
        return len(keys) - len(misses)

    def key_count(self) -> int:
        return self.client.dbsize()

    def calibrate(self, keys_held: float) -> None:
        """Corrects the limit, so that the cache holds `room` keys on average."""
        self.set_limit(round(self.limit * self.room / keys_held))


def play(caches: dict[str, Cache | ExactLru], batches: Batches) -> dict[str, Outcome]:
    """Gives each batch to all caches in turn."""
    hits, key_counts = ({name: [] for name in caches} for _ in range(2))
    began = time.monotonic()
    for number, keys in enumerate(batches):
        time.sleep(max(0, began + number * BATCH / PER_SECOND - time.monotonic()))
        for name, cache in caches.items():
            hits[name].append(cache.use(keys))
            if number % COUNT_EVERY == 0:
                key_counts[name].append(cache.key_count())
    return {name: Outcome(100 * mean(hits[name]) / BATCH, mean(key_counts[name])) for name in caches}


def measure(servers: dict[str, tuple[Server, str]], room: int, load: str) -> dict[str, Outcome]:
    """Starts each server with its policy, and loads it. The result also has an exact LRU."""
    with contextlib.ExitStack() as stack:
        real = {name: stack.enter_context(Cache(stack.enter_context(server), policy, room, load))
                for name, (server, policy) in servers.items()}
        caches, counted = real | {'exact LRU, computed': ExactLru(room)}, []
        for number, (reads, scan) in enumerate(rounds(room, load)):
            were_full = all(cache.missing_keys <= 0 for cache in real.values())
            outcomes = play(caches, reads)
            if scan:
                play(caches, scan)
            if number >= WARM_UP_ROUNDS:
                counted.append(outcomes)
            elif were_full:
                for name, cache in real.items():
                    cache.calibrate(outcomes[name].keys)
    return {name: Outcome(mean(each[name].percent for each in counted), mean(each[name].keys for each in counted))
            for name in caches}
