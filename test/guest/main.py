"""main.py PATTERN - runs in the guest: the tests of the unit, the image and the chart whose names match."""
import sys

import service
import containers
import engine
import pods
from harness import HOME, SOURCE, do, run_all, tests

DEFAULT_PATTERN = '::(?!each_kind_of_setup)'  # these start 76 containers, which takes too long under emulation


def prepare(needs: str) -> None:
    do(f'mkdir -p {HOME}; ln -sfn {SOURCE}/conf {HOME}/conf', '/')
    service.clear()
    if needs != 'service':
        engine.start()
        containers.clear()
    if needs == 'kubelet':
        pods.start()


if __name__ == '__main__':
    reports = {'service': service.print_log, 'image': containers.print_logs, 'kubelet': pods.print_state}
    sys.exit(run_all(tests, sys.argv[1] or DEFAULT_PATTERN, prepare, reports))
