"""moving_exact.py TEST FOLDER NODE-PORT SPARE-PORT... - tests that mailraft-move never succeeds with wrong data, and
leaves none behind when it fails. It is run as moving.py is."""
import contextlib
import random
import socket
import struct
import threading
from pathlib import Path

from lib.mover import (BOOKMARK, FAR_MS, FOLDER, SPARE, as_user, await_end, commands, info, main, move, node,
                       start_following, start_mover, start_server, values, wait_for, write)

SLOT_OF_B = 3300  # of the tag {b}


def listen(serve):
    """Calls `serve` in a thread for each connection. Returns the URL."""
    def accept():
        while True:
            threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()

    listener = socket.create_server(("127.0.0.1", 0))
    threading.Thread(target=accept, daemon=True).start()
    return f"redis://127.0.0.1:{listener.getsockname()[1]}"


def start_balancer(servers, breaks=lambda data: False):
    def carry(sender, receiver):
        with contextlib.suppress(OSError):
            while (data := sender.recv(1 << 16)) and not breaks(data):
                receiver.sendall(data)
            receiver.shutdown(socket.SHUT_RDWR)

    def serve(client):
        server = socket.create_connection(("127.0.0.1", int(dice.choice(servers).port)))
        threading.Thread(target=carry, args=(client, server), daemon=True).start()
        carry(server, client)

    dice = random.Random(1)
    return listen(serve)


def imitate(answer):
    """Starts a server whose reply to a list of words is answer(words). Returns its URL."""
    def serve(connection):
        with contextlib.suppress(OSError), connection, connection.makefile("rb") as lines:
            while head := lines.readline():
                if head != b"\n":
                    connection.sendall(answer([lines.readline().strip() for _ in range(2 * int(head[1:]))][1::2]))

    return listen(serve)


def bulk(data):
    return b"$%d\r\n%s\r\n" % (len(data), data)


# ---- Redis Cluster ----

def start_shards(*slots):
    """Starts a node for each range of slots. None stands for a replica of the first node."""
    nodes = []
    for each in slots:
        bus = SPARE.pop()
        nodes.append(start_server("redis7", "--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-config-file",
                                  f"{bus}.conf"))
        nodes[-1]("CLUSTER", "SET-CONFIG-EPOCH", len(nodes))
        write(nodes[-1], "ACL SETUSER mirror on >secret +psync +replconf +info +function|dump +cluster|nodes")
        if each:
            nodes[-1]("CLUSTER", "ADDSLOTSRANGE", *each)
        for earlier in nodes[:-1]:
            earlier("CLUSTER", "MEET", "127.0.0.1", nodes[-1].port, bus)
        if not each:
            wait_for("the replica's role", lambda: nodes[-1]("CLUSTER", "REPLICATE", nodes[0]("CLUSTER", "MYID")))
            wait_for("the replica", lambda: info(nodes[-1], "master_link_status") == "up")
    wait_for("the Cluster", lambda: all(b"cluster_state:ok" in each("CLUSTER", "INFO") and
                                        each("CLUSTER", "NODES").count(b"slave") == slots.count(None) for each in nodes))
    return nodes


def every_shard_behind_a_load_balancer_is_copied_compared_and_followed():
    def count_up():
        for shard, tag in zip(shards, "bca"):
            shard("INCR", f"{{{tag}}}count")

    shards = start_shards((0, 5000), (5001, 10000), (10001, 16383))
    balancer = start_balancer(shards)
    as_mirror = balancer.replace("//", "//mirror:secret@")
    count_up()
    for source in [[as_mirror], ["--scan", balancer]] * 5:
        assert "Copied keys=3 " in move(*source, node.url)
        assert " keys=3 differences=0 " in move("--compare", *source, node.url)
        node("FLUSHALL")
    mover = start_mover("--follow", as_mirror, node.url)
    for count in range(2, 5):
        count_up()
        wait_for("the writes", lambda: node("MGET", "{a}count", "{b}count", "{c}count") == [b"%d" % count] * 3)
        shards[count % 3]("CLIENT", "KILL", "USER", "mirror")
    assert " keys=3 differences=0 " in move("--compare", as_mirror, node.url)
    move("--switch", as_mirror, node.url)
    await_end(mover, 0)


def a_node_that_announces_a_wrong_address_is_read_at_the_given_one():
    first, second = start_shards((0, 8191), (8192, 16383))
    assert first("SET", "{b}key", 1) and second("SET", "{a}key", 2)
    for announced in second.port, SPARE.pop():
        first("CONFIG", "SET", "cluster-announce-port", announced)
        wait_for("the address", lambda: any(b"myself" in line and f":{announced}@".encode() in line
                                            for line in first("CLUSTER", "NODES").splitlines()))
        assert "Copied keys=2 " in move("--replace", first.url, node.url)
    wait_for("the news", lambda: f":{announced}@".encode() in second("CLUSTER", "NODES"))
    assert "Couldn't query all shards" in move("--replace", second.url, node.url, status=1)


def leave_keys_behind(owner, other):
    """Begins to move the slot of {b}, and copies its keys."""
    other("CLUSTER", "SETSLOT", SLOT_OF_B, "IMPORTING", owner("CLUSTER", "MYID"))
    owner("MIGRATE", "127.0.0.1", other.port, "", 0, 5000, "COPY", "REPLACE", "KEYS", *owner("KEYS", "{b}*"))


def keys_in_the_slots_of_other_shards_are_skipped():
    owner, other = start_shards((0, 8191), (8192, 16383))
    write(owner, "SET {b}balance 100", "SET {b}session 1")
    other("SET", "{a}own", 1)
    leave_keys_behind(owner, other)
    for options in [], ["--scan"]:
        assert "Copied keys=3 " in move("--one-shard", *options, other.url, node.url), "the slot is being imported"
        node("FLUSHALL")
    write(other, "ASKING", f"PEXPIREAT {{b}}balance {FAR_MS}")
    other("CLUSTER", "SETSLOT", SLOT_OF_B, "STABLE")
    write(owner, "SET {b}balance 7", "DEL {b}session")
    live = {(0, "{a}own"): b"1", (0, "{b}balance"): b"7"}
    for options in [], ["--scan"]:
        assert f"Skipped keys=2 of 127.0.0.1:{other.port}" in move("--replace", *options, owner.url, node.url)
        assert values(node) == live and " differences=0 " in move("--compare", *options, owner.url, node.url)
    assert "Copied keys=1 " in move("--replace", "--one-shard", other.url, node.url) and values(node) == live
    node("FLUSHALL")

    mover = start_following(owner)
    write(other, "CONFIG SET maxmemory-policy volatile-ttl maxmemory 1")  # its stream has a DEL, as after an expiry
    wait_for("the stale key to go", lambda: other("DBSIZE") == 2)
    write(other, "CONFIG SET maxmemory 0")
    move("--switch", owner.url, node.url)
    assert "Skipped commands=1," in await_end(mover, 0) and values(node) == live


def one_shard_is_followed_until_its_slots_change():
    first, second, replica = start_shards((0, 8191), (8192, 16383), None)
    first("SET", "{b}key", 1)
    write(first, "ACL SETUSER blind on >secret +psync +replconf +info")
    wait_for("the replica's key", lambda: replica("DBSIZE") == 1)
    for source in replica.url, as_user(first, "blind"):
        assert "Copied keys=1 " in move("--one-shard", source, node.url) and node("FLUSHALL")

    mover = start_following(replica, "--one-shard")
    for shard in second, first:
        shard("CLUSTER", "SETSLOT", 1, "NODE", second("CLUSTER", "MYID"))
    second("CLUSTER", "BUMPEPOCH")
    assert "have moved since" in await_end(mover, 1)
    assert "have moved since" in move("--follow", "--one-shard", replica.url, node.url, status=1)
    node("FLUSHALL")

    mover = start_following(second, "--one-shard")
    mover.kill()
    mover.wait()
    node("SET", BOOKMARK, node("GET", BOOKMARK).partition(b"@")[0])  # as 1.3 writes it
    leave_keys_behind(first, second)
    second("CLUSTER", "SETSLOT", SLOT_OF_B, "STABLE")
    assert "is migrating slots" in move("--follow", "--one-shard", second.url, node.url, status=1)


def a_replica_is_no_source_for_the_keys_that_its_primary_is_importing():
    other, owner, replica = start_shards((8192, 16383), (0, 8191), None)
    owner("SET", "{b}key", 1)
    leave_keys_behind(owner, other)
    wait_for("the replica's key", lambda: replica("DBSIZE") == 1)
    assert "its primary may be importing" in move("--one-shard", replica.url, node.url, status=1)
    other("CLUSTER", "SETSLOT", SLOT_OF_B, "STABLE")
    assert "Skipped keys=1 " in move("--one-shard", replica.url, node.url) and node("DBSIZE") == 0

    mover = start_following(replica, "--one-shard")
    other("CLUSTER", "SETSLOT", SLOT_OF_B, "IMPORTING", owner("CLUSTER", "MYID"))
    write(other, "ASKING", "SET {b}new 1")
    assert "is migrating slots" in await_end(mover, 1)


def one_shard_is_followed_although_another_is_forgotten_and_the_password_changes():
    first, second = start_shards((0, 8191), (8192, 16383))
    write(first, "CONFIG SET cluster-require-full-coverage no")
    mover = start_following(first, "--one-shard")
    for change in f"CLUSTER FORGET {second('CLUSTER', 'MYID').decode()}", "ACL SETUSER default >new":
        write(first, change)
        asked = int(info(first, "total_connections_received"))
        wait_for("two checks", lambda asked=asked: int(info(first, "total_connections_received")) > asked + 1)
        count = b"%d" % first("INCR", "{b}count")
        wait_for("the write", lambda count=count: node("GET", "{b}count") == count)
    assert mover.poll() is None
    mover.kill()


# ---- Odd sources ----

def a_database_with_keys_that_cannot_be_selected_is_an_error():
    answers = {b"INFO": bulk(b"# Keyspace\r\ndb0:keys=1\r\ndb3:keys=5\r\n"), b"DBSIZE": b":1\r\n", b"PTTL": b":-1\r\n",
               b"GET": bulk(b"1"), b"SELECT": b"-ERR not here\x1b[2J\r\n"}
    cursor = b"7" * 60

    def answer(words):
        if words[0] == b"SCAN":
            return {b"0": b"*2\r\n" + bulk(cursor) + b"*0\r\n", cursor: b"*2\r\n" + bulk(b"0") + b"*1\r\n" + bulk(b"a")
                    }[words[1]]
        return answers.get(words[0], b"-ERR unknown command\r\n")

    proxy = imitate(answer)
    said = move(proxy, node.url, status=1)
    assert "access to database 3" in said and "ERR not here\\x1b[2J" in said and node("DBSIZE") == 0, said
    said = move("--incomplete", proxy, node.url)
    assert "The keys of database 3 are not copied" in said and "\x1b" not in said and node("GET", "a") == b"1", said


def imitate_primary(*lines):
    """Starts an empty primary that then sends these commands."""
    stream = commands(*lines, "SELECT 0", "SET last 1")

    def answer(words):
        if words[0] == b"PSYNC":
            return b"+FULLRESYNC %s 0\r\n$18\r\nREDIS0010\xff%s%s" % (b"a" * 40, bytes(8), stream)
        if words[0] in (b"INFO", b"ECHO"):
            return bulk(b"role:master\r\nmaster_repl_offset:%d\r\n" % len(stream))
        return b"" if words[:2] == [b"REPLCONF", b"ACK"] else b"+OK\r\n"

    return imitate(answer)


def unknown_forms_of_known_commands_stop_the_following():
    large = "x" * 300000
    node("SET", "dumped", 1)
    restore = [b"RESTORE", b"key", b"0", node("DUMP", "dumped"), b"NEW"]
    elsewhere = "MOVE key 0 REPLACE", "MOVE key 5 NEW", "SWAPDB 0 4 NEW", "COPY a b NEW 0", "SELECT 0 NEW"
    here = ("FLUSHALL NEW", f"PEXPIREAT key {FAR_MS} NEW", f"SET key {large} NEW", f"MSETEX 1 key {large} NEW",
            f"MSET key {large} NEW", restore)
    for lines in [*(["SELECT 4", line] for line in elsewhere), *([line] for line in here), ["SELECT 16", "EVAL x 0"]]:
        node("FLUSHALL")
        choice = "--leave-out" if lines[0] == "SELECT 16" else "--db=0"
        said = move("--follow", choice, imitate_primary(*lines), node.url, status=1)
        assert "starts a new copy" in said and not node("EXISTS", "last"), (lines, said)

    node("FLUSHALL")
    mover = start_mover("--follow", "--db=0", "--leave-out", imitate_primary(
        "SELECT 4", "MOVE key 5 REPLACE", "SELECT 0", f"SET key {large} IFEQ pxat GET PXAT {FAR_MS}",
        "SET other 1", f"PEXPIREAT other {FAR_MS} NX"), node.url)
    wait_for("the last write", lambda: node("EXISTS", "last"))
    assert node("STRLEN", "key") == len(large) and node("PEXPIRETIME", "key") > FAR_MS < node("PEXPIRETIME", "other")
    mover.kill()


# ---- Copies that fail ----

def a_failed_copy_leaves_neither_truncated_nor_temporary_keys():
    origin, target = start_server("redis7"), start_server("redis7")
    for number in range(12):
        origin("RPUSH", f"list{number}", *["x" * 1000] * 300)
        origin("PEXPIREAT", f"list{number}", FAR_MS)
    write(target, "ACL SETUSER timeless on >secret ~* +@all -pexpireat")
    for limit, url in (0, as_user(target, "timeless")), (3500000, target.url):
        write(target, "CONFIG SET maxmemory 0", "FLUSHALL", *(f"RPUSH list{number} old" for number in range(12)))
        write(target, f"CONFIG SET maxmemory {limit}")
        assert "The copy is incomplete" in move("--replace", origin.url, url, status=1)
        states = [(target("LLEN", key), target("PEXPIRETIME", key)) for key in target("KEYS", "*")]
        assert len(states) == 12 and (1, -1) in states and {*states} <= {(1, -1), (300, FAR_MS)}, states

    def breaks(data):
        return b"PEXPIREAT" in data

    write(target, "CONFIG SET maxmemory 0", "FLUSHALL")
    origin("RPUSH", "list1", *["x" * 1000] * 3000)
    said = move("--match=list1", origin.url, start_balancer([target], breaks), status=1)
    assert "The copy is incomplete" in said and target("DBSIZE") == 0, said


def a_target_with_little_room_gets_one_large_key_at_a_time():
    origin = start_server("redis7")
    for number in range(20):
        origin("SET", number, random.Random(number).randbytes(200000))
    node("CONFIG", "SET", "cache-databases", "0=1mb")
    move("--allow-evictions", origin.url, node.url)
    kept = {number: value for number in range(20) if (value := node("GET", number))}
    assert kept and all(value == origin("GET", number) for number, value in kept.items())


# ---- Damaged files ----

def write_file(name, data):
    Path(FOLDER, name).write_bytes(data)
    return f"{FOLDER}/{name}"


def length(number):
    return b"\x81" + struct.pack(">Q", number)


def compressed(repeats):
    """Returns an RDB string of 1 + 264 * repeats bytes."""
    packed = b"\x00a" + b"\xe0\xff\x00" * repeats
    return b"\xc3" + length(len(packed)) + length(1 + 264 * repeats) + packed


def rdb_file(*records):
    return write_file("odd.rdb", b"REDIS0010\xfe\x00" + b"".join(records) + b"\x00\x04last\x011\xff" + bytes(8))


def oversized_elements_and_names_are_found_before_the_copy():
    huge = compressed(2100000)
    source = rdb_file(b"\xfa\x01a" + huge, b"\x01\x04jobs\x02\x01a" + huge)
    said = move(source, node.url, status=1)
    assert 'an oversized list (a compressed string claims 554400001 bytes' in said and 'key="jobs"' in said, said
    for option, left_out in ("--leave-out", 1), ("--exclude=jobs", 0):
        assert f"keys=1 kept=0 expired=0 left_out={left_out} " in move(option, source, node.url)
        assert node("KEYS", "*") == [b"last"] and node("FLUSHALL")
    assert "more than 512 MiB" in move(rdb_file(b"\x00" + huge + b"\x011"), node.url, status=1)

    source = rdb_file(b"\x00\x05first\x011", b"\x00" + compressed(260000) + b"\x011")
    assert "a string with a name of about" in move(source, node.url, status=1) and node("DBSIZE") == 0
    assert "keys=2 kept=0 expired=0 left_out=1 " in move("--leave-out", source, node.url)


def a_name_that_occurs_twice_gets_one_whole_value():
    def list_of(letter):
        return b"\x01\x05twice" + length(300) + (length(1000) + letter * 1000) * 300

    move(rdb_file(list_of(b"a"), list_of(b"b"), list_of(b"c")), node.url)
    assert node("LRANGE", "twice", 0, -1) == [b"c" * 1000] * 300 and node("DBSIZE") == 2


def a_damaged_append_only_file_gets_one_escaped_line():
    source = write_file("odd.aof", commands("SET a 1", "MULTI", "MULTI", "EXEC"))
    assert "has a MULTI inside the transaction at byte 27" in move(source, node.url, status=1)
    write_file("odd.aof", b"*2\r\n" + bulk(b"\x1b[2J\n\xc2\x9bCopied") + bulk(b"key"))
    said = move(source, f"{FOLDER}/out.rdb", status=1)
    assert "\\x1b[2J\\x0a\\xc2\\x9bCopied" in said and said.count("\n") == 1, said


if __name__ == "__main__":
    main(globals())
