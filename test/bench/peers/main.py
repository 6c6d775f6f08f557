"""Measures mailraft beside Redis, Valkey and etcd, and writes peers.md and peers.svg. The page describes the method."""
import argparse
import contextlib
import os
import pickle
import re
import shutil
import signal
import subprocess
import sys
import time
from collections import namedtuple
from pathlib import Path

import loads
import page
from page import ETCD, OURS, REDIS, REDIS_ALONE, REDIS_WAITING, SIDE_EVERY, VALKEY, VALKEY_ALONE
from servers import Etcd, Mailraft, Redis, wait_for

TRIES = 3
QUICK_DIVISOR = 10  # of all numbers of keys and requests
LARGE_KEYS = 10_000_000
IN_NODE_JS = ('jobs', 'mixed')  # these loads have a turn to warm up
LEASE = 'mailraft with leases'

# The three numbers are the requests of one turn: usually, if each request waits 1 ms longer, and for etcd. `at` is
# where the clients are: at the leader, at a follower, as many at each node, or spread over the zones. With
# `beside_idle`, each node also has an idle worker and a subscriber.
Row = namedtuple('Row', 'name test clients at_once requests slow_requests etcd_requests by_lease at value_bytes '
                 'beside_idle', defaults=(0, False, 'leader', loads.VALUE_BYTES, False))
SET_1 = Row('`SET`, 1 client', 'set', 1, 1, 1200, 350, 400)
SET_50 = Row('`SET`, 50 clients', 'set', 50, 1, 20000, 10000, 2500)
SET_PIPELINED = Row('`SET`, 50 clients, 16 at once', 'set', 50, 16, 256000, 256000, 8000)
GET_PIPELINED = Row('`GET`, 50 clients, 16 at once', 'get', 50, 16, 160000, 120000, 8000)
MIXED = Row('ioredis, 50 callers on one connection', 'mixed', 0, 0, 12000, 6000)
JOBS = Row('BullMQ jobs', 'jobs', 0, 0, 1500, 1000)
SET_BESIDE_IDLE = SET_50._replace(name='`SET`, 50 clients, with idle workers', etcd_requests=0, beside_idle=True)
WRITES = (SET_1, SET_50, SET_BESIDE_IDLE, Row('`SET`, 256 clients', 'set', 256, 1, 25600, 25600, 3840), SET_PIPELINED,
          Row('`ZADD`, 50 clients', 'zadd', 50, 1, 20000, 10000),
          JOBS, MIXED)
READS = (Row('`GET` by lease, 50 clients, 16 at once', 'get', 50, 16, 200000, 200000, by_lease=True),
         Row('`GET`, 50 clients', 'get', 50, 1, 25000, 15000, 4000), GET_PIPELINED)
SPREAD = (Row('`GET`, 1 client at a follower', 'get', 1, 1, 1500, 1500, at='follower'),
          Row('`GET`, 50 clients at a follower', 'get', 50, 1, 25000, 15000, at='follower'),
          Row('`GET`, 16 clients at each node', 'get', 16, 1, 30000, 30000, at='each'),
          Row('`GET`, 16 clients at each node, 16 at once', 'get', 16, 16, 192000, 192000, at='each'))
OTHERS = (Row('`GET`, 1 client', 'get', 1, 1, 3000, 500),
          Row('`GET` by lease, 1 client', 'get', 1, 1, 6000, 6000, 0, True),
          Row('`SET`, 50 clients at a follower', 'set', 50, 1, 20000, 10000, at='follower'),
          MIXED._replace(name='ioredis, 50 callers at a follower', at='follower'),
          Row('`EVAL` with one `INCR`, 50 clients', 'eval', 50, 1, 20000, 10000),
          *(Row(f'`{test.upper()}`, 50 clients', test, 50, 1, 20000, 10000)
            for test in ('lpush', 'lpop', 'sadd', 'hset')))
# A third cluster for leases, or longer values, would not fit into 24 GiB.
LARGE = [row._replace(value_bytes=page.LARGE_VALUE_BYTES) for row in WRITES + READS if not row.by_lease]
GET_AND_SET = Row('80% `GET` and 20% `SET`, 50 clients', 'getset', 50, 1, 20000, 10000)
ZONES = [row._replace(at='zones') for row in (*WRITES, *READS, GET_AND_SET) if row.clients > 1 or row == JOBS]
PARTS = ('polling', 'fast', 'slow', 'far', 'zones', 'others', 'large')

Turn = namedtuple('Turn', 'per_second p99_ms cpu_seconds')  # the processor time is for 100,000 requests


def shortened(rows):
    return [row._replace(requests=row.slow_requests) for row in rows]


def ports_in_node_js(server, row, port):
    return ','.join(map(str, server.zone_ports)) if row.at == 'zones' else port


def version_of(program):
    return re.search(r'\d+\.\d+\.\d+', loads.output_of(program, '--version'))[0]


def newest(*programs):
    return max(filter(None, map(shutil.which, programs)), default=None,
               key=lambda program: [int(part) for part in version_of(program).split('.')])


class Bench:
    def __init__(self, build, clients, quick, rounds=None):
        self.build, self.quick, self.divisor = build, quick, QUICK_DIVISOR if quick else 1
        self.programs = {'Redis': newest(f'{clients}/redis/bin/redis-server', 'redis-server'),
                         'Valkey': newest(f'{clients}/valkey/bin/valkey-server', 'valkey-server'),
                         'etcd': newest('etcd')}
        if not self.programs['Redis']:
            sys.exit('bench: missing redis-server')
        self.tools = os.path.dirname(self.programs['Redis'])
        self.jobs = loads.Jobs(f'{clients}/node_modules') if os.path.isdir(f'{clients}/node_modules/bullmq') else None
        self.repeated, self.rounds = 0, rounds

    def pair(self, **conditions):
        return {OURS: Mailraft(self.build, **conditions),
                REDIS: Redis(self.build, self.programs['Redis'], 2, **conditions)}

    def lease(self, **conditions):
        return {LEASE: Mailraft(self.build, {'reads': 'lease'}, **conditions)}

    def sides(self, slow):
        sides = {name: Redis(self.build, self.programs[kind], replicas, slow=slow) for name, kind, replicas in
                 ((REDIS_ALONE, 'Redis', 0), (VALKEY, 'Valkey', 2), (VALKEY_ALONE, 'Valkey', 0)) if self.programs[kind]}
        return sides | ({ETCD: Etcd(self.build)} if self.programs['etcd'] and not slow else {})

    def turn(self, server, row, keys, rests=True):
        with server.idle_clients() if row.beside_idle else contextlib.nullcontext():
            return self.time_load(server, row, keys, rests)

    def time_load(self, server, row, keys, rests):
        """Repeats a load that failed, because the clients count a change of the leader as an error."""
        requests = (row.etcd_requests if isinstance(server, Etcd) else row.requests) // self.divisor
        for tries_left in reversed(range(TRIES)):
            port = wait_for(server.leader_port)
            timed = port if row.at == 'each' else None
            # Redis's replicas refuse writes.
            if row.at == 'follower' and (row.test == 'get' or isinstance(server, Mailraft)):
                port = min(server.clients.keys() - {port})
            before = server.cpu_seconds(timed)
            try:
                if isinstance(server, Etcd):
                    figures = loads.load_etcd(server.folder, port, row, requests)
                elif row.test in IN_NODE_JS:
                    figures = self.jobs.load(ports_in_node_js(server, row, port), requests, row.test)
                elif row.at == 'zones':
                    figures = loads.load_zones(self.build, server.zone_ports, row, requests, keys, server.waits)
                elif row.at == 'each':
                    figures = loads.load_each(self.tools, list(server.clients), row, requests, keys)
                else:
                    figures = loads.load_redis(self.tools, port, row, requests, keys)
            except subprocess.SubprocessError:
                if not tries_left:
                    raise
                self.repeated += 1
                continue
            if rests:
                wait_for(server.is_quiet)
            return Turn(*figures, (server.cpu_seconds(timed) - before) * 1e5 / requests)

    def measure_row(self, servers, row, rounds, keys):
        """Returns the turns by server and round."""
        chosen = {name: servers[LEASE] if name == OURS and row.by_lease else server for name, server in servers.items()
                  if name != LEASE and (name != ETCD or row.etcd_requests) and
                  (name != REDIS_WAITING or row.test not in IN_NODE_JS)}
        if row.test in IN_NODE_JS:
            for server in chosen.values():
                ports = ports_in_node_js(server, row, wait_for(server.leader_port))
                self.jobs.load(ports, row.slow_requests // self.divisor, row.test)
        turns = {name: {} for name in chosen}
        for number in range(rounds):
            names = [name for name in chosen if name not in page.SIDES or number % SIDE_EVERY == 0]
            first = number % len(names)
            for name in names[first:] + names[:first]:
                turns[name][number] = self.turn(chosen[name], row, keys)
        if row.test in IN_NODE_JS:
            self.jobs.ask('close')
        return turns

    def measure(self, title, servers, rows, rounds, keys=100000):
        rounds, keys, table = 1 if self.quick else self.rounds or rounds, keys // self.divisor, {}
        rows = [row for row in rows if self.jobs or row.test not in IN_NODE_JS]
        with contextlib.ExitStack() as stack:
            for name, server in servers.items():
                stack.enter_context(server)
                if name != ETCD:
                    loads.fill(self.tools, wait_for(server.leader_port), keys, rows[0].value_bytes)
                    wait_for(server.is_quiet)
            for row in rows:
                began = time.monotonic()
                table[row.name] = turns = self.measure_row(servers, row, rounds, keys)
                print(f'bench: {title}: {row.name}: {time.monotonic() - began:.0f} s;',
                      ', '.join(f'{name} {page.rate(turns, name)}' for name in turns), file=sys.stderr)
            in_snapshots = title == 'large' and self.measure_in_snapshots(servers, shortened(rows), rounds, keys)
        return page.Part(table, rounds, keys, in_snapshots=in_snapshots)

    def measure_in_snapshots(self, servers, rows, rounds, keys):
        """A snapshot outlasts several turns, so a server takes all rows before the other one does."""
        table = {row.name: {name: {} for name in servers} for row in rows}
        for number in range(rounds):
            for name, server in sorted(servers.items(), reverse=number % 2 == 1):
                for row in rows:
                    server.begin_snapshots()
                    table[row.name][name][number] = self.turn(server, row, keys, rests=False)
                wait_for(server.is_quiet)
        if self.jobs:
            self.jobs.ask('close')
        return page.Part(table, rounds, keys)

    def measure_part(self, name):
        polling = {page.polling_name(us): Mailraft(self.build, {'busy_poll_us': us}) for us in page.POLLS_US}
        far = self.pair(delayed=True) | self.lease(delayed=True)
        waiting = {REDIS_WAITING: Redis(self.build, self.programs['Redis'], 2, waits=True, delayed=True)}
        return self.measure(name, *{
            'polling': (polling | {REDIS: self.pair()[REDIS]}, (SET_1, SET_50), 5),
            'fast': (self.pair() | self.lease() | self.sides(False), WRITES + READS, 9),
            'slow': (self.pair(slow=True) | self.sides(True), shortened(WRITES), 9),
            'far': (far, shortened(WRITES + READS), 5),
            'zones': (far | waiting, shortened(ZONES), 5),
            'others': (self.pair() | self.lease(), OTHERS + SPREAD, 5),
            'large': (self.pair(), LARGE, 5, LARGE_KEYS)}[name])

    def relay_ms(self):
        with Redis(self.build, self.programs['Redis'], 1, delayed=True) as server:
            return server.relay_ms()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--quick', action='store_true', help='take fewer samples; the results are not exact')
    parser.add_argument('--only', action='append', choices=PARTS, help='keep the other parts of the last run')
    parser.add_argument('--rounds', type=int, help='replaces the usual number of each part')
    parser.add_argument('build', help='the folder with mailraftd, mailraft-relay and slow_disk.so; it gets the data')
    parser.add_argument('clients', help='the folder with Redis, Valkey and BullMQ')
    parser.add_argument('output', help='the folder that gets the page and the plot')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    bench = Bench(os.path.abspath(options.build), os.path.abspath(options.clients), options.quick, options.rounds)
    programs = {'mailraft': f'{bench.build}/mailraftd'} | bench.programs
    versions = {name: program and version_of(program) for name, program in programs.items()}
    machine = page.describe_machine(bench.build)
    files = {name: Path(f'{bench.build}/peers-{name}{"-quick" * options.quick}.pickle') for name in PARTS}
    for name in options.only or PARTS:
        bench.repeated = 0
        files[name].write_bytes(pickle.dumps(bench.measure_part(name)._replace(repeated=bench.repeated)))
    if lacking := [name for name in PARTS if not files[name].exists()]:
        sys.exit(f'bench: the page still needs these parts: {" ".join(lacking)}')
    parts = {name: pickle.loads(file.read_bytes()) for name, file in files.items()}
    parts['snapshots'] = parts['large'].in_snapshots
    missing = [name for name, found in (versions | {'BullMQ': bench.jobs}).items() if not found]
    for name, text in (('peers.md', page.markdown(parts, machine, versions, missing, bench.relay_ms(), options.quick)),
                       ('peers.svg', page.plot(parts, versions['Redis'], options.quick))):
        with open(f'{options.output}/{name}', 'w') as file:
            file.write(text)
        print(f'bench: wrote {options.output}/{name}', file=sys.stderr)


if __name__ == '__main__':
    main()
