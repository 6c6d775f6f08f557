"""Measures the memory of each kind of key beside Redis, and prints the table of memory.md, which has the method."""
import argparse
import os
import signal
import sys
import time
from collections.abc import Callable, Iterable
from typing import NamedTuple

import loads
import page
from main import Bench, version_of
from servers import Mailraft, Redis, Server, wait_for

COUNTS = (100000, 1000000)
WARM_UP = 200000  # commands, after which the buffers of a server have their full size
SETTLED_S = 3  # a server's memory has settled if it has not fallen for this long
FIRST_MS = 1800000000000


class Kind(NamedTuple):
    name: str
    command: Callable[[int], str]  # that adds the key or item with this number
    divisor: int = 1  # of the counts, for large keys


class Holding(NamedTuple):
    real: int
    counted: int


def members(count: int) -> str:
    return ' '.join(f'{10 * number} m{number}' for number in range(count))


FOUR_MEMBERS, MANY_MEMBERS, LONG_VALUE = members(4), members(100), 'v' * 256
INTEGERS = ' '.join(str(100000 + 7 * number) for number in range(500))
KINDS = {
    'string': Kind('a string of 8 bytes', lambda n: f'SET key:{n:07} value-08'),
    'expiry': Kind('the same with an expiry', lambda n: f'SET key:{n:07} value-08 EX 3600'),
    'session': Kind('a string of 256 bytes with a random expiry',
                    lambda n: f'SET key:{n:07} {LONG_VALUE} EX {3600 + n * 7919 % 86400}'),
    'page': Kind('a string of 1 KiB', lambda n: f'SET key:{n:07} {LONG_VALUE * 4}', 4),
    'image': Kind('a string of 16 KiB', lambda n: f'SET key:{n:07} {LONG_VALUE * 64}', 50),
    'hash': Kind('a hash of three fields', lambda n: f'HSET key:{n:07} name Ada city London token t{n:07}'),
    'list': Kind('a list of four elements', lambda n: f'RPUSH key:{n:07} one two three four'),
    'set': Kind('a set of four members', lambda n: f'SADD key:{n:07} one two three four'),
    'integers': Kind('a set of 500 integers', lambda n: f'SADD key:{n:07} {INTEGERS}', 100),
    'zset': Kind('a sorted set of four members', lambda n: f'ZADD key:{n:07} {FOUR_MEMBERS}'),
    'zset100': Kind('a sorted set of 100 members', lambda n: f'ZADD key:{n:07} {MANY_MEMBERS}', 20),
    'element': Kind('an element of a long list', lambda n: f'RPUSH list job:{n:07}'),
    'field': Kind('a field of a large hash', lambda n: f'HSET hash key:{n:07} value-08'),
    'member': Kind('a member of a large sorted set', lambda n: f'ZADD zset {n * 7919 % 1000003} key:{n:07}'),
    'entry': Kind('an entry of a long stream, with one field', lambda n: f'XADD stream * n {n}'),
    'event': Kind('the same with three fields',
                  lambda n: f'XADD stream {FIRST_MS + 10 * n} sensor {n % 1000} temperature 19.{n % 10} unit celsius'),
}


def send(bench: Bench, server: Server, commands: Iterable[str]) -> None:
    text = ''.join(f'{command}\r\n' for command in commands)
    loads.output_of(f'{bench.tools}/redis-cli', '-p', wait_for(server.leader_port), '--pipe', input=text.encode())


def resident_bytes(server: Server) -> int:
    with open(f'/proc/{server.processes[0].pid}/status') as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith('RssAnon:'))


def holding_of(server: Server) -> Holding:
    wait_for(server.is_quiet)
    least, since = resident_bytes(server), time.monotonic()

    def has_settled() -> bool:
        nonlocal least, since
        if (real := resident_bytes(server)) < 0.99 * least:
            least, since = real, time.monotonic()
        return time.monotonic() >= since + SETTLED_S

    wait_for(has_settled)
    return Holding(resident_bytes(server), next(iter(server.infos().values()))['used_memory'])


def measure(bench: Bench, server: Server, kind: Kind, counts: list[int]) -> list[Holding]:
    """Returns the bytes that each key or item takes, at each of the counts."""
    with server:
        send(bench, server, ['SET warm up'] * WARM_UP)
        empty, holdings = holding_of(server), []
        for first, count in zip([0, *counts], counts):
            send(bench, server, map(kind.command, range(first, count)))
            holdings.append(Holding(*(round((full - none) / count) for full, none in zip(holding_of(server), empty))))
        return holdings


def rows_of(bench: Bench, kind: Kind, program: str | None) -> list[list[str]]:
    print(f'bench: {kind.name}', file=sys.stderr)
    counts = [count // kind.divisor // bench.divisor for count in COUNTS]
    ours = measure(bench, Mailraft(bench.build, program=program, nodes=1), kind, counts)
    theirs = measure(bench, Redis(bench.build, bench.programs['Redis'], 0), kind, counts)
    return [[kind.name if count == counts[0] else '', f'{count:,}', *map(str, (*our, *their)),
             f'{our.real / their.real:.2f}'] for count, our, their in zip(counts, ours, theirs)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--quick', action='store_true', help='use fewer keys; the results are not exact')
    parser.add_argument('--only', action='append', choices=KINDS, help='measure only this kind; may be repeated')
    parser.add_argument('--program', type=os.path.abspath, help='measure another mailraftd')
    parser.add_argument('build', type=os.path.abspath, help='the folder with mailraftd; it gets the data')
    parser.add_argument('clients', type=os.path.abspath, help='the folder that test/cluster/clients/install has filled')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    bench = Bench(options.build, options.clients, options.quick)
    print(page.wrap(f'Redis {version_of(bench.programs["Redis"])} and mailraft ran on '
                    f'{page.describe_machine(bench.build)}.'), end='\n\n', flush=True)
    rows = [row for name in options.only or KINDS for row in rows_of(bench, KINDS[name], options.program)]
    print(page.table(['bytes for', 'how many', 'real', 'counted', 'Redis: real', 'counted', 'real / Redis'], rows))


if __name__ == '__main__':
    main()
