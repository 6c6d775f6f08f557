"""configs.py TEST - what nodes and init --grow make of configs, for configs_test.c. It is run as lone.py is."""
import json
import os
import re
import subprocess
from pathlib import Path

from lib import nodes as cluster
from lib.daemon import MAILRAFTD, MOVER, SOURCE, client, error_of, main, port_of, run, start, stop
from lib.manual import command, prose
from lib.tool import config, init, run_nodes, start_alone, tool
from processes import WAIT_S, kill, launch, spawn, wait_for

JSON_VALUES = [-1, 0, 1, 8, 5000, 70000, 1 << 21, 1 << 41, True, None, "", "64mb", "lease", "replicas", "allkeys-lru",
               "1=1mb:allkeys-lru", "KEA", "a\tb", "keys flushall", "127.0.0.1:9000", [], {"env": "HOME"}]
REDIS_VALUES = ["", "-1", "0", "1", "5000", "10001", "2147483648", "64mb", "yes", "NO", "local", "Allkeys-LRU", "1=1mb",
                "KEA", "warning", "x y", "a\tb"]


def last_release():
    return str(SOURCE / os.environ["MAILRAFTD_98b29ba7"])


def log():
    return Path("out").read_text()


# ---- Beside the last release ----

def outcome(program, *arguments):
    """Returns the exit status, the config without its peer port, and the setting that each error or warning names."""
    done = subprocess.run([program, "--print-config", *arguments], capture_output=True, text=True, timeout=WAIT_S)
    named = [re.match(r"mailraftd: (?:warning: )?(?:(?:node\.json|redis\.conf(?::\d+)?): )?([^\s:]*)", line)[1]
             for line in done.stderr.splitlines()]
    return done.returncode, json.loads(re.sub(r'"peer": "127.0.0.1:\d+"', '"peer": ""', done.stdout) or "0"), named


def assert_alike(*arguments):
    old, new = outcome(last_release(), *arguments), outcome(MAILRAFTD, *arguments)
    assert old == new, (arguments, old, new)
    return new[0] == 0


def names_in(page, heading):
    rows = re.findall(r"^\| (.*?) \|", prose(page).partition(heading)[2], re.MULTILINE)
    return re.findall(r"`([\w.-]+)[` ]", " ".join(rows))


# test: NEEDS("the last release")
def v1_4_makes_the_same_of_json_configs():
    accepted = 0
    for path in {*names_in("settings.md", "## Cluster membership"), "unknown"} - {"max_clients_by_user", "log.format"}:
        for value in JSON_VALUES:
            settings = {"id": 1, "data_dir": "d", "cluster": {"name": "c", "members": [{"id": 1, "peer": "[::1]:1"}]}}
            outer, _, inner = path.partition(".")
            settings[outer] = settings.get(outer, {}) | {inner: value} if inner else value
            Path("node.json").write_text(json.dumps(settings))
            accepted += assert_alike("node.json")
    assert accepted > 200, accepted


# test: NEEDS("the last release")
def v1_4_makes_the_same_of_directives():
    names = [*names_in("redis-server.md", "## The directives"), "commandlog-slow-execution-max-len", "unknown"]
    newer = {"maxclients-reserved", "preload-file", "tls-alt-cert-file", "tls-alt-key-file", "tls-alt-key-file-pass",
             "tls-expected-peer-name", "tls-groups", "maxclients-by-user", "aclfile", "user"}
    accepted = 0
    for name in set(names) - newer:
        for value in REDIS_VALUES:
            Path("redis.conf").write_text(f"{name} {value or repr('')}\n")
            accepted += assert_alike("redis.conf")
    assert accepted > 300, accepted


def start_release(*arguments, program=None):
    node = spawn(program or last_release(), *arguments, log="out")
    wait_for("the first election", lambda: "The cluster is born" in log() and "Ready to accept" in log())
    return node


# test: NEEDS("the last release")
def v1_4_answers_config_alike():
    # This value comes last. With it, the store may not answer in time, and CONFIG GET then leaves its settings out.
    shortest = "client-timeout-ms", "1"

    shown_by_1_4 = []  # CONFIG GET now also shows the directives that are ignored, which probing.py checks

    def settings_of(user):
        return [(name, value) for name, value in user.config_get("*").items() if name in shown_by_1_4]

    def answers(node):
        user = client()
        shown_by_1_4[:] = shown_by_1_4 or user.config_get("*")
        result = [tool("doctor", status=None)["exit_status"]]
        survey = json.loads(user.execute_command("RAFT", "SURVEY"))
        result.append(survey["members"][0]["figures"]["setup"]["settings"])
        for name, _ in settings_of(user):
            for value in REDIS_VALUES:
                if (name, value) != shortest:
                    answer = error_of(user, "CONFIG", "SET", name, value)
                    result.append((name, value, answer, settings_of(user)))
            user.config_set("timeout", 0)
        result.append((error_of(user, "CONFIG", "SET", *shortest), user.config_get(shortest[0])))
        stop(node)
        Path("mailraft-data").rename(f"data of {node.pid}")
        return result

    flags = "--maxmemory", "100mb", "--notify-keyspace-events", "KEA", "--cache-databases", "1=2mb", "--timeout", "300"
    for old, new in zip(answers(start_release(*flags)), answers(start_alone(*flags)), strict=True):
        assert old == new, (old, new)


def config_get_repeats_what_config_set_has_named_as_redis_does():
    start_alone()
    user = client()
    assert user.config_get("loglevel", "save") == {"loglevel": "notice", "save": "3600 1"}
    pairs = [("loglevel", level) for level in ("verbose", "debug", "warning", "nothing", "notice")]
    for name, value in [*pairs, ("save", "900 1 300 10"), ("save", ""), ("appendfsync", "no"), ("script-errors", "keep")]:
        assert user.config_set(name, value.upper())
        assert user.config_get(name) == {name: value}
    limit = user.info("memory")["maxmemory"]
    assert user.config_get("maxmemory") == {"maxmemory": str(limit)}


# ---- Growing ----

CONF = """bind 127.0.0.1 127.0.0.9
rename-command FLUSHALL ""
timeout 300
maxclients 500
slowlog-max-len 7
loglevel verbose
count-downtime no
maxmemory 900mb
maxmemory-policy volatile-lru
cache-databases 1=400mb
redeliver-pops jobs:*
availability-zone east
unixsocket socket
pidfile node.pid
save 60 1
"""
SHARED = {"disabled_commands": "FLUSHALL", "timeout": 300, "max_clients": 500, "slowlog": {"max_len": 7},
          "log": {"level": "debug"}, "count_downtime": False, "redeliver_pops": "jobs:*"}


def grow(*options):
    """Returns the result of init, and the new configs."""
    hosts = "127.0.0.1", "127.0.0.2", "127.0.0.3"
    made = tool("init", "--dir", "my cluster", "--grow", "mailraft-data", *options, *hosts)
    return made, [json.loads(Path(config(id)[1]).read_text()) for id in (1, 2, 3)]


def check_growth(configs):
    for each in configs:
        assert {name: each.get(name) for name in SHARED} == SHARED, each
        assert each["cache_databases"] in ("1=400mb", f"1={400 << 20}") and "take_over" not in each, each
        assert [member.get("zone") for member in each["cluster"]["members"]] == ["east", None, None], each
    assert [each["listen"].get("unix") for each in configs] == [str(Path("socket").resolve()), None, None]
    assert [each["data_dir"] for each in configs] == [str(Path("mailraft-data").resolve()), "data", "data"]
    assert configs[0]["max_memory_bytes"] == str(900 << 20)


# test: IS_SLOW
def a_lone_node_grows_with_its_settings():
    Path("redis.conf").write_text(CONF + 'rename-command CONFIG ""\n')
    SHARED["disabled_commands"] += " CONFIG"
    node = start_alone("redis.conf")
    made, configs = grow("--queues")
    check_growth(configs)
    assert "LEFT OUT: pidfile, save." in str(made["text"]), made
    assert [each["listen"].get("also") for each in configs] == [["127.0.0.9:6379"], None, None]
    assert all(each["max_memory_policy"] == "volatile-lru" for each in configs)
    stop(node)
    for _ in "with a dump", "without one":
        subprocess.run(command("install.md", "before-cluster.rdb"), shell=True, check=True)
    run_nodes(1, 2, 3)
    wait_for("the nodes", lambda: all("Listening for clients" in Path(f"log{id}").read_text() for id in (1, 2, 3)))
    for id in 2, 3:
        tool("add", str(id), *config(1))
    password = Path("my cluster/client/password").read_text().strip()
    for host in "127.0.0.9", "127.0.0.2":
        assert "unknown command" in error_of(client(host=host, password=password), "FLUSHALL")
    assert "settings" in tool("doctor", *config(1), status=None)["passed"]
    assert [path.name for path in Path().glob("*.rdb")] == ["before-cluster.rdb"]


# test: IS_SLOW
def a_restart_in_a_grown_cluster_keeps_the_values_of_config_set():
    def admin(id):
        return client(host=f"127.0.0.{id}", password=Path("my cluster/client/password").read_text().strip())

    Path("redis.conf").write_text(CONF + 'notify-keyspace-events ""\nscript-errors keep\n')
    node = start_alone("redis.conf")
    grow()
    stop(node)
    run_nodes(1, 2)
    wait_for("the nodes", lambda: all("Listening for clients" in Path(f"log{id}").read_text() for id in (1, 2)))
    tool("add", "2", *config(1))
    saved = {"notify-keyspace-events": "xE", "maxmemory": str(450 << 20), "maxmemory-policy": "allkeys-lfu",
             "cache-databases": f"2={1 << 20}", "redeliver-pops": "other", "script-errors": "undo"}
    assert all(admin(1).config_set(name, value) for name, value in saved.items())
    for _ in "first startup", "restart":
        run_nodes(3)
        wait_for("node 3", lambda: "Listening for clients" in Path("log3").read_text())
        tool("add", "3", *config(1))
        wait_for("a write on node 3", lambda: admin(3).set("key", "value"))
        assert admin(1).config_get(*saved) == saved
        kill(3)


# test: IS_SLOW
def a_json_config_grows_with_its_settings():
    settings = json.loads((SOURCE / "conf/all-settings.json").read_text())
    member = {"id": 1, "peer": "127.0.0.1:7101", "client": "127.0.0.1:6379"}
    own = {"data_dir": "mailraft-data", "cluster": {"name": "c", "members": [member]}, "priority": 70,
           "listen": {"unix": "socket", "also": ["127.0.0.1:7000"]}, "unlock_default_user": True}
    Path("node.json").write_text(json.dumps(settings | own | {"history_ms": 5, "take_over": {"dir": "."}}))
    spawn(MAILRAFTD, "node.json", log="out")
    wait_for("the first election", lambda: "The cluster is born" in log())
    made, configs = grow()
    assert "LEFT OUT: take_over, the address 127.0.0.1:7000." in str(made["text"]), made
    missing = {name for name, value in (settings | {"history_ms": 5}).items() if configs[2].get(name, ...) != value}
    assert missing == {*own, "id", "zone", "max_memory_bytes", "protected_mode", "trusted_network"}, missing
    assert configs[0]["unlock_default_user"] and configs[0]["listen"]["unix"] == str(Path("socket").resolve())
    assert configs[0]["cluster"]["members"][0]["priority"] == 70


# test: IS_SLOW
def growing_allows_nothing_new():
    start_alone("--maxmemory-policy", "allkeys-lru", "--enable-debug-command", "local")
    assert client().execute_command("DEBUG", "SLEEP", "0")
    made, configs = grow()
    assert "enable-debug-command local" in str(made["text"])
    assert not {"debug_commands", "max_memory_policy"} & set(configs[0]), "without a limit, the policy evicts nothing"
    assert init("--add", "127.0.0.4") == [4]


# test: IS_SLOW
def growing_leaves_room_for_caches_and_protects_queues():
    start_alone("--maxmemory", "2gb", "--cache-databases", "1=900mb", "--redeliver-pops", "")
    assert client().config_set("cache-databases", "1=20mb") and client().config_set("maxmemory", "100mb")
    for each in grow("--queues")[1]:
        assert each["max_memory_bytes"] >> 20 == 1200 and "celery" in each["redeliver_pops"], each


def growing_keeps_a_policy_that_config_set_has_activated():
    start_alone("--maxmemory-policy", "allkeys-lru")
    for folder, policy in ("resting", None), ("evicting", "allkeys-lru"):
        tool("init", "--dir", folder, "--grow", "mailraft-data", "localhost", "127.0.0.2")
        assert json.loads(Path(f"{folder}/node1/mailraft.json").read_text()).get("max_memory_policy") == policy
        assert client().config_set("maxmemory", "8mb")


def growing_needs_the_nodes_settings():
    start_alone("--rename-command", "FLUSHALL", "")
    client().execute_command("ACL", "SETUSER", "default", "-raft|survey")
    assert "+raft|survey" in tool("init", "--grow", "mailraft-data", "localhost", "localhost", status=1)["error"]


# ---- Warnings ----

def saved_values_after_start(count, *flags):
    node = start(*flags)
    wait_for("the saved values", lambda: log().count("A saved value") >= count)
    stop(node)
    return re.findall(r"A saved value (.*)", log())


def each_start_logs_the_saved_values_that_the_config_lacks():
    flags = "--redeliver-pops", "jobs", "--maxmemory-policy", "allkeys-lru"
    node = start_alone(*flags)
    wait_for("the patterns", lambda: client().config_get("redeliver-pops") == {"redeliver-pops": "jobs"})
    client().execute_command("CONFIG", "SET", "maxmemory", "50mb", "redeliver-pops", "", "notify-keyspace-events", "Ex",
                             "cache-databases", "1=2mb")
    stop(node)
    assert "A saved value" not in log()
    assert saved_values_after_start(4, *flags) == [
        'is in force name=maxmemory setting=max_memory_bytes value="52428800"',
        'is in force name=cache-databases setting=cache_databases value="1=2097152"',
        'is in force name=notify-keyspace-events setting=keyspace_events value="xE"',
        'overrides the config name=redeliver-pops setting=redeliver_pops value="" config="jobs" level=warn']
    changed = "--redeliver-pops", "other", "--maxmemory", "60mb", "--notify-keyspace-events", "KEAn"
    assert saved_values_after_start(1, *changed) == [
        'is in force name=cache-databases setting=cache_databases value="1=2097152"']


def users_do_not_keep_the_config_from_applying():
    flags = "--redeliver-pops", "jobs"
    node = start_alone(*flags)
    assert client().execute_command("ACL", "SETUSER", "app", "on", "nopass")
    assert client().config_set("maxmemory", "50mb")
    stop(node)
    assert saved_values_after_start(1, *flags, "--notify-keyspace-events", "Ex") == [
        'is in force name=maxmemory setting=max_memory_bytes value="52428800"']
    assert saved_values_after_start(2, *flags)[-1].endswith('setting=keyspace_events value="xE"')


# test: IS_SLOW
def a_node_without_a_client_port_applies_its_config_despite_new_users():
    cluster.configure(3)
    cluster.run_nodes(1, 2, 3)
    kill(3)
    assert cluster.member(1).execute_command("ACL", "SETUSER", "app", "on", "nopass")
    settings = json.loads(Path("3.json").read_text()) | {"keyspace_events": "Ex"}
    del settings["cluster"]["members"][2]["client"]
    Path("3.json").write_text(json.dumps(settings))
    launch(3, MAILRAFTD, "3.json")
    wait_for("the events", lambda: list(cluster.member(1).config_get("notify-keyspace-events").values()) == ["xE"])


def mistakes_in_the_patterns_are_warned_of():
    def warnings(*lines):
        Path("redis.conf").write_text("".join(f"redeliver-pops {line}\n" for line in lines))
        done = run("--check", "redis.conf")
        assert done.returncode == 0, done
        return done.stderr

    assert "has a comma" in warnings("queue:*,celery") and "has a comma" in warnings("[a] b, c")
    assert 'redis.conf:1: redeliver-pops "a b" is ignored' in warnings("a b", "b c")
    assert warnings("a[,]b c\\,d") == warnings("a", "b a") == warnings('""', "a") == ""
    start("--redeliver-pops", "a,b")
    assert log().count("has a comma") == 1
    assert client().config_set("redeliver-pops", "c,d")
    wait_for("the warning", lambda: log().count("has a comma") == 2)


def init_warns_of_an_even_number_of_voters():
    warnings = {count: str(tool("init", "--dir", str(count), *["127.0.0.1"] * count).get("warnings"))
                for count in range(1, 6)}
    assert "tolerates no node failure" in warnings[2] and "than a cluster of 3" in warnings[4], warnings
    assert not any("tolerate" in warnings[count] for count in (1, 3, 5)), warnings
    assert "tolerate" not in str(tool("init", "--dir", "3", "--add", "127.0.0.1").get("warnings"))


# test: IS_SLOW
def likely_mix_ups_get_a_pointer():
    def moved(url):
        return subprocess.run([MOVER, url, "copy.rdb"], capture_output=True, text=True, timeout=WAIT_S).stderr

    Path("my backup").touch()
    assert "mailraftd --verify 'my backup'" in tool("verify", "my backup", status=2)["error"]
    assert "Use --config FILE for a cluster node, or --dir DIR" in tool("restore", "my backup", status=2)["error"]
    Path("mailraft.json").write_text('{"id": 1,')
    assert "mailraft.json: line 1" in tool("restore", "my backup", status=2)["error"]
    Path("mailraft.json").unlink()
    run_nodes(*init("127.0.0.1"))
    tool("status", "--wait", "100", *config(1))
    for login in "", ":password@":
        error = moved(f"redis://{login}127.0.0.1:{port_of(6379)}")
        assert "rediss:// URL" in error, error


def doctor_notes_a_second_password_of_the_default_user():
    def notes():
        return tool("doctor", "--url", f"redis://:{old}@127.0.0.1:{port_of(6379)}", "--skip", "voters,history")["notes"]

    old = "6f1d0c7be2a94853"
    start_alone("--bind", "127.0.0.1", "--requirepass", old)
    user = client(password=old)
    user.execute_command("ACL", "SETUSER", "other", "reset")
    assert notes() == []
    user.execute_command("ACL", "SETUSER", "default", ">new")
    assert "requirepass password is also still accepted" in notes()[0]["finding"]
    user.execute_command("ACL", "SETUSER", "default", "<new")
    assert notes() == []


main(globals())
