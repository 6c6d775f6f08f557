"""level_10.py TEST - the setting script-errors and short cursors, with real nodes. It is run as lone.py is."""
import hashlib
import itertools
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.daemon import SOURCE, client, error_of, main, port_of, refused, start, stop
from lib.nodes import HIGHEST_LEVEL, configure, error_of as failure_of, follower, leader, member, metric, run_nodes
from lib.tool import config, init, run_nodes as run_nodes_of_init, tool
from processes import WAIT_S, kill, nodes, wait_for

POP = "local job = redis.call('LPOP', KEYS[1]) "
POP_AND_RAISE = POP + "error('cannot decode ' .. job)"
ROLLBACKS = "mailraft_script_rollbacks_total"
WARNING = "Rolled back the writes of a script that raised an error"


def await_highest_level():
    wait_for("the level", lambda: all(member(id).info("raft")["raft_feature_level"] == HIGHEST_LEVEL for id in nodes))


def policy_of(user):
    return user.config_get("script-errors")["script-errors"]


def keeps_pop(user, script=POP_AND_RAISE, error="cannot decode"):
    user.delete("jobs")
    user.rpush("jobs", "private data")
    assert error in error_of(user, "EVAL", script, 1, "jobs")
    return user.llen("jobs") == 0


def warnings_of(id):
    return [line for line in Path(f"log{id}").read_text().splitlines() if WARNING in line]


# ---- Scripts ----

def a_rollback_is_counted_once_per_request_and_logged_without_data():
    configure(3, script_errors="undo")
    run_nodes(1, 2, 3)
    await_highest_level()
    id, other = follower(), leader()
    user = member(id)
    wait_for("the setting", lambda: policy_of(user) == "undo")
    assert not keeps_pop(user) and metric(id, ROLLBACKS) == 1
    replies = user.pipeline().eval(POP_AND_RAISE, 1, "jobs").eval(POP_AND_RAISE, 1, "jobs").execute(False)
    assert all("cannot decode" in str(reply) for reply in replies) and metric(id, ROLLBACKS) == 2

    assert not keeps_pop(user, "error('before any write')", "before")
    assert not keeps_pop(user, POP + "redis.call('SETRANGE', 'large', 9e7, 'x')", "OOM")
    assert keeps_pop(user, POP + "return redis.error_reply('ERR returned')", "returned")
    user.rpush("jobs", "job")
    transaction = user.pipeline().eval(POP_AND_RAISE, 1, "jobs").eval("redis.call('SETRANGE', 'large', 9e7, 'x')", 0)
    assert "maxmemory" in failure_of(transaction.execute)
    assert metric(id, ROLLBACKS) == 2 and user.llen("jobs") == 1, "keep would change none of these requests"

    with ThreadPoolExecutor() as pool:  # these writes conflict with the script, so the leader runs it again
        writes = pool.submit(lambda: [member(other).rpush("jobs", "job") for _ in range(300)])
        for _ in range(100):
            assert "cannot decode" in error_of(user, "EVAL", POP + "for i = 1, 1e5 do end error('cannot decode')", 1,
                                               "jobs")
        writes.result()
    assert [metric(each, ROLLBACKS) for each in (id, other)] == [102, 0]

    member(other).execute_command("FUNCTION", "LOAD", "#!lua name=library\nredis.register_function('take_job', "
                                  f"function(KEYS) {POP_AND_RAISE} end)")
    assert "cannot decode" in error_of(member(other), "FCALL", "take_job", 1, "jobs")
    wait_for("the warnings", lambda: warnings_of(id) and warnings_of(other))
    [warning] = warnings_of(id)
    assert hashlib.sha1(POP_AND_RAISE.encode()).hexdigest() in warning and "script-errors" in warning
    assert "private" not in warning and 'script="take_job"' in warnings_of(other)[0]


def keep_holds_on_every_node_also_for_noperm_and_after_restarts():
    configure(3, election_timeout_ms=None)
    run_nodes(1, 2, 3)
    await_highest_level()
    assert "undo, keep" in error_of(member(1), "CONFIG", "SET", "script-errors", "yes")
    assert "failed" in error_of(member(1), "CONFIG", "SET", "script-errors", "undo", "cache-databases", "1=1gb")
    assert policy_of(member(2)) == "keep" and member(2).config_set("script-errors", "undo")
    wanted = {"script-errors": "keep", "redeliver-pops": "+keep", "notify-keyspace-events": "lK",
              "maxmemory-policy": "volatile-lru"}
    member(1).execute_command("CONFIG", "SET", *itertools.chain(*wanted.items()))
    assert member(2).config_get(*wanted) == wanted
    member(1).execute_command("ACL", "SETUSER", "worker", "on", ">secret", "~jobs", "+@all")
    assert keeps_pop(member(3, username="worker", password="secret"), POP + "redis.call('GET', 'other')", "ACL")
    member(1).save()
    for id in 1, 2, 3:
        kill(id)
    run_nodes(1, 2, 3)
    assert all(keeps_pop(member(id)) and metric(id, ROLLBACKS) == 0 for id in nodes)
    assert member(2).pipeline().config_set("script-errors", "UNDO").execute() == [True]
    assert not keeps_pop(member(3)) and member(3).config_get(*wanted) == wanted | {"script-errors": "undo"}


def a_full_standalone_node_takes_the_setting_from_redis_conf_and_config_set():
    refused(2, "keep", "--script-errors", "yes")
    Path("redis.conf").write_text("script-errors keep\nmaxmemory 2mb\n")
    node = start("redis.conf")
    wait_for("the setting", lambda: policy_of(client()) == "keep")
    assert keeps_pop(client())
    client().rpush("jobs", 1, 2)
    assert "OOM" in error_of(client(), "EVAL", "for i = 1, 1e4 do redis.call('SETRANGE', i, 999, 'v') end", 0)
    for size in 1000, 10:
        for key in itertools.count():
            if "OOM" in error_of(client(), "SET", f"{size}:{key}", "v" * size):
                break
    assert client().config_set("script-errors", "undo")
    assert "decode 1" in error_of(client(), "EVAL", POP_AND_RAISE, 1, "jobs") and client().llen("jobs") == 2
    stop(node)
    start("redis.conf")
    wait_for("the warning", lambda: 'overrides the config name=script-errors setting=script_errors value="undo" '
                                    'config="keep"' in Path("out").read_text())
    assert client().config_set("script-errors", "keep")
    assert "decode 1" in error_of(client(), "EVAL", POP_AND_RAISE, 1, "jobs") and client().llen("jobs") == 1


def a_new_cluster_serves_at_level_11_while_a_member_is_absent():
    for check in (), ("--check",):
        refused(2, "needs at least 11. Remove this setting", *check, "--feature-level-max", "10")
    configure(3, election_timeout_ms=None)
    for path in map(Path, ("1.json", "2.json", "3.json")):
        settings = json.loads(path.read_text())
        settings["cluster"]["birth"] = "majority"
        path.write_text(json.dumps(settings))
    run_nodes(1, 2)
    assert keeps_pop(member(2)) and member(2).info("raft")["raft_feature_level"] == 11
    run_nodes(3)
    await_highest_level()


# test elsewhere
def a_malformed_job_blocks_a_laravel_queue_only_if_script_errors_is_undo():
    def run(*words):
        command = ["php", SOURCE / "test/cluster/clients/laravel.php", "my cluster/client", str(port_of(6379)), *words]
        return subprocess.run(command, check=True, capture_output=True, text=True, timeout=WAIT_S).stdout.split()

    init("127.0.0.1", "127.0.0.2", "127.0.0.3")
    run_nodes_of_init(1, 2, 3)
    tool("status", "--wait", "100", *config(1))
    run("push", "1", "2", "malformed", "3", "4")
    assert run("work") == ["1", "2", "3", "4"]
    user = client(password=Path("my cluster/client/password").read_text().strip(), ssl=True,
                  ssl_ca_certs="my cluster/ca.crt")
    assert user.config_set("script-errors", "undo")
    run("push", "1", "2", "malformed", "3", "4")
    assert run("work") == ["1", "2"] and run("work") == []
    wait_for("the warning", lambda: warnings_of(1))
    assert "All is well" in str(tool("status", *config(1)))
    assert user.config_set("script-errors", "keep")
    assert run("work") == ["3", "4"] and user.llen("queues:default") == user.zcard("queues:default:reserved") == 0


# ---- Cursors ----

def scans_change_nodes_at_each_step_through_a_failover():
    def step_all(steps):
        """Returns the new cursors."""
        seen = []
        for _, scan in itertools.product(range(steps), list(cursors)):
            if cursors[scan] is not None:
                cursor, page = member(sorted(nodes)[next(turns) % len(nodes)]).execute_command(*scan, cursors[scan])
                found[scan] += [each[0] if isinstance(each, tuple) else each for each in page]
                cursors[scan] = cursor or None
                seen.append(cursor)
        return seen

    configure(3, election_timeout_ms=None)
    run_nodes(1, 2, 3)
    names = [f"name{number}" for number in range(1000)]
    pairs = dict.fromkeys(names, 1)
    assert member(1).mset(pairs) and member(1).hset("hash", mapping=pairs) and member(1).sadd("set", *names)
    assert member(1).zadd("zset", pairs)
    cursors = dict.fromkeys([("SCAN",), ("HSCAN", "hash"), ("SSCAN", "set"), ("ZSCAN", "zset")], 0)
    found, turns = {scan: [] for scan in cursors}, itertools.count()
    short = step_all(20)
    kill(leader())
    short += step_all(100)
    assert all(cursor == 0 or cursor % 2 == 1 and cursor < 1 << 31 for cursor in short) and short.count(0) == 4
    for scan, elements in found.items():
        assert sorted(elements) == sorted(names + (["hash", "set", "zset"] if scan == ("SCAN",) else [])), scan


if __name__ == "__main__":
    main(globals())
