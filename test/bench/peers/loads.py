"""The clients of the benchmark. Each load returns its requests per second, and its 99th percentile in milliseconds."""
import base64
import csv
import os
import re
import select
import subprocess
from concurrent.futures import ThreadPoolExecutor

VALUE_BYTES = 256
PATIENCE_S = 300
GRPC_HEAD_BYTES = 5
COMMANDS = {'eval': ('EVAL', "return redis.call('incr', KEYS[1])", 1, 'counter:__rand_int__')}  # not in redis-benchmark


def output_of(*arguments, **options):
    return subprocess.run([str(argument) for argument in arguments], check=True, stdout=subprocess.PIPE,
                          timeout=PATIENCE_S, **options).stdout.decode()


def fill(tools, port, keys, value_bytes=VALUE_BYTES):
    """Sets all keys that redis-benchmark will use. The value is random, because Redis compresses its files."""
    value = base64.b64encode(os.urandom(value_bytes))[:value_bytes]
    command = b'*3\r\n$3\r\nSET\r\n$16\r\nkey:%%012d\r\n$%d\r\n%s\r\n' % (value_bytes, value)
    output_of(f'{tools}/redis-cli', '-p', port, '--pipe', input=b''.join(command % key for key in range(keys)))


def load_redis(tools, port, row, requests, keys):
    text = output_of(f'{tools}/redis-benchmark', '-p', port, '-c', row.clients, '-P', row.at_once, '-n', requests,
                     '-r', keys, '-d', row.value_bytes, '--csv', *COMMANDS.get(row.test, ('-t', row.test)))
    names, figures = csv.reader(text.splitlines()[-2:])
    return float(figures[names.index('rps')]), float(figures[names.index('p99_latency_ms')])


def load_each(tools, ports, row, requests, keys):
    """Shares the requests among the nodes. The slowest one counts."""
    with ThreadPoolExecutor(len(ports)) as pool:
        rates, tails = zip(*pool.map(lambda port: load_redis(tools, port, row, requests // len(ports), keys), ports))
    return min(rates) * len(ports), max(tails)


def load_zones(build, ports, row, requests, keys, waits):
    return tuple(map(float, output_of(f'{build}/zone-load', row.test, row.clients, row.at_once, requests, keys,
                                      row.value_bytes, int(waits), *ports).split()))


def load_etcd(folder, port, row, requests):
    """Sends gRPC with h2load. Key and value are the fields 1 and 2 of PutRequest. The key is also field 1 of
    RangeRequest."""
    writes = row.test == 'set'
    message = b'\x0a\x10key:000000000000' + (b'\x12\x80\x02' + b'v' * VALUE_BYTES if writes else b'')
    with open(f'{folder}/body', 'wb') as file:
        file.write(len(message).to_bytes(GRPC_HEAD_BYTES, 'big') + message)
    text = output_of('h2load', '-c', row.clients, '-m', row.at_once, '-n', requests, '-d', f'{folder}/body',
                     '-H', 'content-type: application/grpc', '-H', 'te: trailers', '--log-file', f'{folder}/times',
                     f'http://127.0.0.1:{port}/etcdserverpb.KV/{"Put" if writes else "Range"}')
    with open(f'{folder}/times') as file:
        times_us = sorted(int(line.split()[2]) for line in file)
    os.remove(f'{folder}/times')  # h2load would append to it
    # An error of gRPC counts as a success of HTTP, but has no body.
    body_bytes = int(re.search(r'\((\d+)\) data', text)[1])
    if f' {requests} succeeded' not in text or body_bytes < requests * (GRPC_HEAD_BYTES if writes else VALUE_BYTES):
        raise subprocess.SubprocessError(f'h2load did not get {requests} good answers: {text}')
    return float(re.search(r'([\d.]+) req/s', text)[1]), times_us[len(times_us) * 99 // 100] / 1000


class Jobs:
    """The process of jobs.js. It ends with its standard input."""

    def __init__(self, modules):
        self.process = subprocess.Popen(['node', f'{os.path.dirname(__file__)}/jobs.js'], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True, env=dict(os.environ, NODE_PATH=modules))

    def ask(self, line):
        print(line, file=self.process.stdin, flush=True)
        answer = select.select([self.process.stdout], [], [], PATIENCE_S)[0] and self.process.stdout.readline()
        if not answer:
            raise RuntimeError(f'jobs.js did not answer "{line}"')
        return answer

    def load(self, port, count, kind='jobs'):
        """For jobs, `port` may be several ports with commas between them."""
        return tuple(map(float, self.ask(f'{port} {count} {kind}').split()))
