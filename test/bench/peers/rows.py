"""Measures chosen rows of peers.md beside Redis and other builds of mailraftd, and prints a table."""
import argparse
import os
import signal
import sys
from statistics import median

import page
from main import IN_NODE_JS, OTHERS, READS, SPREAD, WRITES, Bench, Row, Turn
from page import OURS, REDIS
from servers import Mailraft

ROWS = [row for row in WRITES + READS + OTHERS + SPREAD if not row.by_lease]


def short_name(row: Row) -> str:
    """Returns a name such as set1, set50x16, set50+idle, get1@follower or jobs."""
    return (row.test + (str(row.clients) if row.clients else '') + (f'x{row.at_once}' if row.at_once > 1 else '') +
            (f'@{row.at}' if row.at != 'leader' else '') + ('+idle' if row.beside_idle else ''))


def compare(turns: dict[str, dict[int, Turn]], name: str) -> str:
    times = [turns[OURS][number].cpu_seconds / turn.cpu_seconds for number, turn in turns[name].items()]
    return '{1:.2f} ({0:.2f} to {2:.2f}); time {3:.2f}'.format(*page.quartiles(turns, name), median(times))


def measure(bench: Bench, others: dict[str, str], rows: list[Row], rounds: int,
            conditions: dict[str, bool]) -> dict[str, dict[str, dict[int, Turn]]]:
    """Returns the turns by row, server and round. Half of the rounds have new servers that start in the opposite order,
    because of two equal clusters, the one that has started first can stay several percent slower."""
    table: dict[str, dict[str, dict[int, Turn]]] = {}
    for half, count in enumerate(filter(None, (rounds - rounds // 2, rounds // 2))):
        servers = bench.pair(**conditions) | {name: Mailraft(bench.build, program=os.path.abspath(path), **conditions)
                                              for name, path in others.items()}
        ordered = dict(reversed(servers.items())) if half else servers
        for row, by_server in bench.measure(f'half {half + 1}', ordered, rows, count).table.items():
            for name, turns in by_server.items():
                table.setdefault(row, {}).setdefault(name, {}).update({2 * at + half: turns[at] for at in turns})
    return table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--rows', required=True, help='names with commas between them')
    parser.add_argument('--rounds', type=int, default=10)
    parser.add_argument('--slow', action='store_true', help='add 1 ms to each sync')
    parser.add_argument('--far', action='store_true', help='put 0.5 ms between the nodes')
    parser.add_argument('build', help='the folder with mailraftd and slow_disk.so; it gets the data')
    parser.add_argument('clients', help='the folder with Redis and BullMQ')
    parser.add_argument('others', nargs='*', metavar='NAME=PROGRAM', help='other builds of mailraftd')
    options = parser.parse_args()
    known = {short_name(row): row._replace(requests=row.slow_requests) if options.slow or options.far else row
             for row in ROWS}
    if not known.keys() >= set(options.rows.split(',')):
        parser.error('the rows are ' + ','.join(known))
    rows = [known[name] for name in options.rows.split(',')]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    bench = Bench(os.path.abspath(options.build), os.path.abspath(options.clients), quick=False)
    if any(row.test in IN_NODE_JS for row in rows) and not bench.jobs:
        sys.exit('bench: the rows jobs and mixed need BullMQ and ioredis')
    others = dict(each.split('=', 1) for each in options.others)
    table = measure(bench, others, rows, options.rounds, {'slow': options.slow, 'delayed': options.far})
    names = [REDIS, *others]
    if options.far:
        print(f'The relay adds {bench.relay_ms():.2f} ms to a round trip.\n')
    print(page.table(['', 'per second', *(f'to {name}' for name in names)],
                     ([row, page.rate(turns, OURS), *(compare(turns, name) for name in names)]
                      for row, turns in table.items())))
    print(page.wrap(f'\nEach field has the median ratio of the rates in {options.rounds} rounds, and the range of half of '
                    'them. "time" is the ratio of the processor time that all nodes take for a request, or, '
                    'with clients at each node, the leader alone.'))


if __name__ == '__main__':
    main()
