"""spans.py TEST - mailraft undo for a span of time, and the deletions of scripts. It is run as lone.py is."""
import contextlib
import datetime
import itertools
import os
import random
import shlex
import subprocess
import threading
import time
from pathlib import Path

import redis
from lib.daemon import MAILRAFT, client, main, start, stop
from lib.nodes import configure, follower, leader, member, run_nodes, url
from lib.tool import start_alone, tool
from processes import WAIT_S, nodes, wait_for

DATABASES = 0, 1
FAR_MS = 4_000_000_000_000
DELETE = "return redis.call('DEL', KEYS[1])"


def last_index(user):
    return int(user.info("raft")["raft_last_index"])


@contextlib.contextmanager
def span(user):
    """Yields a list that gets the options for the writes of the block."""
    user.set("before", 1)
    options = ["--since", str(last_index(user) + 1)]
    yield options
    user.set("last", 1)
    options += "--until", str(last_index(user))


# ---- Against a model ----

def value_of(user, name):
    def field_date(name, field):
        return user.execute_command("HPEXPIRETIME", name, "FIELDS", 1, field)[0] // 1000

    readers = {"string": user.get, "list": lambda name: user.lrange(name, 0, -1), "set": user.smembers,
               "hash": lambda name: {key: (value, field_date(name, key)) for key, value in user.hgetall(name).items()},
               "zset": lambda name: user.zrange(name, 0, -1, withscores=True), "stream": user.xrange}
    kind = user.type(name)
    return kind, readers[kind](name), user.pexpiretime(name) // 1000


def state_of(users):
    return {(db, name): value_of(user, name) for db, user in enumerate(users) for name in user.keys("[ab]:*")}


def write_drawn(draw, users, count, flushes, is_later=False):
    """Returns the keys that it has written or deleted. flushes: if not None, says which keys a flush counts for."""
    def name():
        return f"{draw.choice('aab')}:{draw.randrange(25)}"

    written, stamps = set(), itertools.count(draw.randrange(1 << 40))
    for step in range(count):
        db, key, other, word = draw.choice(DATABASES), name(), name(), str(next(stamps))
        date = str(FAR_MS + draw.randrange(1 << 30) * 1000 + 500)
        user = users[db]
        if step == count // 2 and flushes and user.dbsize() > 0:
            written |= flushes(db)
            user.flushdb()
        commands = draw.choice([
            [("SET", key, word)], [("SET", key, word, "PXAT", date)], [("APPEND", key, word * draw.choice([1, 20000]))],
            [("RPUSH", key, word, "x" * draw.choice([1, 200_000]))], [("SADD", key, word)], [("ZADD", key, word, word)],
            [("HSET", key, word, word)], [("HSET", key, word, word), ("HPEXPIREAT", key, date, "FIELDS", 1, word)],
            [("XADD", key, "*", word, word)], [("PEXPIREAT", key, date)], [("DEL", key)], [("RENAME", key, other)],
            [("MOVE", key, 1 - db)], [("EVAL", "return redis.call('SET', KEYS[1], ARGV[1])", 1, key, word)],
            [("EVAL", DELETE, 1, key)]])
        verb = commands[0][0]
        if (verb == "RENAME" and key == other) or (commands[0][1] == DELETE and not user.exists(key)):
            continue  # the history may not show a script's deletion of an absent key
        with contextlib.suppress(redis.ResponseError):
            if [user.execute_command(*words) for words in commands][0] or (verb == "DEL" and is_later):
                written |= {(db, key), {"RENAME": (db, other), "MOVE": (1 - db, key)}.get(verb, (db, key))}
    return written


def drawn_writes_are_undone_as_the_model_says():
    def existing(db):
        return {(db, name) for name in users[db].keys()}

    def every(db):
        return {(db, f"a:{i}") for i in range(25)}

    start_alone()
    users = [client(db=db) for db in DATABASES]
    for seed in range(8):
        draw, replaces = random.Random(seed), seed % 4 == 3
        write_drawn(draw, users, 120, None)
        before = state_of(users)
        with span(users[0]) as options:
            inside = write_drawn(draw, users, 60, existing if seed % 3 == 1 else None)
        later = write_drawn(draw, users, 25, every if seed == 5 else None, is_later=True)
        present = state_of(users)
        chosen = {key for key in inside if key[1][0] == "a" and before.get(key) != present.get(key)}
        kept = set() if replaces else chosen & later
        expected = {key: (before if key in chosen - kept else present).get(key) for key in {*before, *present}}
        for restored in len(chosen - kept), 0:
            result = tool("undo", *options, "--match", "a:*", "--yes", "--replace" if replaces else "--keep")
            state = state_of(users)
            assert {key for key in {*expected, *state} if state.get(key) != expected.get(key)} == set(), seed
            assert result["restored"] == restored, (seed, result["plan"])
            assert {(each["db"], each["key"]) for each in result["changed"]} <= kept, seed
        assert not any(user.keys("mailraft-move:*") for user in users)


# test: IS_SLOW
def a_write_during_the_undo_is_never_overwritten():
    def keep_writing():
        for i in itertools.islice(itertools.cycle(range(0, count, 7)), count * 100):
            if is_over.is_set():
                return
            if f"k:{i}" not in written:
                writer.set(f"k:{i}", "new")
                written.add(f"k:{i}")
            writer.incr("k:hot")

    def fill(value):
        for first in range(0, count, 5000):
            user.mset({f"k:{i}": value for i in range(first, first + 5000)})

    configure(3, history_ms=3600000, election_timeout_ms={"min": 1500, "max": 2500})
    run_nodes(1, 2, 3)
    count, written, is_over, home = 20000, set(), threading.Event(), follower()
    user, writer = member(leader()), member(home)
    fill("old")
    with span(user) as options:
        fill("bad")
        user.set("k:hot", 0)
    undo = subprocess.Popen([MAILRAFT, "undo", *options, "--db", "0", "--match", "k:*", "--yes", "--replace",
                             "--config", f"{home}.json", "--url", url(home)], stdout=subprocess.PIPE, text=True)
    wait_for("the first batch", lambda: user.get("k:hot") is None)
    thread = threading.Thread(target=keep_writing)
    thread.start()
    output = undo.communicate(timeout=WAIT_S)[0]
    is_over.set()
    thread.join()
    values = user.mget(f"k:{i}" for i in range(count))
    assert values == ["new" if f"k:{i}" in written else "old" for i in range(count)]
    assert undo.returncode == (3 if "written meanwhile" in output else 0), output


def a_write_between_the_plan_and_its_confirmation_stays():
    start_alone()
    user = client()
    user.mset({"a": "old", "b": "old", "big": "x" * 500_000})
    with span(user) as options:
        user.mset({"a": "bad", "b": "bad", "big": "bad", "new": "bad"})
    ours, theirs = os.openpty()
    undo = subprocess.Popen([MAILRAFT, "undo", *options, "--db", "0", "--replace", "--url",
                             "redis://127.0.0.1:%d" % user.connection_pool.connection_kwargs["port"]],
                            stdin=theirs, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert undo.stderr.read(5) == b"Apply"
    user.mset({"a": "good", "big": "good", "new": "good"})
    os.write(ours, b"y\n")
    assert b"Run it only once" in undo.communicate(timeout=WAIT_S)[0] and undo.returncode == 3
    assert user.mget("a", "b", "big", "new") == ["good", "old", "good", "good"] and not user.keys("mailraft-move:*")


# ---- Single rules ----

def expiries_are_no_writes_and_locks_stay():
    start_alone()
    user = client()
    user.mset({"cut": "old", "mailraft-move:bookmark": "old"})
    user.hset("fields", mapping={"a": "old"})
    tool("lock", "job", "--", "true")
    user.set("brief", "old", px=1000)
    with span(user) as options:
        user.set("brief", "bad")
        tool("lock", "job", "--", "true")
        user.set("held", "host:17:0123456789abcdef", ex=1000)
        user.set("mailraft-move:bookmark", "new")
        user.hset("fields", mapping={"a": "bad", "b": "bad"})
        user.set("cut", "bad", px=1000)
        user.execute_command("HPEXPIRE", "fields", 1000, "FIELDS", 1, "b")  # the last of the three to expire
    token = user.get("job:number")
    wait_for("the expiry of the field", lambda: user.set("tick", 1) and user.info("stats")["expired_subkeys"] == 1)
    wait_for("the expiry of the key", lambda: user.set("tick", 1) and user.info("stats")["expired_keys"] >= 1)
    result = tool("undo", *options, "--db", "0", "--yes")
    assert [result["plan"][row] for row in ("changed", "deleted", "expired", "locks", "written")] == [1, 1, 1, 2, 0]
    assert user.mget("brief", "cut", "job:number", "mailraft-move:bookmark") == [None, "old", token, "new"]
    assert user.hgetall("fields") == {"a": "old"} and user.exists("held")
    assert "may not show that" in "".join(result["text"]) and result["details"]["changed"]["types"] == {"hash": 1}


def a_later_command_counts_although_it_finds_its_result_in_place():
    start_alone()
    user, other = client(), client(db=1)
    user.sadd("admins", "alice", "bob")
    user.xadd("stream", {"a": 1}, "1-1")
    user.xgroup_create("stream", "group", 0)
    user.xreadgroup("group", "worker", {"stream": ">"})
    other.set("key", "old")
    with span(user) as options:
        user.delete("admins")
        user.xclaim("stream", "group", "worker", 0, ["1-1"], retrycount=99)
        other.delete("key")
    user.srem("admins", "bob")
    other.flushdb()
    assert [each["key"] for each in tool("undo", *options, "--match", "[ask]*", "--yes", status=3)["changed"]] == [
        "admins", "key"]
    assert user.xpending_range("stream", "group", "-", "+", 1)[0]["times_delivered"] == 1


# test: IS_SLOW
def a_gap_after_the_span_is_refused():
    configure(3, history_ms=3600000, log_keep_bytes=0, election_timeout_ms={"min": 1500, "max": 2500})
    run_nodes(1, 2, 3)
    user, away = member(leader()), follower()
    with span(user) as options:
        user.set("key", "bad")
    wait_for("the span's end", lambda: member(away).info("raft")["raft_commit_index"] >= last_index(user))
    stop(nodes.pop(away))
    for id in nodes:
        user.set(f"later{id}", 1)
        member(id).bgrewriteaof()
        wait_for("the rewrite", lambda id=id: "Rewrote the log" in Path(f"log{id}").read_text())
    run_nodes(away)
    wait_for("the snapshot", lambda: "Got a snapshot" in Path(f"log{away}").read_text())
    assert "has a gap" in tool("undo", *options, "--db", "0", "--yes", "--config", f"{away}.json", status=1)["error"]
    assert user.get("key") == "bad"


def an_end_is_a_time_in_any_form_and_the_plan_can_be_repeated():
    os.environ["TZ"] = "XYZ-5:30"
    time.tzset()
    start_alone()
    user = client()
    user.set("key", "old")
    # The forms below round down by up to a second, which must not reach back to the old value.
    began = datetime.datetime.now().astimezone() + datetime.timedelta(seconds=1.1)
    wait_for("the start of the span", lambda: time.time() > began.timestamp() + 0.1)
    user.set("key", "bad")
    for since in began.strftime("%T"), began.strftime("%F %T"), began.isoformat(), None:
        age = f"{int(time.time() - began.timestamp()) + 1}s"
        plan = tool("undo", "--since", since or age, "--until", "0s", "--match", "k*", status=2)
        assert "--yes" in plan["error"] and plan["plan"]["changed"] == 1 and "XYZ (+0530)" in plan["text"][0], plan
    assert tool(*shlex.split(plan["next"][0])[1:], "--yes")["restored"] == 1 and user.get("key") == "old"
    for words, status, error in (("--since 5 --db 0", 2, "both"), ("--since 5 --until 6", 2, "--match or --db"),
                                 ("--since 1m --until 2m --db 0", 2, "before --since"),
                                 ("--since 25:00 --until 0s --db 0", 2, "is invalid"),
                                 ("--since 2030-02-30T10:00 --until 0s --db 0", 2, "is invalid"),
                                 ("--since 5 --until 99999 --db 0", 1, "log ends"),
                                 ("--since 1h --until 0s --db 0", 1, "does not cover")):
        assert error in tool("undo", *words.split(), "--yes", status=status)["error"], words


def a_deletion_by_a_script_outlasts_the_undo_of_a_flush_even_after_a_restart():
    node = start_alone()
    user = client()
    user.eval(DELETE, 1, "absent")
    index = last_index(user)
    assert [user.eval(DELETE, 1, "absent") for _ in range(20)] == [0] * 20 and last_index(user) < index + 5
    user.mset({name: "valid" for name in ("first", "second", "third", "stays")})
    user.pipeline().flushall().eval(DELETE, 1, "first").execute()
    user.eval("return redis.call('GETDEL', KEYS[1])", 1, "second")
    user.save()
    stop(node)
    start()
    client().eval(DELETE, 1, "third")
    tool("undo", str(tool("undo")["flushes"][-1]["index"]), "--yes", "--keep")
    assert (names := client().keys()) == ["stays"], names


if __name__ == "__main__":
    main(globals())
