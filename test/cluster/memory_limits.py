"""memory_limits.py TEST - the worst loads for memory, on three nodes with default settings. It is run as lone.py is.

The limit of a node is only a file that it reads, so the test measures what the kernel would charge: the resident
memory, plus the buffers of its sockets. Each load prints the peaks of all nodes, in MiB."""
import contextlib
import itertools
import re
import socket
import subprocess
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import redis
from lib.daemon import MAILRAFTD, main
from lib.memory import MIB, bytes_of
from lib.nodes import configure, error_of, follower, leader, member, metric
from processes import WAIT_S, error_text, kill, launch, nodes, wait_for

SHORT = "A member of the cluster is short of memory"
FILL = """for i = ARGV[1], ARGV[1] + ARGV[2] - 1 do redis.call('SETRANGE', i, ARGV[3] - 1, 'v') end"""
WRITES_MAX = 200_000  # the background writer has room for this many writes
limits = {}
# The offsets of the acknowledged SETBITs. The bitmap has a fixed size, because a growing key could fill the store.
acknowledged = []
bits = itertools.count()
serials = itertools.count(step=10000)


# ---- Nodes ----

def run_limited(mib_by_id, program=MAILRAFTD, awaits=True):
    for id, mib in mib_by_id.items():
        limits[id] = mib * MIB
        Path(f"group{id}").mkdir(exist_ok=True)
        Path(f"group{id}/memory.max").write_text(str(limits[id]))
        enter = f'ln -sfn . group{id}/memory; mount --bind group{id} /sys/fs/cgroup; exec "$@"'  # for both versions
        launch(id, "unshare", "-m", "sh", "-ec", enter, "-", program, f"{id}.json")
    for id in mib_by_id if awaits else ():
        wait_for("a node", lambda id=id: member(id).dbsize() >= 0)


def start(*mibs, **settings):
    """The election timeout is long, because a busy virtual machine may take seconds to provide 32 MiB of new pages."""
    configure(len(mibs), **{"max_memory_bytes": None, "client_timeout_ms": 10000,
                            "election_timeout_ms": {"min": 8000, "max": 10000}} | settings)
    run_limited(dict(enumerate(mibs, 1)))


def socket_bytes():
    """Returns the memory of the sockets of each process."""
    sums = Counter()
    listing = subprocess.check_output(["ss", "-tmnpHO"], text=True)
    for pid, received, queued in re.findall(r"pid=(\d+).*skmem:\(r(\d+),.*?,w(\d+)", listing):
        sums[int(pid)] += int(received) + int(queued)
    return sums


def measure(peaks):
    """Raises the peak of each node, and shows the node what its sockets take."""
    sockets = socket_bytes()
    for id, node in list(nodes.items()):
        with contextlib.suppress(OSError, StopIteration):  # the load may have killed it
            peaks[id] = max(peaks[id], bytes_of(node.pid, "VmHWM") + sockets[node.pid])
            Path(f"/proc/{node.pid}/clear_refs").write_text("5")  # resets VmHWM
        Path("stat").write_text(f"sock {sockets[node.pid]}\n")
        Path("stat").rename(f"group{id}/memory.stat")


def run_watched(load):
    """Runs a load beside a writer that notes its acknowledged writes. Fails if a node passes its limit."""
    done, peaks = threading.Event(), Counter()

    def watch():
        while not done.wait(0.05):
            measure(peaks)
        measure(peaks)

    def write(user):
        while not done.wait(0.01):
            with contextlib.suppress(redis.RedisError):
                user.setbit("acknowledged", bit := next(bits), 1)
                acknowledged.append(bit)

    with ThreadPoolExecutor() as pool:
        helpers = pool.submit(watch), pool.submit(write, member(leader(), db=15))
        try:
            load()
        finally:
            done.set()
    for helper in helpers:
        helper.result()
    print(load.__name__, *(peak // MIB for peak in peaks.values()), flush=True)
    assert all(0 < peaks[id] < limits[id] and node.poll() is None for id, node in nodes.items()), (load.__name__, peaks)


# ---- Clients ----

def capacity():
    return member(leader()).info("memory")["maxmemory"]


def succeeds(call, *arguments):
    """Returns False after -OOM. Any other error fails the test."""
    try:
        call(*arguments)
    except redis.ResponseError as error:
        assert "OOM " in error_text(error), error
        return False
    return True


def batch_of(size):
    return max(1, min(2000, MIB // 4 // size))


def fill(size, share=0.97):
    """Adds keys until the data take this share of the limit. Returns the first name of each batch."""
    user, firsts, goal = member(leader()), [], capacity() * share
    while user.info("memory")["used_memory"] < goal:
        firsts.append(next(serials))
        wait_for("room", lambda: succeeds(user.eval, FILL, 0, firsts[-1], batch_of(size), size))
    return firsts


def refill(size, share=0.97):
    member(leader()).flushdb()
    return fill(size, share)


def together(count, work):
    """Calls work() in this many threads, each with a client of the next node. Returns the results."""
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(work, [member(id) for id in itertools.islice(itertools.cycle(nodes), count)]))


def count_values(user, commands, size):
    """Returns how many values of this size the commands get, or 0 after -OOM. Uses redis-cli, because a Python
    thread can pause so long that the node closes its connection."""
    port = user.connection_pool.connection_kwargs["port"]
    done = subprocess.run(["redis-cli", "-p", str(port)], input=commands, capture_output=True, timeout=WAIT_S)
    count = done.stdout.count(b"v" * size + b"\n")
    assert not done.stderr and (count > 0 or done.stdout.startswith(b"OOM ")), (done.stderr, done.stdout[:200])
    return count


@contextlib.contextmanager
def hanging(count, request):
    """Connects clients to each node that send a request, as far as their sockets take it, and never read."""
    with contextlib.ExitStack() as stack:
        for id in list(nodes) * count:
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", 7000 + id), WAIT_S))
            connection.send(request)
        yield


# ---- Loads ----

def hanging_subscribers():
    refill(1000)
    user = member(leader())
    for count, size in (24, 10_000), (24, 2 * MIB), (200, 1000):
        with hanging(count, b"SUBSCRIBE news\r\n"):
            wait_for("the subscribers", lambda count=count: user.pubsub_numsub("news")[0][1] == count * len(nodes))
            for _ in range(2 * limits[1] // count // size // batch_of(size)):
                pipeline = user.pipeline(transaction=False)
                for _ in range(batch_of(size)):
                    pipeline.publish("news", b"m" * size)
                pipeline.execute()
        wait_for("their end", lambda: user.pubsub_numsub("news")[0][1] == 0)


def hanging_readers():
    user = member(leader())
    user.flushdb()
    user.mset({"small": "v" * 15_000, "large": "v" * MIB})
    fill(1000)
    for count, request in ((200, b"GET small\r\n" * 2000), (200, b"GET large\r\n" * 100),
                           (20, b"INCR n\r\nGET large\r\n" * 100)):
        with hanging(count, request):
            for id in list(nodes) * 20:
                assert len(member(id).get("small")) == 15_000
                wait_for("a large answer", lambda id=id: member(id).get("large"))


def large_answers():
    user = member(leader())
    user.flushdb()
    user.set("large", "v" * (MIB // 4))
    fill(1000)
    for share in 8, 2.1:
        count = int(max(capacity(), 32 * MIB) / share / (MIB // 4))
        counts = together(9, partial(count_values, commands=b"MGET" + b" large" * count, size=MIB // 4))
        assert set(counts) <= ({count, 0} if share < 8 else {count}), counts


def large_answers_to_writes():
    def transact(user):
        return count_values(user, b"MULTI\nPERSIST large\nMGET large large large large\nEXEC", MIB)

    user = member(leader())
    user.flushdb()
    user.set("large", "v" * MIB)
    fill(1000)
    assert set(together(30, transact)) == {4}
    for request in (b"MULTI\r\nPERSIST large\r\nMGET large large\r\nEXEC\r\n",
                    b"""EVAL "return redis.call('MGET', 'large', 'large')" 0\r\n"""):
        with hanging(100, request):
            # A script that has waited long behind others may be dropped, and is then sent again.
            together(3, lambda user: wait_for("the end of the backlog", lambda: user.eval("return 1", 0)))


def large_requests():
    refill(1000, 0.4)
    value = b"v" * (int(member(1).config_get("proto-max-bulk-len")["proto-max-bulk-len"]) - 100)
    fill(1000, 0.95 - len(value) / capacity())
    with hanging(1, b"*2\r\n$3\r\nGE"):
        assert member(follower()).set("large", value) and member(1).delete("large")
    assert not any("incomplete requests" in Path(f"log{id}").read_text() for id in nodes)
    together(18, lambda user: [succeeds(user.set, "large", value) and user.delete("large") for _ in range(2)])


def many_writers():
    refill(1000, 0.6)
    together(300, lambda user: [succeeds(user.set, f"hot{n}", b"v" * 200_000) for n in range(5)])


def greedy_scripts():
    refill(1000)
    for script in ("local t = {} for i = 1, 1e9 do t[i] = string.rep('v', 10000) .. i end",
                   "local v = string.rep('v', 1000) for i = 1, 1e9 do redis.call('SET', 'hot', v) end"):
        assert re.search("memory|too large", error_of(member(follower()).eval, script, 0))


def drifting_sizes():
    """Each round leaves an eighth of its values, which hold on to nearly all pages of their size."""
    user = member(leader())
    user.flushdb()
    for size in 270, 600, 1250, 2600, 16400:
        for first in fill(size, 0.9):
            user.eval("for i = 1, ARGV[2] - 1 do if i % 8 > 0 then redis.call('DEL', ARGV[1] + i) end end", 0, first,
                      batch_of(size))


def a_drifting_cache():
    user = member(leader())
    user.flushdb()
    user.config_set("cache-databases", f"0={capacity() * 3 // 4 - MIB}")
    for size in 600, 1250, 2600, 5200:
        for _ in range(capacity() // size // batch_of(size)):
            user.eval(FILL, 0, next(serials), batch_of(size), size)
    user.config_set("cache-databases", "")


def rewriting_during_a_snapshot():
    firsts, user = refill(1010), member(leader())
    for id in nodes:
        with contextlib.suppress(redis.ResponseError):  # one may be under way
            member(id).bgsave()
    for first in firsts:
        user.eval(FILL, 0, first, batch_of(1010), 1)
    for id in nodes:
        with contextlib.suppress(redis.ResponseError):
            member(id).bgsave()
    refill(70_000)


def receiving_a_snapshot_while_full():
    member(leader()).flushdb()
    member(leader()).set("hot", b"v" * 100_000)
    fill(1010)
    member(late := follower()).save()
    kill(late)
    user, known = member(leader()), set(Path(f"data{leader()}/log").glob("*.seg"))
    while any(path.exists() for path in known):
        for _ in range(500):
            user.set("hot", b"v" * 100_000)
        user.save()
    run_limited({late: limits[late] // MIB})
    wait_for("the snapshot", lambda: "Got a snapshot" in Path(f"log{late}").read_text())
    index = user.info("raft")["raft_commit_index"]
    wait_for("the log", lambda: member(late).info("raft")["raft_applied_index"] >= index)


def run_worst_loads(mib):
    start(mib, mib, mib)
    assert capacity() >= (mib - 128) * MIB // 1.8, "the manual's rule"
    member(leader(), db=15).setbit("acknowledged", WRITES_MAX, 0)
    for load in (hanging_subscribers, hanging_readers, large_answers, large_answers_to_writes, large_requests,
                 many_writers, greedy_scripts, drifting_sizes, a_drifting_cache, rewriting_during_a_snapshot,
                 receiving_a_snapshot_while_full):
        run_watched(load)
    for id in nodes:
        stored = member(id, db=15).bitfield("acknowledged")
        for bit in acknowledged:
            stored.get("u1", bit)
        assert acknowledged and all(stored.execute())


# ---- Tests ----

def no_load_takes_more_than_128_mib():
    run_worst_loads(128)


# test elsewhere
def no_load_takes_more_than_1_gib():
    run_worst_loads(1024)


def a_node_keeps_no_large_buffer_for_a_former_leader():
    def lead_and_write(id):
        wait_for("the transfer", lambda: leader() == id or member(id).execute_command("RAFT TRANSFER", id))
        assert member(id).set("large", b"v" * 7 * MIB) and member(id).delete("large") and member(5).dbsize() == 0

    def resident():
        return bytes_of(nodes[5].pid, "RssAnon")

    start(*[128] * 5, client_timeout_ms=60000)
    before = resident()
    for id in 1, 2, 3, 4:
        lead_and_write(id)
    wait_for(lambda: f"less than {resident() - before} more bytes", lambda: resident() < before + 20 * MIB)


def one_small_member_stops_the_growth_of_all():
    start(4096, 4096, 128, max_memory_bytes="1gb", client_timeout_ms=3000)
    if leader() == 3:
        member(3).execute_command("RAFT TRANSFER 1")
    user = member(1)

    def flood():
        assert SHORT in error_of(lambda: [user.rpush("jobs", *[b"j" * 1000] * 200) for _ in range(1000)])

    run_watched(flood)
    assert user.info()["used_memory"] > 50 * MIB and user.lmove("jobs", "active") and user.lpop("active")
    Path("group3/memory.stat").write_text(f"sock {8 * MIB}\n")
    wait_for("the metric", lambda: [metric(id, "mailraft_memory_short") for id in nodes] == [0, 0, 1])
    wait_for("the log", lambda: "short of memory short=3" in Path(f"log{leader()}").read_text())
    assert "too little free memory" in error_of(member(3).lrange, "jobs", 0, 40000)
    at_leader = member(3).pipeline(transaction=False).persist("jobs").lrange("jobs", 0, 40000)
    assert "too little free memory" in error_of(at_leader.execute)
    assert bytes_of(nodes[3].pid, "VmHWM") < limits[3]
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(member(3).lrange, "jobs", 0, 4999)
        wait_for("the read", lambda: waiting.done() or "lrange" in str(member(3).client_list()))
        user.ltrim("jobs", 0, 4999)
        assert len(waiting.result()) == 5000
    wait_for("room", lambda: user.rpush("jobs", b"j" * MIB))


def the_guard_follows_a_resized_container():
    def resize(mib, is_short):
        Path("new").write_text(str(mib * MIB))
        Path("new").rename("group1/memory.max")
        wait_for("the metric", lambda: metric(1, "mailraft_memory_short") == is_short)

    start(1024, max_memory_policy="allkeys-lru", election_timeout_ms=None)
    user, before = member(1), capacity()
    assert all(user.set(n, b"v" * MIB) for n in range(20))
    resize(24, True)
    assert SHORT in error_of(user.set, "new", "v")
    assert user.dbsize() == 20 and capacity() == before
    resize(512, False)
    assert user.set("new", b"v" * MIB) and user.dbsize() == 21


def restart_with(mib, limit_mib):
    """Returns whether the node says that its limit has fallen."""
    kill(1)
    run_limited({1: mib})
    wait_for(lambda: f"the limit to leave {capacity()}", lambda: capacity() == limit_mib * MIB)
    return "max_memory_bytes has fallen" in Path("log1").read_text()


def after_a_start_with_less_memory_a_cache_evicts_and_its_budget_still_starts():
    start(308, cache_databases="1=75mb", election_timeout_ms=None)
    assert member(1).set("kept", "v") and all(member(1, db=1).set(n, b"v" * MIB) for n in range(30))
    for _ in range(2):
        assert restart_with(128, 16)
        wait_for("evictions", lambda: member(1).info("memory")["used_memory"] < 16 * MIB)
        assert member(1, db=1).set("new", "v") and member(1, db=1).dbsize() > 5 and member(1).get("kept") == "v"
    assert Path("data1/memory").read_text() == f"{308 * MIB}\n"
    assert not restart_with(1928, 1000) and not restart_with(1919, 995) and restart_with(308, 100)


def after_a_start_with_less_memory_other_data_stay_whole_and_cannot_grow():
    """A script that has begun with a deletion is not refused for short memory, so only the limit can stop it."""
    def grows():
        return succeeds(member(1).eval, "redis.call('DEL', 'none') redis.call('RPUSH', 'grown', ARGV[1])", 0, "v" * MIB)

    start(308, election_timeout_ms=None)
    user = member(1)
    assert all(user.set(n, b"v" * MIB) for n in range(18)) and user.save()
    assert user.rpush("jobs", *[b"j" * MIB] * 6) and user.copy("jobs", "copy") and len(user.lpop("copy", 5)) == 5
    assert restart_with(128, 16)
    assert [user.strlen(n) for n in range(18)] == [MIB] * 18 and user.llen("jobs") == 6 and user.llen("copy") == 1
    assert error_of(user.set, "new", "v").startswith("OOM ") and user.lpop("jobs") and user.flushall()
    run_watched(lambda: wait_for("-OOM", lambda: not grows()))


def deletions_make_room_only_for_values_that_fill_their_gaps():
    def fill_up(size, count):
        """Returns the first name of each batch."""
        return list(itertools.takewhile(lambda first: succeeds(user.eval, FILL, 0, first, count, size), serials))

    def thin_out(step):
        for first in firsts:
            user.delete(*range(first, first + 100, step))

    def large_values_after_small_deletions():
        for step in 7, 3, 2:
            thin_out(step)
            together(8, lambda writer: [succeeds(writer.set, next(serials), b"v" * 500_000) for _ in range(20)])

    start(128, max_memory_bytes="96mb", election_timeout_ms=None)
    user = member(1)
    firsts = fill_up(1024, 100)
    Path("group1/memory.stat").write_text(f"sock {6 * MIB}\n")
    wait_for("the stop", lambda: not fill_up(1024, 100) and metric(1, "mailraft_memory_short") and not fill_up(1024, 1))
    assert 50 * MIB < metric(1, "mailraft_memory_growth_limit_bytes") < 80 * MIB
    thin_out(25)
    wait_for("room", lambda: succeeds(user.set, "new", b"v" * 1024))
    run_watched(large_values_after_small_deletions)


def a_small_learner_stops_instead_of_being_killed():
    def await_state(state):
        wait_for(state, lambda: f"state={state} " in str(member(1).execute_command("RAFT MEMBERS")[1]))
        assert bytes_of(nodes[2].pid, "VmHWM") < limits[2]

    def restart(mib):
        kill(2)
        run_limited({2: mib}, awaits=False)

    start(2048, 2048, max_memory_bytes="400mb", election_timeout_ms={"min": 1500, "max": 2500})
    member(1).execute_command("RAFT TRANSFER 1")
    member(1).execute_command("RAFT REMOVE 2")
    member(1).execute_command("RAFT ADD 2 LEARNER")
    restart(128)
    await_state("ok")
    firsts = fill(2000, 0.5)
    await_state("memory-full")
    reason = "the dataset does not fit this node's memory"
    assert reason in error_of(member(2, client_name="mailraft-tool").get, "key")
    assert f"Clients must find another node: {reason}" in Path("log2").read_text()
    assert "the dataset does not fit its memory" in member(1).execute_command("RAFT SURVEY")
    restart(2048)
    await_state("ok")
    assert member(2).dbsize() == member(1).dbsize() and member(2).save()
    restart(128)  # now its own snapshot does not fit
    await_state("memory-full")
    assert "memory ran out while a snapshot was loaded" in Path("log2").read_text()
    for first in firsts[len(firsts) // 10:]:
        member(1).delete(*range(first, first + batch_of(2000)))
    await_state("ok")
    assert member(2).dbsize() == member(1).dbsize() > 0 and capacity() == 400 * MIB


def requests_of_32_mib_need_the_memory_of_all_members():
    def refusal(size):
        return error_of(member(1).set, "large", b"v" * size)

    start(2048, 2048, 1024, client_timeout_ms=60000)
    assert refusal(8 * MIB).endswith(f"max_request_bytes is {8 * MIB}")
    kill(3)
    run_limited({3: 2048})
    for id in nodes:
        wait_for("the limit", lambda id=id: member(id).config_get("proto-*") == {"proto-max-bulk-len": str(32 * MIB)})
    assert refusal(32 * MIB).endswith(f"max_request_bytes is {32 * MIB}")
    kill(gone := leader())
    assert member(follower()).set("large", b"v" * (32 * MIB - 50)) and member(leader()).set("small", "v")
    run_limited({gone: 1024})
    assert member(gone).strlen("large") == 32 * MIB - 50
    wait_for("the limit", lambda: member(leader()).config_get("proto-*") == {"proto-max-bulk-len": str(8 * MIB)})


def a_small_disk_takes_no_requests_of_32_mib():
    subprocess.run("mkdir disk && mount -t tmpfs -o size=256m none disk", shell=True, check=True)
    start(4096, data_dir="disk/new/data")
    assert error_of(member(1).set, "large", b"v" * 8 * MIB).endswith(f"max_request_bytes is {8 * MIB}")
    kill(1)
    subprocess.run(["umount", "disk"], check=True)


if __name__ == "__main__":
    main(globals())
