"""Runs ordinary loads on this build and on an earlier one, and names the costs that have grown by a quarter. Each load
is a fixed amount of work on new servers. The exit status is 0 only if all loads ran and nothing has grown."""
import argparse
import json
import os
import random
import re
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from statistics import median_low
from typing import IO, NamedTuple

import redis

import loads
import page
from servers import NODES, Mailraft, wait_for
from processes import MORTAL, error_text, hold_port  # servers.py has put its folder on the path

GROWTH = 1.25
RUNS_MAX = 3  # a cost has grown only if each of this many runs shows it
PATIENCE_S = 30
DUMP_KEYS = 20000
KIB, MIB = 1 << 10, 1 << 20
# The costs, each with the smallest difference that is reported.
FLOORS = {'errors': 1, 'log, KiB': 64, 'syncs': 30, 'peak memory, MiB': 8}
# These words take a number of bytes and a command. The command sees that memory limit, but nothing enforces it.
CONTAINER = ('unshare', '--map-root-user', '--mount', 'sh', '-ec',
             'g=/sys/fs/cgroup; mount -t tmpfs none $g; mkdir $g/memory; '
             'echo $0 | tee $g/memory.max >$g/memory/memory.limit_in_bytes; exec "$@"')

Command = tuple[str | bytes | int, ...]


class Run(NamedTuple):
    costs: dict[str, int]  # by the names in FLOORS
    errors: set[str]  # their texts, without numbers


class Load(NamedTuple):
    name: str
    run: Callable[['Clients'], None]
    memory_bytes: int | None = None  # of each node's container


def value(size: int) -> bytes:
    """Returns bytes that cannot be compressed, and are the same in each run."""
    return random.Random(size).randbytes(size)


# ---- Servers ----

class Measured(Mailraft):
    """The nodes of one build, which count their syncs. They also end if this script is killed."""

    def __init__(self, build: str, programs: str, memory_bytes: int | None, stderr: IO[str]) -> None:
        super().__init__(build, program=f'{programs}/mailraftd', slow=True)
        self.programs, self.stderr = programs, stderr
        self.container = [*CONTAINER, memory_bytes] if memory_bytes else []

    def launch(self, config: Path, port: int, **login: object) -> None:
        self.environment['SYNC_TALLY'] = f'{self.folder}/syncs'
        self.spawn(*self.container, *MORTAL, self.program, config, stderr=self.stderr)
        self.clients[port] = redis.Redis('127.0.0.1', port, socket_timeout=PATIENCE_S, **login)

    def settle(self) -> None:
        wait_for(self.is_quiet, PATIENCE_S)

    def log_bytes(self) -> int:
        """Returns the size of the log and the newest snapshot, at the node that has the most."""
        return max(info['aof_current_size'] for info in self.infos().values())

    def syncs(self) -> int:
        return os.path.getsize(f'{self.folder}/syncs')

    def peak_bytes(self) -> int:
        statuses = (Path(f'/proc/{process.pid}/status').read_text() for process in self.processes)
        return max(int(re.search(r'VmHWM:\s*(\d+)', status)[1]) for status in statuses) * KIB


class Lone(Measured):
    """A lone node that takes over the folder of a Redis."""

    def start(self) -> None:
        # A record has the type "string", and the key and the value with their lengths. A checksum of 0 means none.
        records = b''.join(b'\0\x09old:%05d\x3c%060d' % (number, number) for number in range(DUMP_KEYS))
        Path(self.folder, 'dump.rdb').write_bytes(b'REDIS0010' + records + b'\xff' + bytes(8))
        config, port = Path(self.folder, 'redis.conf'), hold_port()
        config.write_text(f'bind 127.0.0.1\nport {port}\ndir ./\nsave 3600 1\nmaxmemory 256mb\n')
        self.launch(config, port)
        wait_for(self.leader_port, PATIENCE_S)
        if self.clients[port].dbsize() != DUMP_KEYS:
            raise RuntimeError('The node has not taken over the dump')

    def client(self) -> redis.Redis:
        return self.clients[self.leader_port()]


class Cluster(Measured):
    """Three nodes with the configs of their own `mailraft init`. Only the ports are replaced, by reserved ones."""

    def start(self) -> None:
        folder = Path(self.folder, 'cluster')
        loads.output_of(f'{self.programs}/mailraft', 'init', '--dir', folder,
                        *(f'127.0.0.1:{10000 * node}' for node in NODES))
        configs = {path: path.read_text() for path in (folder / f'node{node}/mailraft.json' for node in NODES)}
        port_pattern = re.compile(r'(?<=:)\d+(?=")')
        reserved = {port: str(hold_port()) for port in set(port_pattern.findall(''.join(configs.values())))}
        for path, text in configs.items():
            path.write_text(port_pattern.sub(lambda port: reserved[port[0]], text))
            port = int(json.loads(path.read_text())['listen']['client'].split(':')[1])
            self.launch(path, port, password=(folder / 'client/password').read_text().strip(), ssl=True,
                        ssl_ca_certs=str(folder / 'client/ca.crt'))

    def client(self) -> redis.Redis:
        """Returns the client of a follower, because two of three connections go to one."""
        leader = wait_for(self.leader_port, PATIENCE_S)
        return next(client for port, client in self.clients.items() if port != leader)


SETUPS = {'lone node': Lone, 'cluster': Cluster}


# ---- Loads ----

class Clients:
    """Connections to one node. One thread serves them in turn, so that the batches are much the same in each run."""

    def __init__(self, client: redis.Redis) -> None:
        self.pool = client.connection_pool
        self.connections: list[redis.Connection] = []
        self.errors: Counter[str] = Counter()
        self.sent: set[str] = set()  # the names of commands
        self.succeeded: set[str] = set()
        self.deadline = time.monotonic() + PATIENCE_S

    def exchange(self, *pipelines: Sequence[Command], pause_s: float = 0) -> None:
        """Sends each pipeline over a connection of its own, pauses, and then reads all replies."""
        if time.monotonic() > self.deadline:
            raise TimeoutError(f'The load takes over {PATIENCE_S} seconds')
        while len(self.connections) < len(pipelines):
            self.connections.append(self.pool.make_connection())
            self.connections[-1].connect()
        for connection, commands in zip(self.connections, pipelines):
            self.sent.update(command[0] for command in commands)
            connection.send_packed_command([b''.join(connection.pack_commands(commands))])
        time.sleep(pause_s)
        for connection, commands in zip(self.connections, pipelines):
            self.read(connection, commands)

    def read(self, connection: redis.Connection, commands: Sequence[Command]) -> None:
        for done, (name, *_) in enumerate(commands):
            try:
                reply = connection.read_response()
            except redis.ResponseError as error:
                reply = error
            except redis.ConnectionError:
                self.errors['the connection was closed'] += len(commands) - done
                return
            # No load reads a missing key, or waits for a job that does not come.
            errors = ['a reply was nil' if part is None else re.sub(r'\d+', 'N', error_text(part))
                      for part in (reply if isinstance(reply, list) else [reply])
                      if part is None or isinstance(part, Exception)]
            self.errors.update(errors)
            if not errors:
                self.succeeded.add(name)

    def close(self) -> None:
        for connection in self.connections:
            connection.disconnect()


def set_and_get(clients: Clients) -> None:
    for turn in range(100):
        keys = [f'key:{turn}:{client}' for client in range(8)]
        clients.exchange(*([('SET', key, value(loads.VALUE_BYTES))] for key in keys))
        clients.exchange(*([('GET', key)] for key in keys))


def shared_connection(clients: Clients) -> None:
    clients.exchange([('SET', 'page', value(10 * KIB))])
    for turn in range(50):
        clients.exchange([('INCR', 'visits'), ('GET', 'page'), ('HSET', 'seen', turn, 1), ('HLEN', 'seen')] * 20)


def large_reads(clients: Clients) -> None:
    """Reads a list of 28 MiB 20 times behind a few writes. The client pauses until the node has filled its buffers,
    because otherwise the peak would depend on which of the two is faster."""
    for _ in range(28):
        clients.exchange([('RPUSH', 'report', *[value(128 * KIB)] * 8)])
    count, read = ('INCR', 'visits'), ('LRANGE', 'report', 0, -1)
    clients.exchange([count, read])
    clients.exchange([('GET', 'visits')] * 100)
    clients.exchange([count, count, ('PING',), count] + [read] * 20, pause_s=3)


def job_queue(clients: Clients) -> None:
    for _ in range(100):
        workers = [[('BLMOVE', 'waiting', 'active', 'RIGHT', 'LEFT', 10)]] * 4
        clients.exchange(*workers, [('LPUSH', 'waiting', *[value(KIB)] * len(workers))])
        clients.exchange(*[[('LREM', 'active', 1, value(KIB))]] * len(workers))


def scripts(clients: Clients) -> None:
    limiter = ("redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, ARGV[1] - 50) "
               "return redis.call('ZADD', KEYS[1], ARGV[1], ARGV[1])")
    reader = "return redis.call('GET', KEYS[1])"
    clients.exchange([('SET', 'page', value(10 * KIB))])
    for turn in range(100):
        clients.exchange([('EVAL', limiter, 1, 'rate', turn), ('EVAL', reader, 1, 'page')] * 5)


def transactions(clients: Clients) -> None:
    """Reads and prolongs a session, over a connection that also carries a script."""
    clients.exchange([('SET', 'session', value(10 * KIB))])
    visit = [('MULTI',), ('GET', 'session'), ('EXPIRE', 'session', 3600), ('EXEC',)]
    for _ in range(50):
        clients.exchange((visit * 9 + [('EVAL', "return redis.call('INCR', KEYS[1])", 1, 'rate')]) * 2)


def expiring_keys(clients: Clients) -> None:
    for turn in range(50):
        clients.exchange([('SET', f'token:{turn}:{number}', value(100), 'PX', 300) for number in range(200)])
    time.sleep(1)  # the removal of the keys is a part of the costs


def save_of_a_long_queue(clients: Clients) -> None:
    for _ in range(32):
        clients.exchange([('RPUSH', 'waiting', *[value(KIB)] * 1024)])
    clients.exchange([('SAVE',)])


LOADS = (Load('SET and GET', set_and_get), Load('shared connection', shared_connection),
         Load('large reads in 256 MiB', large_reads, 256 * MIB), Load('job queue', job_queue), Load('scripts', scripts),
         Load('transactions', transactions), Load('expiring keys', expiring_keys),
         Load('SAVE of a long queue', save_of_a_long_queue))


# ---- The comparison ----

def measure(setup: type[Lone | Cluster], build: str, programs: str, load: Load) -> Run:
    """Runs the load on new nodes. Shows their standard error only after a failure, because each takeover fills it."""
    with tempfile.TemporaryFile('a+') as stderr:
        try:
            with setup(build, programs, load.memory_bytes, stderr) as server:
                return run_load(server, load)
        except Exception:
            stderr.seek(0)
            print(f"{stderr.read()}Couldn't measure {programs}/mailraftd", file=sys.stderr)
            raise


def run_load(server: Lone | Cluster, load: Load) -> Run:
    """Returns the costs of a load. Raises an error if a node ends, or if a command never succeeds."""
    server.settle()
    clients, log_bytes, syncs = Clients(server.client()), server.log_bytes(), server.syncs()
    load.run(clients)
    server.settle()
    costs = (clients.errors.total(), (server.log_bytes() - log_bytes) // KIB, server.syncs() - syncs,
             server.peak_bytes() // MIB)
    clients.close()
    if failed := clients.sent - clients.succeeded:
        raise RuntimeError(f'{", ".join(sorted(failed))} never succeeded. The errors: {dict(clients.errors)}')
    if min(costs[1:]) <= 0:
        raise RuntimeError(f'Each load writes, but its costs are {dict(zip(FLOORS, costs))}')
    return Run(dict(zip(FLOORS, costs)), set(clients.errors))


def growth(old: list[Run], new: list[Run]) -> list[str]:
    """Describes what has grown. An error that the old build never gave counts even if only one run had it."""
    def has_grown(cost: str, before: Run, after: Run) -> bool:
        return after.costs[cost] >= max(GROWTH * before.costs[cost], before.costs[cost] + FLOORS[cost])

    errors = {error for run in new for error in run.errors} - {error for run in old for error in run.errors}
    return ([f'{cost}: {change(cost, old, new)}' for cost in FLOORS
             if all(has_grown(cost, *pair) for pair in zip(old, new))] +
            [f'new error: {error}' for error in sorted(errors)])


def change(cost: str, old: list[Run], new: list[Run]) -> str:
    return ' to '.join(str(median_low(run.costs[cost] for run in runs)) for runs in (old, new))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('build', type=os.path.abspath, help='the folder with the programs and slow_disk.so')
    parser.add_argument('baseline', type=os.path.abspath, help='the folder with the programs of the earlier build')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the folders are removed
    rows, findings = [], []
    for place, setup in SETUPS.items():
        for load in LOADS:
            print(f'{place}, {load.name}', file=sys.stderr, flush=True)
            old, new = [], []
            while not new or (len(new) < RUNS_MAX and growth(old, new)):
                old.append(measure(setup, options.build, options.baseline, load))
                new.append(measure(setup, options.build, options.build, load))
            rows.append([place, load.name, *(change(cost, old, new) for cost in FLOORS), str(len(new))])
            findings += [f'- {place}, {load.name}: {each}' for each in growth(old, new)]
    print(f'\nFrom {os.path.basename(options.baseline)} to this tree:\n')
    print(page.table(['', 'load', *FLOORS, 'runs'], rows))
    print('', 'These costs have grown:' if findings else 'Nothing has grown by a quarter.', *findings, sep='\n')
    sys.exit(1 if findings else 0)


if __name__ == '__main__':
    main()
