"""Measures the first pass of the scrub, beside a node that has none. cluster.md has the method."""
import argparse
import glob
import os
import signal
import sys
import time
import urllib.request

import loads
import page
from main import Bench
from servers import Mailraft, hold_port, wait_for

KEYS = 1000000
FIRST_PASS_S = 60  # after the start of a node
PATIENCE_S = 1800
PAUSE_S = 10  # between requests for the metrics, because they cost the node processor time


def pass_seconds(admin: str) -> float:
    """Returns how long the last pass took, or 0 if none has ended."""
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f'http://{admin}/metrics') as metrics:
        return next(float(line.split()[-1]) for line in metrics if line.startswith(b'mailraft_scrub_pass_seconds'))


def measure(bench: Bench) -> list[str]:
    admin, began = f'127.0.0.1:{hold_port()}', time.monotonic()
    with (Mailraft(bench.build, {'listen': {'admin': admin}}, nodes=1) as node,
          Mailraft(bench.build, {'scrub_interval_ms': 0}, nodes=1) as twin):
        for server in node, twin:
            loads.fill(bench.tools, wait_for(server.leader_port), KEYS)
            wait_for(server.is_quiet)
        if time.monotonic() > began + FIRST_PASS_S:
            sys.exit('The pass has begun before the nodes were filled, because this machine is too slow.')
        cpu_before = node.cpu_seconds() - twin.cpu_seconds()
        seconds = wait_for(lambda: pass_seconds(admin), PATIENCE_S, PAUSE_S)
        cpu = node.cpu_seconds() - twin.cpu_seconds() - cpu_before
        memory = next(iter(node.infos().values()))['used_memory']
        files = sum(map(os.path.getsize, filter(os.path.isfile, glob.glob(f'{node.folder}/1/**', recursive=True))))
    return [f'{memory / 1e6:.0f}', f'{files / 1e6:.0f}', f'{seconds:.0f}', f'{100 * cpu / seconds:.1f}']


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('build', type=os.path.abspath, help='the folder with mailraftd; it gets the data')
    parser.add_argument('clients', type=os.path.abspath, help='the folder that test/cluster/clients/install has filled')
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    print(page.table(['data in memory, MB', 'files, MB', 'seconds for a pass', '% of a core'],
                     [measure(Bench(options.build, options.clients, False))]))


if __name__ == '__main__':
    main()
