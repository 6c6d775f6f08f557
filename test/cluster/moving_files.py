"""moving_files.py - tests of the mover's files, formats and choices. It is called as moving.py is."""
import gzip
import os
import socket
import subprocess
from pathlib import Path

from lib.manual import command
from lib.mover import (FAR_MS, FOLDER, NODE, SPARE, WAIT_S, Server, assert_holds, await_end, commands, draw, fill,
                       library, main, move, node, picture, start_following, start_mover, start_server, wait_for)
from processes import MORTAL

KINDS = ("redis7", "redis8", "valkey9")
DISPUTED = 16378  # with its tag, such a value has 2^14 - 1 bytes in a listpack


def write(name: str, data: bytes) -> str:
    Path(FOLDER, name).write_bytes(data)
    return f"{FOLDER}/{name}"


def saved(server: Server) -> bytes:
    server("SAVE")
    return Path(FOLDER, f"{server.port}.rdb").read_bytes()


def pipe(data: bytes, *arguments: str, status: int = 0) -> str:
    result = subprocess.run([*MORTAL, os.environ["MAILRAFT_MOVE"], *arguments], input=data, stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT)
    assert result.returncode == status, result.stdout
    return result.stdout.decode()


def checksum(data: bytes) -> bytes:
    table, rest = list(range(256)), 0
    for _ in range(8):
        table = [each >> 1 ^ (each & 1) * 0x95ac9329ac4bc9b5 for each in table]
    for byte in data:
        rest = rest >> 8 ^ table[(rest ^ byte) & 0xff]
    return rest.to_bytes(8, "little")


# ---- Choices and users ----

def several_patterns_and_new_numbers_choose_the_keys() -> None:
    origin = start_server("redis7", "--databases", "21")
    for database in (0, 1, 20):
        origin("SELECT", database)
        origin("MSET", "a:1", database, "a:old", database, "b:1", database, "c:1", database)
    options = ["--match", "a:*", "--match", "b:*", "--exclude", "*:old", "--db", "20:0", "--db", "0:1"]
    expected = {(0, b"a:1"): b"20", (0, b"b:1"): b"20", (1, b"a:1"): b"0", (1, b"b:1"): b"0"}
    for way in ([], ["--scan"]):
        move(*way, *options, origin.url, node.url)
        assert {key: value[0] for key, value in picture(node).items()} == expected
        assert "keys=4 differences=0 " in move("--compare", *way, *options, origin.url, node.url)
        node("FLUSHALL")
    mover = start_following(origin, *options)
    origin("MSET", "a:2", 2, "b:2", 3)
    origin("SET", "b:old", 4)
    origin("MOVE", "a:2", 0)
    origin("COPY", "b:2", "b:3", "DB", 0)
    move("--switch", *options, origin.url, node.url)
    await_end(mover, 0)
    expected |= {(1, b"a:2"): b"2", (0, b"b:2"): b"3", (1, b"b:3"): b"3"}
    assert {key: value[0] for key, value in picture(node).items()} == expected
    assert "cannot merge" in move("--db", "1:0", "--db", "0", origin.url, node.url, status=2)
    assert "--db needs" in move("--db", "1:16", origin.url, node.url, status=2)


def no_password_is_shown() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(WAIT_S)
        place = f"app:sesame@127.0.0.1:{silent.getsockname()[1]}"
        mover = start_mover(f"redis://{place}", node.url)
        with silent.accept()[0]:
            line = Path(f"/proc/{mover.pid}/cmdline").read_bytes()
            mover.kill()
    assert b"redis://app:" in line and b"sesame" not in line, line
    for mistake in (place, f"redis:/{place}", f"redis//{place}", f"http://{place}", f"redis://{place}/0",
                    "sesame@127.0.0.1:1", "127.0.0.1:1,password=sesame"):
        assert "sesame" not in move(mistake, node.url, status=2) + move(node.url, mistake, status=2)
    for mistake in (["--source-password", "sesame", node.url], ["sesame@127.0.0.1"]):
        assert "sesame" not in move(*mistake, FOLDER + "/out", status=2)
    for mistake in (["--config", f"redis://{place}"], ["--url", f"unix://{FOLDER}/none?password=sesame"]):
        result = subprocess.run([os.environ["MAILRAFT_TOOL"], "status", "--json", *mistake], capture_output=True)
        assert result.returncode != 0 and b"sesame" not in result.stdout + result.stderr, result
    echoing = start_server("redis7", "--rename-command", "AUTH", "")
    said = move(echoing.url.replace("//", "//app:sesame@"), node.url, status=1)
    assert "rejected the login: ERR unknown command" in said and "sesame" not in said, said


def a_user_with_a_prefix_fills_a_target() -> None:
    origin, other = start_server("redis7"), start_server("redis7")
    fill(origin, [1000])
    data = picture(origin)
    rights = command("moving-data.md", "ACL SETUSER mover ").partition(" mover ")[2]
    for target in (node, other):
        target("ACL", "SETUSER", "mover", *rights.replace("shop:", "1000").split())
        url = target.url.replace("//", "//mover:secret@")
        move(origin.url, url)
        assert_holds(target, data)
        assert f"already has {len(data)} of the keys" in move(origin.url, url, status=1)
        move("--replace", origin.url, url)
        assert_holds(target, data)


def a_node_of_a_cluster_migrates_keys_to_us() -> None:
    origin = start_server("redis7", "--cluster-enabled", "yes", "--cluster-port", SPARE.pop(0))
    origin("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_for("the cluster", lambda: origin("RPUSH", "list", "a", "b"))
    origin("PEXPIRE", "list", 10 ** 9)
    assert origin("MIGRATE", "127.0.0.1", NODE, "list", 0, 1000 * WAIT_S) == b"OK"
    assert node("LRANGE", "list", 0, -1) == [b"a", b"b"] and node("PTTL", "list") > 10 ** 8


# ---- RDB files ----

def packed_and_piped_files_are_read_whole_or_refused() -> None:
    origin = start_server("redis7")
    fill(origin, [300])
    dump = saved(origin)
    packed = gzip.compress(dump[:999]) + gzip.compress(dump[999:])
    for data, reason in ((packed[:-1], "is truncated"), (packed + b"more", "decompress"), (b"", "ends too early"),
                         (b"y\n" * 9, "is not an RDB file"), (dump + commands("SET late 1"), "30 bytes after the end")):
        assert reason in pipe(data, "-", node.url, status=1) and node("DBSIZE") == 0
    move(write("dump.rdb.gz", packed), node.url)
    assert_holds(node, picture(origin))
    backup = subprocess.check_output([os.environ["MAILRAFT_TOOL"], "backup", "-", "--url", node.url])
    streamed = [subprocess.check_output(["redis-cli", "-p", each.port, "--rdb", "-"]) for each in (origin, node)]
    for data in (dump, packed, gzip.compress(backup), *streamed):
        assert " differences=0 " in pipe(data, "--compare", "-", node.url)
    assert "was not compared" in pipe(dump + b"\0", "--compare", "-", node.url, status=1)


def damaged_keys_are_named_and_passed_over() -> None:
    origin = start_server("redis7", "--rdbchecksum", "no", "--rdbcompression", "no")
    origin("HSET", "hash", "field", "HASH")
    origin("RPUSH", "list", *["x" * 100] * 3000, "LIST")  # a part of it reaches the target before the damage shows
    for name in ("broken", "miscounted", "whole"):
        for number in (1, 2, 3 + (name == "miscounted")):
            origin("XADD", name, f"1-{number}", "a", "LAST" if (name, number) == ("broken", 3) else "b")
        origin("XGROUP", "CREATE", name, "group", 0)
    dump = saved(origin)
    for good, bad in ((b"\x84HASH", b"\xbfHASH"), (b"\x84LIST", b"\xf9LIST"), (b"\x84LAST", b"\xf9LAST"),
                      (b"\xff\x03\x01\x04", b"\xff\x07\x01\x04")):
        assert dump.count(good) == 1
        dump = dump.replace(good, bad)
    module = b"\x07\x04json\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x05\x02{}\x00"
    tagged = b"\xf3\x01meta\x02\x05\x00" + b"\x00\x06tagged\x01v"
    path = write("damaged.rdb", dump[:-9] + module + tagged + dump[-9:])
    said = move(path, node.url, status=1)
    for what, name in (("damaged hash", "hash"), ("damaged list", "list"), ("damaged stream", "broken"),
                       ("ReJSON-RL", "json"), ("metadata", "tagged"), ("length is wrong", "miscounted")):
        assert any(what in line and f'key="{name}"' in line for line in said.splitlines()), said
    assert node("DBSIZE") == 0
    origin("DEL", "hash", "list", "broken")
    origin("SET", "tagged", "v")
    assert "keys=3 kept=0 expired=0 left_out=5 " in move("--leave-out", path, node.url)
    assert_holds(node, picture(origin))
    move("--leave-out", path, f"{FOLDER}/{SPARE[-1]}.rdb")
    assert_holds(start_server("redis7", "--sanitize-dump-payload", "yes"), picture(origin))


def a_newer_version_is_read_if_all_its_records_are_known() -> None:
    def dump(head: bytes, records: bytes) -> str:
        data = head + records + b"\x00\x03key\x01v\xff"
        return write("newer.rdb", data + checksum(data))

    field = b"\x16\x04hash\x01\x01f\x01v" + FAR_MS.to_bytes(8, "little")  # Redis has another meaning for this type
    for head, records in (b"REDIS0015", b""), (b"REDIS0099", b""), (b"VALKEY081", field):
        move("--replace", dump(head, records), node.url)
        assert node("GETDEL", "key") == b"v"
    assert node("HPEXPIRETIME", "hash", "FIELDS", 1, "f") == [FAR_MS] and node("DEL", "hash")
    said = move("--leave-out", dump(b"REDIS0015", b"\x1e\x01k"), node.url, status=1)
    assert "unknown type 30, because its server is newer" in said, said
    damaged = Path(dump(b"REDIS0015", b"")).read_bytes().replace(b"key", b"kez")
    assert "checksum is wrong" in move(write("newer.rdb", damaged), node.url, status=1) and node("DBSIZE") == 0

    payload = b"\x00\x01v\x0f\x00"
    restore = node.connection.pack_command("RESTORE", "key", 0, payload + checksum(payload))
    move(write("newer.aof", b"".join(restore)), node.url)
    assert node("GET", "key") == b"v"


def the_record_of_a_module_lacks_only_if_it_holds_something() -> None:
    def dump(fields: bytes) -> str:
        state = b"\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x11" + b"\x02\x02" + fields + b"\x00"
        return write("stack.rdb", b"REDIS0011" + state + b"\x00\x03key\x01v\xff" + bytes(8))

    for fields in b"", b"\x02\x00", b"\x01\x00\x05\x00\x04" + bytes(8):
        assert "keys=1 kept=0 expired=0 left_out=0 " in move("--replace", dump(fields), node.url)
    for fields in b"\x02\x01\x02\x00", b"\x05\x01a", b"\x03\x00\x00\x80\x3f":
        assert "the state of a module (ft_index0)" in move("--replace", dump(fields), node.url, status=1)


# test as WITH_PROGRAMS: 1, (void)0
def damaged_keys_of_a_cluster_and_of_a_followed_restore_are_noticed() -> None:
    shards = []
    for slots in ((0, 8191), (8192, 16383)):
        bus = SPARE.pop()
        shards.append(start_server("redis7", "--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-config-file",
                                   f"{bus}.conf", "--rdbcompression", "no"))
        shards[-1]("CLUSTER", "ADDSLOTSRANGE", *slots)
    first, second = shards  # they have the tags b and a
    first("CLUSTER", "MEET", "127.0.0.1", second.port, bus)
    wait_for("the Cluster", lambda: first("SET", "{b}whole", 1) and second("SET", "{a}whole", 2))
    first("RPUSH", "{b}list", *["x" * 100] * 20000, "LIST")
    damaged = first("DUMP", "{b}list").replace(b"\x84LIST", b"\xf9LIST")
    damaged = damaged[:-8] + checksum(damaged[:-8])
    first("RESTORE", "{b}list", 0, damaged, "REPLACE")
    mover = start_following(first, "--leave-out")
    assert sorted(node("KEYS", "{*")) == [b"{a}whole", b"{b}whole"]
    first("RESTORE", "{b}later", 0, damaged)
    wait_for("the record", lambda: b"{b}later" in node("GET", "mailraft-move:left-out"))
    said = move("--switch", "--leave-out", first.url, node.url)
    assert 'Left out: db=0 key="{b}list"' in said and 'Left out: db=0 key="{b}later"' in said, said
    assert "unknown tag" in await_end(mover, 0) and sorted(node("KEYS", "*")) == [b"{a}whole", b"{b}whole"]


# test as WITH_PROGRAMS: 1, need_servers()
def arrays_are_named_and_passed_over() -> None:
    origin = start_server("redis8")
    origin("ARSET", "sparse", 2 ** 40, "short", "a longer text" * 9, 7, -2.5, "")
    origin("ARINSERT", "inserted", "a", "b")
    origin("SET", "plain", 1)
    for way in ([], ["--scan"]):
        said = move(*way, origin.url, node.url, status=1)
        assert 'an array: db=0 key="sparse"' in said and 'an array: db=0 key="inserted"' in said, said
        assert "keys=1 kept=0 expired=0 left_out=2 " in move("--leave-out", *way, origin.url, node.url)
        assert node("GETDEL", "plain") == b"1"


def fill_borders(server: Server) -> None:
    """The sizes lie around the borders of lengths and tags, also with the 1 to 5 bytes of a tag."""
    sizes = [border + step for border in (64, 128, 254, 4096, 8192, 2 ** 14) for step in range(-7, 2)]
    numbers = [sign * 2 ** bits + step for bits in (7, 12, 15, 23, 31, 63) for sign in (1, -1) for step in (-1, 0, 1)]
    values = [draw.randbytes(size) for size in sizes + [2 ** 21 - 6]] + [b"%d" % number for number in numbers]
    for i, value in enumerate(values):
        server("XADD", f"stream{i}", "1-1", *([value, "v"] if i % 2 and len(value) < 2 ** 20 else []), "f", value)
        server("XADD", f"stream{i}", "2-1", "f", "after")
        if len(value) < 2 ** 20:
            server("SET", f"string{i}", value)
            server("RPUSH", f"list{i}", value, "after")
            server("SADD", f"set{i}", value, 1)
            server("HSET", f"hash{i}", value, value, "after", 1)
            server("ZADD", f"zset{i}", 1, value, 2, "after")
    server("XADD", "named", "1-1", "n" * DISPUTED, "v")


# test as WITH_PROGRAMS: 1, need_servers()
def values_at_every_border_of_size_travel_between_all_servers() -> None:
    packing = [word for name in ("hash", "zset") for word in (f"--{name}-max-listpack-value", "99999")]
    for kind, dialect in zip(KINDS, ("old-redis", "redis", "valkey")):
        origin = start_server(kind, *packing, "--list-max-listpack-size", "-5", "--sanitize-dump-payload", "yes")
        fill_borders(origin)
        data = picture(origin)
        move(origin.url, node.url)
        assert_holds(node, data)
        node("RESTORE", "named", 0, origin("DUMP", "named"), "REPLACE")
        origin("FLUSHALL")
        move(node.url, origin.url)
        assert_holds(origin, data)
        path = f"{FOLDER}/{SPARE[-1]}.rdb"
        assert "--for redis" in move(node.url, path, status=1) and not os.path.exists(path)
        move("--for", dialect, node.url, path)
        assert_holds(start_server(kind, "--sanitize-dump-payload", "yes"), data)
        node("FLUSHALL")


# ---- Append-only files ----

def replay_folder(kind: str, *options: str) -> None:
    folder = f"{FOLDER}/{SPARE[-1]}-aof"
    origin = start_server(kind, "--appendonly", "yes", "--appendfsync", "no", "--aof-timestamp-enabled", "yes",
                          "--appenddirname", os.path.basename(folder), "--appendfilename", "my data.aof",
                          "--enable-debug-command", "yes", *options)
    fill(origin, [7, 200])
    origin("FUNCTION", "LOAD", library("first", 1))
    if kind != "redis7":
        origin("HSETEX", "expiring", "PXAT", FAR_MS, "FIELDS", 2, "a", 1, "b", 2)
    origin("BGREWRITEAOF")
    wait_for("the rewrite", lambda: b"aof_rewrite_in_progress:0" in origin("INFO", "persistence"))
    fill(origin, [1, 30, 9])
    origin("FUNCTION", "LOAD", library("second", 2))
    origin("EVAL", "redis.call('SET', 'a', 1, 'EX', 99999); redis.call('INCRBYFLOAT', 'a', 0.5)", 0)
    if kind != "redis7":
        origin("HPEXPIREAT", "expiring", FAR_MS + 50000, "FIELDS", 1, "b")
    origin("DEBUG", "LOADAOF")  # a rewrite as commands loses the pending entries that were deleted
    move(folder, node.url)
    assert " differences=0 " in move("--compare", origin.url, node.url)
    assert " differences=0 " in move("--compare", folder, origin.url)
    for server in (origin, node):
        assert server("GETDEL", "a") == b"1.5"
    assert_holds(node, picture(origin))
    assert node("FCALL", "first_f", 0) == b"1" and node("FCALL", "second_f", 0) == b"2"
    for part in list(Path(folder).glob("*.2.*")):
        packed = Path(f"{part}.gz")
        packed.write_bytes(gzip.compress(part.read_bytes()))
        for path in (part, packed):
            assert "only one file of" in move(str(path), node.url, status=1)
        packed.unlink()
    next(Path(folder).glob("*.2.base.*")).unlink()
    assert "No such file" in move(folder, node.url, status=1)
    node("FLUSHALL")
    node("FUNCTION", "FLUSH")


def the_append_only_folder_of_redis_7_is_replayed() -> None:
    replay_folder("redis7")
    replay_folder("redis7", "--aof-use-rdb-preamble", "no")


# test as WITH_PROGRAMS: 1, need_servers()
def the_append_only_folders_of_newer_servers_are_replayed() -> None:
    for kind in KINDS[1:]:
        replay_folder(kind)
        replay_folder(kind, "--aof-use-rdb-preamble", "no")


def old_append_only_files_are_read_as_redis_loads_them() -> None:
    long_ago = b"\xfc" + (10 ** 12).to_bytes(8, "little")
    preamble = b"REDIS0009\xfa\x0caof-preamble\xc0\x01\xfe\x00" + long_ago + b"\x00\x04base\x011\xff" + bytes(8)
    whole = b"#TS:1\r\n" + commands("INCR base", f"PEXPIREAT base {FAR_MS}", "SET gone 1 PXAT 5", "APPEND gone 1",
                                    "SET saved 1 PXAT 5", "PERSIST saved", "SETEX relative 9999 1", "MULTI",
                                    "SELECT 2", "RPUSH list a", "EXEC")
    unfinished = commands("MULTI", "RPUSH list b", "EXEC")
    ends = [unfinished[:size] for size in (0, 1, 9, 15, 25, len(unfinished) - 14, len(unfinished) - 1)]
    for head, end in [(b"", b"")] + [(preamble, end) for end in ends]:
        said = move(write("old", head + whole + end), node.url)
        assert (f"last {len(end)} bytes are ignored" in said) == (end != b""), said
        assert 9000 < node("TTL", "relative") <= 10000 and node("DEL", "relative")
        assert_holds(node, {(0, b"base"): (b"2" if head else b"1", FAR_MS), (0, b"saved"): (b"1", 0),
                            (2, b"list"): ([b"a"], 0)})
        node("FLUSHALL")
    for end, reason in ((commands("JSON.SET doc . 1"), 'does not support this command: db=2 key="doc"'),
                        (commands("FT.CREATE index"), 'FT.CREATE on db=2'), (commands("EVAL x 0"), "EVAL"),
                        (commands("INCR list"), "WRONGTYPE"), (bytes(9), f"byte {len(whole)}"),
                        (commands("SELECT 16", "SET far 1"), 'above 15: db=16 key="far"')):
        assert reason in move(write("bad", whole + end), node.url, status=1) and node("DBSIZE") == 0
    write("first", whole + unfinished[:-1])
    manifest = write("cut.manifest", b"file first seq 1 type i\nfile old seq 2 type i\n")
    assert "an invalid command" in move(manifest, node.url, status=1)
    assert "not a valid manifest" in move(write("cut.manifest", b"file old seq 1\n"), node.url, status=1)


main(globals())
