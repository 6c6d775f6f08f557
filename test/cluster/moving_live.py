"""moving_live.py TEST FOLDER NODE-PORT SPARE-PORT... - tests of mailraft-move with servers that are in use: replicas,
Sentinels, Clusters and users with few rights. It is run as moving.py is."""
import contextlib
import os
import socket
import subprocess
import threading

import redis
from lib.mover import (BOOKMARK, FAR_MS, FOLDER, SERVERS, SPARE, Gate, Server, as_user, assert_holds, await_end,
                       await_followed, codes, draw, fill, info, library, main, move, node, picture, start_following,
                       start_mover, start_server, step, values, wait_for, write)
from processes import spawn

KINDS = ("redis7", "redis8", "valkey9")


def start_replica(kind, primary):
    replica = start_server(kind, "--replicaof", "127.0.0.1", primary.port)
    wait_for("the replica", lambda: info(replica, "master_link_status") == "up")
    return replica


def shut_down(server, *options):
    """Uses a new connection. Redis crashes if SHUTDOWN must wait on one that has ever run WAIT with a timeout."""
    with contextlib.suppress(redis.ConnectionError):
        Server(server.port)("SHUTDOWN", *options)


@contextlib.contextmanager
def meanwhile(deed):
    stopped = threading.Event()

    def repeat():
        while not stopped.wait(0.002):
            with contextlib.suppress(redis.ConnectionError):  # a primary that steps down closes its connections
                deed()
    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    yield
    stopped.set()
    thread.join()


# ---- No harm to the source ----

def the_mover_is_no_replica_for_wait_failover_and_shutdown():
    for kind in KINDS:
        origin = start_server(kind, "--repl-ping-replica-period", "3600", "--shutdown-timeout", "3600",
                              "--min-replicas-max-lag", "100")
        mover = start_following(origin)
        await_followed(origin, mover)
        assert origin("WAIT", 1, 1200) == 0, "the mover acknowledges once a second"
        assert kind == "redis7" or origin("WAITAOF", 0, 1, 1) == [0, 0]
        replica = start_replica(kind, origin)
        origin("FAILOVER")
        wait_for("the failover", lambda: info(replica, "role") == "master" and
                 info(origin, "master_link_status") == "up")
        write(replica, "SET later 1")
        wait_for("the new primary's write", lambda: node("EXISTS", "later"))
        shut_down(replica, "NOW")
        write(origin, "REPLICAOF NO ONE", "CONFIG SET min-replicas-to-write 1")
        wait_for("the mover to count", lambda: origin("SET", "counted", 1))
        wait_for("the mover to follow again", lambda: node("EXISTS", "counted"))  # a source waits only for that
        origin("SET", "final", 1)
        shut_down(origin)
        assert node("EXISTS", "final"), (mover.kill(), mover.communicate()[0])
        mover.kill()
        assert "counts mailraft-move as a replica for min-replicas-to-write" in mover.communicate()[0]
        node("FLUSHALL")


# ---- Sources that may lack data ----

def a_replica_without_its_primary_needs_an_option():
    primary = start_server("redis7")
    write(primary, "SET a 1")
    orphan, newborn = start_replica("redis7", primary), start_server("redis7", "--replicaof", "127.0.0.1", SPARE.pop())
    write(orphan, "ACL SETUSER blind on >secret ~* +@all -@admin -@dangerous")
    assert "does not report in INFO" in move(as_user(orphan, "blind"), node.url, status=1)
    shut_down(primary, "NOW")
    wait_for("the broken link", lambda: info(orphan, "master_link_status") == "down")
    for options in ([], ["--scan"], ["--compare"], ["--follow"]):
        said = move(*options, orphan.url, node.url, status=1)
        assert "has lost the link" in said and "--incomplete" in said, said
    assert "has not reached its primary" in move(newborn.url, node.url, status=1) and node("DBSIZE") == 0
    move("--incomplete", orphan.url, node.url)
    assert values(node) == {(0, "a"): b"1"}


def play_proxy(listener):
    """Counts the keys of two servers, but scans only one of them."""
    answers = {b"DBSIZE": b":2", b"SCAN": b"*2\r\n$1\r\n0\r\n*1\r\n$1\r\na", b"PTTL": b":-1", b"GET": b"$1\r\n1"}
    while True:
        with listener.accept()[0] as connection, connection.makefile("rb") as lines:
            while head := lines.readline():
                words = [lines.readline().strip() for _ in range(2 * int(head[1:]))]
                connection.sendall(answers.get(words[1], b"-ERR unknown command") + b"\r\n")


def a_proxy_that_hides_keys_and_a_server_that_loads_are_refused():
    listener = socket.create_server(("127.0.0.1", 0))
    threading.Thread(target=play_proxy, args=(listener,), daemon=True).start()
    url = f"redis://127.0.0.1:{listener.getsockname()[1]}"
    assert "reports 2 keys in database 0, but SCAN returns only 1" in move(url, node.url, status=1)
    assert node("DBSIZE") == 0
    move("--incomplete", url, node.url)
    assert values(node) == {(0, "a"): b"1"}

    origin = start_server("redis7", "--enable-debug-command", "yes", "--key-load-delay", "1000",
                          "--loading-process-events-interval-bytes", "1024")
    origin("DEBUG", "POPULATE", 100000)
    loader = Server(origin.port)
    loader.connection.send_command("DEBUG", "RELOAD")
    wait_for("the loading", lambda: info(origin, "loading") == "1")
    assert "LOADING" in move("--incomplete", "--scan", origin.url, node.url, status=1) and node("DBSIZE") == 1


def users_with_few_rights_copy_and_follow():
    for kind in KINDS:
        origin = start_server(kind, "--databases", "20")
        write(origin, "HSET shop:cart a 1", "SET other 1", f"SET shop:lock 1 PXAT {FAR_MS}",
              "ACL SETUSER shop on >secret ~shop:* +scan +dump +pexpiretime",
              "ACL SETUSER reader on >secret ~* +scan +dump +pexpiretime +select",
              "ACL SETUSER mirror on >secret +psync +replconf +info")
        assert "--db" in move("--match", "shop:*", as_user(origin, "shop"), node.url, status=1)
        move("--match", "shop:*", "--db", "0", as_user(origin, "shop"), node.url)
        assert values(node).keys() == {(0, "shop:cart"), (0, "shop:lock")}
        node("FLUSHALL")
        assert "FUNCTION DUMP (use --incomplete" in move(as_user(origin, "reader"), node.url, status=1)
        write(origin, "SELECT 19", "SET high 1", "SELECT 0")
        assert 'db=19 key="high"' in move("--incomplete", as_user(origin, "reader"), node.url, status=1)

        write(node, "ACL SETUSER shop on >secret ~shop:* ~mailraft-move:* +@all -@admin -@dangerous +restore")
        sides = ["--match", "shop:*", as_user(origin, "mirror"), as_user(node, "shop")]
        mover = start_mover("--follow", *sides)
        wait_for("the first copy", lambda: b" " in (node("GET", BOOKMARK) or b""))
        write(origin, "INCR shop:count", "INCR other")
        move("--compare", *sides)
        move("--switch", *sides)
        await_end(mover, 0)
        assert values(node).keys() == {(0, "shop:cart"), (0, "shop:lock"), (0, "shop:count")}
        assert round(node("PEXPIRETIME", "shop:lock"), -4) == FAR_MS
        node("FLUSHALL")


# ---- Finishing ----

def large_values_long_commands_and_a_busy_source_are_followed():
    origin = start_server("redis7", "--busy-reply-threshold", "10", "--repl-backlog-size", "128mb")
    gate, large = Gate(b"the middle"), draw.randbytes(9_000_000)
    first = start_mover("--follow", origin.url, gate.url)
    wait_for("the first copy", lambda: b" " in (node("GET", BOOKMARK) or b""))
    items = [b"%01000d" % i for i in range(9000)]
    origin("SELECT", 2)
    origin("RPUSH", "list", *items[:5000], "the middle", *items[5000:])
    wait_for("the middle of the command", gate.reached.is_set)
    first.kill()
    assert b"+" in node("GET", BOOKMARK)
    assert "only part of the last command" in move("--switch", "--without-source", origin.url, node.url, status=1)
    mover = start_following(origin)
    origin("SET", "page", large, "NX", "PXAT", FAR_MS)
    origin("APPEND", "log", large[:1_500_000])
    origin("SETRANGE", "log", 7, large[:300_000])
    origin("MSET", "small", 1, "pair", large[:300_000])
    origin("EVAL", "for i = 1, 9000 do redis.call('LPUSH', 'script', i .. ARGV[1]) end", 0, items[1])
    origin("HSET", "hash", *(each for i in range(300) for each in (i, draw.randbytes(1000))))
    origin("RESTORE", "restored", FAR_MS, origin("DUMP", "hash"), "ABSTTL")
    origin("SELECT", 0)
    origin.connection.send_command("EVAL", "while true do end", 0)
    step("await the refusal")
    assert any("BUSY" in line for line in mover.stdout)
    Server(origin.port)("SCRIPT", "KILL")
    with contextlib.suppress(redis.ResponseError):  # the script has ended when its error comes
        origin.connection.read_response()
    await_followed(origin, mover)
    move("--switch", origin.url, node.url)
    await_end(mover, 0)
    assert_holds(node, picture(origin))


def a_followed_restore_reaches_a_server_of_another_version_and_form():
    for kinds in (KINDS[:2], KINDS[1::-1]):
        origin, target = (start_server(kind, "--sanitize-dump-payload", "yes") for kind in kinds)
        origin("CONFIG", "SET", "list-max-listpack-size", -5, "hash-max-listpack-value", 99999)
        disputed = "x" * 16378
        write(origin, f"RPUSH list a {disputed} b", f"HSET hash a {disputed} b c", f"XADD stream 1 a {disputed} b c")
        mover = start_mover("--follow", origin.url, target.url)
        wait_for("the first copy", lambda: b" " in (target("GET", BOOKMARK) or b""))
        origin("SET", "string", disputed)
        for key in ("list", "hash", "stream", "string"):
            origin("RESTORE", key + "2", FAR_MS, origin("DUMP", key), "ABSTTL")
        move("--switch", origin.url, target.url)
        await_end(mover, 0)
        assert_holds(target, picture(origin))


def a_target_is_released_without_its_source():
    origin = start_server("redis8")
    write(origin, "SET lock 1 EX 600", "HSETEX session EX 600 FIELDS 1 a 1")
    mover = start_following(origin)
    await_followed(origin, mover)
    shut_down(origin, "NOW")
    assert "add --without-source" in move("--switch", origin.url, node.url, status=1) and node("TTL", "lock") > 600
    history = node("GET", BOOKMARK).decode().split()
    said = move("--switch", "--without-source", origin.url, node.url)
    assert f"replication_id={history[0]} offset={history[1]}" in said, said
    await_end(mover, 0)
    assert 0 < node("TTL", "lock") <= 600 and 0 < node("HTTL", "session", "FIELDS", 1, "a")[0] <= 600
    assert node("DBSIZE") == 3
    assert "is not the target of a --follow" in move("--switch", "--without-source", origin.url, node.url, status=1)


def writes_and_expiries_disturb_neither_comparing_nor_a_switch_from_a_replica():
    for kind in KINDS[1:]:
        primary = start_server(kind, "--hz", "100")
        origin, client = start_replica(kind, primary), Server(primary.port)
        fill(primary, [3])
        primary("EVAL", "for i = 1, 3000 do redis.call('SET', 'brief' .. i, 1, 'PX', i * 10) "
                "redis.call('HSETEX', 'fields' .. i % 9, 'PX', i * 10, 'FIELDS', 1, i, 1) end", 0)
        mover = start_following(origin)
        with meanwhile(lambda: client("INCR", "count")):
            assert " differences=0 " in move("--compare", origin.url, node.url)
            node("SET", "stray", 1)
            assert 'target: db=0 key="stray"' in (said := move("--compare", origin.url, node.url, status=1))
            assert " differences=1 " in said, said
            node("DEL", "stray")
            said = move("--switch", origin.url, node.url, status=1)
            assert f"Clients are still writing to 127.0.0.1:{primary.port}" in said, said
        move("--switch", origin.url, node.url)
        await_end(mover, 0)
        assert node("GET", "count") == primary("GET", "count")
        move("--compare", origin.url, node.url)
        node("FLUSHALL")


# ---- Sentinel ----

def start_sentinel(kind, primary):
    port = SPARE.pop()
    with open(path := f"{FOLDER}/{port}.conf", "w") as file:
        print(f"port {port}\nbind 127.0.0.1\ndir {FOLDER}\nsentinel monitor shop 127.0.0.1 {primary.port} 1", file=file)
    spawn(SERVERS[kind], path, "--sentinel", stdout=subprocess.DEVNULL)
    sentinel = Server(port)
    wait_for("the Sentinel", lambda: sentinel("PING"))
    return sentinel


def a_master_is_followed_by_its_name_through_a_failover():
    primary = start_server("redis8", "--repl-ping-replica-period", "1")
    replica = start_replica("redis8", primary)
    write(primary, "INCR count")
    sentinel, other = start_sentinel("redis8", primary), start_sentinel("redis8", primary)
    assert "--master" in move(sentinel.url, node.url, status=1)
    assert "has no master" in move("--master", "none", sentinel.url, node.url, status=1)
    wait_for("the Sentinels to meet", lambda: sentinel("SENTINEL", "SENTINELS", "shop"))
    mover = start_following(sentinel, "--master", "shop")
    write(primary, "INCR count")
    assert primary("WAIT", 1, 0) == 1
    shut_down(sentinel)
    copies = info(replica, "sync_full")
    wait_for("the write", lambda: node("GET", "count") == b"2")
    with meanwhile(lambda: primary("PUBLISH", "news", 1)):  # takes the mover beyond the replica
        wait_for("the failover", lambda: other("SENTINEL", "FAILOVER", "shop"))
        wait_for("the new primary", lambda: info(replica, "role") == "master")
        write(replica, "INCR count")
        wait_for("its write", lambda: mover.poll() is not None or node("GET", "count") == b"3")
    assert mover.poll() is None, mover.communicate()[0]
    assert info(replica, "sync_full") == copies
    move("--switch", "--master", "shop", other.url, node.url)
    await_end(mover, 0)
    assert values(node) == {(0, "count"): b"3"}


# ---- Cluster ----

def start_cluster(kind):
    """Returns two primaries, and a replica of the first."""
    nodes = []
    for slots in ([0, 4000, 4002, 8191], [4001, 4001, 8192, 16383], None):
        bus = SPARE.pop()
        nodes.append(start_server(kind, "--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-config-file",
                                  f"{bus}.conf", "--cluster-node-timeout", "2000"))
        nodes[-1]("CLUSTER", "SET-CONFIG-EPOCH", len(nodes))
        if slots:
            nodes[-1]("CLUSTER", "ADDSLOTSRANGE", *slots)
        if len(nodes) == 1:
            assert "only 8191 of the Redis Cluster's 16384 slots" in move(nodes[0].url, node.url, status=1)
        for earlier in nodes[:-1]:
            earlier("CLUSTER", "MEET", "127.0.0.1", nodes[-1].port, bus)
    wait_for("the replica's role", lambda: nodes[2]("CLUSTER", "REPLICATE", nodes[0]("CLUSTER", "MYID")))
    wait_for("the Cluster", lambda: info(nodes[2], "master_link_status") == "up" and all(
        b"cluster_state:ok" in each("CLUSTER", "INFO") and b"slave" in each("CLUSTER", "NODES") for each in nodes))
    return nodes


def count_up(shards):
    for i in range(20):
        for shard in shards:
            with contextlib.suppress(redis.ResponseError):
                shard("INCR", f"key{i}")


def assert_counts(count):
    assert values(node) == {(0, f"key{i}"): b"%d" % count for i in range(20)}, values(node)


def move_a_cluster(kind):
    first, second, replica = start_cluster(kind)
    count_up([first, second])
    for shard in (first, second):
        shard("FUNCTION", "LOAD", library("a", 1))
    assert "Copied keys=21 " in move(replica.url, node.url) and codes(node) == [library("a", 1)]
    assert_counts(1)
    assert "Nothing to copy" in move(second.url, node.url), "a script that names each shard goes on"
    move("--compare", "--scan", first.url, node.url)
    node("INCR", "key1")
    assert "Use --replace to overwrite them, or --keep to skip them" in move(second.url, node.url, status=1)
    write(node, "FLUSHALL", "FUNCTION FLUSH")
    move("--one-shard", "--db", "0", second.url, node.url)
    assert 0 < node("DBSIZE") == second("DBSIZE") < 20
    node("FLUSHALL")

    first("HSET", "{b}hash", "a", 1)
    second("HSET", "{a}hash", "a", 2)
    move("--scan", "--match", "*hash", first.url, node.url)
    assert node("HGET", "{b}hash", "a") == b"1" and node("HGET", "{a}hash", "a") == b"2"
    assert first("DEL", "{b}hash") and second("DEL", "{a}hash") and node("FLUSHALL")

    mover = start_following(first)
    count_up([first, second])
    move("--compare", second.url, node.url)
    replica("CLUSTER", "FAILOVER")
    wait_for("the failover", lambda: info(replica, "role") == "master" and info(first, "role") == "slave" and
             f":{replica.port}@".encode() in b"".join(row for row in second("CLUSTER", "NODES").splitlines()
                                                      if b"master" in row))
    count_up([replica, second])
    assert "without --one-shard" in move("--switch", "--one-shard", second.url, node.url, status=1)
    move("--switch", second.url, node.url)
    assert ("NOREPLICAS" in await_end(mover, 0)) == (kind == "valkey9")
    assert_counts(3)
    write(node, "FLUSHALL", "FUNCTION FLUSH")

    mover = start_following(second)
    second("FLUSHALL")
    assert "was flushed" in await_end(mover, 1) and node("DBSIZE") == 21
    mover = start_mover("--follow", "--replace", second.url, node.url)
    wait_for("the new copy", lambda: node("DBSIZE") == replica("DBSIZE") + 1 and b" " in node("GET", BOOKMARK))
    second("CLUSTER", "SETSLOT", 4001, "MIGRATING", replica("CLUSTER", "MYID"))
    assert "slots" in await_end(mover, 1).lower()
    assert "migrated" in move(first.url, FOLDER + "/all.rdb", status=1) and not os.path.exists(FOLDER + "/all.rdb")
    for shard in (replica, second):
        shard("CLUSTER", "SETSLOT", 4001, "NODE", replica("CLUSTER", "MYID"))
    assert "have moved since" in move("--switch", second.url, node.url, status=1)

    before = node("GET", BOOKMARK)
    mover = start_mover("--follow", "--replace", second.url, node.url)
    wait_for("the new copy", lambda: (now := node("GET", BOOKMARK)) != before and b" " in now)
    key = replica("KEYS", "*")[0]
    replica("RESTORE-ASKING", key, 0, replica("DUMP", key), "REPLACE")  # as MIGRATE sends it, between two looks
    assert "is migrating slots" in await_end(mover, 1) and node("GET", BOOKMARK) == b"failed"


def a_cluster_of_redis_7_moves_with_all_shards():
    move_a_cluster("redis7")


def a_cluster_of_valkey_9_moves_with_all_shards():
    move_a_cluster("valkey9")


if __name__ == "__main__":
    main(globals())
