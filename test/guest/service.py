"""The tests of the package and its unit, under the real systemd."""
from pathlib import Path

from control_plane import wait_for
from harness import attempt, block, do, is_refused, test
from writer import Writer

PACKAGES = '/srv/build/src/.build/deb'
ETC = Path('/etc/mailraft')


def clear() -> None:
    if ETC.exists():
        do(f'dpkg --purge mailraft; rm -rf {ETC} /var/lib/mailraft mailraft-cluster')


def print_log() -> None:
    print(attempt('journalctl -n 40 -u mailraft')[1])


def state(name: str) -> str:
    return do(f'systemctl show --value -p {name} mailraft').strip()


def install() -> None:
    """Installs the package, and starts a cluster of one member with TLS."""
    do(f'apt-get update; {block("apt install", "install")[0]} -y', PACKAGES)
    assert state('ActiveState') == 'inactive'
    do(f'mailraft init localhost; cp mailraft-cluster/node1/* {ETC}; systemctl start mailraft')
    do('mailraft status --wait 60')


def writer(prefix: str = '') -> Writer:
    return Writer([('localhost', 6379)], prefix, password=(ETC / 'password').read_text().strip(), ssl=True,
                  ssl_ca_certs=ETC / 'ca.crt')


@test(needs='service')
def systemd_restarts_a_node_that_crashes_or_hangs() -> None:
    install()
    assert do(f'ps -o user= {state("MainPID")}').strip() == 'mailraft'
    with writer().running() as client:
        for restarts, signal in enumerate(['KILL', 'STOP'], 1):
            do(f'kill -{signal} {state("MainPID")}')
            wait_for('a restart', lambda: state('NRestarts') == str(restarts))
            client.await_writes()
        assert next(client.clients).eval('return cjson.encode({1})', 0) == b'[1]'
        assert next(client.clients).save()
    assert 'Watchdog timeout' in do('journalctl -u mailraft')
    assert state('NRestarts') == '2'


@test(needs='service')
def the_service_outlives_a_reload_and_an_upgrade_and_stays_down_with_a_wrong_config() -> None:
    install()
    pid = state('MainPID')
    with writer().running():
        do('systemctl reload mailraft')
        wait_for('the reload', lambda: 'Reloaded' in do(f'journalctl _PID={pid}'))
        do(f'dpkg --install {PACKAGES}/*.deb; sed -i s/data_dir/typo/ {ETC}/mailraft.json')
        is_refused('systemctl reload mailraft', 'failed')
        assert state('MainPID') == pid
        is_refused('systemctl restart mailraft', 'failed')
        assert (state('SubState'), state('ExecMainStatus')) == ('failed', '2')
        do(f'sed -i s/typo/data_dir/ {ETC}/mailraft.json; systemctl start mailraft')
    do('dpkg --purge mailraft')
    assert not attempt('pgrep mailraftd')[0] and Path('/var/lib/mailraft/identity').exists()
