"""Measures how much history three nodes keep in a day, with an idle worker of BullMQ at each. cluster.md has the method."""
import argparse
import contextlib
import glob
import os
import subprocess
import time

from servers import NODES, Mailraft, wait_for

DAY_S = 86400
SEGMENT_BYTES = 1 << 20
SETTINGS = {'history_ms': DAY_S * 1000, 'segment_bytes': SEGMENT_BYTES, 'snapshot_log_bytes': SEGMENT_BYTES // 2,
            'log_keep_bytes': 0}


@contextlib.contextmanager
def idle_workers(modules, ports):
    with subprocess.Popen(['node', f'{os.path.dirname(__file__)}/idle_workers.js', *map(str, ports)], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          env=dict(os.environ, NODE_PATH=modules)) as process:
        if not process.stdout.readline():
            raise RuntimeError('The workers did not start')
        yield


class Log:
    """Notes when a node begins each file of its log. It makes the file after that one just then."""

    def __init__(self, folder):
        self.folder, self.began = folder, {}
        self.first = self.current() + 1  # the workers were there for all of this file

    def current(self):
        return int(os.path.basename(max(glob.glob(f'{self.folder}/log/*.seg')))[:-4]) - 1

    def repacked_bytes(self, number):
        """Returns the size of a file in the history, or 0 if it is not there yet or still has its padding."""
        path = f'{self.folder}/history/log/{number:08}.seg'
        size = os.path.getsize(path) if os.path.exists(path) else 0
        return size if size < SEGMENT_BYTES else 0

    def has_repacked(self, count):
        self.began.setdefault(self.current(), time.monotonic())
        return self.first + count in self.began and all(self.repacked_bytes(self.first + i) for i in range(count))

    def megabytes_per_day(self, count):
        """Returns them for the log as it was written, and for the history."""
        days = (self.began[self.first + count] - self.began[self.first]) / DAY_S
        repacked = sum(self.repacked_bytes(self.first + i) for i in range(count))
        return count * SEGMENT_BYTES / days / 1e6, repacked / days / 1e6


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('build', type=os.path.abspath, help='the folder with mailraftd')
    parser.add_argument('clients', type=os.path.abspath, help='the folder that test/cluster/clients/install has filled')
    parser.add_argument('--files', type=int, default=3, help='of the log, for each node')
    arguments = parser.parse_args()
    with Mailraft(arguments.build, SETTINGS) as cluster:
        wait_for(lambda: all(info['raft_feature_level'] > 1 for info in cluster.infos().values()))
        with idle_workers(f'{arguments.clients}/node_modules', cluster.clients):
            logs = [Log(f'{cluster.folder}/{node}') for node in NODES]
            wait_for(lambda: all([log.has_repacked(arguments.files) for log in logs]), 300 * (arguments.files + 2), 0.2)
        print('| node | MB per day: log | history |\n|---|---|---|')
        for node, log in zip(NODES, logs):
            print('| {} | {:.0f} | {:.0f} |'.format(node, *log.megabytes_per_day(arguments.files)))


if __name__ == '__main__':
    main()
