"""Compares the processor time that one node and one Redis take for some commands. commands.md has the method."""
import argparse
import os
import random
import signal
import sys
from collections.abc import Iterator, Sequence
from statistics import median
from typing import NamedTuple

import redis

import page
from main import Bench
from servers import Mailraft, Redis, Server, wait_for

ROUNDS = 5
TURN_S = 0.1  # of processor time, at least
SIZES = (1, 8)  # each input is scaled by these

Command = Sequence[str | bytes | int | float]


class Case(NamedTuple):
    name: str
    size: str
    setup: list[Command]
    command: Command  # {} in a word stands for the number of the repetition
    depth: int = 100  # of the pipeline


def cases(scale: int) -> Iterator[Case]:
    chance = random.Random(scale)
    count = 400 * scale
    visitors = [('PFADD', day, *(chance.getrandbits(60) for _ in range(count))) for day in ('mon', 'tue')]
    for command in ('PFCOUNT', 'mon'), ('PFADD', 'tue', 'user{}'), ('PFMERGE', 'week', 'mon', 'tue'):
        yield Case(f'`{command[0]}`', f'{count:,} elements', visitors, command)
    count = 60 * scale
    for kind, form in ('integers', '{}'), ('names', 'user-{}'):
        sets = [('SADD', key, *map(form.format, chance.sample(range(3 * count), count))) for key in 'ab']
        for name in 'SINTER', 'SUNION', 'SDIFF':
            yield Case(f'`{name}` of {kind}', f'{count} members', sets, (name, 'a', 'b'))
    count = 10000 * scale
    places = [('GEOADD', 'cars', chance.gauss(-74, 0.2), chance.gauss(40.7, 0.2), car) for car in range(count)]
    yield Case('`GEOSEARCH ... COUNT 5 ANY`', f'{count:,} places', places,
               ('GEOSEARCH', 'cars', 'FROMLONLAT', -73.9, 40.8, 'BYRADIUS', 8, 'km', 'COUNT', 5, 'ANY'))
    yield Case('`GEORADIUS`', f'{count:,} places', places, ('GEORADIUS', 'cars', -73.9, 40.8, 500, 'm'))
    bitmap = [('SET', 'seen', chance.randbytes(32000 * scale))]
    yield Case('`BITCOUNT`', f'{32 * scale} KB', bitmap, ('BITCOUNT', 'seen'))
    yield Case('`BITFIELD ... GET`', f'{32 * scale} KB', bitmap, ('BITFIELD', 'seen', 'GET', 'u16', '#77'))
    yield Case('`GET`', f'{scale} MB', [('SET', 'file', chance.randbytes(1000000 * scale))], ('GET', 'file'), 1)
    count = 25 * scale
    yield Case('`SORT`', f'{count} elements', [('RPUSH', 'ids', *chance.sample(range(99999), count))], ('SORT', 'ids'))
    count = 1000 * scale
    yield Case('`PUBSUB NUMPAT`', f'{count:,} patterns', [('PSUBSCRIBE', *(f'game.{i}.*' for i in range(count)))],
               ('PUBSUB', 'NUMPAT'))
    yield Case('`XREAD BLOCK` with a backlog', f'{5 * scale} entries', [('XADD', 'events', '*', 'kind', 'view')] * 50,
               ('XREAD', 'COUNT', 5 * scale, 'BLOCK', 500, 'STREAMS', 'events', 0))


def run(connection: redis.Connection, commands: Sequence[Command]) -> None:
    connection.send_packed_command(connection.pack_commands(commands))
    for _ in commands:
        connection.read_response()


def cost_us(server: Server, case: Case) -> float:
    pool = server.clients[wait_for(server.leader_port)].connection_pool
    preparing, connection = pool.make_connection(), pool.make_connection()
    run(preparing, [('FLUSHALL',)])
    for first in range(0, len(case.setup), 1000):
        run(preparing, case.setup[first:first + 1000])
    wait_for(server.is_quiet)
    began, done = server.cpu_seconds(), 0
    while (used := server.cpu_seconds() - began) < TURN_S:
        run(connection, [[word.format(number) if isinstance(word, str) else word for word in case.command]
                         for number in range(done, done + case.depth)])
        done += case.depth
    preparing.disconnect()
    connection.disconnect()
    return used / done * 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--quick', action='store_true', help='take one round; the results are not exact')
    parser.add_argument('build', help='the folder with mailraftd; it gets the data')
    parser.add_argument('clients', help='the folder with Redis')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    bench = Bench(os.path.abspath(options.build), os.path.abspath(options.clients), options.quick)
    rows: dict[str, list[str]] = {}
    with (Mailraft(bench.build, {'busy_poll_us': 0}, nodes=1) as ours,
          Redis(bench.build, bench.programs['Redis'], 0) as theirs):
        for case in (case for scale in SIZES for case in cases(scale)):
            ratio = median(cost_us(ours, case) / cost_us(theirs, case) for _ in range(1 if options.quick else ROUNDS))
            rows.setdefault(case.name, []).extend((case.size, f'{ratio:.2g}'))
    print(page.table(['Command', 'Small input', 'Ratio', 'Large input', 'Ratio'],
                     ([name, *cells] for name, cells in rows.items())))
    print(page.wrap(f'\nThe machine has {page.describe_machine(bench.build)}.'))


if __name__ == '__main__':
    main()
