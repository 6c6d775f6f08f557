"""pages.py TEST - runs the lines of README.md and of the manual. lone.py says how to run it."""
import contextlib
import itertools
import os
import re
import shlex
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import redis
from lib.daemon import MAILRAFT, MAILRAFTD, SOURCE, client, main
from lib.manual import block, quoted, shows
from lib.nodes import configure, error_of, leader, member, run_nodes
from lib.tool import config, init, run_nodes as run_made, tool
from processes import WAIT_S, kill, nodes, spawn, wait_for

README = SOURCE / "README.md"


def send(id, text, replacements=None):
    """Sends a block of the manual to a node, with some words replaced. Returns the replies."""
    user = member(id, single_connection_client=True)
    user.response_callbacks.clear()
    return [user.execute_command(*((replacements or {}).get(word, word) for word in shlex.split(line)))
            for line in re.split(r"\n(?=\S)", block("outbox-and-timers.md", text))]


def take_events(id, worker, idle_ms):
    claimed, read = send(id, "XAUTOCLAIM", {"worker-1": worker, "30000": idle_ms, "1000": 1})
    return claimed[1] + (read[0][1] if read else [])


def handle_all_events(id):
    """Plays a worker until the outbox is empty, and returns the subjects of the events."""
    subjects = []
    while events := take_events(id, "survivor", 0):
        for event, (_, subject) in events:
            subjects.append(subject)
            assert send(id, "XACKDEL", {"1896091200000-0": event}) == [[1]]
    assert member(id).xlen("outbox") == 0
    return subjects


def start_with_outbox():
    configure(3)
    run_nodes(1, 2, 3)
    send(1, "XGROUP")


def fill_memory():
    user = member(1)
    for size in 100_000, 1000, 10:
        assert "OOM" in error_of(lambda size=size: [user.set(f"{size}:{n}", "v" * size) for n in range(1000)])


# ---- Tests ----

# test: NEEDS("namespaces")
def the_readme_starts_three_nodes_and_follows_their_logs():
    def await_on_screen(pattern):
        wait_for(pattern, lambda: re.search(pattern, Path("screen").read_text()))

    shutil.copytree(SOURCE / "conf", "conf")
    Path("bin").mkdir()
    Path("bin/mailraftd").symlink_to(MAILRAFTD)
    shell = spawn("bash", "-c", block(README, "bin/mailraftd") + quoted(README, "kill %") + "; wait", log="screen")
    for id in 1, 2, 3:
        await_on_screen(f"node={id} .*(Leader!|Following leader)")
    wait_for("a write", lambda: client(6401).set("color", "blue"))
    assert client(6402).get("color") == "blue"

    children = Path(f"/proc/{shell.pid}/task/{shell.pid}/children").read_text().split()
    tail = next(pid for pid in children if Path(f"/proc/{pid}/comm").read_text() == "tail\n")
    os.kill(int(tail), signal.SIGTERM)
    assert shell.wait(WAIT_S) == 0
    assert all(" Stopped" in Path(f".data/{id}.log").read_text() for id in (1, 2, 3))


# test: IS_SLOW
def the_sample_of_status_is_what_the_tool_prints():
    def status():
        done = subprocess.run([MAILRAFT, "status", *config(1)], capture_output=True, text=True, timeout=WAIT_S)
        return done.stdout.replace("127.0.0.", "raft")

    run_made(*init("--name", "orders", "127.0.0.1", "127.0.0.2", "127.0.0.3"))
    tool("status", "--wait", str(WAIT_S), *config(1))
    tool("transfer", "1", *config(1))
    kill(2)
    wait_for(lambda: f"the sample instead of:\n{status()}", lambda: shows(status(), block("tool.md", "ROUND TRIP")))


# test: IS_SLOW
def the_outbox_has_an_event_for_each_change_through_failovers():
    def produce(id, goal):
        with contextlib.suppress(redis.ConnectionError):
            while len(acknowledged) < goal:
                send(id, "MULTI", {"order:17": (order := f"order:{next(numbers)}")})
                acknowledged.add(order)

    numbers, acknowledged = itertools.count(), set()
    start_with_outbox()
    for goal in 200, 400:
        victim = leader()
        with ThreadPoolExecutor() as pool:
            producers = [pool.submit(produce, id, goal) for id in nodes]
            wait_for("some orders", lambda goal=goal: len(acknowledged) > goal - 180)
            assert take_events(victim, "crashes", 30000)
            kill(victim)
        for producer in producers:
            producer.result()
        run_nodes(victim)
    fill_memory()
    assert "OOM" in error_of(send, 2, "MULTI", {"order:17": "order:refused"})

    orders = member(1).keys("order:*")
    assert acknowledged <= set(orders) and sorted(handle_all_events(3)) == sorted(orders)


# test: IS_SLOW
def a_timer_fires_once_after_an_outage_and_in_a_full_memory():
    def set_timer(name, due_s):
        send(1, "ZADD", {"remind:order:17": name, "1896091200": due_s})

    start_with_outbox()
    set_timer("tomorrow", int(time.time()) + 86400)
    timers, due_s = [f"timer:{n}" for n in range(250)], int(time.time()) + 3
    for name in timers:
        set_timer(name, due_s)
    fill_memory()
    kill(1, 2, 3)
    wait_for("the timers' date", lambda: time.time() > due_s)
    run_nodes(1, 2, 3)

    with ThreadPoolExecutor() as pool:
        assert sorted(pool.map(lambda id: send(id, "EVAL")[0], nodes)) == [50, 100, 100]
    assert sorted(handle_all_events(2)) == sorted(timers) and member(3).zrange("timers", 0, -1) == ["tomorrow"]


if __name__ == "__main__":
    main(globals())
