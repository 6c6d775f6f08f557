"""Measures mailraft as a cache, and prints the tables of eviction.md. That page describes the method."""
import argparse
import os
import signal
import sys
from collections.abc import Callable
from functools import partial
from statistics import median

import hit_rates
import loads
import page
from main import SET_50, SET_PIPELINED, Bench, Row, Turn, version_of
from page import OURS
from servers import Mailraft, Redis, wait_for

PARTS = ('hits', 'full')
POLICIES = ('allkeys-lru', 'allkeys-lfu')
ROOM = 20000  # keys, for the hit rates
KEYS = 100000  # in the full cache
NEW_KEYS = 10 ** 9  # a key that is drawn from this many is almost always new
PAIRS = 11  # odd, so that one is in the middle
PATIENT = {'election_timeout_ms': {'min': 1000, 'max': 2000}}  # an election would spoil a turn, or lose the use counts
WRITES = (SET_50, SET_PIPELINED._replace(requests=160000))
OTHER = 'other'
LAST_COLUMNS = ('middle half', 'ratio of processor time')


def hits_table(bench: Bench) -> str:
    def measure(load: str) -> dict[str, hit_rates.Outcome]:
        print('bench: hit rates,', load, file=sys.stderr)
        ours = {'mailraft `allkeys-lru`': (Mailraft(bench.build, PATIENT), 'allkeys-lru'),
                'mailraft, a budget (`allkeys-lfu`)': (Mailraft(bench.build, PATIENT), hit_rates.BUDGET)}
        theirs = {f'Redis `{policy}`': (Redis(bench.build, bench.programs['Redis'], 0), policy) for policy in POLICIES}
        return hit_rates.measure(ours | theirs, ROOM // bench.divisor, load)

    columns = [measure(load) for load in hit_rates.LOADS]
    return page.table(['hits, % (keys held)', *hit_rates.LOADS],
                      ([name, *(f'{column[name].percent:.1f} ({column[name].keys:,.0f})' for column in columns)]
                       for name in columns[0]))


def compare(bench: Bench, row: Row, ours: Callable[[Row], Turn], other: Callable[[Row], Turn]) -> list[str]:
    """Takes pairs of turns, in which the sides alternate in going first. Returns a row of a table."""
    sides, turns = [(OURS, ours), (OTHER, other)], {OURS: {}, OTHER: {}}
    print(f'bench: {row.name}', file=sys.stderr)
    for pair in range(1 if bench.quick else PAIRS):
        for name, take_turn in sides[::-1] if pair % 2 else sides:
            turns[name][pair] = take_turn(row)
    low, middle, high = page.quartiles(turns, OTHER)
    cpu = median(turn.cpu_seconds / turns[OTHER][pair].cpu_seconds for pair, turn in turns[OURS].items())
    return [row.name, page.rate(turns, OTHER), page.rate(turns, OURS), f'{middle:.2f}', f'{low:.2f} to {high:.2f}',
            f'{cpu:.2f}']


def full_table(bench: Bench) -> str:
    with Mailraft(bench.build, PATIENT) as full, Mailraft(bench.build, PATIENT) as empty:
        full_client, empty_client = (hit_rates.set_policy(cluster, POLICIES[0]) for cluster in (full, empty))
        loads.fill(bench.tools, wait_for(full.leader_port), KEYS // bench.divisor)
        wait_for(full.is_quiet)
        full_client.config_set('maxmemory', hit_rates.present_size(full_client))

        def empty_turn(row: Row) -> Turn:
            turn = bench.turn(empty, row, NEW_KEYS)
            empty_client.flushall()
            wait_for(empty.is_quiet)
            return turn

        rows = [compare(bench, row, partial(bench.turn, full, keys=NEW_KEYS), empty_turn) for row in WRITES]
        if not full_client.info()['evicted_keys'] or empty_client.info()['evicted_keys']:
            sys.exit('bench: the full cache has evicted nothing, or the empty one has evicted keys')
    return page.table(['per second', 'empty', 'full', 'full / empty', *LAST_COLUMNS], rows)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--quick', action='store_true', help='take fewer samples; the results are not exact')
    parser.add_argument('--only', choices=PARTS, help='measure only this part')
    parser.add_argument('build', type=os.path.abspath, help='the folder with mailraftd; it gets the data')
    parser.add_argument('clients', type=os.path.abspath, help='the folder that test/cluster/clients/install has filled')
    options = parser.parse_args()
    parts = [options.only] if options.only else PARTS
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    bench = Bench(options.build, options.clients, options.quick)
    print(page.wrap(f'Redis {version_of(bench.programs["Redis"])} and all other programs shared '
                    f'{page.describe_machine(bench.build)}.'), flush=True)
    if 'hits' in parts:
        print('\n## Hit rates\n', hits_table(bench), sep='\n', flush=True)
    if 'full' in parts:
        print('\n## Writes to a full cache\n', full_table(bench), sep='\n', flush=True)


if __name__ == '__main__':
    main()
