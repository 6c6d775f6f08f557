"""salvage.py TEST - stale backups and rebuilt snapshots, for salvage_test.c. It is run as lone.py is."""
import shutil
import signal
import subprocess
from pathlib import Path

from lib.daemon import MAILRAFT, MAILRAFTD, client, error_of, fails, main, port_of, run, start
from lib.nodes import configure, follower, leader, member, run_nodes
from lib.tool import tool
from processes import WAIT_S, end, kill, launch, nodes, wait_for

SHORT = {"election_timeout_ms": {"min": 600, "max": 900}, "client_timeout_ms": 1500, "max_memory_bytes": 64 << 20}


def write(server, first, count):
    for number in range(first, first + count):
        assert server.set(f"order:{number}", number)


def await_log(id, source):
    last_index = member(source).info("raft")["raft_last_index"]
    wait_for("the entries", lambda: member(id).info("raft")["raft_applied_index"] >= last_index)


def restart_without_leader(*ids):
    for id in list(nodes):
        if nodes[id].poll() is None:
            kill(id)
    for id in ids:
        launch(id, MAILRAFTD, f"{id}.json")
        wait_for("the node", lambda id=id: member(id).info("raft"))


def keys_in(path):
    for id in list(nodes):
        if nodes[id].poll() is None:
            kill(id)
    shutil.rmtree("data1")
    configure(1, **SHORT)
    assert run("--restore", path, "1.json").returncode == 0
    run_nodes(1)
    return member(1).dbsize()


def open_cluster(count):
    configure(count, **SHORT)
    run_nodes(*range(1, count + 1))
    wait_for("the users", lambda: all(Path(f"data{id}/known-users").exists() for id in nodes))


# test: IS_SLOW
def a_stale_backup_to_a_pipe_has_the_whole_log_of_a_node_without_a_snapshot():
    open_cluster(3)
    write(member(1), 0, 300)
    assert member(1).eval("return redis.call('set', KEYS[1], string.rep('x', 3000000))", 1, "large")
    await_log(1, leader())
    restart_without_leader(1)
    done = subprocess.run([MAILRAFT, "backup", "-", "--allow-stale", "--config", "1.json"], capture_output=True,
                          timeout=WAIT_S)
    assert done.returncode == 3 and b"missing the last" not in done.stderr, done.stderr
    assert member(1).info("raft")["raft_applied_index"] == 0
    Path("stale.snap").write_bytes(done.stdout)
    assert keys_in("stale.snap") == 301


# test: IS_SLOW
def a_stale_backup_comes_from_the_node_with_the_newest_log():
    open_cluster(5)
    write(member(1), 0, 10)
    assert member(1).save()
    end(nodes[1], signal.SIGTERM)
    wait_for("a write", lambda: member(2).set("order:0", 0))
    write(member(2), 10, 10)
    assert member(2).save()
    write(member(2), 20, 10)
    restart_without_leader(1, 2)
    result = tool("backup", "stale.snap", "--allow-stale", "--config", "1.json", status=3)
    assert result["node"].endswith(f":{port_of(7002)}") and result["missing_entries"] == 0, result
    assert result["bytes"] == Path("stale.snap").stat().st_size
    assert keys_in("stale.snap") == 30


def a_stale_backup_says_how_many_entries_it_lacks():
    open_cluster(3)
    write(member(1), 0, 10)
    assert member(1).save()
    write(member(1), 10, 100)
    restart_without_leader(1)
    for path in Path("data1/log").glob("*.seg"):
        with path.open("r+b") as file:
            if (offset := file.read().find(b"order:100")) >= 0:
                file.seek(offset)
                file.write(b"x")
    result = tool("backup", "stale.snap", "--allow-stale", "--config", "1.json", status=3)
    assert result["missing_entries"] >= 10 and "is missing the last" in str(result), result
    assert 10 < keys_in("stale.snap") <= 100


def a_backup_user_cannot_read_deleted_values_in_the_log():
    open_cluster(1)
    member(1).execute_command("ACL", "SETUSER", "job", "on", ">job", "+raft|backup", "+raft|fetch")
    job = member(1, username="job", password="job")
    assert "only the default user" in error_of(job, "RAFT", "FETCH", "LOG", "0", "0")


def save_fails_on_a_member_without_a_leader():
    open_cluster(3)
    id = follower()
    assert member(id).save()
    for other in set(nodes) - {id}:
        kill(other)
    for command in ["GET", "key"], ["SAVE"]:
        assert fails(lambda command=command: member(id).execute_command(*command))
    assert member(id).bgsave()


def damage_snapshot():
    path = max(Path("mailraft-data/snapshot").glob("*.snap"))
    path.write_bytes(path.read_bytes().replace(b"order:1", b"order:x", 1))
    return path


def rewrite():
    assert client().bgrewriteaof()
    wait_for("the rewrite", lambda: client().info("persistence")["aof_rewrite_in_progress"] == 0)


def a_standalone_node_rebuilds_its_snapshot_from_the_history_unless_that_has_a_gap():
    node = start("--save", "")
    for first in 0, 20:
        write(client(), first, 20)
        rewrite()
    write(client(), 40, 20)
    end(node)
    damage_snapshot()
    node = start("--save", "")
    assert client().dbsize() == 60 and "Passed over damage" in Path("out").read_text()
    end(node)
    content = (path := damage_snapshot()).read_bytes()
    max(Path("mailraft-data/history/log").glob("*.seg")).unlink()
    result = run("--save", "", "--port", str(port_of(6379)))
    assert result.returncode == 3 and "is damaged" in result.stderr, result
    assert path.read_bytes() == content


main(globals())
