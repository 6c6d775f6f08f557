"""Measures waits during background work, prints a table, and writes steady.svg. README.md has the method."""
import argparse
import contextlib
import math
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

import loads
import page
from crowd import connect
from main import Bench, version_of
from servers import Mailraft, Server, wait_for

RATE = 1000
VALUE_BYTES = 100
KEYS_AT_ONCE = 2000
SETTINGS = {'election_timeout_ms': {'min': 1500, 'max': 2500}}
WARM_UP_S, REST_S, AFTER_S, BUSY_S = 2, 20, 3, 10
SLOT_S = 0.25  # the plot has a point for each
SAVING = ('rdb_bgsave_in_progress', 'aof_rewrite_in_progress', 'aof_rewrite_scheduled')


class Request(NamedTuple):
    due_s: float
    wait_ms: float
    is_set: bool


class Span(NamedTuple):
    """One phase of one round. Its times are on the monotonic clock, and work_s leaves out the pause at its end."""
    began_s: float
    ended_s: float
    work_s: float
    cores: float
    requests: list[Request]


Round = dict[str, Span]  # by the name of the phase


@contextlib.contextmanager
def running(*words: object, **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen([str(word) for word in words], **options) as process:
        try:
            yield process
        finally:
            process.kill()


class Run:
    def __init__(self, bench: Bench, server: Server):
        self.bench, self.server = bench, server
        self.port: int = wait_for(server.leader_port)

    def fill(self, keys: int) -> None:
        """Sets the keys with MSET, which is faster than loads.fill(). Redis cannot compress random values."""
        with connect(self.port) as connection, connection.makefile('rb') as answers:
            for first in range(0, keys, KEYS_AT_ONCE):
                pairs = [b'$16\r\nkey:%012d\r\n$%d\r\n%s\r\n' % (key, VALUE_BYTES, random.randbytes(VALUE_BYTES))
                         for key in range(first, min(first + KEYS_AT_ONCE, keys))]
                connection.sendall(b'*%d\r\n$4\r\nMSET\r\n%s' % (1 + 2 * len(pairs), b''.join(pairs)))
                if (answer := answers.readline()) != b'+OK\r\n':
                    raise ConnectionError(f'the server has answered {answer!r}')
        wait_for(self.server.is_quiet, pause_s=0.1)

    def pause(self, seconds: float) -> None:
        time.sleep(seconds / self.bench.divisor)

    def rest(self) -> None:
        self.pause(REST_S)

    def snapshots(self) -> None:
        def are_saved() -> bool:
            infos = [client.info('persistence') for client in self.server.clients.values()]
            return not any(info.get(name) for info in infos for name in SAVING)

        self.server.begin_snapshots()
        time.sleep(0.1)
        wait_for(are_saved, pause_s=0.1)

    def backup(self) -> None:
        result = subprocess.run([f'{self.bench.tools}/redis-cli', '-p', str(self.port), '--rdb', '-'], text=True,
                                stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, timeout=loads.PATIENCE_S)
        if result.returncode != 0:
            raise RuntimeError(f'The backup has failed: {result.stderr}')

    def busy(self) -> None:
        with contextlib.ExitStack() as stack:
            for _ in os.sched_getaffinity(0):
                stack.enter_context(running('sh', '-c', 'while :; do :; done'))
            self.pause(BUSY_S)

    def cpu_seconds(self) -> float:
        """Returns the servers' processor time. Unlike Server.cpu_seconds(), it includes children that have ended."""
        stats = (Path(f'/proc/{process.pid}/stat').read_text() for process in self.server.processes)
        ticks = sum(int(field) for stat in stats for field in stat.rpartition(')')[2].split()[11:15])
        return ticks / os.sysconf('SC_CLK_TCK')

    def leadership(self) -> tuple[int, int]:
        """Returns the leader's port and term. The term also shows a leader that was replaced and has come back."""
        info = self.server.clients[self.port].info()
        return self.server.leader_port(), info['raft_term'] if isinstance(self.server, Mailraft) else 0

    def measure_phase(self, name: str) -> Span:
        _, work, after_s = PHASES[name]
        began_s, cpu_before = time.monotonic(), self.cpu_seconds()
        work(self)
        work_s = time.monotonic() - began_s
        self.pause(after_s)
        ended_s = time.monotonic()
        return Span(began_s, ended_s, work_s, (self.cpu_seconds() - cpu_before) / (ended_s - began_s), [])

    def measure(self, keys: int, phases: list[str]) -> Round:
        leadership = self.leadership()
        self.fill(keys)
        with running(f'{self.bench.build}/steady-load', self.port, RATE, keys, VALUE_BYTES,
                     stdin=subprocess.PIPE, stdout=subprocess.PIPE) as load:
            self.pause(WARM_UP_S)
            spans = {name: self.measure_phase(name) for name in phases}
            lines = load.communicate(timeout=loads.PATIENCE_S)[0].splitlines()
        if load.returncode != 0:
            raise RuntimeError('The clients have failed')
        if self.leadership() != leadership:
            raise RuntimeError('The leader has changed')
        requests = sorted(Request(int(due_us) / 1e6, int(wait_us) / 1e3, is_set == b'1')
                          for due_us, wait_us, is_set in map(bytes.split, lines))
        return {name: span._replace(requests=[each for each in requests if span.began_s <= each.due_s < span.ended_s])
                for name, span in spans.items()}


# Each phase has a label, its work, and the seconds after the work that still belong to it.
PHASES = {'rest': ('at rest', Run.rest, 0), 'snapshots': ('snapshots', Run.snapshots, AFTER_S),
          'backup': ('backup', Run.backup, AFTER_S), 'busy': ('beside busy loops', Run.busy, 0)}


def tail_ms(*spans: Span) -> float:
    waits = sorted(request.wait_ms for span in spans for request in span.requests)
    return waits[len(waits) * 999 // 1000]


def table(results: dict[str, list[Round]], phases: list[str]) -> str:
    def cells(spans: list[Span]) -> list[str]:
        figures = [(span.work_s, median(each.wait_ms for each in span.requests if each.is_set), tail_ms(span),
                    span.cores) for span in spans]
        return [format(median(column), form) for column, form in zip(zip(*figures), ('.1f', '.2f', '.1f', '.2f'))]

    return page.table(['phase', 'system', 'duration, s', 'median `SET`, ms', 'p99.9, ms', 'cores'],
                      ([PHASES[phase][0], name, *cells([each[phase] for each in rounds])]
                       for phase in phases for name, rounds in results.items()))


def plot(title: str, results: dict[str, list[Round]]) -> str:
    """Returns SVG with a panel for each system. It has its own background, as the plot of page.py has."""
    left, width, top, height, gap = 70, 870, 74, 170, 70
    chosen = {name: sorted(rounds, key=lambda each: tail_ms(*each.values()))[len(rounds) // 2]
              for name, rounds in results.items()}
    seconds = max(sum(span.ended_s - span.began_s for span in spans.values()) for spans in chosen.values())
    longest_ms = max(each.wait_ms for spans in chosen.values() for span in spans.values() for each in span.requests)
    powers = range(-1, max(2, math.ceil(math.log10(longest_ms))) + 1)

    def text(x: float, y: float, words: str, more: str = '') -> str:
        return f'<text x="{x:.0f}" y="{y:.0f}"{more}>{words}</text>'

    def x_of(second: float) -> float:
        return left + width * second / seconds

    def y_of(wait_ms: float) -> float:
        return height * min(1, (powers[-1] - math.log10(wait_ms)) / (len(powers) - 1))

    def panel(name: str, spans: Round) -> Iterator[str]:
        zero_s, slots = min(span.began_s for span in spans.values()), dict[int, float]()
        yield text(12, -24, name, ' font-weight="bold"')
        for number, (phase, span) in enumerate(spans.items()):
            x, end = x_of(span.began_s - zero_s), x_of(span.ended_s - zero_s)
            shade = '#dde3ea' if number % 2 else '#f3f5f7'
            yield f'<rect x="{x:.0f}" width="{end - x:.0f}" height="{height}" fill="{shade}"/>'
            yield text((x + end) / 2, -6, PHASES[phase][0], ' text-anchor="middle"')
            for request in span.requests:
                slot = int((request.due_s - zero_s) / SLOT_S)
                slots[slot] = max(slots.get(slot, 0), request.wait_ms)
        for wait_ms in (10 ** power for power in powers):
            yield f'<path d="M{left} {y_of(wait_ms):.0f}h{width}" stroke="#bbc" stroke-width="0.5"/>'
            yield text(left - 6, y_of(wait_ms) + 4, f'{wait_ms:,} ms', ' text-anchor="end"')
        for second in range(0, int(seconds) + 1, 5 if seconds > 10 else 1):
            yield text(x_of(second), height + 16, f'{second} s', ' text-anchor="middle"')
        points = (f'{x_of(min((slot + 0.5) * SLOT_S, seconds)):.0f},{y_of(ms):.0f}' for slot, ms in slots.items())
        yield f'<polyline points="{" ".join(points)}" fill="none" stroke="#246" stroke-width="1.5"/>'

    shapes = ['<rect width="100%" height="100%" rx="6" fill="#fff"/>', text(12, 22, title, ' font-weight="bold"')]
    for number, (name, spans) in enumerate(chosen.items()):
        shapes += [f'<g transform="translate(0 {top + number * (height + gap)})">', *panel(name, spans), '</g>']
    return '\n'.join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{left + width + 24}" '
                      f'height="{top + len(chosen) * (height + gap) - 42}" font-family="sans-serif" font-size="12" '
                      'role="img">', f'<title>{title}</title>', *shapes, '</svg>\n'])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--quick', action='store_true', help='use a tenth of the keys and of the times, and one round')
    parser.add_argument('--keys', type=int, default=3_000_000)
    parser.add_argument('--rounds', type=int, help='replaces the usual 3')
    parser.add_argument('--only', action='append', choices=PHASES, help='measure only this phase; may be repeated')
    parser.add_argument('build', type=os.path.abspath, help='the folder with mailraftd; it gets the data')
    parser.add_argument('clients', type=os.path.abspath, help='the folder that test/cluster/clients/install has filled')
    parser.add_argument('output', type=Path, help='the folder that gets the plot')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    bench = Bench(options.build, options.clients, options.quick)
    keys, phases = options.keys // bench.divisor, [name for name in PHASES if name in (options.only or PHASES)]
    results: dict[str, list[Round]] = {page.OURS: [], page.REDIS: []}
    for number in range(options.rounds or (1 if options.quick else 3)):
        servers = bench.pair() | {page.OURS: Mailraft(bench.build, SETTINGS)}
        for name in reversed(servers) if number % 2 else servers:
            began = time.monotonic()
            with servers[name] as server:
                results[name].append(spans := Run(bench, server).measure(keys, phases))
            print(f'bench: round {number + 1}: {name}: {time.monotonic() - began:.0f} s; p99.9 in ms:',
                  *(f'{phase}={tail_ms(span):.1f}' for phase, span in spans.items()), file=sys.stderr)
    print(page.wrap(f'Redis {version_of(bench.programs["Redis"])} and all other programs shared '
                    f'{page.describe_machine(bench.build)}.'), table(results, phases), sep='\n\n')
    title = f'The longest wait of each {SLOT_S * 1000:.0f} ms, with {keys:,} keys and {RATE:,} requests a second'
    (options.output / 'steady.svg').write_text(plot(title + ' (quick run)' * options.quick, results))
    print(f'bench: wrote {options.output}/steady.svg', file=sys.stderr)


if __name__ == '__main__':
    main()
