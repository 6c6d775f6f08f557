"""long_work.py TEST - tests of commands and scripts that take seconds. It is run as lone.py is."""
import contextlib
import json
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.daemon import CLIENTS, MAILRAFTD, SOURCE, main
from lib.nodes import configure, error_of, follower, leader, member, page, run_nodes
from processes import WAIT_S, kill, launch, nodes, spawn, wait_for

KEPT_JOBS = 300000

# Changes a key ten times a second, for ARGV[1] seconds.
STEADY_SCRIPT = """redis.log(redis.LOG_WARNING, 'begun')
    local function now() local time = redis.call('TIME') return time[1] + time[2] / 1e6 end
    for _ = 1, 10 * ARGV[1] do
        local began = now()
        redis.call('INCR', 'tenths')
        repeat for _ = 1, 1e5 do end until now() - began >= 0.1
    end"""

# Copies the job that BullMQ has completed, because that is much faster than to complete so many.
COPY_SCRIPT = """for id = ARGV[1] + 1, ARGV[1] + 5000 do
        redis.call('COPY', 'bull:jobs:1', 'bull:jobs:old' .. id)
        redis.call('ZADD', 'bull:jobs:completed', id, 'old' .. id)
    end"""


def start(**settings):
    configure(3, **{"max_memory_bytes": 256 << 20, "client_timeout_ms": 5000} | settings)
    run_nodes(1, 2, 3)


def log_of(id):
    return Path(f"log{id}").read_text()


def term():
    return member(leader()).info("raft")["raft_term"]


@contextlib.contextmanager
def repeating(*calls):
    """Repeats each call on a thread of its own, until the block ends. Any error fails the test."""
    def repeat(call):
        while not ended.wait(0.05):
            call()

    ended = threading.Event()
    with ThreadPoolExecutor(len(calls)) as pool:
        futures = [pool.submit(repeat, call) for call in calls]
        try:
            yield
        finally:
            ended.set()
    for future in futures:
        future.result()


def send(id, *words, **options):
    """Sends a command over a new connection, which never reconnects. Returns the connection."""
    connection = member(id, **options).connection_pool.make_connection()
    connection.send_command(*words)
    return connection


@contextlib.contextmanager
def bystanders(*ids):
    """Keeps clients of all kinds at these nodes. None of them may notice more than a pause."""
    commands = [("INCR", "count"), ("GET", "count"), ("EVAL", "return 1", 0), ("SUBSCRIBE", "other"), ("INFO",),
                ("BLPOP", "empty", 0.1)]
    subscribers = [send(id, "SUBSCRIBE", "news") for id in ids]
    workers = [send(id, "BLPOP", f"jobs{id}", 0) for id in ids]
    assert all(each.read_response()[0] == "subscribe" for each in subscribers)
    for id in ids:
        wait_for("a healthy node", lambda id=id: '"healthy": true' in page(id, "status"))
    with repeating(*(lambda id=id, words=words: send(id, *words).read_response() for id in ids for words in commands),
                   *(lambda id=id, probe=probe: page(id, probe) for id in ids for probe in ("livez", "healthz"))):
        yield
    assert member(ids[0]).publish("news", "over") == len(ids)
    for id, subscriber, worker in zip(ids, subscribers, workers):
        member(id).rpush(f"jobs{id}", "job")
        assert (subscriber.read_response()[2], worker.read_response()[1]) == ("over", "job")


# ---- Scripts ----

# test: IS_SLOW
def a_script_that_keeps_writing_outlasts_the_timeouts_and_is_only_a_pause():
    start(machine_stall_ms=3000)
    first, first_term = leader(), term()
    with bystanders(1, 2, 3):
        member(follower()).eval(STEADY_SCRIPT, 0, 7)
    assert member(1).get("tenths") == "70" and term() == first_term
    assert log_of(first).count("A slow script holds up all clients sha=") == 1


def flood_until_unread(id):
    """Sends more writes than the node holds, over new connections. Returns the connections."""
    connections = [send(id, "PING") for _ in range(200)]
    for each in connections:
        each.read_response()
    for each in connections:
        each.send_command("SET", "large", "v" * 100000)
    wait_for("a full node", lambda: not send(id, "CLIENT", "ID").can_read(timeout=0.5))
    return connections


# test: IS_SLOW
def a_user_can_log_in_and_kill_a_script_at_a_node_that_is_full_or_has_just_started():
    # With this max_request_bytes, a node holds 16 MiB of requests. With these timeouts, the leader stays the same,
    # even if the flood starves it under a sanitizer.
    start(max_request_bytes=200000, election_timeout_ms={"min": 3000, "max": 4000})
    member(1).execute_command("ACL SETUSER admin on >secret +@all")
    first, other = leader(), follower()
    for id, restarts in (first, False), (other, False), (other, True):
        before = log_of(first).count("begun")
        script = send(first, "EVAL", STEADY_SCRIPT, 0, 50)
        wait_for("the script", lambda before=before: log_of(first).count("begun") > before)
        if restarts:
            kill(id)
            launch(id, MAILRAFTD, f"{id}.json")
            wait_for("the node", lambda id=id: "Following leader" in log_of(id) and member(id).ping())
        subscriber, writers = send(id, "SUBSCRIBE", "news"), flood_until_unread(id)
        admin = member(id, username="admin", password="secret")
        assert admin.ping() and admin.script_kill()
        assert "Script killed by user" in error_of(script.read_response)
        assert all(each.read_response() for each in (subscriber, *writers))


# ---- BullMQ ----

def complete_job(id, *kept):
    return spawn("node", SOURCE / "test/cluster/clients/kept_jobs.js", str(7000 + id), *map(str, kept),
                 env=os.environ | {"CLIENTS": str(CLIENTS)})


def keep_jobs():
    assert complete_job(1).wait(WAIT_S) == 0
    for first in range(0, KEPT_JOBS, 5000):
        member(1).eval(COPY_SCRIPT, 0, first)


def assert_trimmed_once(id):
    server = member(id)
    events = [fields["event"] for _, fields in server.xrange("bull:jobs:events") if fields.get("jobId") == "2"]
    assert (server.zcard("bull:jobs:completed"), len(server.keys("bull:jobs:old*"))) == (1000, 998)
    assert events.count("completed") == 1


# test as WITH_BULLMQ
def bullmq_removes_its_kept_jobs_in_one_script():
    start()
    keep_jobs()
    first_term = term()
    with bystanders(1, 2, 3):
        assert complete_job(follower(), 1000).wait(WAIT_S) == 0
    assert_trimmed_once(1)
    assert term() == first_term


# test as WITH_BULLMQ
def bullmq_removes_them_once_and_whole_if_the_leader_dies_before_it_has_applied_them():
    def parts_logged():
        status = json.loads(page(first, "status"))
        return status["commit_index"] - status["applied_index"]

    start(max_entry_bytes=262144)  # so the script has hundreds of parts
    keep_jobs()
    first = leader()
    others = sorted(set(nodes) - {first})
    with bystanders(*others):
        worker = complete_job(others[0], 1000)
        wait_for("the parts", lambda: parts_logged() > 100)
        kill(first)
        assert worker.wait(WAIT_S) == 0
    run_nodes(first)
    for id in nodes:
        assert_trimmed_once(id)


if __name__ == "__main__":
    main(globals())
