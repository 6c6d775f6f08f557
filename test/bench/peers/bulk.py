"""Measures the removal of millions, and commands on large keys, beside Redis. Prints the tables of bulk.md."""
import argparse
import contextlib
import itertools
import os
import re
import resource
import select
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from functools import cache, partial
from statistics import median
from typing import NamedTuple

import page
from crowd import Figures, connect, probe, prober, request
from main import Bench, version_of
from servers import Mailraft, Redis, Server, wait_for

MILLION = 1_000_000
BATCH = 1000
JOBS = 100_000
FILL_RATE_MIN = 25_000  # keys per second
PROBE_S = 2  # both servers take longer to remove the keys
END = b'+PONG\r\n'


def send(port: int, requests: Iterable[bytes]) -> None:
    """Sends each request after the answer to the one before. No answer is parsed, because that would take longest."""
    with connect(port) as connection:
        for each in requests:
            connection.sendall(each + b'PING\r\n')
            tail = connection.recv(1 << 20)
            if tail.startswith(b'-'):
                raise ConnectionError(f'the server has answered {tail[:200]!r}')
            while not tail.endswith(END):
                if not (more := connection.recv(1 << 20)):
                    raise ConnectionError('the server has closed the connection')
                tail = tail[-len(END):] + more


def batches(head: str, element: str, count: int, first: int = 0, tail: str = '') -> Iterable[bytes]:
    """Yields commands with many elements each. An element gets a number of seven digits in the place of each #."""
    words = element.replace('#', '\0' * 7).split()
    form = request(*words).partition(b'\n')[2].replace(b'\0' * 7, b'%(n)07d')
    before, after = (request(*each.split()).partition(b'\n')[2] for each in (head, tail))
    size = len(head.split()) + BATCH * len(words) + len(tail.split())
    for at in range(first, first + count, BATCH):
        numbers = range(at, at + BATCH)
        if head:
            yield b'*%d\r\n' % size + before + b''.join(form % {b'n': n} for n in numbers) + after
        else:
            yield b''.join(b'*%d\r\n' % len(words) + form % {b'n': n} for n in numbers)


# ---- Waits of other clients ----

def expire_together(server: Server, count: int) -> Figures:
    port, date = wait_for(server.leader_port), int(time.time()) + 3 + count // FILL_RATE_MIN
    client = server.clients[port]
    send(port, batches(f'MSETEX {BATCH}', f'key:# {"v" * 128}', count, tail=f'EXAT {date}'))
    wait_for(server.is_quiet)
    with prober() as pool:
        if (left_s := date - time.time()) < 0:
            sys.exit('The keys have expired before the servers were ready, because this machine is too slow.')
        time.sleep(left_s)
        waits = [pool.submit(probe, port, PROBE_S).result()]
        while client.dbsize() > 1:
            waits.append(pool.submit(probe, port, PROBE_S / 4).result())
    return {"another client's median wait, ms": median(each['median'] for each in waits),
            'its longest wait, ms': max(each['longest'] for each in waits),
            'until all keys are freed, s': time.time() - date}


def flood(server: Server, count: int) -> Figures:
    port = wait_for(server.leader_port)
    requests = list(batches(f'MSETEX {BATCH}', 'key:# v', count, tail='PX 10'))
    send(port, (b''.join(requests[at:at + 20]) for at in range(0, len(requests), 20)))
    return {'keys not freed at the end of a flood, thousands': server.clients[port].dbsize() / 1000}


# ---- Processor time ----

class Data(NamedTuple):
    """Some large keys, and the commands that run on them. The keys are made anew after each of `removals`."""
    fill: Callable[[int], Iterable[Iterable[bytes]]]
    commands: str
    removals: str


def two_keys(command: str, element: str, count: int) -> list[Iterable[bytes]]:
    return [batches(f'{command} a', element, count), batches(f'{command} b', element, count, count // 2)]


def pending(count: int) -> list[Iterable[bytes]]:
    return [batches('', 'XADD a 1# field value', count), [b'XGROUP CREATE a g 0\r\n'],
            [b'XREADGROUP GROUP g c COUNT %d STREAMS a >\r\n' % BATCH] * (count // BATCH)]


# N stands for a million, and HALF for half of it.
DATA = {
    'ranges': Data(lambda n: [batches('ZADD a', '# m:#', 2 * n)], '', 'ZREMRANGEBYSCORE a 0 (N'),
    'pending': Data(lambda n: pending(2 * n), '', 'XGROUP DELCONSUMER a g c'),
    'list': Data(lambda n: [batches('RPUSH a', '1#', n), batches('RPUSH b', '# x', n // 2)],
                 'LRANGE a 0 -1; LPOS a x; LINSERT a BEFORE x y; LREM a 0 x; SORT a DESC; SORT a ALPHA STORE c; DUMP a;'
                 'RESTORE c; COPY a c', 'LREM b 0 x; LPOP a HALF; LTRIM a 0 0'),
    'hash': Data(lambda n: [batches('HSET a', 'f:# value', n)],
                 'HGETALL a; HKEYS a; HVALS a; HRANDFIELD a HALF; HRANDFIELD a -N; HSCAN a 0 COUNT N; DUMP a; RESTORE c',
                 'DEL a'),
    'set': Data(partial(two_keys, 'SADD', 'm:#'),
                'SMEMBERS a; SRANDMEMBER a HALF; SRANDMEMBER a -N; SSCAN a 0 COUNT N; SINTER a b; SINTERCARD 2 a b;'
                'SUNION a b; SDIFF a b; SINTERSTORE c a b; SUNIONSTORE c a b; SDIFFSTORE c a b; RESTORE c',
                'SPOP a HALF'),
    'zset': Data(partial(two_keys, 'ZADD', '# m:#'),
                 'ZRANGE a 0 -1 WITHSCORES; ZREVRANGEBYSCORE a +inf -inf; ZRANDMEMBER a HALF; ZSCAN a 0 COUNT N;'
                 'ZRANGESTORE c a 0 -1; ZINTERCARD 2 a b; ZUNION 2 a b; ZINTERSTORE c 2 a b; ZUNIONSTORE c 2 a b;'
                 'ZDIFFSTORE c 2 a b; DUMP a; RESTORE c', 'ZPOPMIN a HALF; ZREMRANGEBYRANK a 0 HALF'),
    'geo': Data(lambda n: [batches('GEOADD a', '1.# 2.# m:#', n)],
                'GEOSEARCH a FROMLONLAT 1 2 BYRADIUS 99 km ASC; GEOSEARCHSTORE c a FROMLONLAT 1 2 BYBOX 99 99 km', ''),
    'stream': Data(pending,
                   'XRANGE a - +; XREVRANGE a + -; XPENDING a g - + N; XINFO STREAM a FULL COUNT 0; DUMP a;'
                   'XREADGROUP GROUP g c STREAMS a 0; XAUTOCLAIM a g d 0 0 COUNT N JUSTID; XGROUP DESTROY a g;'
                   'XGROUP CREATE a g 0; XREADGROUP GROUP g c STREAMS a >', 'XTRIM a MAXLEN 1'),
    'string': Data(lambda n: [batches('APPEND a', '', 8 * n, tail='x' * BATCH)],
                   'BITCOUNT a; BITOP XOR c a a', ''),
    'keys': Data(lambda n: [batches('MSET', 'key:# value', n)], 'KEYS *; SCAN 0 COUNT N', 'FLUSHALL'),
}


def await_rest(server: Server) -> float:
    """Returns the server's processor time as soon as that has nearly stopped growing."""
    after = server.cpu_seconds()
    while True:
        time.sleep(0.1)
        before, after = after, server.cpu_seconds()
        if after - before < 0.003:
            return float(before)


def cpu_ms(server: Server, act: Callable[[], object]) -> float:
    """Returns the processor time of an action, with that of the freeing afterwards."""
    await_rest(server)
    before = server.cpu_seconds()
    act()
    return 1000 * (await_rest(server) - before)


def fill(server: Server, data: Data, count: int) -> None:
    send(wait_for(server.leader_port), itertools.chain([b'FLUSHALL\r\n'], *data.fill(count)))


@cache
def payload_of(build: str, data: Data, count: int) -> bytes:
    """Dumps a key at a third server. A server's own payload would be in the order that suits it best."""
    with Mailraft(build, nodes=1) as server:
        fill(server, data, count)
        return bytes(server.clients[server.leader_port()].dump('a'))


def run_commands(data: Data, server: Server, count: int) -> Figures:
    port, figures, is_filled = wait_for(server.leader_port), Figures(), False
    client = server.clients[port]
    for command in filter(None, map(str.strip, f'{data.commands};{data.removals}'.split(';'))):
        if not is_filled:
            fill(server, data, count)
        client.delete('c')
        words = re.sub(r'\bN\b', str(count), command).replace('HALF', str(count // 2)).split()
        act = partial(client.restore, 'c', 0, payload_of(server.build, data, count)) if words[0] == 'RESTORE' else \
            partial(send, port, [request(*words)])
        figures[f'`{command}`'] = cpu_ms(server, act)
        is_filled = command not in data.removals
    return figures


def add_at_once(server: Server, count: int) -> Figures:
    def measure(command: str) -> float:
        send(port, [b'FLUSHALL\r\n'])
        return cpu_ms(server, partial(send, port, [request(command, key, *words) for key in 'abcde']))

    port, words = wait_for(server.leader_port), range(MILLION, MILLION + count // 5)
    return {f'5 `{command}` of {len(words):,} arguments': min(measure(command) for _ in range(3))
            for command in ('SADD', 'HSET', 'ZADD')}


def feed_workers(workers: int, server: Server, command: bytes, count: int) -> float:
    """Adds entries one by one. The worker that gets one waits again, so the number of workers stays the same."""
    def feed() -> None:
        for _ in range(count):
            producer.sendall(command)
            (descriptor, _), = epoll.poll(60)
            if not producer.recv(4096).startswith(b'$') or b'job' not in os.read(descriptor, 4096):
                raise ConnectionError('an entry has not reached a worker')
            os.write(descriptor, waits[descriptor])

    port, waits = wait_for(server.leader_port), dict[int, bytes]()
    send(port, [b'FLUSHALL\r\n', b'XGROUP CREATE a g $ MKSTREAM\r\n'])
    with contextlib.ExitStack() as stack, select.epoll() as epoll, connect(port) as producer:
        for number in range(workers):
            descriptor = stack.enter_context(connect(port)).fileno()
            waits[descriptor] = request(*f'XREADGROUP GROUP g worker{number} COUNT 1 BLOCK 0 STREAMS a >'.split())
            os.write(descriptor, waits[descriptor])
            epoll.register(descriptor, select.EPOLLIN)
        wait_for(lambda: server.clients[port].info('clients')['blocked_clients'] == workers)
        return cpu_ms(server, feed)


def wake_workers(server: Server, count: int) -> Figures:
    commands = {'`XADD`': request('XADD', 'a', '*', 'job', 1),
                '`XADD` in a script': request('EVAL', "return redis.call('XADD', KEYS[1], '*', 'job', 1)", 1, 'a')}
    return {f'{name}, {workers:,} workers wait': feed_workers(workers, server, command, count // 500)
            for workers in (200, 2000) for name, command in commands.items()}


def clean_up_jobs(modules: str, server: Server, count: int) -> Figures:
    def run(step: str) -> None:
        subprocess.run(['node', f'{os.path.dirname(__file__)}/cleanup.js', str(wait_for(server.leader_port)), step,
                        str(count * JOBS // MILLION)], env=dict(os.environ, NODE_PATH=modules), check=True, timeout=300)

    def measure(step: str) -> float:
        run('add')
        return cpu_ms(server, partial(run, step))

    return {f'`{step}`': min(measure(step) for _ in range(3)) for step in ('clean', 'drain', 'obliterate')}


def print_table(parts: dict[str, Callable[[Server, int], Figures]], make: Callable[[], dict[str, Server]],
                count: int) -> None:
    rows = []
    for part, measure in parts.items():
        columns = []
        for name, server in make().items():
            print(f'bench: {part}: {name}', file=sys.stderr)
            with server:
                if isinstance(server, Redis) and len(server.ports) == 1:
                    server.clients[server.ports[0]].config_set('auto-aof-rewrite-percentage', 0)
                columns.append(measure(server, count))
        rows += [[part, title, *(f'{column[title]:,.1f}' for column in columns),
                  f'{columns[0][title] / columns[1][title]:.2f}'] for title in columns[0]]
    if rows:
        print(page.table(['', '', *make(), 'ratio'], rows), end='\n\n', flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--quick', action='store_true', help='use a tenth of the elements')
    parser.add_argument('--only', action='append', choices=['expiry', 'flood', 'bullmq', 'wide', 'workers', *DATA],
                        help='measure only this part; may be repeated')
    parser.add_argument('build', type=os.path.abspath, help='the folder with mailraftd; it gets the data')
    parser.add_argument('clients', type=os.path.abspath, help='the folder that test/cluster/clients/install has filled')
    parser.add_argument('others', nargs='*', metavar='NAME=PROGRAM', help='other builds of mailraftd')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    bench = Bench(options.build, options.clients, options.quick)
    others = {name: os.path.abspath(path) for name, path in (each.split('=', 1) for each in options.others)}
    lone = partial(Mailraft, bench.build, {'snapshot_log_bytes': 1 << 36, 'busy_poll_us': 0}, nodes=1)

    def clusters() -> dict[str, Server]:
        return bench.pair() | {name: Mailraft(bench.build, program=path) for name, path in others.items()}

    def single_servers() -> dict[str, Server]:
        return {'mailraft, ms': lone(), 'Redis, ms': Redis(bench.build, bench.programs['Redis'], 0)} | {
            name: lone(program=path) for name, path in others.items()}

    print(page.wrap(f'Redis {version_of(bench.programs["Redis"])} and all other programs shared '
                    f'{page.describe_machine(bench.build)}.'), end='\n\n', flush=True)
    costs = {'bullmq': partial(clean_up_jobs, f'{options.clients}/node_modules'), 'wide': add_at_once,
             'workers': wake_workers} | {name: partial(run_commands, data) for name, data in DATA.items()}
    for parts, make, count in (({'expiry': expire_together, 'flood': flood}, clusters, 2 * MILLION),
                               (costs, single_servers, MILLION)):
        print_table({name: parts[name] for name in parts if name in (options.only or parts)}, make,
                    count // bench.divisor)


if __name__ == '__main__':
    main()
