"""The tests of the image and of conf/compose.yaml. They give the commands of the manual to Docker.

They run twice: with the played Docker, and in ../guest with the real one, which needs a network named `machines`.
"""
import shutil
from dataclasses import dataclass, field, replace
from pathlib import Path

from control_plane import WAIT_S, wait_for
from harness import HOME, SOURCE, Skipped, attempt, block, do, is_refused, quoted, test

WORK = HOME / 'work'  # the operator's folder
PASSWORD = 'a $ecret "word'


def clear() -> None:
    do(f'docker ps -aq | xargs -r docker rm -f; docker volume prune -af; rm -rf {WORK}; mkdir {WORK}')


def print_logs() -> None:
    for name in do('docker ps -aq').split():
        print(f'---- {name}', *[line[:240] for line in attempt(f'docker logs {name}')[1].splitlines()[-8:]], sep='\n')


def folder_of(volume: str) -> Path:
    return Path(do('docker volume inspect -f {{.Mountpoint}} ' + volume).strip())


def lines_with(text: str) -> list[str]:
    return block(text, 'containers')


def await_output(lines: str, text: str) -> None:
    """Repeats the lines until they succeed, and print the text."""
    def prints() -> bool:
        succeeds, output = attempt(lines, WORK)
        return succeeds and text in output

    wait_for(f'{lines} to print {text}', prints)


def expect(command: str, answer: str, password: str = '', port: int = 6379) -> None:
    """Sends a command to a published port."""
    login = f"REDISCLI_AUTH='{password}'" if password else ''
    await_output(f'{login} redis-cli --no-raw -p {port} {command}', answer)


def need_compose() -> None:
    if not shutil.which('docker-compose'):
        raise Skipped('docker-compose is not installed')


@test(quick=True, needs='image')
def one_line_starts_a_node_that_keeps_its_data_in_the_volume() -> None:
    export, run, status = lines_with('--name raft')
    password = do(f'{export}\n{run} >/dev/null\nprintenv MAILRAFT_PASSWORD').strip()
    expect('SET color blue', 'OK', password)
    expect('GET color', 'NOAUTH')
    await_output(status, 'leader')
    assert 'warning' not in do('docker logs raft; docker rm -f raft')

    (WORK / 'password').write_text(PASSWORD + '\n')
    do('docker run -d --name raft -p 6379:7000 -v raft:/data --read-only -v ./password:/run/secrets/password:ro '
       '-e MAILRAFT_PASSWORD_FILE=/run/secrets/password mailraft --port 7000', WORK)
    expect('GET color', 'blue', PASSWORD)
    await_output(status, 'leader')
    await_output('docker exec raft mailraft --json status', 'leader')
    assert '--url' in do('docker exec raft mailraft lock job -- echo --url')
    assert 'Stopped' in do('docker stop raft; docker logs raft')


@test(quick=True, needs='image')
def without_a_password_others_are_served_only_on_request() -> None:
    line, = lines_with('--name open')
    do(line.replace(' -e MAILRAFT_PROTECTED_MODE=no', ''))
    await_output('docker exec open redis-cli PING', 'PONG')
    expect('SET color blue', 'DENIED mailraft runs in protected mode')
    assert do('docker exec open redis-cli DBSIZE').strip() == '0'
    await_output('docker exec open mailraft status', 'leader')
    assert 'other machines are rejected' in do('docker logs open; docker rm -f open')
    do(line)
    expect('SET color blue', 'OK')
    assert 'other machines are rejected' not in do('docker logs open')
    is_refused('docker run -e MAILRAFT_PASSWORD= mailraft', 'MAILRAFT_PASSWORD is empty')


@test(quick=True, needs='image')
def a_lone_node_never_loses_its_folder_silently() -> None:
    run = 'docker run -d --name raft -p 6379:6379 --user 1000680000 -v raft:/var/lib/mailraft mailraft'
    do(f'{run} --protected-mode no')
    expect('SET color blue', 'OK')
    (WORK / 'redis.conf').write_text('protected-mode no\ndir ./\n')
    conf = '/usr/local/etc/redis/redis.conf'
    run = run.replace('-v', f'-v ./redis.conf:{conf} -v')
    do(f"docker rm -f raft; {run} sh -c 'redis-server {conf}'", WORK)
    expect('GET color', 'blue')
    do('docker rm -f raft')
    is_refused('docker run -v raft:/var/lib/mailraft -v new:/data mailraft', '/var/lib/mailraft has its data')
    is_refused('docker run -v ./made-by-docker:/data mailraft', 'the user 999 cannot write to /data', WORK)
    do('docker run -d --name raft mailraft --dir /data')
    await_output('docker logs raft', '/data is not on a volume')


@test(quick=True, needs='image')
def an_ephemeral_node_ignores_the_volumes_and_the_version_is_that_of_redis() -> None:
    do(f'docker run -d --name raft -p 6379:6379 {OPEN} -v raft:/var/lib/mailraft mailraft')
    expect('SET color blue', 'OK')
    do('docker rm -f raft')
    volumes = '-v raft:/var/lib/mailraft -v new:/data'
    do(f'docker run -d --name raft -p 6379:6379 {OPEN} -e MAILRAFT_EPHEMERAL=yes {volumes} mailraft')
    expect('GET color', '(nil)')
    assert 'warning' not in do('docker logs raft 2>&1') and not list(folder_of('new').iterdir())
    assert 'PONG' in do('docker exec raft redis-cli PING')
    for name in 'redis-server', 'valkey-server':
        assert do(f'docker run mailraft {name} --version').startswith('Redis server v=7.4.0 ')


DUMP = b'REDIS0010\0\5color\3old\xff' + bytes(8)
APPENDED = b'*3\r\n$3\r\nSET\r\n$5\r\ncolor\r\n$3\r\nold\r\n'
OPEN = '-e MAILRAFT_PROTECTED_MODE=no'


@dataclass
class Setup:
    """A way in which projects run Redis in a container. Its volume has the key `color`."""
    kind: str
    words: str  # of docker run, with the image's name
    password: str = ''
    health: str = 'redis-cli ping'
    volume: str = '/data'
    files: dict[str, bytes] = field(default_factory=lambda: {'dump.rdb': DUMP})
    owner: str = '999:999'
    mode: str = 'g+rwX'
    conf: str = ''  # is mounted as /etc/my.conf
    answers: dict[str, str] = field(default_factory=dict)  # to further commands


SETUPS = [
    Setup('flags with a password', 'mailraft --save "" --requirepass sesame', 'sesame', 'redis-cli -a sesame ping'),
    Setup('no password', f'{OPEN} mailraft'),
    Setup('no password, and quotes that no shell has removed', f"""{OPEN} mailraft redis-server --save '""'"""),
    Setup('no password, and the volume of the package', f'{OPEN} mailraft', volume='/var/lib/redis'),
    Setup('a config that binds all addresses', f'{OPEN} mailraft /etc/my.conf',
          conf='bind 0.0.0.0\nprotected-mode yes'),
    Setup('a variable beside a password', f'{OPEN} -e ALLOW_EMPTY_PASSWORD=yes mailraft --requirepass sesame', 'sesame',
          'redis-cli -a sesame ping'),
    Setup('Valkey with a policy and no limit', f'{OPEN} mailraft valkey-server /etc/my.conf', health='valkey-cli ping',
          conf='maxmemory 0\nmaxmemory-policy volatile-lru'),
    Setup('Valkey in a shell',
          """-e REDIS_PASSWORD=sesame mailraft sh -c 'valkey-server --appendonly yes --requirepass $REDIS_PASSWORD'""",
          'sesame', """sh -c 'VALKEYCLI_AUTH=$REDIS_PASSWORD valkey-cli -u valkey://localhost ping'""",
          files={'appendonly.aof': APPENDED}),
    Setup('a cache', f'{OPEN} mailraft redis-server /etc/my.conf', volume='/var/lib/redis',
          conf='maxmemory 64mb\nmaxmemory-policy allkeys-lru\nsave ""\ndir /var/lib/redis',
          answers={'CONFIG GET maxmemory-policy': 'allkeys-lru'}),
    Setup('forbidden commands', '--user 1001 mailraft --protected-mode no --include /etc/my.conf', owner='1001:0',
          conf='dir /data\nrename-command FLUSHDB ""\nrename-command KEYS ""', answers={'FLUSHDB': 'unknown command'}),
    Setup('the entry point in a shell',
          """mailraft sh -euc '/usr/local/bin/docker-entrypoint.sh --requirepass "$(echo sesame)"'""", 'sesame',
          'redis-cli -a sesame ping'),
    Setup('a password from a pipe', "mailraft bash -c 'exec redis-server <(echo requirepass sesame)'", 'sesame',
          'redis-cli -a sesame ping'),
    Setup('a password behind a config', "mailraft sh -c 'echo requirepass sesame | redis-server /etc/my.conf -'",
          'sesame', 'redis-cli -a sesame ping', conf='appendonly yes'),
    Setup('several servers in one folder',
          f"{OPEN} mailraft sh -c 'redis-server --port 7000 --dbfilename a.rdb & exec redis-server --dbfilename b.rdb'",
          health='redis-cli -p 7000 ping', files={'b.rdb': DUMP}),
    Setup('Bitnami without a password',
          '--user 1001 -e ALLOW_EMPTY_PASSWORD=yes -e REDIS_DISABLE_COMMANDS=FLUSHDB,FLUSHALL mailraft',
          volume='/bitnami/redis/data', files={'appendonly.aof': APPENDED}, owner='1001:0',
          answers={'FLUSHALL': 'unknown command'}),
    Setup('Bitnami with its script and further flags',
          "-e ALLOW_EMPTY_PASSWORD=yes -e 'REDIS_EXTRA_FLAGS=--requirepass sesame' -e REDIS_PASSWORD=other mailraft "
          '/opt/bitnami/scripts/redis/run.sh --maxmemory 64mb', 'sesame', 'redis-cli -a sesame ping',
          '/bitnami/redis/data'),
    Setup('Bitnami with a config from a pipe',
          '-e ALLOW_EMPTY_PASSWORD=yes -e REDIS_PASSWORD= -e VALKEY_PASSWORD=sesame '
          """mailraft sh -c 'echo requirepass \\"\\" | valkey-server -'""", 'sesame',
          'sh -c "mailraft status && redis-cli -a sesame ping"', '/bitnami/valkey/data'),
    Setup('an include from a pipe', "mailraft bash -c 'exec redis-server /etc/my.conf 3< <(echo requirepass sesame)'",
          'sesame', 'redis-cli -a sesame ping', conf='protected-mode no\ninclude /dev/fd/3'),
    Setup('Bitnami with a password', '-e ALLOW_EMPTY_PASSWORD=yes -e REDIS_PASSWORD=sesame mailraft', 'sesame',
          'sh -c "mailraft status && redis-cli -a sesame ping"', '/bitnami', {'redis/data/dump.rdb': DUMP}),
]


def users_of_servers() -> set[str]:
    """Returns the real, effective and saved user ids of all servers."""
    return set(do('ps -C mailraftd -o ruid=,euid=,suid=').split())


def play(setup: Setup) -> None:
    for name, content in setup.files.items():
        (WORK / 'volume' / name).parent.mkdir(parents=True, exist_ok=True)
        (WORK / 'volume' / name).write_bytes(content)
    (WORK / 'my.conf').write_text(setup.conf)
    do(f'chown -R {setup.owner} volume; chmod -R {setup.mode} volume', WORK)
    for color in 'old', 'new':
        do(f'docker run -d --name raft -p 6379:6379 -v ./volume:{setup.volume} -v ./my.conf:/etc/my.conf:ro '
           + setup.words, WORK)
        await_output(f'docker exec raft {setup.health}', 'PONG')
        expect('GET color', color, setup.password)
        expect('SET color new', 'OK', setup.password)
        for command, answer in setup.answers.items():
            expect(command, answer, setup.password)
        if setup.password:
            expect('GET color', 'NOAUTH')
        assert users_of_servers() == {'1001' if '--user 1001' in setup.words else '999'}
        do('docker rm -f raft')


def play_all(setups: list[Setup]) -> None:
    for setup in setups:
        try:
            play(setup)
        except AssertionError as failure:
            raise AssertionError(f'{setup.kind}: {failure}') from failure
        clear()


@test(quick=True, needs='image')
def each_kind_of_setup_goes_on_with_its_data() -> None:
    play_all(SETUPS)


@test(quick=True, needs='image')
def each_kind_of_setup_goes_on_with_files_of_root_in_the_drop_in() -> None:
    play_all([replace(each, words=each.words.replace('--user 1001', '').replace('mailraft', 'mailraft:drop-in'),
                      owner='0:0', mode='go=' if each.volume != '/bitnami' else 'go=X') for each in SETUPS])


@test(quick=True, needs='image')
def the_files_of_a_redis_that_ran_as_root_are_served_or_the_cure_is_named() -> None:
    server = 'redis-server --appendonly yes --requirepass sesame'
    do("""docker run -d --name old --user 0 -v ./redis:/data mailraft bash -c \\
               'umask 077; exec -a redis-server redis-check-rdb --appendonly yes'""", WORK)
    await_output('docker exec old redis-cli SET color blue', 'OK')
    do('docker stop old', WORK)
    is_refused(f'docker run -v ./redis:/data mailraft {server}', 'cannot write to /data. Make that user', WORK)
    is_refused(f'chown 999 redis; docker run -v ./redis:/data mailraft {server}', 'with chown -R', WORK)
    is_refused(f'mv redis/appendonlydir redis/aof; docker run -v ./redis:/data mailraft:drop-in {server}',
               '--appenddirname', WORK)
    is_refused('mv redis/aof redis/appendonlydir; docker run -v ./redis:/data mailraft:drop-in', '--appendonly', WORK)
    assert do('find redis/{dump.rdb,appendonlydir} ! -user 0', WORK) == ''
    for image in 'mailraft:drop-in', 'mailraft':
        do(f"docker run -d --name raft -p 6379:6379 -v ./redis:/data {image} sh -c 'umask 077; {server}'", WORK)
        expect('GET color', 'blue', 'sesame')
        assert users_of_servers() == {'999'}
        assert 'warning' not in do('docker logs raft; docker rm -f raft')
        assert (WORK / 'redis/appendonlydir/appendonly.aof.manifest.before-mailraft').exists()


@test(quick=True, needs='image')
def a_backup_job_gets_current_data_from_the_volume() -> None:
    cases = [('mailraft:drop-in', '0:0', '600', '999'), ('mailraft', '0:0', '644', '999'),
             ('--user 999:34 mailraft', '0:34', '640', '34'), ('--user 0 mailraft', '999:34', '640', '34')]
    for image, owner, mode, group in cases:
        do('rm -rf redis copy; mkdir redis copy', WORK)
        (WORK / 'redis/dump.rdb').write_bytes(DUMP)
        do(f"""chown 999 redis; chown {owner} redis/dump.rdb; chmod {mode} redis/dump.rdb
               docker run -d --name raft -p 6379:6379 {OPEN} -v ./redis:/data {image}""", WORK)
        expect('SET orders 1000', 'OK')
        expect('SAVE', 'OK')
        assert do('stat -c %a:%g redis/dump.rdb', WORK).strip() == f'{mode}:{group}'
        assert (WORK / 'redis/dump.rdb.kept-1').read_bytes() == DUMP
        do(f"""docker rm -f raft; cp redis/dump.rdb copy
               docker run -d --name raft -p 6379:6379 {OPEN} -v ./copy:/data mailraft:drop-in""", WORK)
        expect('GET orders', '1000')
        do('docker rm -f raft')


@test(quick=True, needs='image')
def the_drop_in_takes_over_the_files_of_a_node_that_ran_as_another_user() -> None:
    for flag in '--appendonly yes', '--appendonly no':
        run = f'docker run -d --name raft -p 6379:6379 {OPEN} -v ./redis:/data mailraft:drop-in {flag}'
        do(f'rm -rf redis; {run}', WORK)
        expect('SET color blue', 'OK')
        expect('BGREWRITEAOF', 'Background append only file rewriting started')
        expect('SAVE', 'OK')
        do(f'docker stop raft; docker rm -f raft; chown -R 1001 redis; chmod -R go= redis; {run}', WORK)
        expect('GET color', 'blue')
        expect('SET color red', 'OK')
        expect('SAVE', 'OK')
        do('docker rm -f raft')


@test(quick=True, needs='image')
def the_drop_in_keeps_the_owner_of_a_dump_that_its_group_can_read() -> None:
    run = f'docker run -d --name raft -p 6379:6379 {OPEN} -v ./redis:/data mailraft:drop-in'
    do(run, WORK)
    expect('SET color blue', 'OK')
    expect('SAVE', 'OK')
    do(f'docker rm -f raft; chown 0:999 redis/dump.rdb; chmod 640 redis/dump.rdb; {run}', WORK)
    expect('GET color', 'blue')
    assert do('stat -c %u redis/dump.rdb', WORK).strip() == '0'


@test(quick=True, needs='image')
def the_drop_in_changes_only_the_owners_of_its_data() -> None:
    run = f'docker run -d --name raft -p 6379:6379 {OPEN} -v ./redis:/data -v ./other:/other mailraft:drop-in'
    do(run, WORK)  # Docker makes both folders for root
    expect('SET color blue', 'OK')
    do("""docker rm -f raft; cd redis; mkdir photos; touch mailraft-data.tar photos/a ../other/{a,b,x.aof.1}
          ln -s /other/a mailraft-data/link; ln ../other/b mailraft-data/second-name
          ln -s /other appendonlydir; chown -hR 0 .""", WORK)
    do(run, WORK)
    expect('GET color', 'blue')
    do('docker rm -f raft')
    is_refused(run.replace('-d --name raft', '') + ' --dbfilename ../other/a --appendonly yes --appendfilename x.aof',
               '../other/a was not imported', WORK)
    is_refused('docker run mailraft:drop-in --dir /etc', 'Permission denied')
    assert do('find other redis/{mailraft-data.tar,photos,appendonlydir} ! -user 0', WORK) == ''
    is_refused('docker run -e MAILRAFT_RUN_AS=typo mailraft:drop-in', 'unknown user "typo"')


@test(quick=True, needs='image')
def a_volume_of_another_image_never_replaces_the_data_of_a_node() -> None:
    run = f'docker run -d --name raft -p 6379:6379 {OPEN}'
    do(f'{run} -v raft:/var/lib/mailraft mailraft')
    expect('SET color blue', 'OK')
    (WORK / 'old').mkdir()
    (WORK / 'old/dump.rdb').write_bytes(DUMP)
    do(f'docker rm -f raft; {run} -v raft:/var/lib/mailraft -v ./old:/bitnami/redis/data mailraft', WORK)
    expect('GET color', 'blue')
    assert '/bitnami/redis/data is not used' in do('docker logs raft; docker rm -f raft')
    is_refused('docker run -v ./old:/var/lib/redis mailraft', 'cannot write to /var/lib/redis', WORK)
    do(f'{run} -v ./made-by-docker:/var/lib/redis mailraft', WORK)
    expect('SET color blue', 'OK')
    assert '/var/lib/redis is not used' in do('docker logs raft; docker rm -f raft')
    do(f'{run} -v new:/var/lib/redis mailraft')
    await_output('docker logs raft', 'data_dir="/var/lib/redis/mailraft-data"')
    do('docker rm -f raft')
    is_refused("docker run -v new:/var/lib/redis mailraft sh -c 'echo dir /data | redis-server -'",
               '/var/lib/redis has its data')

    do('mkdir -m 770 closed', WORK)
    is_refused('docker run -v ./closed:/bitnami mailraft', 'need --user 1001', WORK)
    do(f'{run} -v ./closed:/var/lib/redis mailraft --dir /data', WORK)
    expect('SET color blue', 'OK')


@test(quick=True, needs='image')
def a_config_that_is_not_read_keeps_a_setup_of_bitnami_closed() -> None:
    (WORK / 'my.conf').write_text('requirepass sesame')
    do('docker run -d --name raft -p 6379:6379 -v ./my.conf:/opt/bitnami/redis/mounted-etc/overrides.conf '
       '-e ALLOW_EMPTY_PASSWORD=yes mailraft', WORK)
    expect('PING', 'DENIED')
    assert 'overrides.conf is ignored' in do('docker logs raft')


@test(quick=True, needs='image')
def a_new_node_refuses_bitnami_variables_that_it_would_ignore() -> None:
    run = 'docker run -v ./old:/bitnami/redis/data -e REDIS_PASSWORD=sesame'
    do('mkdir -m 777 old; openssl req -x509 -newkey ed25519 -noenc -subj /CN=node -keyout pem -out pem; chmod 644 pem',
       WORK)
    is_refused(f'{run} -e REDIS_TLS_ENABLED=yes mailraft', 'is not supported, so the node would serve without', WORK)
    assert not any((WORK / 'old').iterdir())
    do(f'{run} -d --name raft -p 6379:6379 -v ./pem:/pem -e REDIS_TLS_ENABLED=yes mailraft --tls-port 6443 '
       '--tls-cert-file /pem --tls-key-file /pem --tls-auth-clients no', WORK)
    expect('SET color blue', 'OK', 'sesame')
    (WORK / 'users.acl').write_text('user default on >from-the-file ~* &* +@all\n')
    do(f'docker rm -f raft; {run} -d --name raft -p 6379:6379 -v ./users.acl:/users.acl -e REDIS_ACLFILE=/users.acl '
       'mailraft', WORK)
    expect('GET color', 'blue', 'from-the-file')
    expect('GET color', 'blue', 'sesame')


@test(quick=True, needs='image')
def a_service_of_redis_goes_on_with_its_data() -> None:
    need_compose()
    (WORK / 'compose.yaml').write_text('\n'.join(lines_with('command: redis-server')))
    (WORK / '.env').write_text('REDIS_PASSWORD=sesame\n')
    # redis-check-rdb is the same program as redis-server.
    redis = 'bash -c "exec -a redis-server redis-check-rdb --appendonly yes"'
    do(f'docker run -d --name old -v work_redis:/data mailraft {redis}')
    await_output('docker exec old redis-cli SET color blue', 'OK')
    do('docker stop old')
    is_refused('docker run -v work_redis:/data mailraft redis-server', 'add --appendonly yes')

    files = {path: path.read_bytes() for path in folder_of('work_redis').rglob('*') if path.is_file()}
    do('docker compose up --wait', WORK)
    expect('GET color', 'blue', 'sesame')
    await_output(f'REDISCLI_AUTH=sesame {quoted("docker exec -e", "containers")} work-redis-1 mailraft status',
                 'leader')
    expect('SET color red', 'OK', 'sesame')
    do('docker compose down; docker compose up --wait', WORK)
    expect('GET color', 'red', 'sesame')
    assert files and all(Path(f'{path}{".kept-1" if path.name == "dump.rdb" else ".before-mailraft"}').read_bytes()
                         == content for path, content in files.items())


@test(quick=True, needs='image')
def compose_gives_three_nodes_that_outlive_one() -> None:
    need_compose()
    secrets, up, status = lines_with('compose up')
    shutil.copy(SOURCE / 'conf/compose.yaml', WORK)
    is_refused(up, 'into the file .env', WORK)
    do(f'{secrets}\n{up}', WORK)
    password = do('. .env; echo $MAILRAFT_PASSWORD', WORK).strip()
    await_output(status, 'raft3')
    expect('SET color blue', 'OK', password, 6381)
    do(f'docker compose down; {up}; docker stop mailraft-raft1-1', WORK)
    for port in 6382, 6383:
        expect('GET color', 'blue', password, port)


def start_member(number: int, options: str = '') -> str:
    """Returns the manual's line for a member, with a volume and an address of its own, and further options."""
    line = lines_with('--id 1')[-1].replace('-v raft:', f'-v raft{number}:').replace('--id 1', f'--id {number}')
    return line.replace('--network host', f'--network machines {options}')


@test(quick=True, needs='image')
def a_folder_of_mailraft_init_keeps_its_data_in_the_volume() -> None:
    do('docker run --user 0 -v .:/data mailraft mailraft init raft1 raft2 raft3', WORK)
    (WORK / 'mailraft-cluster/node1').rename(WORK / 'etc')
    do('\n'.join([*lines_with('--id 1')[:-1], start_member(1, '-d --name raft1')]), WORK)
    await_output('docker logs raft1', 'Waiting for all members')
    assert (folder_of('raft1') / 'identity').exists()

    in_folder = start_member(1).replace('raft1:', './made-by-docker:')
    is_refused(f'docker rm -f raft1; {in_folder}', 'with chown -R', WORK)
    do(in_folder.replace(' mailraft ', ' -d --name raft1 mailraft:drop-in '), WORK)
    await_output('docker logs raft1', 'Waiting for all members')
    assert users_of_servers() == {'999'}


@test(quick=True, needs='image')
def members_run_with_a_mounted_config_and_restore_a_backup() -> None:
    do(f'install -d -m 700 etc; install -m 600 {SOURCE}/conf/mailraft.json etc', WORK)
    do('echo sesame >etc/password; echo 4f1c9a7be2d390b7c1e55a624f1c9a7b >etc/secret', WORK)
    do('\n'.join(lines_with('--id 1')[:-1]), WORK)
    for number in 1, 2, 3:
        do(start_member(number, f'-d --name raft{number} -p 638{number}:6379'), WORK)
    expect('SET color blue', 'OK', 'sesame', port=6381)
    await_output('docker exec raft2 mailraft status', 'raft3')
    await_output('docker exec raft1 mailraft backup - >FILE', 'good')
    do(f'docker rm -f raft1 raft2 raft3; rm -r {folder_of("raft1")}/*; install FILE {folder_of("raft1")}', WORK)
    assert 'Node 1 is now the only member' in do(f'{start_member(1)} --restore /var/lib/mailraft/FILE', WORK)
    do(start_member(1, '-d --name raft1 -p 6379:6379'), WORK)
    do(f'rm -r {folder_of("raft3")}/*; {start_member(3, "-d --name raft3")}', WORK)  # node 1 waits for a majority
    expect('GET color', 'blue', 'sesame')

    # Without its config, no member becomes a lone node.
    for arguments in ('mailraft --id 1', 'mailraft --id 1 --', 'mailraft --restore FILE', 'mailraft --rejoin-empty',
                      'mailraft --force-new-cluster --yes', '-v ./typo:/etc/mailraft mailraft',
                      '-v ./typo.json:/etc/mailraft/mailraft.json mailraft', '-v raft2:/var/lib/mailraft mailraft'):
        status = do(f'timeout {WAIT_S // 2} docker run {arguments} 2>/dev/null || echo $?', WORK)
        assert status == '2\n', (arguments, status)
    volumes = next(each for each in folder_of('raft2').parents if each.name == 'volumes')
    assert not list(volumes.rglob('mailraft-data'))
