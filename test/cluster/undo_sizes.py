"""undo_sizes.py TEST - mailraft undo in a small container, and with a small history. It is run as lone.py is."""
import os
import shutil
import subprocess
from pathlib import Path

from lib.daemon import MAILRAFT, SOURCE, main, run
from lib.memory import MIB, bytes_of
from lib.nodes import configure, member, run_nodes
from lib.tool import tool
from processes import nodes, wait_for

CONFIG = "--config", "1.json"
LIMIT = 160 * MIB
COUNT = 22000  # of values with 4 KB, which take more than half of the limit


def start_container(limit=LIMIT, data="100mb"):
    """The limit is only a file, which the node and the tools read."""
    Path("group").mkdir()
    Path("group/memory").symlink_to(".")
    Path("group/memory.max").write_text(str(limit))
    subprocess.run(["mount", "--bind", "group", "/sys/fs/cgroup"], check=True)
    configure(1, max_memory_bytes=data, history_ms=86400000)
    run_nodes(1)


def start_full_container():
    start_container()
    for first in range(0, COUNT, 200):
        member(1).eval("for i = ARGV[1], ARGV[1] + 199 do redis.call('SETRANGE', i, 3990, i) end", 0, first)


def flush(user, limit=LIMIT):
    """Returns its index."""
    user.flushdb()
    Path("group/memory.max").write_text("max")
    index = tool("undo", *CONFIG)["flushes"][-1]["index"]
    Path("group/memory.max").write_text(str(limit))
    return str(index)


def undo_within_limit(index, limit=LIMIT, **environment):
    """Returns the exit status and the errors."""
    command = [MAILRAFT, "undo", index, "--yes", *CONFIG]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=os.environ | environment) as undo:
        while True:
            try:
                assert bytes_of(nodes[1].pid, "RssAnon") + bytes_of(undo.pid, "RssAnon") < limit
                undo.wait(0.01)
            except subprocess.TimeoutExpired:
                continue
            except StopIteration:  # the tool has just ended
                pass
            return undo.wait(), undo.stderr.read()


def a_flush_of_all_data_is_undone_although_they_do_not_fit_twice():
    start_full_container()
    status, errors = undo_within_limit(flush(member(1)), TMPDIR="/missing")
    assert status == 0, errors
    assert member(1).dbsize() == COUNT and member(1).get(4711) == "\0" * 3990 + "4711"
    assert not list(Path("data1").glob("mailraft-*"))


def a_small_flush_is_undone_beside_data_that_only_just_fit_twice():
    start_container(512 * MIB, "230mb")
    while member(1).info("memory")["used_memory"] < 212 * MIB:
        member(1).eval("for i = 1, 500 do redis.call('SETRANGE', ARGV[1] .. i, 3890, 'x') end", 0, os.urandom(6))
    user = member(1, db=1)
    user.set("lost", "value")
    index = flush(user, 512 * MIB)
    status, errors = undo_within_limit(index, 512 * MIB)
    assert status == 0 and user.get("lost") == "value", errors


def beside_too_much_other_data_undo_names_a_way_that_works():
    start_full_container()
    user = member(1, db=1)
    user.set("lost", "value")
    index = flush(user)
    for _ in "from the log", "from a snapshot":
        status, errors = undo_within_limit(index)
        assert status == 1 and "Not enough of the 160 MiB" in errors and user.dbsize() == 0, errors
        user.set("lost", "value")
        wait_for("a snapshot", user.save)
        index = flush(user)
    shutil.copytree("data1", "copy", ignore=shutil.ignore_patterns("*.tmp"))
    Path("group/memory.max").write_text("max")
    assert run("--history", "copy", "--before", index, "--backup", "file").returncode == 0
    subprocess.run([SOURCE / os.environ["MAILRAFT_MOVE"], "--keep", "--db", "1", "file", "redis://127.0.0.1:7001"],
                   check=True)
    assert user.get("lost") == "value"


def a_stream_that_is_too_large_to_send_is_refused_beforehand():
    start_container()
    for _ in range(550):
        member(1).xadd("events", {"field": "v" * 100_000})
    status, errors = undo_within_limit(flush(member(1)))
    assert status == 1 and "Not enough" in errors and member(1).dbsize() == 0, errors


def a_small_history_keeps_a_flush_and_takes_large_entries():
    configure(1, max_memory_bytes="100mb", history_ms=86400000, history_bytes="16mb")
    run_nodes(1)
    user = member(1)
    assert user.set("large", "v" * 5 * MIB) and user.delete("large")
    assert all(user.set(n % 60, "v" * 100_000) for n in range(200))
    wait_for("a snapshot", user.save)
    user.flushall()
    assert all(user.set("later", "v" * 100_000) for _ in range(1000))
    tool("undo", str(tool("undo", *CONFIG, status=None)["flushes"][-1]["index"]), "--yes", *CONFIG)
    assert user.dbsize() == 61


def the_doctor_says_if_a_flush_could_not_be_undone():
    def is_warned():
        return "The point-in-time history is too small to undo a FLUSHALL" in str(tool("doctor", *CONFIG, status=None))

    configure(1, max_memory_bytes="100mb", history_ms=86400000, history_bytes="8mb")
    run_nodes(1)
    assert member(1).set("small", "v") and not is_warned()
    assert all(member(1).set(n, "v" * MIB) for n in range(9))
    wait_for("the finding", is_warned)


if __name__ == "__main__":
    main(globals())
