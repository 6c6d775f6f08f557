"""Measures thousands of waiting workers beside Redis, and prints the table of crowd.md, which has the method."""
import argparse
import contextlib
import math
import multiprocessing
import os
import resource
import select
import signal
import socket
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from statistics import median
from typing import NamedTuple

import page
from main import Bench, version_of
from servers import Mailraft, Server, wait_for

WORKERS = 4000
CONNECTIONS = 9900
TIMEOUT_S = 2  # as Sidekiq has it
RUN_S = 10
GRACE_S = 0.5  # for the last jobs to arrive
PROBE_EVERY_S = 0.01

Figures = dict[str, float]


class Load(NamedTuple):
    wait: bytes  # the command that each worker repeats
    job: Callable[[int], bytes] = lambda _: b''  # the command that adds the job with this number
    jobs_per_second: int = 0


def request(*words: object) -> bytes:
    return f'*{len(words)}\r\n'.encode() + ''.join(f'${len(str(word))}\r\n{word}\r\n' for word in words).encode()


def queues(count: int) -> list[str]:
    return [f'queue:customer:{number:04}' for number in range(count)]


def on_queues(count: int, jobs_per_second: int = 0) -> Load:
    names = queues(count)
    return Load(request('BRPOP', *names, TIMEOUT_S),
                lambda number: request('LPUSH', names[number % count], f'job {number}'), jobs_per_second)


ON_STREAM = Load(request('XREAD', 'BLOCK', TIMEOUT_S * 1000, 'STREAMS', 'events', '$'),
                 lambda number: request('XADD', 'events', '*', 'job', number), 2)

GREETING = request('INFO') + request('BRPOP', *queues(3), 0)  # ioredis begins each connection with INFO


def connect(port: int) -> socket.socket:
    connection = socket.create_connection(('127.0.0.1', port))
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def probe(port: int, seconds: float) -> Figures:
    """Writes at a fixed rate. A wait counts from the time at which its write was due, so a pause counts in full."""
    with connect(port) as connection:
        began, sent, waits_ms = time.monotonic(), 0, list[float]()
        count = round(seconds / PROBE_EVERY_S)
        while len(waits_ms) < count:
            left_s = max(0, began + sent * PROBE_EVERY_S - time.monotonic()) if sent < count else None
            if not select.select([connection], [], [], left_s)[0]:
                connection.sendall(request('SET', 'probe', sent))
                sent += 1
            elif answers := connection.recv(65536):
                for _ in range(answers.count(b'\n')):
                    waits_ms.append(1000 * (time.monotonic() - began - len(waits_ms) * PROBE_EVERY_S))
            else:
                raise ConnectionError('the server has closed the connection')
    return {'median': median(waits_ms), 'longest': max(waits_ms)}


@contextlib.contextmanager
def prober() -> Iterator[ProcessPoolExecutor]:
    """Gives a process of its own to the probe, so that it never waits for the workers' Python."""
    with ProcessPoolExecutor(1, multiprocessing.get_context('fork')) as pool:
        pool.submit(int).result()  # starts the process before it could inherit the workers' sockets
        yield pool


class Workers:
    """Each worker repeats its command at every answer. An answer is small, so it arrives in one piece."""

    def __init__(self, port: int, load: Load, count: int, stack: contextlib.ExitStack):
        self.load, self.epoll = load, stack.enter_context(select.epoll())
        self.producer, *self.unstarted = (stack.enter_context(connect(port)) for _ in range(1 + count))
        self.delivered, self.refused = 0, set[int]()
        for connection in (self.producer, *self.unstarted):
            self.epoll.register(connection, select.EPOLLIN)

    def take_answers(self, wait_s: float) -> None:
        for descriptor, _ in self.epoll.poll(wait_s):
            answer = os.read(descriptor, 65536)
            if descriptor == self.producer.fileno():
                continue
            if answer.startswith(b'*'):
                self.delivered += b'job' in answer
                os.write(descriptor, self.load.wait)
            else:
                self.refused.add(descriptor)
                self.epoll.unregister(descriptor)

    def run(self, seconds: float, count: int = 0, act: Callable[[int], None] = lambda _: None) -> None:
        """Takes answers for a while, and calls `act` `count` times at even intervals."""
        began, done = time.monotonic(), 0
        while (passed := time.monotonic() - began) < seconds or done < count:
            due = min(count, math.ceil(count * passed / seconds))
            for number in range(done, due):
                act(number)
            done = due
            self.take_answers(0.001)

    def start(self) -> None:
        """Spreads the workers over one timeout, and lets each time out once."""
        self.run(TIMEOUT_S, len(self.unstarted), lambda _: self.unstarted.pop().sendall(self.load.wait))
        self.run(TIMEOUT_S)


def written_bytes(server: Server, port: int) -> int:
    with open(f'/proc/{server.process_at(port).pid}/io') as file:
        return next(int(line.split()[1]) for line in file if line.startswith('write_bytes:'))


def measure_load(load: Load, server: Server, divisor: int) -> Figures:
    port, jobs = wait_for(server.leader_port), load.jobs_per_second * RUN_S
    with prober() as pool, contextlib.ExitStack() as stack:
        workers = Workers(port, load, WORKERS // divisor, stack)
        workers.start()
        waits = pool.submit(probe, port, RUN_S) if jobs else None
        cpu_s, written, began = server.cpu_seconds(port), written_bytes(server, port), time.monotonic()
        workers.run(RUN_S, jobs, lambda number: workers.producer.sendall(load.job(number)))
        seconds = time.monotonic() - began
        figures = {'cpu': 100 * (server.cpu_seconds(port) - cpu_s) / seconds,
                   'disk': (written_bytes(server, port) - written) / seconds / 1e6}
        workers.run(GRACE_S)
        figures |= {'refused': len(workers.refused), 'delivered': 100 * workers.delivered / max(jobs, 1)}
        return figures | (waits.result() if waits else {})


def measure_connecting(wait: bytes, server: Server, divisor: int) -> Figures:
    port = wait_for(server.leader_port)
    with prober() as pool:
        with contextlib.ExitStack() as stack:
            waits = pool.submit(probe, port, 4)
            for _ in range(CONNECTIONS // divisor):
                stack.enter_context(connect(port)).sendall(wait)
            figures = {'connect': waits.result()['longest']}
            waits = pool.submit(probe, port, 2)
            while not waits.done():
                server.clients[port].client_list()
            figures['list'] = waits.result()['longest']
            waits = pool.submit(probe, port, 2)
        return figures | {'leave': waits.result()['longest']}


class Part(NamedTuple):
    title: str
    measure: Callable[[Server, int], Figures]
    figures: tuple[str, ...]


PARTS = {
    'idle': Part('3 queues, no jobs', partial(measure_load, on_queues(3)), ('cpu', 'disk')),
    'jobs': Part('50 queues, 1,000 jobs a second', partial(measure_load, on_queues(50, 1000)),
                 ('delivered', 'median', 'longest', 'cpu')),
    'queues': Part('300 queues, no jobs', partial(measure_load, on_queues(300)), ('refused', 'cpu')),
    'stream': Part('`XREAD`, 2 entries a second', partial(measure_load, ON_STREAM), ('median', 'longest', 'cpu')),
    'connect': Part(f'{CONNECTIONS:,} new workers', partial(measure_connecting, GREETING), ('connect', 'list', 'leave')),
}
FIGURES = {
    'cpu': ("the leader's share of a core, %", '.1f'),
    'disk': ("written to the leader's disk, MB/s", '.2f'),
    'delivered': ('jobs delivered within the run, %', '.1f'),
    'refused': ('workers that get an error', ',.0f'),
    'median': ("another client's median wait, ms", ',.1f'),
    'longest': ('its longest wait, ms', ',.0f'),
    'connect': ("another client's longest wait while they connect, ms", ',.0f'),
    'list': ('the same around `CLIENT LIST`, ms', ',.0f'),
    'leave': ('the same while they leave, ms', ',.0f'),
}


def rows_of(part: Part, servers: dict[str, Server], divisor: int) -> list[list[str]]:
    columns = []
    for name, server in servers.items():
        print(f'bench: {part.title}: {name}', file=sys.stderr)
        with server:
            columns.append(part.measure(server, divisor))
    return [[part.title if figure == part.figures[0] else '', FIGURES[figure][0],
             *(format(column[figure], FIGURES[figure][1]) for column in columns)] for figure in part.figures]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--quick', action='store_true', help='use a tenth of the workers')
    parser.add_argument('--only', action='append', choices=PARTS, help='measure only this part; may be repeated')
    parser.add_argument('build', type=os.path.abspath, help='the folder with mailraftd; it gets the data')
    parser.add_argument('clients', type=os.path.abspath, help='the folder that test/cluster/clients/install has filled')
    parser.add_argument('others', nargs='*', metavar='NAME=PROGRAM', help='other builds of mailraftd')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    bench = Bench(options.build, options.clients, options.quick)

    def servers() -> dict[str, Server]:
        return bench.pair() | {name: Mailraft(bench.build, program=os.path.abspath(path))
                               for name, path in (each.split('=', 1) for each in options.others)}

    print(page.wrap(f'Redis {version_of(bench.programs["Redis"])} and all other programs shared '
                    f'{page.describe_machine(bench.build)}.'), end='\n\n', flush=True)
    rows = [row for name in options.only or PARTS for row in rows_of(PARTS[name], servers(), bench.divisor)]
    print(page.table(['', '', *servers()], rows))


if __name__ == '__main__':
    main()
