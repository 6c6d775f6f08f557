"""The servers that the benchmark compares. Each has its processes and a folder, and is a context manager."""
import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from functools import cached_property
from statistics import median

import redis

sys.path.append(f'{os.path.dirname(__file__)}/../../cluster')
from processes import hold_port, last, poll

NODES = (1, 2, 3)
DELAY_MS = 0.5  # in each direction
PATIENCE_S = 120
RENEWAL_S = 0.6  # by then, a node of mailraft has begun to renew the leases of its idle clients
REWRITE_BYTES_MIN = 64 << 20  # the default of auto-aof-rewrite-min-size


def wait_for(question, patience_s=PATIENCE_S, pause_s=0.01):
    """Returns the first true answer of the function. A server that does not answer yet is asked again."""
    if answer := poll(question, patience_s, pause_s, (OSError, redis.RedisError)):
        return answer
    raise TimeoutError(f'Waited {patience_s} seconds for {question.__qualname__}') from last.error


class Server:
    """A subclass has start(), leader_port() and is_quiet(). The last two return a false value for "not yet"."""
    waits = False  # its clients send WAITAOF after their writes

    def __init__(self, build, slow=False, delayed=False):
        self.build, self.delayed = build, delayed
        self.environment = dict(os.environ, LD_PRELOAD=f'{build}/slow_disk.so') if slow else None
        self.processes, self.clients, self.relay = [], {}, None

    def __enter__(self):
        self.folder = tempfile.mkdtemp(prefix='bench-', dir=self.build)
        try:
            if self.delayed:
                self.relay = subprocess.Popen([f'{self.build}/mailraft-relay'], stdin=subprocess.PIPE,
                                              stdout=subprocess.PIPE, text=True)
            self.start()
            if self.delayed:
                self.order(f'delay all all {DELAY_MS}')
            wait_for(self.leader_port)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for process in self.processes + ([self.relay] if self.relay else []):
            process.kill()
            process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def spawn(self, *arguments, stderr=None):
        self.processes.append(subprocess.Popen([str(argument) for argument in arguments], cwd=self.folder,
                                               env=self.environment, stdout=subprocess.DEVNULL, stderr=stderr))

    def order(self, line):
        print(line, file=self.relay.stdin, flush=True)
        answer = self.relay.stdout.readline()
        if not answer.startswith('ok'):
            raise RuntimeError(f'The relay answered "{line}" with: {answer}')
        return answer.split()[-1]

    def route(self, source, target, port):
        """Returns the address at which one node reaches this port of another."""
        address = f'127.0.0.1:{port}'
        return self.order(f'wire {source} {target} {address}') if self.delayed else address

    def infos(self):
        if any(process.poll() is not None for process in self.processes):
            raise RuntimeError(f'A process of {type(self).__name__} has ended')
        return {port: client.info() for port, client in self.clients.items()}

    def begin_snapshots(self):
        """Lets each node begin a snapshot or a rewrite, unless it is writing one."""
        for port, info in self.infos().items():
            if not info['rdb_bgsave_in_progress'] and not info.get('aof_rewrite_in_progress'):
                self.clients[port].execute_command(self.SNAPSHOT)

    @contextlib.contextmanager
    def idle_clients(self):
        """Connects a worker that never gets a job, and a subscriber that never gets a message, for each node."""
        with contextlib.ExitStack() as stack:
            for port in self.clients:
                subscriber = stack.enter_context(redis.Redis('127.0.0.1', port).pubsub())
                subscriber.subscribe('idle')
                wait_for(subscriber.get_message)
                worker = redis.Connection('127.0.0.1', self.worker_port(port))
                stack.callback(worker.disconnect)
                worker.send_command('BRPOP', 'idle', 0)
            time.sleep(RENEWAL_S)
            yield

    def worker_port(self, port):
        return port

    def process_at(self, port):
        return self.processes[list(self.clients).index(port)]

    def cpu_seconds(self, port=None):
        """Returns the processor time of the node with this port, or else of all. The clock's number is that of
        clock_getcpuclockid(3)."""
        processes = [self.process_at(port)] if port else self.processes
        return sum(time.clock_gettime(~process.pid << 3 | 2) for process in processes)


class Mailraft(Server):
    SNAPSHOT = 'BGSAVE'

    def __init__(self, build, settings=None, program=None, nodes=len(NODES), **conditions):
        super().__init__(build, **conditions)
        self.nodes = NODES[:nodes]
        self.settings, self.program = settings or {}, program or f'{build}/mailraftd'

    def start(self):
        peers, ports = ({node: hold_port() for node in self.nodes} for _ in range(2))
        members = [{'id': node, 'peer': f'127.0.0.1:{peers[node]}', 'client': f'127.0.0.1:{ports[node]}'}
                   for node in self.nodes]
        for node in self.nodes:
            with open(f'{self.folder}/{node}.json', 'w') as file:
                json.dump({'id': node, 'data_dir': f'{self.folder}/{node}',
                           'cluster': {'name': 'bench', 'members': members}, **self.settings}, file)
            routes = [word for other in self.nodes if self.delayed and other != node
                      for word in ('--reach', f'{other}={self.route(node, other, peers[other])}')]
            self.spawn(self.program, *routes, f'{node}.json')
            self.clients[ports[node]] = redis.Redis('127.0.0.1', ports[node])

    @property
    def zone_ports(self):
        return list(self.clients)

    def leader_port(self):
        return next((port for port, info in self.infos().items() if info['raft_role'].lower() == 'leader'), None)

    def is_quiet(self):
        infos = self.infos().values()
        last_index = max(info['raft_last_index'] for info in infos)
        return all(info['raft_applied_index'] == last_index and not info['rdb_bgsave_in_progress'] for info in infos)


class Redis(Server):
    """A Redis or a Valkey. The first process is the master."""
    SNAPSHOT = 'BGREWRITEAOF'

    def __init__(self, build, program, replicas, waits=False, **conditions):
        super().__init__(build, **conditions)
        self.waits = waits
        self.program, self.ports = program, [hold_port() for _ in range(1 + replicas)]

    def start(self):
        for node, port in enumerate(self.ports, 1):
            os.mkdir(f'{self.folder}/{node}')
            master = ['--replicaof', *self.route(node, 1, self.ports[0]).split(':')] if node > 1 else []
            self.spawn(self.program, '--port', port, '--bind', '127.0.0.1', '--dir', node, '--appendonly', 'yes',
                       '--appendfsync', 'always', '--save', '', '--repl-diskless-sync-delay', 0, *master)
            self.clients[port] = redis.Redis('127.0.0.1', port)
            wait_for(self.clients[port].ping)

    def worker_port(self, _):
        """Replicas reject blocking pops."""
        return self.ports[0]

    @cached_property
    def zone_ports(self):
        """The ports at which the clients of each zone reach the master. To the relay, the far ones are a node 9."""
        far = int(self.route(9, 1, self.ports[0]).split(':')[1])
        self.order(f'delay all all {DELAY_MS}')
        return [self.ports[0], far, far]

    def relay_ms(self):
        """Returns the time that the relay really adds to a round trip."""
        def ping_ms(client):
            began = time.perf_counter()
            client.ping()
            return 1000 * (time.perf_counter() - began)

        near, far = (redis.Redis('127.0.0.1', port) for port in self.zone_ports[:2])
        return median(ping_ms(far) - ping_ms(near) for _ in range(500))

    def leader_port(self):
        return all(info.get('master_link_status', 'up') == 'up' for info in self.infos().values()) and self.ports[0]

    def is_quiet(self):
        infos = self.infos().values()
        return len({info['master_repl_offset'] for info in infos}) == 1 and not any(map(self.has_work, infos))

    @staticmethod
    def has_work(info):
        rewrite_is_due = info['aof_current_size'] > max(REWRITE_BYTES_MIN, 2 * info['aof_base_size'])
        return rewrite_is_due or any(info[name] for name in ('aof_rewrite_in_progress', 'aof_rewrite_scheduled',
                                                             'rdb_bgsave_in_progress'))


class Etcd(Server):
    def start(self):
        peers = {node: f'http://127.0.0.1:{hold_port()}' for node in NODES}
        self.ports = [hold_port() for _ in NODES]
        for node, port in zip(NODES, self.ports):
            client = f'http://127.0.0.1:{port}'
            self.spawn('etcd', '--name', node, '--data-dir', node, '--listen-peer-urls', peers[node],
                       '--initial-advertise-peer-urls', peers[node], '--listen-client-urls', client,
                       '--advertise-client-urls', client,
                       '--initial-cluster', ','.join(f'{other}={peers[other]}' for other in NODES),
                       stderr=subprocess.DEVNULL)

    def leader_port(self):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for port in self.ports:
            with opener.open(f'http://127.0.0.1:{port}/v3/maintenance/status', b'{}', timeout=5) as answer:
                status = json.load(answer)
            if status.get('leader') == status['header']['member_id']:
                return port
        return None

    def is_quiet(self):
        return True
