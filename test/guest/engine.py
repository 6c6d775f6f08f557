"""Builds the images with the real Docker. The tests here need more than the played Docker can do."""
import functools
import re
import shutil
from pathlib import Path

import redis
from containers import OPEN, WORK, await_output, expect, lines_with
from control_plane import wait_for
from harness import SOURCE, attempt, do, is_refused, test
from writer import Writer

PORTS = [6381, 6382, 6383]  # of compose.yaml


@functools.cache
def start() -> None:
    do('systemctl enable --now docker')
    if attempt('docker network inspect machines')[0]:
        return
    base = re.findall(r'^FROM (\S+) AS installed', (SOURCE / 'conf/Dockerfile').read_text(), re.M)[0]
    do(f'docker import /srv/base.tar {base}')
    for line in lines_with('docker build') + lines_with('--target'):
        do(f'{line} --build-context build=/srv/build', SOURCE)
    do('docker network create machines')


def inspect(container: str, field: str) -> str:
    return do(f'docker inspect -f {{{{.{field}}}}} {container}').strip()


def compose_up(folder: Path) -> None:
    shutil.copy(SOURCE / 'conf/compose.yaml', folder)
    do('\n'.join(lines_with('compose up')[:2]), folder)


def compose_writer(folder: Path, prefix: str = '') -> Writer:
    password = do('. .env; echo $MAILRAFT_PASSWORD', folder).strip()
    return Writer([('127.0.0.1', port) for port in PORTS], prefix, password=password)


def leader(status: str, folder: Path) -> str:
    """Returns the leader's id. status: a line that runs `mailraft status`."""
    return wait_for('a leader', lambda: re.findall(r'^ *(\d) .*\bleader\b', attempt(status, folder)[1], re.M))[0]


@test(needs='image')
def compose_outlives_a_killed_leader_and_restarts_a_crashed_one() -> None:
    compose_up(WORK)
    _, up, status = lines_with('compose up')
    with compose_writer(WORK).running() as client:
        do(f'docker compose kill raft{leader(status, WORK)}', WORK)
        client.await_writes()
        do(up, WORK)
        crashing = f'mailraft-raft{leader(status, WORK)}-1'
        do(f'kill -KILL {inspect(crashing, "State.Pid")}')
        wait_for('a restart', lambda: inspect(crashing, 'RestartCount') == '1')
        await_output(status, 'leader')


@test(needs='image')
def members_use_the_network_of_the_host() -> None:
    do('docker run --user 0 -v .:/data mailraft mailraft init localhost localhost localhost', WORK)
    for number in 1, 2, 3:
        lines = '\n'.join(lines_with('--id 1')).replace('--id 1', f'--id {number}')
        do(f'mkdir {number}; mv mailraft-cluster/node{number} {number}/etc; cd {number}\n' +
           lines.replace('-v raft:', f'-d -v raft{number}:'), WORK)
    client = WORK / 'mailraft-cluster/client'
    expect(f'-h localhost --tls --cacert {client}/ca.crt SET color blue', 'OK',
           (client / 'password').read_text().strip())


@test(needs='image')
def the_drop_in_keeps_no_capabilities_and_names_those_that_it_needs() -> None:
    is_refused('docker run --cap-drop ALL mailraft:drop-in', 'SETUID and SETGID')
    for options in ('--read-only --security-opt no-new-privileges', '--cap-drop ALL --user mailraft',
                    '--cap-drop ALL --cap-add SETUID --cap-add SETGID'):
        do(f'docker run -d --name raft -p 6379:6379 {OPEN} -v ./redis:/data {options} mailraft:drop-in', WORK)
        expect('SET color blue', 'OK')
        status = Path(f'/proc/{inspect("raft", "State.Pid")}/status').read_text()
        assert re.search(r'^CapPrm:\s+0+$', status, re.M) and re.search(r'^Groups:\s+999 $', status, re.M), status
        assert 'Stopped' in do('docker stop raft; docker logs raft; docker rm raft')


@test(needs='image')
def a_limit_of_128_mib_refuses_writes_and_kills_nothing() -> None:
    do(f'docker run -d --name raft --network host --memory 128m -v raft:/data {OPEN} mailraft')
    expect('PING', 'PONG')
    assert f'memory_bytes={128 << 20} ' in do('docker logs raft')
    client = redis.Redis(socket_timeout=60)
    with Writer([('127.0.0.1', 6379)]).running():
        for load in '-c 50 -n 500 -r 4 -d 1000000', '-c 900 -n 9000 -r 4 -d 10000', '-c 50 -n 50000 -r 9999 -P 16':
            do(f'redis-benchmark -q --dbnum 1 -t set,get {load}')
        is_refused('redis-benchmark -q --dbnum 1 -t set -n 200000 -r 99999999 -d 2000 -P 16', 'OOM')
        assert client.save()
        keys = client.info('keyspace')['db1']['keys']
        group = Path(f'/sys/fs/cgroup/system.slice/docker-{inspect("raft", "Id")}.scope')
        assert 'oom 0\n' in (group / 'memory.events').read_text()
        do('docker kill raft; docker start raft')
        expect('-n 1 DBSIZE', str(keys))
        expect('-n 1 FLUSHDB', 'OK')
    assert inspect('raft', 'State.OOMKilled') == 'false'
