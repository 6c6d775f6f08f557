"""Measures ten million keys beside Redis, and prints the table of keys.md, which has the method."""
import argparse
import contextlib
import os
import random
import select
import signal
import subprocess
import sys
import time
from collections import deque
from collections.abc import Callable
from statistics import median

import page
from crowd import Figures, connect, request, written_bytes
from main import Bench, version_of
from servers import Mailraft, Server, wait_for

VALUE = 'v' * 150
NAME = 'key:{:012}'  # as redis-benchmark has it
RATE = 4000
CONNECTIONS = 40
PATIENCE_S = 900
FAILOVERS = 5
REWRITES = 2  # how often the pipelined SETs write the size of all data

FIGURES = {
    'tail': ('p99.9 at 4,000 requests a second, ms', ',.1f'),
    'snapshot': ('a snapshot beside them, s', ',.1f'),
    'snapshot_tail': ('their p99.9 meanwhile, ms', ',.1f'),
    'busy_snapshot': ('a snapshot beside 50 busy writers, s', ',.1f'),
    'busy_rate': ('their `SET`s per second meanwhile', ',.0f'),
    'rate': ('pipelined `SET`, per second', ',.0f'),
    'wear': ('bytes on disk for each byte of it', '.1f'),
    'restart': ("a follower's restart, s", '.1f'),
    'catch_up': ('its restart and catching up, s', '.1f'),
    'peak': ('peak memory of the leader and its children, MB', ',.0f'),
    'pause': ('median pause after a killed leader, ms', ',.0f'),
    'longest_pause': ('the longest such pause, ms', ',.0f'),
}


def memory_of(pid: int) -> int:
    """Returns the resident bytes of a process, and the private ones of its children."""
    def field(path: str, name: str) -> int:
        with contextlib.suppress(OSError), open(path) as file:
            return sum(int(line.split()[1]) << 10 for line in file if line.startswith(name))
        return 0

    with open(f'/proc/{pid}/task/{pid}/children') as children:
        return field(f'/proc/{pid}/status', 'VmRSS') + sum(field(f'/proc/{child}/smaps_rollup', 'Private_Dirty')
                                                           for child in children.read().split())


def tail_ms(port: int, keys: int, is_over: Callable[[], bool]) -> float:
    """Reads and writes at a fixed rate, and returns the p99.9. A wait counts from the time at which it was due."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(port)) for _ in range(CONNECTIONS)]
        due = {connection: deque[float]() for connection in connections}
        began, sent, waits, goes_on = time.monotonic(), 0, list[float](), True
        while goes_on or len(waits) < sent:
            while goes_on and began + sent / RATE <= time.monotonic():
                connection, name = connections[sent % CONNECTIONS], NAME.format(random.randrange(keys))
                connection.sendall(request('SET', name, VALUE) if sent % 2 else request('STRLEN', name))
                due[connection].append(began + sent / RATE)
                sent += 1
                goes_on = sent % (RATE // 10) != 0 or not is_over()
            for connection in select.select(connections, [], [], 1 / RATE)[0]:
                answers = connection.recv(65536)
                if not answers or b'-' in answers:
                    raise ConnectionError(f'the server has answered {answers!r}')
                waits += (time.monotonic() - due[connection].popleft() for _ in range(answers.count(b'\n')))
    return 1000 * sorted(waits)[len(waits) * 999 // 1000]


class Run:
    def __init__(self, server: Server, tools: str, keys: int):
        self.server, self.tools, self.keys, self.peak = server, tools, keys, 0
        self.port: int = wait_for(server.leader_port)
        self.leader = server.clients[self.port]

    def settle(self) -> None:
        wait_for(self.server.is_quiet, PATIENCE_S, 0.1)

    def fill(self) -> Figures:
        with connect(self.port) as connection, connection.makefile('rb') as answers:
            pair = request(NAME.format(0), VALUE).partition(b'\n')[2].replace(b'0' * 12, b'%012d')
            for first in range(0, self.keys, 2000):
                connection.sendall(b'*4001\r\n$4\r\nMSET\r\n' + b''.join(pair % n for n in range(first, first + 2000)))
                if (answer := answers.readline()) != b'+OK\r\n':
                    raise ConnectionError(f'the server has answered {answer!r}')
        return {}

    def start_writers(self, flags: str) -> subprocess.Popen[bytes]:
        words = f'-p {self.port} -t set -d {len(VALUE)} -r {self.keys} -q {flags}'
        return subprocess.Popen([f'{self.tools}/redis-benchmark', *words.split()], stdout=subprocess.DEVNULL)

    def is_saved(self) -> bool:
        return not self.leader.info('persistence')['rdb_bgsave_in_progress']

    def rewrite(self, count: int) -> float:
        """Returns how many seconds this many pipelined SETs take."""
        began = time.monotonic()
        with self.start_writers(f'-P 16 -n {count}') as load:
            while load.returncode is None:
                self.peak = max(self.peak, memory_of(self.server.process_at(self.port).pid))
                with contextlib.suppress(subprocess.TimeoutExpired):
                    load.wait(2)
        if load.returncode != 0:
            raise RuntimeError('redis-benchmark has failed')
        return time.monotonic() - began

    def steady(self) -> Figures:
        end = time.monotonic() + 10 + self.keys / 500_000
        return {'tail': tail_ms(self.port, self.keys, lambda: time.monotonic() > end)}

    def snapshot(self) -> Figures:
        began, asked = time.monotonic(), list[bool]()

        def is_over() -> bool:
            if not asked:  # only now, so that the requests meet the pause of a fork
                asked.append(self.leader.bgsave())
                return False
            return self.is_saved()

        return {'snapshot_tail': tail_ms(self.port, self.keys, is_over), 'snapshot': time.monotonic() - began}

    def busy_snapshot(self) -> Figures:
        began, before = time.monotonic(), self.leader.info('stats')['total_commands_processed']
        with self.start_writers(f'-n {self.keys} -l') as load:
            try:
                self.leader.bgsave()
                wait_for(self.is_saved, PATIENCE_S, 0.1)
                if load.poll() is not None:
                    raise RuntimeError('redis-benchmark has failed')
            finally:
                load.kill()
        seconds, count = time.monotonic() - began, self.leader.info('stats')['total_commands_processed'] - before
        return {'busy_snapshot': seconds, 'busy_rate': count / seconds}

    def pipelined(self) -> Figures:
        count, before = REWRITES * self.keys, written_bytes(self.server, self.port)
        seconds = self.rewrite(count)
        self.settle()
        written = written_bytes(self.server, self.port) - before
        return {'rate': count / seconds, 'wear': written / count / len(request('SET', NAME.format(0), VALUE))}

    def start_again(self, port: int) -> None:
        processes, killed = self.server.processes, self.server.process_at(port)
        killed.wait()
        self.server.spawn(*killed.args)
        processes[processes.index(killed)] = processes.pop()

    def interrupt(self, missed: int) -> float:
        """Kills a follower. Returns the time from its next start until it has the writes that it has missed."""
        server, port = self.server, max(self.server.clients.keys() - {self.port})
        process = server.process_at(port)
        process.kill()
        process.wait()
        if missed:
            self.rewrite(missed)
        began = time.monotonic()
        self.start_again(port)
        goal = self.leader.info()

        def is_back() -> bool:
            info = server.clients[port].info()
            if isinstance(server, Mailraft):
                return bool(info['raft_applied_index'] >= goal['raft_applied_index'])
            return not info['loading'] and (not missed or info['master_link_status'] == 'up')

        wait_for(is_back, PATIENCE_S, 0.05)
        return time.monotonic() - began

    def restart(self) -> Figures:
        return {'restart': self.interrupt(0)}

    def catch_up(self) -> Figures:
        return {'catch_up': self.interrupt(self.keys // 4), 'peak': self.peak / 1e6}

    def fail_over(self) -> Figures:
        if not isinstance(self.server, Mailraft):
            return {}
        pauses = []
        for _ in range(FAILOVERS):
            self.settle()
            port = wait_for(self.server.leader_port)
            survivor, began = self.server.clients[min(self.server.clients.keys() - {port})], time.monotonic()
            self.server.process_at(port).kill()
            wait_for(lambda: survivor.set('probe', 1))
            pauses.append(1000 * (time.monotonic() - began))
            self.start_again(port)
        return {'pause': median(pauses), 'longest_pause': max(pauses)}


STEPS = {step.__name__: step for step in (Run.steady, Run.snapshot, Run.pipelined, Run.restart, Run.catch_up,
                                          Run.busy_snapshot, Run.fail_over)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--quick', action='store_true', help='use a tenth of the keys')
    parser.add_argument('--keys', type=int, default=10_000_000)
    parser.add_argument('--only', action='append', choices=STEPS, help='measure only this step; may be repeated')
    parser.add_argument('build', type=os.path.abspath, help='the folder with mailraftd; it gets the data')
    parser.add_argument('clients', type=os.path.abspath, help='the folder that test/cluster/clients/install has filled')
    parser.add_argument('others', nargs='*', metavar='NAME=PROGRAM', help='other builds of mailraftd')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    bench = Bench(options.build, options.clients, options.quick)
    servers = bench.pair() | {name: Mailraft(bench.build, program=os.path.abspath(path))
                              for name, path in (each.split('=', 1) for each in options.others)}
    columns: dict[str, Figures] = {name: {} for name in servers}
    for name, server in servers.items():
        with server:
            run = Run(server, bench.tools, options.keys // bench.divisor)
            for step in Run.fill, *(STEPS[each] for each in STEPS if each in (options.only or STEPS)):
                run.settle()
                columns[name] |= (figures := step(run))
                print(f'bench: {name}: {step.__name__}', *(f'{key}={figures[key]:.1f}' for key in figures),
                      file=sys.stderr)
    print(page.wrap(f'Redis {version_of(bench.programs["Redis"])} and all other programs shared '
                    f'{page.describe_machine(bench.build)}.'), end='\n\n')
    print(page.table(['', *columns], [[title, *(format(column[key], form) if key in column else ''
                                                for column in columns.values())]
                                      for key, (title, form) in FIGURES.items()]))


if __name__ == '__main__':
    main()
