"""moving_trouble.py - tests of mailraft-move with data that the target cannot hold, and with servers that die or evict.
It is called as moving.py is."""
import os
import signal
import socket
import time
from pathlib import Path

from lib.mover import (BOOKMARK, FAR_MS, FOLDER, Gate, as_user, assert_holds, await_end, await_followed, codes, draw,
                       info, library, main, move, node, picture, start_following, start_mover, start_server, values,
                       wait_for, write)

HUGE = b"x" * 9_000_000  # beyond the default backlog of Redis


def left_out(said):
    return {line.split('"')[1] for line in said.splitlines() if line.startswith("Left out: db=")}


def without(server, *names):
    return {key: value for key, value in picture(server).items() if key[1].decode() not in names}


def follow_through(gate, origin, *options):
    mover = start_mover("--follow", *options, origin.url, gate.url)
    wait_for("the first copy", lambda: b" " in (node("GET", BOOKMARK) or b""))
    await_followed(origin, mover)
    return mover


# ---- Commands that are too long for a script ----

def commands_with_very_many_words_are_followed_exactly_once():
    origin, gate = start_server("redis7", "--repl-backlog-size", "16mb"), Gate(b"EXEC", loses_answer=True)
    gate.opened.set()
    mover = follow_through(gate, origin)
    absent = [f"none{i}" for i in range(9000)]
    write(origin, "SELECT 3", "ZADD sum 1 a", "ZADD one 1 a", "SADD set a", "SADD emptied a",
          f"SET bits a PXAT {FAR_MS}", "XGROUP CREATE stream g 0 MKSTREAM", f"SET all old PXAT {FAR_MS}")
    origin("ZUNIONSTORE", "sum", 9002, "sum", "one", *absent)
    write(origin, "MULTI", "INCR count")
    origin("SUNIONSTORE", "all", "set", *absent)
    origin("SINTERSTORE", "emptied", "set", *absent)
    write(origin, "INCR count", "EXEC")
    origin("XADD", "stream", "*", *absent)
    origin("BITFIELD", "bits", *["INCRBY", "u16", 0, 1] * 2500)
    origin("SELECT", 0)
    await_followed(origin, mover)
    move("--switch", origin.url, node.url)
    await_end(mover, 0)
    assert gate.reached.is_set()
    assert_holds(node, picture(origin))


# ---- Keys that are left out ----

def a_huge_element_is_named_and_left_out():
    origin = start_server("redis7")
    limit = int(node("CONFIG", "GET", "proto-max-bulk-len")[1])
    huge = b"x" * (limit + 2 ** 20)
    origin("RPUSH", "early", *["x" * 100] * 3000, huge)
    origin("RPUSH", "fitting", "x" * 60000, huge[:limit - 1000], "x" * 60000, huge[:limit - 1000])
    said = move(origin.url, node.url, status=1)
    assert f'max_request_bytes is {limit}: db=0 key="early"' in said and node("DBSIZE") == 0, said
    assert "keys=1 kept=0 expired=0 left_out=1 " in move("--leave-out", origin.url, node.url)
    assert left_out(move("--compare", "--leave-out", origin.url, node.url)) == {"early"}
    assert node("KEYS", "*") == [b"fitting"] and node("DEL", "fitting") and origin("DEL", "fitting")

    mover = start_following(origin, "--leave-out")
    write(origin, "RPUSH early more", "HSET late a 1", "MULTI", "INCR count")
    origin("HSET", "late", "b", 2, "c", huge, "d", 4)
    write(origin, "INCR count", "EXEC", "HSET late e 5")
    origin("RESTORE", "restored", 0, origin("DUMP", "late"))
    await_followed(origin, mover)
    assert left_out(move("--switch", "--leave-out", origin.url, node.url)) == {"early", "late", "restored"}
    assert 'HSET of db=0 key="late", because an element' in await_end(mover, 0)
    assert_holds(node, without(origin, "early", "late", "restored"))


# test as WITH_PROGRAMS: 1, need_servers()
def a_key_that_is_left_out_midway_stays_out_across_restarts_and_flushes():
    origin = start_server("redis8")
    write(origin, "ARSET first 0 a", "SELECT 1", "XADD stream 1 a 1", "XADD stream 2 a 2", "RPUSH list a b c",
          "SET a 1", "XGROUP CREATE stream g 0")
    start_following(origin, "--leave-out").kill()
    write(origin, "INCR count", "MULTI", "INCR count", "XNACK stream g FAIL IDS 1 1 FORCE", "INCR count", "EXEC")
    said = move("--follow", origin.url, node.url, status=1)
    assert 'XNACK of db=1 key="stream", because it does not support this command' in said, said
    assert "Use --leave-out to continue" in said, said
    assert values(node)[1, "count"] == b"1"

    mover = start_following(origin, "--leave-out")
    write(origin, "ARSET array 0 a", "XADD trimmed ACKED MAXLEN 5 * a 1", "XADD once IDMP p 1 * a 1", "SELECT 0",
          "flushdb")
    await_followed(origin, mover)
    mover.kill()
    assert left_out(mover.communicate()[0]) == {"stream", "array"}
    mover = start_following(origin)
    write(origin, "SET first 1", "SET stream kept", "SELECT 1", "XADD stream 3 a 3", "DEL array",
          "LMOVE list array LEFT LEFT", "MSET b 1 array 2 c 3", "MSETEX 2 array 1 d 4 KEEPTTL", "RENAME a array",
          "SELECT 0")
    await_followed(origin, mover)
    assert " differences=0 left_out=3 " in move("--compare", origin.url, node.url, status=1)
    move("--compare", "--leave-out", origin.url, node.url)
    said = move("--switch", origin.url, node.url)
    assert left_out(said) == {"first", "stream", "array"} and "except for the keys" in said, said
    await_end(mover, 0)
    assert_holds(node, without(origin, *left_out(said)) | {(0, b"stream"): (b"kept", 0)})


# test as WITH_PROGRAMS: 1, need_servers()
def each_stop_names_a_way_on_that_works():
    origin, options = start_server("redis8"), ["--exclude", "array*"]
    write(origin, "ARSET array1 0 a", "XADD stream 1 a 1", "XGROUP CREATE stream g 0", "SET copy old")
    mover = start_following(origin, *options)
    write(origin, "ARSET array2 0 a", "MSET array3 1 kept 0", "MULTI", "XNACK stream g FAIL IDS 1 1 FORCE",
          "XACK stream g 1", "APPEND copy 1", "COPY stream copy REPLACE", "INCR kept", "EXEC")
    assert "XNACK" in await_end(mover, 1)
    said = move("--follow", "--leave-out", *options, origin.url, node.url, status=1)
    assert 'computes db=0 key="copy" from db=0 key="stream"' in said and "Add an --exclude" in said, said
    options += ["--exclude", "copy"]
    mover = start_following(origin, *options)
    await_followed(origin, mover)
    assert node("EXISTS", "copy", "stream", "array3") == 0 and node("GET", "kept") == b"1"
    write(origin, "SWAPDB 0 1")
    said = await_end(mover, 1)
    assert left_out(said) == {"copy"} and "SWAPDB" in said and "--follow --replace empties the target" in said, said
    mover = start_mover("--follow", "--replace", *options, origin.url, node.url)
    wait_for("the new copy", lambda: not node("EXISTS", "kept") and b" " in node("GET", BOOKMARK))
    mover.kill()
    write(origin, "SET earlier 1", "SWAPDB 2 3")
    mover = start_mover("--follow", "--replace", *options, origin.url, node.url)
    await_followed(origin, mover)
    wait_for("the third copy", lambda: b" " in node("GET", BOOKMARK))
    assert not left_out(move("--switch", *options, origin.url, node.url))
    assert "copied again" in await_end(mover, 0)
    write(origin, "SELECT 1", "DEL array1 array2 array3 copy", "SELECT 0")
    assert_holds(node, picture(origin))


def a_full_target_is_no_reason_to_leave_a_key_out():
    origin, target = start_server("redis7"), start_server("redis7")
    mover = start_mover("--follow", "--leave-out", origin.url, target.url)
    wait_for("the first copy", lambda: b" " in (target("GET", BOOKMARK) or b""))
    write(target, "CONFIG SET maxmemory 1")
    write(origin, "SET a 1")
    assert "OOM" in (said := await_end(mover, 1)) and not left_out(said), said
    write(target, "CONFIG SET maxmemory 0")
    move("--switch", origin.url, target.url)
    assert_holds(target, picture(origin))


def an_append_only_file_passes_over_what_we_cannot_repeat():
    def file(*lines):
        packed = (part for line in lines for part in node.connection.pack_command(*line.split()))
        Path(FOLDER, "some.aof").write_bytes(b"".join(packed))
        return f"{FOLDER}/some.aof"

    lines = ["ARSET reused 0 a", "SET reused 1", "ARSET deleted 0 a", "DEL deleted",
             "SELECT 1", "ARSET flushed 0 a", "FLUSHDB", "SELECT 0",
             "XADD x1 1 a 1", "XNACK x1 g FAIL IDS 1 1", "XADD x1 2 a 2", "XADD x2 NEWER 1 MAXLEN 5 1 a 1",
             "JSON.MSET x3 . 1 x4 . 2", "SADD set a b", "SMOVE set x3 a"]
    said = move(file(*lines), node.url, status=1)
    assert 'XNACK, because it does not support this command: db=0 key="x1"' in said, said
    assert 'one of the command\'s options: db=0 key="x2"' in said and node("DBSIZE") == 0, said
    for options, more, count in ((["--leave-out"], [], 4), (["--exclude", "x*"], ["RENAME x1 x5"], 0)):
        assert f"keys=2 kept=0 expired=0 left_out={count} " in move(*options, file(*lines, *more), node.url)
        assert node("GET", "reused") == b"1" and node("SMEMBERS", "set") == [b"b"] and node("FLUSHALL")
        said = move(*options, file(*lines, "RENAME x1 kept"), node.url, status=1)
        assert 'computes db=0 key="kept" from db=0 key="x1"' in said and "--exclude" in said, said
    assert "SWAPDB" in move("--leave-out", file(*lines, "SWAPDB 0 1"), node.url, status=1) and node("DBSIZE") == 0


# ---- Servers that die ----

def the_received_writes_of_a_dead_source_arrive():
    """A stopped source is like a dead machine, which does not even close its connections."""
    for death, loses_answer in ((signal.SIGKILL, False), (signal.SIGKILL, True), (signal.SIGSTOP, False)):
        origin, gate = start_server("redis7"), Gate(b"early", loses_answer)
        mover = follow_through(gate, origin)
        write(origin, "INCR early")
        wait_for("the slow target", gate.reached.is_set)
        began = time.monotonic()
        origin("FUNCTION", "LOAD", library("late", 1))
        write(origin, *["INCR count"] * 500, "MULTI", "INCR count")
        origin("SET", "cut", HUGE * 3)  # more than the kernel takes, so this transaction does not arrive whole
        origin("EXEC")
        os.kill(int(info(origin, "process_id")), death)
        wait_for("the mover's next look to be due", lambda: time.monotonic() > began + 1.1)
        gate.opened.set()
        wait_for("the writes", lambda: node("GET", "count") == b"500")
        move("--switch", "--without-source", origin.url, node.url)
        assert node("MGET", "early", "count", "cut") == [b"1", b"500", None] and codes(node) == [library("late", 1)]
        mover.kill()
        write(node, "FLUSHALL", "FUNCTION FLUSH")


def a_switch_whose_target_has_died_ends_and_can_be_repeated():
    origin, gate = start_server("redis7"), Gate(b"PEXPIRETIME", loses_answer=True)
    write(origin, f"SET a 1 PXAT {FAR_MS}")
    start_following(origin).kill()
    switch = start_mover("--switch", origin.url, gate.url)
    wait_for("the switch", gate.reached.is_set)
    gate.listener.shutdown(socket.SHUT_RDWR)
    gate.opened.set()
    assert "Run --switch again" in await_end(switch, 1)
    move("--switch", origin.url, node.url)
    assert_holds(node, picture(origin))


# ---- A target that evicts ----

def a_target_that_evicts_is_never_called_complete():
    def flood():
        origin("EVAL", "for i = 1, 8000 do redis.call('SET', i, ARGV[1], 'EX', 59) end", 0, draw.randbytes(1000))

    origin = start_server("redis7", "--repl-backlog-size", "32mb")
    target = start_server("redis7", "--maxmemory", "7mb", "--maxmemory-policy", "volatile-random")
    write(target, "ACL SETUSER blind on >secret ~* +@all -info")
    flood()
    assert "has evicted" in move(origin.url, target.url, status=1)
    assert "has lost" in move("--replace", origin.url, as_user(target, "blind"), status=1)
    for server in (origin, target):
        server("FLUSHALL")
    mover = start_mover("--follow", origin.url, target.url)
    wait_for("the first copy", lambda: b" " in (target("GET", BOOKMARK) or b""))
    move("--compare", origin.url, target.url)  # the earlier evictions do not count
    mover.kill()
    flood()
    assert "has evicted" in move("--switch", origin.url, target.url, status=1)
    assert "--incomplete" in move("--switch", "--without-source", origin.url, target.url, status=1)
    for url, sign in ((as_user(target, "blind"), "has lost"), (target.url, "has evicted")):
        for server in (origin, target):
            server("FLUSHALL")
        mover = start_mover("--follow", origin.url, as_user(target, "blind"))
        wait_for("the first copy", lambda: b" " in (target("GET", BOOKMARK) or b""))
        mover.kill()
        flood()
        assert sign in move("--switch", origin.url, url, status=1)


# ---- Comparing ----

def fields_that_expire_during_a_comparison_are_no_difference():
    def set_dates(shift_ms):
        node("EVAL", "for i = 1, 3000 do redis.call('HSETEX', 'tokens', 'PXAT', ARGV[1] + 20 * i, 'FIELDS', 1, i, 1) "
             "end", 0, began_ms + shift_ms)

    file, began_ms = FOLDER + "/fields.rdb", int(time.time() * 1000)
    set_dates(0)
    move("--for", "redis", node.url, file)
    for shift_ms, status in ((300, 0), (-300, 0), (3000, 1), (0, 0)):
        set_dates(shift_ms)
        move("--compare", file, node.url, status=status)
    node("HSET", "tokens", 1, 1)
    assert "differ" in move("--compare", file, node.url, status=1), "this field has lost its expiry"


main(globals())
