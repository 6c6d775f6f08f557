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
ROUNDS, WARM_UP_ROUNDS = 15, 5  # the first rounds calibrate the limits, and their hits do not count
GET = b'*2\r\n$3\r\nGET\r\n$16\r\nkey:%012d\r\n'
SET = b'*3\r\n$3\r\nSET\r\n$16\r\nkey:%%012d\r\n$%d\r\n%s\r\n' % (VALUE_BYTES, b'v' * VALUE_BYTES)

Batches = list[list[int]]  # of keys


class Outcome(NamedTuple):
    percent: float  # of hits
    keys: float  # that the cache held, on average


def rounds(room: int, with_scans: bool) -> Iterator[tuple[Batches, Batches]]:
    """Yields the reads of popular keys and the scan of each round. They are the same in every run."""
    generator, popular = random.Random(1), range(KEYS_PER_ROOM * room)
    weights = list(itertools.accumulate((rank + 1) ** -ZIPF_EXPONENT for rank in popular))
    unused = itertools.count(len(popular))
    for _ in range(ROUNDS):
        yield ([generator.choices(popular, cum_weights=weights, k=BATCH) for _ in range(2 * room // BATCH)],
               [list(itertools.islice(unused, BATCH)) for _ in range(room // BATCH if with_scans else 0)])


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


def limit_to_present_size(client: redis.Redis) -> None:
    memory = client.info('memory')
    client.config_set('maxmemory', memory['used_memory'] - memory['mem_not_counted_for_evict'])


class Cache(contextlib.AbstractContextManager):
    """A server that becomes full when it holds `room` keys. The load has its own socket, because redis-py is slow."""

    def __init__(self, server: Server, policy: str, room: int) -> None:
        self.client, self.room = set_policy(server, policy), room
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

    def read_value(self) -> bytes | None:
        if self.read_reply(b'$-1\r\n', b'$%d\r\n' % VALUE_BYTES) == b'$-1\r\n':
            return None
        return self.replies.read(VALUE_BYTES + 2)

    def use(self, keys: list[int]) -> int:
        """Gets the keys, and then sets those that were missing. Returns the number of hits."""
        self.socket.sendall(b''.join(GET % key for key in keys))
        misses = [key for key in keys if self.read_value() is None]
        added = dict.fromkeys(misses)
        self.socket.sendall(b''.join(SET % key for key in added))
        for _ in added:
            self.read_reply(b'+OK\r\n')
        if 0 < self.missing_keys <= len(added):
            limit_to_present_size(self.client)
        self.missing_keys -= len(added)
        return len(keys) - len(misses)

    def key_count(self) -> int:
        return self.client.dbsize()

    def calibrate(self, keys_held: float) -> None:
        """Corrects the limit, so that the cache holds `room` keys on average."""
        self.client.config_set('maxmemory', round(self.client.info('memory')['maxmemory'] * self.room / keys_held))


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


def measure(servers: dict[str, tuple[Server, str]], room: int, with_scans: bool) -> dict[str, Outcome]:
    """Starts each server with its policy, and loads it. The result also has an exact LRU."""
    with contextlib.ExitStack() as stack:
        real = {name: stack.enter_context(Cache(stack.enter_context(server), policy, room))
                for name, (server, policy) in servers.items()}
        caches, counted = real | {'exact LRU, computed': ExactLru(room)}, []
        for number, (reads, scan) in enumerate(rounds(room, with_scans)):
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
