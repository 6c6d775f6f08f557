"""erasing.py TEST - deleted data leaves the disks by the steps of the manual. It is run as lone.py is."""
import json
import shlex
import signal
import subprocess
from pathlib import Path

from lib.daemon import client, error_of, main, start, stop
from lib.manual import command
from lib.nodes import configure, leader, member, run_nodes
from lib.tool import tool
from processes import WAIT_S, end, nodes, wait_for

*SEARCH, _ = shlex.split(command("history.md", "grep -r"))
SECRET = SEARCH[-1]


def holders(pattern):
    found = subprocess.run([*SEARCH, *Path().glob(pattern)], capture_output=True, text=True, timeout=WAIT_S)
    return [Path(line) for line in found.stdout.splitlines()]


def rewrite(user):
    count = user.info("persistence")["aof_rewrites"]
    assert user.bgrewriteaof() and user.info("persistence")["aof_rewrites"] == count + 1
    wait_for("the rewrite", lambda: user.info("persistence")["aof_rewrite_in_progress"] == 0)
    assert user.info("persistence")["aof_last_bgrewrite_status"] == "ok"


def write_and_delete(user):
    assert user.set("kept", "value") and user.mset({"a": SECRET, "b": SECRET, "c": SECRET, SECRET: 1})
    assert user.rpush("queue:jobs", SECRET, SECRET) and user.hset("hash", SECRET, 1) and user.save()
    assert user.getdel("a") == user.set("b", "new", get=True) == user.rpop("queue:jobs") == SECRET
    assert user.delete("c", "hash", "queue:jobs", SECRET) == 4


# test: IS_SLOW
def three_nodes_erase_a_record_while_they_serve():
    configure(3, history_ms=86400000, max_memory_bytes="16mb")
    run_nodes(1, 2, 3)
    write_and_delete(member(2))
    for id in nodes:
        rewrite(member(id))
        found = holders(f"data{id}")
        assert found and all("history" in path.parts for path in found), found
    for id in 1, 2, 3:
        Path(f"{id}.json").write_text(json.dumps(json.loads(Path(f"{id}.json").read_text()) | {"history_ms": 0}))
        assert end(nodes[id], signal.SIGTERM) == 0 and member(id % 3 + 1).incr("writes") == id
        run_nodes(id)
    wait_for("the end of the history", lambda: not holders("data?"))
    assert all(member(id).mget("kept", "b", "writes") == ["value", "new", "3"] for id in nodes)


def a_standalone_node_without_history_erases_a_record_and_restarts():
    def rejects_a_second_rewrite():
        """The first rewrite of so little data may finish before the second command runs."""
        first, second = user.pipeline(transaction=False).bgrewriteaof().bgrewriteaof().execute(raise_on_error=False)
        assert first is True and (second is True or "already in progress" in str(second)), (first, second)
        wait_for("the rewrite", lambda: user.info("persistence")["aof_rewrite_in_progress"] == 0)
        assert not holders("mailraft-data")
        return second is not True

    node = start("--history-ms", "0")
    user = client()
    write_and_delete(user)
    assert holders("mailraft-data/log") and holders("mailraft-data/snapshot")
    wait_for("a rejection", rejects_a_second_rewrite)
    for _ in range(5):
        assert user.incr("writes")
        rewrite(user)
    # Each file has space for the largest entry, 33 MiB. A busy node's files would have grown to 64 MiB by now.
    wait_for("the spare file", lambda: len(list(Path("mailraft-data/log").glob("*.seg"))) == 2)
    assert all(path.stat().st_size < 34 << 20 for path in Path("mailraft-data/log").glob("*.seg"))
    assert "wrong number" in error_of(user, "BGREWRITEAOF", "now") and user.save()
    assert not holders("*")
    end(node)
    node = start()
    assert client().get("kept") == "value"
    stop(node)


# test: IS_SLOW
def backups_of_an_idle_node_do_not_keep_its_history_young():
    start("--history-ms", "2000", "--save", "")
    write_and_delete(client())
    rewrite(client())
    assert holders("mailraft-data/history")
    wait_for("the end of the history", lambda: client().save() and not holders("mailraft-data"))


# test: IS_SLOW
def a_failed_rewrite_does_not_prevent_a_stale_backup():
    configure(3, client_timeout_ms=5000)
    run_nodes(1, 2, 3)
    old = leader()
    others, user = [id for id in nodes if id != old], member(old)
    assert user.set("kept", "value")
    last = user.info("raft")["raft_last_index"]
    writers = [user.connection_pool.make_connection() for _ in range(20)]
    for writer in writers:
        writer.connect()
    for id in others:
        end(nodes[id], signal.SIGKILL)
    for writer in writers:
        writer.send_command("SET", "uncommitted", 1)
        last = wait_for("the entry", lambda last=last: (index := user.info("raft")["raft_last_index"]) > last and index)
    wait_for("the rewrite", member(old).bgrewriteaof)  # it is accepted once the leader has stepped down
    nodes[old].send_signal(signal.SIGSTOP)
    configure(3, election_timeout_ms={"min": 1000, "max": 2000})
    run_nodes(*others)
    nodes[old].send_signal(signal.SIGCONT)
    wait_for("the failure", lambda: member(old).info("persistence")["aof_last_bgrewrite_status"] == "err")
    for id in others:
        end(nodes[id], signal.SIGKILL)
    tool("backup", "--allow-stale", "--config", f"{old}.json", "stale.snap", status=3)
    assert Path("stale.snap").exists()


main(globals())
