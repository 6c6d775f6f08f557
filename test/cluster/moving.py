"""moving.py TEST FOLDER NODE-PORT SPARE-PORT... - tests of mailraft-move, DUMP and RESTORE, for moving_test.c.

The caller runs a cluster, and restarts a node when this script prints "step: kill ...". Both sides are compared with
plain commands, so that the mover's own comparison is tested and not trusted."""
import collections
import json
import os
import subprocess
import sys
import tarfile
import threading
import time

from lib.mover import (BOOKMARK, FAR_MS, FOLDER, NODE, SPARE, WAIT_S, Gate, Server, assert_holds, await_end,
                       await_followed, codes, draw, fill, library, main, move, node, picture, start_following,
                       start_mover, start_server, step, values, wait_for, write)
from processes import spawn


# ---- The tests ----

def go_there_and_back(kind):
    origin, back = start_server(kind), start_server(kind, "--sanitize-dump-payload", "yes")
    fill(origin, [1, 7, 200, 2000])
    data = picture(origin)
    assert f"Copied keys={len(data)} " in move(origin.url, node.url)
    assert_holds(node, data)
    assert " differences=0 " in move("--compare", origin.url, node.url)
    move(node.url, back.url)
    assert_holds(back, data)
    move("--scan", origin.url, f"{FOLDER}/{SPARE[-1]}.rdb")
    assert_holds(start_server(kind, "--sanitize-dump-payload", "yes"), data)
    node("FLUSHALL")
    for database in (0, 3, 6):
        origin("SELECT", database)
        origin("MIGRATE", "127.0.0.1", NODE, "", database, 1000 * WAIT_S, "KEYS", *origin("KEYS", "*"))
    found = picture(node)
    assert {key: found[key][0] for key in found} == {key: data[key][0] for key in data if key[0] < 9}


def data_of_redis_7_goes_there_and_back():
    go_there_and_back("redis7")


# test as WITH_PROGRAMS: 1, need_servers()
def data_of_redis_8_goes_there_and_back():
    go_there_and_back("redis8")


# test as WITH_PROGRAMS: 1, need_servers()
def data_of_valkey_9_goes_there_and_back():
    go_there_and_back("valkey9")


# test as WITH_PROGRAMS: 1, need_servers()
def what_we_cannot_hold_is_named_before_anything_is_written():
    for kind in ("redis8", "valkey9"):
        origin = start_server(kind, "--databases", "17")
        origin("SET", "plain", kind)
        origin("SELECT", 16)
        origin("SET", "far", 1)
        for options in ([], ["--scan"]):
            said = move(*options, origin.url, node.url, status=1)
            assert 'above 15: db=16 key="far"' in said, said
            assert "Nothing was written" in said and node("DBSIZE") == 0
        assert "Copied keys=1 kept=0 expired=0 left_out=1 " in move("--leave-out", origin.url, node.url)
        assert node("GETDEL", "plain") == kind.encode()


def libraries_travel_in_every_way():
    origin, file, backup = start_server("redis7"), FOLDER + "/data.rdb", FOLDER + "/backup.snap"
    both = [library("a", 1), library("b", 2)]
    origin("SET", "key", 1)
    for code in both:
        origin("FUNCTION", "LOAD", code)
    assert 'Not chosen: library="a"' in move("--db", "1", origin.url, node.url) and codes(node) == []
    node("FUNCTION", "LOAD", library("a", "other"))
    assert 'Exists already: library="a"' in move(origin.url, node.url, status=1) and node("DBSIZE") == 0
    said = move("--compare", origin.url, node.url, status=1)
    assert 'values differ: library="a"' in said and 'Only in the source: library="b"' in said, said
    assert 'Kept: library="a"' in move("--keep", origin.url, node.url) and node("FCALL", "a_f", 0) == b"other"
    move("--replace", "--scan", origin.url, node.url)
    assert codes(node) == both and node("FCALL", "a_f", 0) == b"1"
    move("--compare", origin.url, node.url)

    subprocess.run([os.environ["MAILRAFT_TOOL"], "backup", backup, "--node", "127.0.0.1:" + NODE], check=True)
    move(backup, file)
    for option, path in (("--rdb", "/all.rdb"), ("--functions-rdb", "/functions.rdb")):
        subprocess.run(["redis-cli", "-p", NODE, option, FOLDER + path], check=True, capture_output=True)
    for name, size in (("data.rdb", 1), ("all.rdb", 1), ("functions.rdb", 0)):
        loaded = start_server("redis7", "--dbfilename", name)
        assert codes(loaded) == both and loaded("DBSIZE") == size, name
    loaded("FUNCTION", "FLUSH")
    move("--scan", node.url, loaded.url)
    assert codes(loaded) == both


def libraries_are_followed():
    origin = start_server("redis7")
    origin("FUNCTION", "LOAD", library("a", 1))
    node("FUNCTION", "LOAD", library("own", 1))
    assert "needs an empty target" in move("--follow", origin.url, node.url, status=1)
    node("FUNCTION", "FLUSH")
    mover = start_following(origin)
    assert codes(node) == [library("a", 1)]
    origin("FUNCTION", "LOAD", library("b", 1))
    origin("FUNCTION", "DELETE", "a")
    wait_for("the change", lambda: codes(node) == [library("b", 1)])
    origin("FUNCTION", "LOAD", "REPLACE", library("b", 2))
    move("--switch", origin.url, node.url)
    await_end(mover, 0)
    assert codes(node) == [library("b", 2)]


def draw_newer_command(date):
    key = draw.choice("aab")
    names = draw.sample("fghij", draw.randint(1, 3))
    fields = f"FIELDS {len(names)} {' '.join(names)}"
    pairs = f"FIELDS {len(names)} " + " ".join(f"{name} {draw.randrange(9)}" for name in names)
    condition, times = draw.choice(["", "NX", "XX", "GT", "LT"]), ["", f"PXAT {date}", f"EXAT {date // 1000}"]
    return draw.choice([
        f"HSET {key} f 1 g 2 h 3", f"HINCRBY {key} {names[0]} 1", f"HDEL {key} {names[0]}", f"HLEN {key}",
        f"HPEXPIREAT {key} {date} {condition} {fields}", f"HEXPIREAT {key} {date // 1000} {condition} {fields}",
        f"HEXPIRE {key} 0 {condition} {fields}", f"HPERSIST {key} {fields}", f"HEXPIRETIME {key} {fields}",
        f"HEXPIRETIME {key} FIELDS 5 f g h i j", f"HGETEX {key} {draw.choice(times + ['PERSIST', 'PXAT 1'])} {fields}",
        f"HSETEX {key} {draw.choice(['', 'FNX', 'FXX'])} {draw.choice(times + ['KEEPTTL'])} {pairs}",
        f"HGETDEL {key} {fields}", f"HGETDEL s {fields}", f"HTTL {key} FIELDS 2 f", f"HPEXPIRE {key} -1 {fields}",
        "COPY a b REPLACE", f"EXISTS {key}", "HSCAN one 0 NOVALUES", "HSCAN one 0 NOVALUES MATCH x",
        f"MSETEX 2 s 1 t 2 {draw.choice(['', 'NX', 'XX'])} {draw.choice(times + ['KEEPTTL'])}", "MSETEX 2 s 1",
        "DEL t", "EXPIRETIME t", f"ZRANK z {names[0]} WITHSCORE", f"ZREVRANK z {names[0]} WITHSCORE", "ZRANK z f x",
        "XREAD STREAMS x none + +", "COMMAND GETKEYS MSETEX 2 s 1 t 2 NX"])


def raw_answer(server, command):
    """Returns the bytes of an answer, but of an error only its first word."""
    server.connection.connect()
    server.connection._sock.sendall(command.encode() + b"\r\nECHO end\r\n")
    answer = b""
    while not answer.endswith(b"$3\r\nend\r\n"):
        answer += server.connection._sock.recv(65536)
    return answer.split()[0] if answer.startswith(b"-") else answer


# test as WITH_PROGRAMS: 1, need_servers()
def newer_commands_answer_as_in_redis_and_valkey():
    servers = [node, start_server("redis8"), start_server("valkey9")]
    for server in servers:
        write(server, "HSET one f v", "ZADD z 1.5 f 2 g", "XADD x 1 f v", "XADD x 2 g w")
    for name in ("hexpire hpexpire hexpireat hpexpireat hpersist httl hpttl hexpiretime hpexpiretime hgetex hgetdel "
                 "hsetex msetex zrank zrevrank").split():
        ours, theirs = (server("COMMAND", "INFO", name)[0] for server in servers[:2])
        assert ours[:8] == theirs[:8] and ours[8][0] == theirs[8][0][-6:], (ours, theirs)
    assert node("WAITAOF", 1, 0, 0) == [1, 0]
    for protocol in (2, 3):
        for server in servers:
            raw_answer(server, f"HELLO {protocol}")
        for second in draw.sample(range(protocol, 2000, 2), 300):  # all differ, because a date may drift a little
            command = draw_newer_command(FAR_MS + 1000 * second)
            ours, *theirs = (raw_answer(server, command) for server in servers)
            assert ours == theirs[0] == theirs[1], (command, ours, theirs)


def fill_with_expiring_fields(server):
    for key, size in (("small", 3), ("large", 1000)):
        server("HSET", key, *range(2 * size))
        server("HPEXPIREAT", key, FAR_MS, "FIELDS", 1, 0)
        server("HPEXPIREAT", key, FAR_MS + 60000, "FIELDS", 1, 4)


def assert_fields_expire(server):
    for key, size in (("small", 3), ("large", 1000)):
        dates = server("HPEXPIRETIME", key, "FIELDS", 3, 0, 2, 4)
        assert server("HLEN", key) == size and server("HGET", key, 4) == b"5" and dates[1] == -1, dates
        assert abs(dates[0] - FAR_MS) < 1000 and abs(dates[2] - FAR_MS - 60000) < 1000, dates


# test as WITH_PROGRAMS: 1, need_servers()
def expiring_fields_go_there_and_back():
    for kind, target in (("redis8", "redis"), ("valkey9", "valkey")):
        origin, port = start_server(kind), SPARE[-1]
        fill_with_expiring_fields(origin)
        move("--replace", origin.url, node.url)
        assert_fields_expire(node)
        move("--compare", origin.url, node.url)
        node("HPEXPIREAT", "small", FAR_MS + 9000, "FIELDS", 1, 0)
        assert 'expiries differ: db=0 key="small"' in move("--compare", origin.url, node.url, status=1)
        for key in ("small", "large"):
            node("RESTORE", key, 0, origin("DUMP", key), "REPLACE")
            if kind == "redis8":
                origin("RESTORE", key, 0, node("DUMP", key), "REPLACE")
        assert_fields_expire(origin)
        origin("FLUSHALL")
        move(node.url, origin.url)
        assert_fields_expire(origin)
        assert "Use --for redis or --for valkey" in move(node.url, f"{FOLDER}/{port}.rdb", status=1)
        move("--for", target, node.url, f"{FOLDER}/{port}.rdb")
        assert_fields_expire(start_server(kind))


# test as WITH_PROGRAMS: 1, need_servers()
def expiring_fields_are_followed():
    for kind in ("redis8", "valkey9"):
        origin = start_server(kind)
        fill_with_expiring_fields(origin)
        mover = start_following(origin)
        if kind == "redis8":  # it takes options behind the fields, and passes them on there
            write(origin, "HSETEX late FNX FIELDS 2 fields 1 ex 2 EX 9000", "HSETEX late FIELDS 1 c 3 FNX",
                  "HEXPIRE late 8000 FIELDS 1 c NX", f"HPEXPIREAT late {FAR_MS} FIELDS 1 ex GT")
        write(origin, f"HSETEX new PXAT {FAR_MS} FIELDS 3 a 1 b 2 c 3", "HINCRBYFLOAT new a 0.5",
              "HSET new d 4 e 5 f 6", "HPERSIST new FIELDS 1 b", "HGETEX new EX 9000 FIELDS 1 d",
              "HEXPIRE new 9000 NX FIELDS 2 a e", "HGETDEL new FIELDS 1 c", "HPEXPIRE new 1 FIELDS 1 f",
              "MSETEX 2 s ex t 2 EX 9000")
        wait_for("the field's end", lambda: node("EXISTS", "t") and node("HLEN", "new") == 4)
        assert min(node("HPEXPIRETIME", "new", "FIELDS", 3, "a", "d", "e") + [node("PEXPIRETIME", "s")]) > 2 ** 45
        assert kind != "redis8" or min(node("HPEXPIRETIME", "late", "FIELDS", 3, "fields", "ex", "c")) > 2 ** 45
        move("--switch", origin.url, node.url)
        await_end(mover, 0)
        assert_fields_expire(node)
        move("--compare", origin.url, node.url)
        node("FLUSHALL")


def switch_and_compare(origin, mover):
    move("--switch", origin.url, node.url)
    await_end(mover, 0)
    move("--compare", origin.url, node.url)


def a_source_that_delays_its_snapshot_is_followed():
    """By default, Redis begins a snapshot only when a waiting replica has sent nothing for some seconds."""
    origin = start_server("redis7", "--repl-diskless-sync-delay", "3")
    origin("SET", "color", "blue")
    mover = start_following(origin)
    await_followed(origin, mover)
    move("--switch", origin.url, node.url)
    assert "Waiting for the snapshot of" in await_end(mover, 0)
    assert node("GET", "color") == b"blue"


# test as WITH_PROGRAMS: 1, need_servers()
def a_restore_of_expiring_fields_is_followed():
    for kind in ("redis8", "valkey9"):
        origin = start_server(kind)
        fill_with_expiring_fields(origin)
        payloads = {key: origin("DUMP", key) for key in ("small", "large")}
        write(origin, "FLUSHALL", "HSET small old 1")
        mover = start_following(origin)
        origin("RESTORE", "small", 0, payloads["small"], "REPLACE")
        origin("RESTORE", "large", FAR_MS, payloads["large"], "ABSTTL")
        origin("SELECT", 3)
        origin("RESTORE", "other", 9000000, payloads["small"])
        origin("SELECT", 0)
        await_followed(origin, mover)
        assert min(node("PEXPIRETIME", "large"), *node("HPEXPIRETIME", "small", "FIELDS", 2, 0, 4)) > 2 ** 45
        switch_and_compare(origin, mover)
        assert_fields_expire(node)
        node("FLUSHALL")


# test as WITH_PROGRAMS: 1, need_servers()
def long_commands_with_counted_words_are_followed():
    names = [f"n{i}" for i in range(9000)]
    pairs = [each for name in [*names[:4500], names[0]] for each in (name, draw.randrange(1000))]  # one name twice
    for kind in ("redis8", "valkey9"):
        origin = start_server(kind)
        origin("HSET", "plain", *(each for name in names for each in (name, 1)))
        mover = start_following(origin)
        key = "nx" if kind == "redis8" else "new"  # Valkey takes such a key for an option when it passes HSETEX on
        assert origin("HSETEX", key, "FNX", "PXAT", FAR_MS, "FIELDS", 4501, *pairs) == 1
        assert origin("MSETEX", 4501, *pairs, "NX", "PXAT", FAR_MS) == 1
        origin("HPEXPIREAT", "plain", FAR_MS, "FIELDS", 1, names[-1])
        origin("HPEXPIREAT", "plain", FAR_MS + 60000, "NX", "FIELDS", 9000, *names)
        origin("HPERSIST", "plain", "FIELDS", 8500, *names[:8500])
        await_followed(origin, mover)
        assert min(node("PEXPIRETIME", "n4499"), *node("HPEXPIRETIME", key, "FIELDS", 1, "n4499")) > 2 ** 45
        switch_and_compare(origin, mover)
        dates = [round(each, -4) for each in node("HPEXPIRETIME", "plain", "FIELDS", 9000, *names)]
        assert dates == [0] * 8500 + [FAR_MS + 60000] * 499 + [FAR_MS], collections.Counter(dates)
        assert node("HLEN", key) == 4500 and node("MGET", *names[:4500]) == origin("MGET", *names[:4500])
        node("FLUSHALL")


def keys_are_chosen_kept_and_compared():
    origin = start_server("redis7", "--requirepass", "p@ss", "--repl-diskless-sync", "no", password="p@ss")
    secret = {"MAILRAFT_SOURCE_PASSWORD": "p@ss"}
    origin("MSET", "a", 1, "b", 2, "c", 3, "other", 4)
    origin("RPUSH", "l", *[b"%0100d" % i for i in range(3000)])
    origin("SADD", "s", "x")
    origin("SELECT", 1)
    origin("SET", "a", 5)
    node("MSET", "b", "newer", "l", "newer", "s", "newer")
    assert "NOAUTH" in move(origin.url, node.url, status=1)
    said = move(origin.url.replace("//", "//:p%40ss@"), node.url, status=1)
    assert 'Exists already: db=0 key="b"' in said and "has 3 of the keys" in said and node("DBSIZE") == 3, said
    said = move("--keep", "--db", "0", "--match", "?", origin.url, node.url, **secret)
    assert "Copied keys=2 kept=3 " in said and all(f'Kept: db=0 key="{key}"' in said for key in "bls"), said
    assert node("MGET", "a", "b", "l", "s") == [b"1", b"newer", b"newer", b"newer"] and node("DBSIZE") == 5
    node("EXPIRE", "c", 1000)
    node("SET", "new\n", 1)
    said = move("--compare", origin.url, node.url, status=1, **secret)
    for line in ('values differ: db=0 key="b"', 'types differ: db=0 key="l"', 'expiries differ: db=0 key="c"',
                 'source: db=0 key="other"', 'source: db=1 key="a"', r'target: db=0 key="new\x0a"', "differences=7 "):
        assert line in said, said
    node("DEL", "new\n")
    move("--replace", origin.url, node.url, **secret)
    assert_holds(node, picture(origin))


# test elsewhere
def a_backup_is_a_source_and_a_damaged_file_is_none():
    backup, file = FOLDER + "/backup.snap", FOLDER + "/data.rdb"
    fill(node, [1, 300])
    data = picture(node)
    subprocess.run([os.environ["MAILRAFT_TOOL"], "backup", backup, "--node", "127.0.0.1:" + NODE], check=True)
    move(backup, file)
    assert "exists" in move(backup, file, status=1)
    node("FLUSHALL")
    with open(file, "rb") as whole, open(file + ".bad", "wb") as damaged:
        damaged.write(whole.read().replace(b"plain", b"plane"))
    assert "checksum is wrong" in move(file + ".bad", node.url, status=1) and node("DBSIZE") == 0
    move(file, node.url)
    assert_holds(node, data)


def write_until(server, stopped):
    """Writes commands that must not be repeated, and prolongs a lock that would expire in a target that lags."""
    count = 0
    while not stopped.wait(0.002):
        count += 1
        server("SELECT", count % 2)
        server("EVAL", "redis.call('INCR', 'count'); redis.call('RPUSH', 'jobs', ARGV[1])", 0, count)
        server("XADD", "events", "*", "n", count)
        server("XREADGROUP", "GROUP", "g", "c", "STREAMS", "events", ">")
        server("SET", "brief", 1, "PX", 1)
        server("PEXPIRE", "lock", 1500)
    for database in (0, 1):
        server("SELECT", database)
        server("DEL", "brief")
        server("PEXPIREAT", "lock", FAR_MS)


def follow(kind):
    origin = start_server(kind, "--repl-backlog-size", "64mb")
    fill(origin, [3])
    for database in (1, 0):
        origin("SELECT", database)
        origin("XGROUP", "CREATE", "events", "g", 0, "MKSTREAM")
    origin("SET", "lock", "mine", "PX", 1500)
    stopped = threading.Event()
    writer = threading.Thread(target=write_until, args=(Server(origin.port), stopped), daemon=True)
    writer.start()

    def catch_up():
        count = int(origin("GET", "count") or 0) + 20
        wait_for("the writes", lambda: int(node("GET", "count") or 0) >= count)

    mover = spawn(os.environ["MAILRAFT_MOVE"], "--follow", origin.url, node.url)
    wait_for("the first copy", lambda: b" " in (node("GET", "mailraft-move:bookmark") or b""))
    for victim in ("the leader", "node 1"):
        catch_up()
        step("kill " + victim)
        sys.stdin.readline()
    catch_up()
    mover.kill()
    mover.wait()
    began = time.monotonic()
    wait_for("the lock's lifetime", lambda: time.monotonic() > began + 1.6)
    mover = spawn(os.environ["MAILRAFT_MOVE"], "--follow", origin.url, node.url)
    catch_up()
    stopped.set()
    writer.join()
    origin("HINCRBYFLOAT", "sums", "f", 1.5)
    origin("XADD", "capped", "MAXLEN", "~", 1, "LIMIT", 5, "*", "limit", "keepref")
    origin("ZADD", "many", "NX", *range(20000))
    origin("RESTORE", "restored", FAR_MS, origin("DUMP", "sums"), "ABSTTL")
    assert "Switched" in move("--switch", origin.url, node.url)
    assert mover.wait(WAIT_S) == 0
    assert_holds(node, picture(origin))


# test as ON_THREE_NODES
def redis_7_is_followed_through_failures():
    follow("redis7")


# test as WITH_PROGRAMS: 3, need_servers()
def redis_8_is_followed_through_failures():
    follow("redis8")


def switch_bullmq(kind):
    origin = start_server(kind)
    application = ["node", "test/cluster/clients/switching.js"]
    old = spawn(*application, origin.port, "old", stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    before = []

    def add(batch):
        step("add jobs")
        print(batch, file=old.stdin, flush=True)
        while (line := old.stdout.readline()) != "ready\n":
            assert line, "the application has ended"
            before.append(line.split()[1])

    add("early")
    mover = start_following(origin)
    add("late")
    old.stdin.close()
    before += old.stdout.read().split()[1::2]
    assert old.wait() == 0
    wait_for("the end of its connections", lambda: all(b" name= " in row for row in origin("CLIENT", "LIST").splitlines()))
    assert "Switched" in move("--switch", origin.url, node.url)
    await_end(mover, 0)
    move("--compare", "--tolerance", "20000", origin.url, node.url)
    step("do the jobs")
    after = subprocess.check_output([*application, NODE, "new"], text=True).split()[1::2]
    runs = {"completed": (1, 0), "retried": (2, 0), "child1": (1, 0), "failed": (1, 1), "backoff": (1, 1), "active": (1, 1),
            **dict.fromkeys(["waiting", "prioritized", "delayed", "paused", "parent", "child2"], (0, 1))}
    found = {job: (before.count(job), after.count(job)) for job in before + after if not job.startswith("repeat:")}
    assert found == {f"{batch}-{job}": runs[job] for batch in ("early", "late") for job in runs}, found
    ticks = collections.Counter(job for job in before + after if job.startswith("repeat:"))
    assert len(ticks) >= 6 and set(ticks.values()) == {1}, ticks


# test as WITH_PROGRAMS: 1, need_bullmq()
def bullmq_is_switched_over_from_redis_7():
    switch_bullmq("redis7")


# test as WITH_PROGRAMS: 1, (need_bullmq(), need_servers())
def bullmq_is_switched_over_from_redis_8():
    switch_bullmq("redis8")


def a_command_that_we_lack_stops_the_following():
    origin = start_server("redis7")
    assert "Run --follow first" in move("--switch", origin.url, node.url, status=1)
    node("SET", "a", 1)
    assert "needs an empty target" in move("--follow", origin.url, node.url, status=1)
    node("DEL", "a")
    origin("SET", "a", 2)
    mover = spawn(os.environ["MAILRAFT_MOVE"], "--follow", origin.url, node.url, stderr=subprocess.PIPE, text=True)
    wait_for("the copy", lambda: node("GET", "a") == b"2")
    origin("INCR", "a")
    origin("EVAL", "redis.call('INCR', 'a'); redis.call('SWAPDB', 0, 1)", 0)
    assert "rejected the source's SWAPDB" in mover.communicate(timeout=WAIT_S)[1] and mover.returncode == 1
    assert node("GET", "a") == b"3", "all before the transaction has arrived, and nothing of it"
    assert "SWAPDB" in move("--switch", origin.url, node.url, status=1)
    origin("CONFIG", "SET", "repl-backlog-size", 16384)
    origin("SET", "more", "x" * 100000)
    origin("SET", "more", "y" * 100000)
    assert "--replace to empty" in move("--follow", origin.url, node.url, status=1) and node("GET", "a") == b"3"


def chosen_databases_are_followed():
    origin, chosen = start_server("redis7"), ["--db", "1", "--db", "2"]
    write(origin, "SET a 0", "SELECT 1", "SET old 1", "SELECT 2", "SET old 2")
    write(node, "SET own 0")
    mover = start_following(origin, *chosen)
    assert values(node).keys() == {(0, "own"), (0, BOOKMARK), (1, "old"), (2, "old")}
    write(origin, "SELECT 3", "FLUSHALL", "SET a 3", "SWAPDB 3 4", "SELECT 4", "MOVE a 5", "SELECT 1", "INCR n",
          "MULTI", "INCR n", "SELECT 0", "INCR n", "FLUSHDB", "SELECT 2", "INCR n", "EXEC", "SELECT 0", "SET own 9")
    assert "different --db, --match" in move("--switch", origin.url, node.url, status=1)
    move("--switch", *chosen, origin.url, node.url)
    await_end(mover, 0)
    assert values(node) == {(0, "own"): b"0", (1, "n"): b"2", (2, "n"): b"1"}
    for crossing in ("MOVE own 1", "COPY own new DB 2", "SWAPDB 2 3"):
        node("FLUSHALL")
        write(origin, "FLUSHALL", "SET own 9")
        mover = start_following(origin, *chosen)
        write(origin, "SELECT 1", "INCR n", "MULTI", "INCR n", "SELECT 0", crossing, "EXEC")
        said = await_end(mover, 1)
        assert f"{crossing.split()[0]} in database 0, because it may use both selected and unselected databases" in said
        assert values(node)[1, "n"] == b"1"


def chosen_keys_are_followed():
    origin, chosen = start_server("redis7"), ["--match", "a*"]
    write(origin, "MSET a1 1 a2 2 b1 1 b2 2")
    mover = start_following(origin, *chosen)
    write(origin, "INCR a1", "INCR b1", "DEL b2 a2", "RENAME a1 a3", "RENAME b1 b3", "SET b4 a", "RPUSH al 2 1",
          "SORT al STORE as", "XGROUP CREATE b5 a 0 MKSTREAM")
    assert "different --db, --match" in move("--switch", "--match", "b*", origin.url, node.url, status=1)
    move("--switch", *chosen, origin.url, node.url)
    await_end(mover, 0)
    assert values(node) == {(0, "a3"): b"2", (0, "al"): [b"2", b"1"], (0, "as"): [b"1", b"2"]}
    for mixing in ("RENAME b3 a4", "SORT al BY b* STORE as"):
        node("FLUSHALL")
        mover = start_following(origin, *chosen)
        write(origin, mixing)
        said = await_end(mover, 1)
        assert f"{mixing.split()[0]} in database 0, because it may use both selected and unselected keys" in said


def a_replica_is_followed_in_the_selected_database():
    primary = start_server("redis7")
    origin = start_server("redis7", "--replicaof", "127.0.0.1", primary.port)
    wait_for("the replica", lambda: b"master_link_status:up" in origin("INFO", "replication"))
    write(primary, "SELECT 5", "INCR n")
    origin("SELECT", 5)
    wait_for("the first write", lambda: origin("GET", "n") == b"1")
    mover = start_following(origin)
    primary("INCR", "n")
    wait_for("the second write", lambda: origin("GET", "n") == b"2")
    move("--switch", origin.url, node.url)
    await_end(mover, 0)
    assert values(node) == {(5, "n"): b"2"}


def a_flush_in_a_left_out_database_and_a_far_date_arrive():
    origin = start_server("redis7", "--databases", "32")
    write(origin, "SET old 1")
    mover = start_following(origin, "--leave-out")
    write(origin, "SELECT 20", "FLUSHALL", "SET high 1")
    wait_for("the flush", lambda: node("EXISTS", "old") == 0)
    write(origin, "SET high 2", "SELECT 0", f"SET far 1 PXAT {2 ** 60 + 10 ** 9}")
    move("--switch", "--leave-out", origin.url, node.url)
    await_end(mover, 0)
    assert values(node) == {(0, "far"): b"1"} and node("PEXPIRETIME", "far") > 2 ** 60


def a_save_hides_no_write_from_the_switch():
    origin, gate = start_server("redis7"), Gate(b"pending")
    mover = start_following(origin)
    mover.kill()
    mover.wait()
    wait_for("the end of the fork", lambda: b"rdb_bgsave_in_progress:0" in origin("INFO", "persistence"))
    write(origin, "SET pending 1", "SAVE")
    switch = start_mover("--switch", origin.url, gate.url)
    wait_for("the last write", gate.reached.is_set)
    write(origin, "SET late 1", "SAVE")
    gate.opened.set()
    await_end(switch, 0)
    assert values(node) == {(0, "pending"): b"1", (0, "late"): b"1"}


def a_switch_survives_the_loss_of_its_last_answer():
    origin, gate = start_server("redis7"), Gate(b"\r\nDEL\r\n", loses_answer=True)
    mover = start_following(origin)
    switch = start_mover("--switch", origin.url, gate.url)
    wait_for("the end of the switch", gate.reached.is_set)
    gate.opened.set()
    assert "Switched" in await_end(switch, 0) and node("DBSIZE") == 0
    await_end(mover, 0)


def two_copies_that_overlap_stop_both_movers():
    origin, gates = start_server("redis7"), [Gate(b"counter"), Gate(b"counter")]
    movers = []
    for gate in gates:
        origin("INCR", "counter")
        movers.append(start_mover("--follow", "--replace", origin.url, gate.url))
        wait_for("the copy", gate.reached.is_set)
    for gate, mover in zip(gates, movers):
        gate.opened.set()
        assert "was modified during the copy" in await_end(mover, 1)
    mover = start_following(origin, "--replace")
    move("--switch", origin.url, node.url)
    await_end(mover, 0)
    assert values(node) == {(0, "counter"): b"2"}


# test as WITH_PROGRAMS: 1, need_first_release()
def the_data_of_cadd401_moves_out_of_its_program():
    with tarfile.open("test/cluster/releases/cadd401.tar.gz") as archive:
        archive.extractall(FOLDER)
    old = FOLDER + "/cadd401"
    members = [{"id": i, "peer": "127.0.0.1:" + SPARE.pop(), "client": "127.0.0.1:" + SPARE.pop()} for i in (1, 2, 3)]
    for i in (1, 2, 3):
        with open(f"{old}/node{i}.json") as file:
            config = json.load(file)
        config["cluster"]["members"] = members
        with open(f"{old}/node{i}.json", "w") as file:
            json.dump(config, file)
    refusal = subprocess.run([os.environ["MAILRAFTD"], old + "/node1.json"], text=True, capture_output=True).stderr
    assert "mailraft-move" in refusal and "versions.md" in refusal, refusal
    for i in (1, 2, 3):
        spawn(os.environ["MAILRAFTD_cadd401"], f"{old}/node{i}.json", stdout=subprocess.DEVNULL)
    origin = Server(members[0]["client"].split(":")[1])
    wait_for("cadd401", lambda: origin("DBSIZE"))
    move(origin.url, node.url)
    move("--compare", "--tolerance", "20000", origin.url, node.url)
    with open(old + "/expected.txt") as file:
        rows = [json.loads(line) for line in file if not line.startswith("#")]
    assert len(rows) > 10
    for row in rows:
        node("SELECT", row["db"])
        reply = node(*[each.encode("latin-1") for each in row["command"]])
        reply = json.loads(json.dumps(reply, default=lambda each: each.decode("latin-1")))
        assert reply == row["reply"] if "reply" in row else row["reply_between"][0] <= reply <= row["reply_between"][1], row


if __name__ == "__main__":
    main(globals())
