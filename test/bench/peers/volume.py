"""Measures a bulk load on volumes with limited throughput, beside Redis. Prints the table of volume.md."""
import argparse
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median

import page
import redis
from crowd import Figures
from main import Bench, version_of
from servers import Mailraft, Server, wait_for

MEGABYTES_PER_SECOND = 125, 25
LOAD_BYTES, VALUE_BYTES = 200_000_000, 100_000
LOADERS, PIPELINE = 4, 5
PROBE_EVERY_S = 0.01
SETTINGS = {'election_timeout_ms': {'min': 600, 'max': 1200}, 'heartbeat_ms': 100, 'history_ms': 86_400_000}


def load(port: int, name: int, count: int) -> int:
    """Returns the number of errors."""
    pipeline, value, errors = redis.Redis('127.0.0.1', port).pipeline(transaction=False), os.urandom(VALUE_BYTES), 0
    for first in range(0, count, PIPELINE):
        for number in range(first, first + PIPELINE):
            pipeline.set(f'{name}:{number}', value)
        try:
            errors += sum(reply is not True for reply in pipeline.execute(raise_on_error=False))
        except redis.ConnectionError:
            errors += PIPELINE
    return errors


def term_of(server: Server) -> int:
    return max(int(info.get('raft_term', 0)) for info in server.infos().values())


def measure(server: Server, load_bytes: int) -> Figures:
    port = wait_for(server.leader_port)
    other, waits, errors = server.clients[port], list[float](), 0
    wait_for(lambda: other.incr('count'))
    term, began = term_of(server), time.monotonic()
    with ThreadPoolExecutor(LOADERS) as pool:
        loaders = [pool.submit(load, port, name, load_bytes // VALUE_BYTES // LOADERS) for name in range(LOADERS)]
        while not all(loader.done() for loader in loaders):
            asked = time.monotonic()
            try:
                other.incr('count')
            except redis.RedisError:
                errors += 1
            waits.append(time.monotonic() - asked)
            time.sleep(PROBE_EVERY_S)
    return {'Duration of the load, s': time.monotonic() - began, "Another client's slowest write, ms": 1000 * max(waits),
            'Errors': errors + sum(loader.result() for loader in loaders), 'Elections': term_of(server) - term}


def compare(bench: Bench, others: dict[str, str], limit: int, rounds: int) -> dict[str, list[Figures]]:
    """Returns the figures of each round, by server. The servers alternate in going first."""
    results: dict[str, list[Figures]] = {}
    for number in range(rounds):
        servers = bench.pair(slow=True) | {page.OURS: Mailraft(bench.build, SETTINGS, slow=True)} | {
            name: Mailraft(bench.build, SETTINGS, os.path.abspath(path), slow=True) for name, path in others.items()}
        for name in reversed(servers) if number % 2 else servers:
            print(f'bench: {limit} MB/s: {name}', file=sys.stderr)
            servers[name].environment['VOLUME_MB_S'] = str(limit)
            with servers[name] as server:
                results.setdefault(name, []).append(measure(server, LOAD_BYTES // bench.divisor))
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--quick', action='store_true', help='load a tenth of the data')
    parser.add_argument('--rounds', type=int, default=3)
    parser.add_argument('build', type=os.path.abspath, help='the folder with mailraftd and slow_disk.so; it gets the data')
    parser.add_argument('clients', type=os.path.abspath, help='the folder that test/cluster/clients/install has filled')
    parser.add_argument('others', nargs='*', metavar='NAME=PROGRAM', help='other builds of mailraftd')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    bench, rows = Bench(options.build, options.clients, options.quick), []
    for limit in MEGABYTES_PER_SECOND:
        results = compare(bench, dict(each.split('=', 1) for each in options.others), limit, options.rounds)
        for title in results[page.OURS][0]:
            values = {name: [figures[title] for figures in each] for name, each in results.items()}
            if title in ('Errors', 'Elections'):
                fields = [*(str(sum(each)) for each in values.values()), '']
            else:
                fields = [*(f'{median(each):,.1f}' for each in values.values()),
                          f'{median(values[page.OURS]) / median(values[page.REDIS]):.2f}']
            rows.append([f'{limit} MB/s', title, *fields])
    print(page.wrap(f'Redis {version_of(bench.programs["Redis"])} and all other programs shared '
                    f'{page.describe_machine(bench.build)}.'), end='\n\n')
    print(page.table(['Volume', 'Figure', *results, 'Ratio'], rows))


if __name__ == '__main__':
    main()
