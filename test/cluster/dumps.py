"""dumps.py TEST - a lone node keeps its dump current, for others/redis_server_test.c. It is run as lone.py is."""
import json
import os
import re
import shlex
import shutil
import signal
import struct
import subprocess
import tempfile
import threading
import time
from pathlib import Path

from lib.daemon import (MAILRAFTD, REDIS_7, client, error_of, fails, main, port_of, refused, run, start, start_redis,
                        stop, stop_redis, with_port)
from lib.memory import MIB, bytes_of
from lib.tool import tool
from processes import WAIT_S, end, poll, spawn, wait_for

DUMP, TEMPORARY, RECORD = Path("dump.rdb"), Path("mailraft-data.dump.tmp"), Path("mailraft-data/dump")
USERS = b"REDIS0010\0\6orders\0011\xff" + bytes(8)


def said():
    return Path("out").read_text()


def info(name):
    return client().info("persistence")["rdb_" + name]


def restored(program=REDIS_7):
    """Returns the orders that a new server finds in a copy of the dump."""
    folder = tempfile.mkdtemp(dir=".")
    shutil.copy(DUMP, folder)
    server = spawn(program, "--port", str(port_of(7000)), "--dir", folder, log="restored")
    wait_for("the copy", client(7000).ping)
    orders = int(client(7000).get("orders"))
    end(server)
    return orders


def kept():
    return [path.read_bytes() for path in sorted(Path().glob("dump.rdb.kept-*"))]


def stop_without_dump(node):
    client().shutdown(nosave=True)
    assert node.wait(WAIT_S) == 0


def fill(megabytes, prefix="key"):
    for number in range(megabytes * 10):
        client().setrange(f"{prefix}:{number}", 100_000, "x")


def age(seconds):
    """Dates the dump of a stopped node back. The record changes last, or the dump would look like a restore."""
    written, then = DUMP.stat().st_mtime_ns // 10**9, int(time.time()) - seconds
    os.utime(DUMP, (then, then))
    RECORD.write_bytes(RECORD.read_bytes().replace(b" %d " % written, b" %d " % then))


def findings():
    return json.dumps(tool("doctor", status=None))


def assert_save_fails(words):
    before = client().lastsave()
    assert "the dump could not be written" in error_of(client(), "SAVE")
    assert info("last_bgsave_status") == "err" and not info("bgsave_in_progress") and client().lastsave() == before
    assert "Errors trying to SHUTDOWN" in error_of(client(), "SHUTDOWN", "SAVE")
    wait_for("the warning", lambda: words in said())
    assert client().incr("orders") and not TEMPORARY.exists()


# test as ALSO_SANITIZED: IS_SLOW
def a_backup_job_gets_current_data():
    DUMP.write_bytes(USERS)
    DUMP.chmod(0o640)
    os.utime(DUMP, (1e9, 1e9))
    node = start()
    fill(20)
    assert client().config_get("dir", "dbfilename") == {"dir": str(Path.cwd()), "dbfilename": "dump.rdb"}
    assert client().incrby("orders", 999) and client().execute_command("RAFT BACKUP")
    assert info("last_save_time") == 1e9 and info("changes_since_last_save") and DUMP.read_bytes() == USERS
    assert client().bgsave()
    wait_for("LASTSAVE", lambda: client().lastsave().timestamp() != 1e9)
    assert restored() == restored(MAILRAFTD) == 1000
    assert client().incr("orders") and client().bgsave()
    wait_for("the end", lambda: not info("bgsave_in_progress"))
    assert restored() == 1001 and info("last_bgsave_status") == "ok"
    assert client().incr("orders") and client().save() and restored() == 1002
    client().incr("orders")
    stop_redis(node)  # with SHUTDOWN SAVE
    assert restored() == 1003 and DUMP.stat().st_mode & 0o777 == 0o640 and "/dump.rdb.kept-1" in said()
    node = start()
    assert client().save() and kept() == [USERS] and "warning" not in said()
    DUMP.rename("backup")
    assert client().save() and DUMP.stat().st_mode & 0o777 == 0o640
    assert client().incr("orders")
    stop_without_dump(node)
    assert re.search(r"may lack the latest writes. It is \d+ seconds old level=warn", said())


# test as ALSO_SANITIZED: IS_SLOW
def a_stop_writes_the_dump_after_the_last_acknowledged_write():
    def write():
        user = client(single_connection_client=True)
        assert user.eval("for i = 1, 10000 do redis.call('SET', i, 'expires during the stop', 'PX', i) end return 1", 0)
        while not fails(lambda: acknowledged.append(user.incr("orders"))):
            pass

    def shut_down_and_save(node):
        client().shutdown(save=True)
        assert "Wrote the dump" in said().partition("Drained")[2], "the connection has closed too early"

    for how in stop, lambda node: client().shutdown(), shut_down_and_save:
        node, acknowledged, writer = start(), [], threading.Thread(target=write)
        writer.start()
        wait_for("writes", lambda: len(acknowledged) > 20)  # noqa: B023
        how(node)
        writer.join()
        assert node.wait(WAIT_S) == 0 and restored() == acknowledged[-1] and "level=warn" not in said()


# test: IS_SLOW
def a_stop_writes_no_dump_that_is_current_or_unwanted():
    def writes_dump(command, *flags, how=stop):
        node = start(*flags)
        client().execute_command(*shlex.split(command))
        how(node)
        return "Wrote the dump" in said()

    assert not writes_dump("INCR orders", "--save", "") and not DUMP.exists()
    assert writes_dump("INCR orders") and not writes_dump("GET orders") and not writes_dump("DEL missing")
    assert not writes_dump("INCR orders", "--shutdown-on-sigterm", "nosave", "now")
    assert not writes_dump("INCR orders", how=stop_without_dump) and restored() == 2
    assert writes_dump("GET orders", "--save", "", "--shutdown-on-sigterm", "save") and restored() == 4
    library = "#!lua name=shop\nredis.register_function('seven', function() return 7 end)"
    for change in ("EXPIRE orders 9999", f'FUNCTION LOAD "{library}"', "XADD s 1 f v", "XGROUP CREATE s g 0",
                   "XREADGROUP GROUP g c STREAMS s >", "XACK s g 1", "HSET h f v", "HEXPIRE h 9999 FIELDS 1 f",
                   "MOVE h 1", "FUNCTION FLUSH", "FLUSHALL"):
        assert writes_dump(change), change
    assert writes_dump("INCR orders")
    node = start()
    assert client().flushall() and tool("backup", "empty.backup")  # this takes a snapshot, but writes no dump
    stop_without_dump(node)
    assert writes_dump("PING")


# test: IS_SLOW
def a_stop_ends_although_its_dump_fails_or_is_interrupted():
    node = start()
    fill(60)
    assert client().set("orders", 1) and client().save()
    for orders, how in enumerate((signal.SIGTERM, signal.SIGKILL), 2):
        assert client().incr("orders") == orders
        node.terminate()
        poll(TEMPORARY.exists, WAIT_S, pause_s=0)
        end(node, how)
        assert restored() == 1
        node = start()
    assert client().incr("orders") == 4
    TEMPORARY.mkdir()
    stop(node)
    assert "Couldn't write the dump" in said() and restored() == 1


def a_replaced_dump_stops_the_start_and_an_unchanged_one_does_not():
    def assert_refused():
        result = run(*with_port(()))
        assert result.returncode == 3 and re.search("To load it, .* To keep the node's data", result.stderr), result

    def assert_starts(orders):
        node = start()
        assert client().get("orders") == orders and "has disappeared" not in said()
        stop_without_dump(node)

    DUMP.write_bytes(USERS)  # it has no checksum
    imported = DUMP.stat().st_mtime
    assert_starts("1")
    os.utime(DUMP, (1e9, 1e9))
    assert_starts("1")
    DUMP.write_bytes(USERS.replace(b"\0011", b"\0012"))
    os.utime(DUMP, (imported, imported))
    assert_refused()
    DUMP.write_bytes(USERS)
    node = start()
    assert client().set("orders", 5) and client().save() and kept() == [USERS]
    backup = DUMP.read_bytes()
    assert client().set("orders", 6)
    stop(node)

    shutil.copytree(".", "copy", symlinks=True, copy_function=shutil.copy)
    os.chdir("copy")
    assert_starts("6")
    DUMP.write_bytes(backup)
    assert_refused()
    DUMP.rename("away")
    stop_without_dump(start())
    assert "dump.rdb has disappeared" in said()
    assert_starts("6")
    os.rename("away", DUMP)
    os.rename("mailraft-data", "old")
    assert_starts("5")


def save_writes_a_dump_whatever_its_directive_says():
    start("--save", "60", "1", "--save", "")
    assert client().set("orders", 1) and client().save() and restored() == 1
    assert client().config_get("save") == {"save": ""} and client().config_set("save", "900 1")
    assert client().config_get("save") == {"save": "900 1"} and client().save() and restored() == 1
    assert DUMP.stat().st_mode & 0o777 == 0o600 and not kept()
    assert client().config_set("save", "") and client().incr("orders") and client().save() and restored() == 2
    for name, value in ("dir", "/tmp"), ("dbfilename", "other.rdb"):
        assert "immutable" in error_of(client(), "CONFIG", "SET", name, value)


def the_former_dump_stays_whole_for_a_bind_mount():
    node = start()
    assert client().mset({n: os.urandom(MIB) for n in range(7)}) and client().save()
    former, size = os.open(DUMP, os.O_PATH), DUMP.stat().st_size  # like a mount, this is no open file
    assert client().set("new", 1) and client().save()
    assert "dump.rdb (deleted)" not in subprocess.getoutput(f"ls -l /proc/{node.pid}/fd")
    assert os.fstat(former).st_size == size


def a_new_dump_has_the_readers_of_the_last_one_even_if_that_was_moved_away():
    def readers():
        return DUMP.stat().st_mode & 0o777, [os.getxattr(DUMP, name) for name in os.listxattr(DUMP) if "acl" in name]

    entries = (1, 6, -1), (2, 4, os.getuid()), (4, 0, -1), (16, 4, -1), (32, 0, -1)  # a named user, but not the group
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    DUMP.write_bytes(USERS)
    os.setxattr(DUMP, "system.posix_acl_access", acl)
    node = start()
    wait_for("a look at the dump", Path("mailraft-data/dump.rights").exists)
    for _ in range(2):
        DUMP.rename("away")
        assert client().save() and readers() == (0o640, [acl])
    os.removexattr(DUMP, "system.posix_acl_access")
    os.setxattr(".", "system.posix_acl_default", acl)
    DUMP.chmod(0o644)
    stop(node)
    DUMP.rename("away")
    node = start()
    assert client().save() and readers() == (0o644, [])
    Path("foreign").write_bytes(USERS)
    Path("foreign").chmod(0o666)
    os.rename("foreign", DUMP)
    assert client().save() and readers() == (0o644, [])
    stop(node)
    DUMP.rename("away")
    os.truncate("mailraft-data/dump.rights", 14)
    start()
    assert client().save() and readers()[0] == 0o600


# test: IS_SLOW
def large_keys_of_each_type_are_whole_in_the_dump():
    def contents(user):
        stream = user.xinfo_stream("stream")
        return (user.lrange("list", 0, -1), user.smembers("set"), user.hgetall("hash"), user.get("string"),
                user.zrange("zset", 0, -1, withscores=True), user.xrange("stream"), stream["last-generated-id"],
                user.xpending("stream", "group"), user.ttl("list") > 0, user.mget(*range(50)))

    start()
    user, names = client(), [f"{n:0100}" for n in range(7001)]
    user.pipeline(transaction=False).rpush("list", *names).sadd("set", *names).expire("list", 999).execute()
    assert user.hset("hash", mapping=dict(zip(names, names[::-1], strict=True))) and user.set("string", "".join(names))
    assert user.zadd("zset", {name: n % 9 for n, name in enumerate(names)}) and user.mset({n: n for n in range(50)})
    user.eval("for i = 1, #ARGV do redis.call('XADD', 'stream', i, 'f' .. i % 3, ARGV[i]) end", 0, *names)
    assert user.xgroup_create("stream", "group", "0") and user.xreadgroup("group", "me", {"stream": ">"}, 500)
    assert user.save()
    folder = tempfile.mkdtemp(dir=".")
    shutil.copy(DUMP, folder)
    server = spawn(REDIS_7, "--port", str(port_of(7000)), "--dir", folder, "--sanitize-dump-payload", "yes", log="copy")
    wait_for("the copy", client(7000).ping)
    assert contents(client(7000)) == contents(user)
    end(server)
    assert user.execute_command("HPEXPIREAT hash 9999999999050 FIELDS 1", names[0]) == [1]  # as after a restart
    assert user.execute_command("HEXPIRETIME hash FIELDS 1", names[0]) == [9999999999]
    assert user.execute_command("HEXPIREAT hash 9999999999 FIELDS 2", names[0], names[-1]) == [1, 1] and user.save()
    shutil.copy(DUMP, folder)
    spawn(MAILRAFTD, "--port", str(port_of(7000)), "--dir", folder, log="copy")
    wait_for("the copy", client(7000).dbsize)
    assert contents(client(7000)) == contents(user)
    assert client(7000).execute_command("HEXPIRETIME hash FIELDS 2", *names[-2:]) == [-1, 9999999999]


def a_library_may_follow_a_hash_whose_fields_expire():
    node = start()
    assert client().hset("hash", "field", 1) and client().execute_command("HEXPIRE hash 999 FIELDS 1 field")
    assert client().function_load("#!lua name=shop\nredis.register_function('seven', function() return 7 end)")
    stop_redis(node)
    shutil.rmtree("mailraft-data")
    start()
    assert client().fcall("seven", 0) == 7


def a_dump_is_renewed_after_an_hour():
    node = start()
    assert client().set("orders", 1) and client().save() and client().incr("orders")
    stop_without_dump(node)
    age(3597)
    due = DUMP.stat().st_mtime + 3600
    node = start()
    wait_for("the renewal", lambda: "Wrote the dump" in said())
    assert time.time() >= due and restored() == 2 and not kept()
    stop(node)
    age(7200)
    node = start("--save", "")
    DUMP.chmod(0o644)  # the new rights show that the node has looked at the dump
    wait_for("a look", lambda: Path("mailraft-data/dump.rights").read_bytes()[8:12] == struct.pack("<I", 0o100644))
    assert info("saves") == 0


def no_dump_of_the_user_is_lost():
    node = start()
    assert client().set("orders", 1) and client().save()
    backup = DUMP.read_bytes()
    assert client().incr("orders") and client().save()
    Path("dump.rdb.kept-1").write_bytes(b"taken")
    DUMP.write_bytes(backup)
    assert client().save() and kept() == [b"taken", backup] and restored() == 2
    DUMP.write_bytes(USERS)
    stop(node)
    start()
    assert kept() == [b"taken", backup, USERS] and restored() == 2 and "warn" not in said()


def a_dump_that_fails_is_reported_until_one_succeeds():
    node = start()
    TEMPORARY.mkdir()
    assert "the dump could not be written" in error_of(client(), "SAVE")
    assert "The node cannot update its RDB dump file" in findings() and tool("backup", "file.backup")
    TEMPORARY.rmdir()
    assert client().save() and info("last_bgsave_status") == "ok"
    TEMPORARY.mkdir()
    client().shutdown(save=True, force=True)
    assert node.wait(WAIT_S) == 0


# test: NEEDS("namespaces")
def only_a_regular_file_in_dir_is_written():
    Path("other").mkdir()
    Path("other/a.rdb").write_bytes(USERS)
    Path("link.rdb").symlink_to("other/a.rdb")
    Path("mounted.rdb").touch()
    subprocess.run(["mount", "--bind", "other/a.rdb", "mounted.rdb"], check=True)
    for name, words in ("link.rdb", "not a regular"), ("other/a.rdb", "not a regular"), ("mounted.rdb", "second name"):
        node = start("--dbfilename", name)
        assert_save_fails(words)
        stop(node)
    subprocess.run(["umount", "mounted.rdb"], check=True)
    for name in "missing/a.rdb", "other/missing.rdb":
        node = start("--dbfilename", name)
        assert_save_fails("not a regular")
        stop(node)
    node = start("--dbfilename", "own.rdb")
    assert client().save() and info("last_bgsave_status") == "ok" and info("last_save_time")
    stop(node)
    assert Path("link.rdb").is_symlink() and Path("link.rdb").read_bytes() == USERS
    assert os.listdir("other") == ["a.rdb"] and Path("own.rdb").exists() and not DUMP.exists()


def holds_deleted_snapshot(node):
    return any(".snap (deleted)" in os.path.realpath(link) for link in Path(f"/proc/{node.pid}/fd").iterdir())


# test: IS_SLOW
def a_snapshot_that_a_job_has_mounted_after_save_stays_whole():
    """Like a bind mount, a descriptor with O_PATH does not show that anybody still wants the file."""
    node = start("--history-ms", "0")
    assert client().set("large", os.urandom(3 * MIB)) and client().set("other", os.urandom(3 * MIB)) and client().save()
    snapshot, = Path("mailraft-data/snapshot").glob("*.snap")
    size, mount = snapshot.stat().st_size, os.open(snapshot, os.O_PATH)
    assert client().incr("orders") and client().save()
    wait_for("the snapshot's removal", lambda: os.fstat(mount).st_nlink == 0 and not holds_deleted_snapshot(node))
    assert os.fstat(mount).st_size == size > 6 * MIB


def pause_within_a_dump(node):
    assert client().incr("orders") and client().bgsave()
    while not TEMPORARY.exists() and info("bgsave_in_progress"):
        pass
    node.send_signal(signal.SIGSTOP)
    os.waitpid(node.pid, os.WUNTRACED)
    return TEMPORARY.exists() or node.send_signal(signal.SIGCONT)


# test: IS_SLOW
def a_kill_within_a_dump_leaves_the_one_before():
    node = start()
    fill(40)
    assert client().set("orders", 1) and client().save()
    wait_for("a pause within the dump", lambda: pause_within_a_dump(node))
    end(node)
    node = start()
    assert restored() == int(client().get("orders")) - 1
    wait_for("the removal", lambda: not TEMPORARY.exists())
    end(node)
    RECORD.rename("mailraft-data/dump.new")  # as after a crash between the two renames
    node = start()
    assert client().save() and not kept() and "warning" not in said() and client().bgsave()
    stop(node)
    assert not TEMPORARY.exists()


# test: IS_SLOW
def a_dump_leaves_the_disk_to_the_log():
    Path("small").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "none", "small"], check=True)
    os.chdir("small")
    node = start()
    fill(10)
    assert client().save() and client().incr("orders")
    before = DUMP.read_bytes()
    Path("ballast").write_bytes(bytes(shutil.disk_usage(".").free - 60 * MIB))
    assert_save_fails("must stay free for the log")
    assert DUMP.read_bytes() == before
    os.remove("ballast")
    assert client().save() and info("last_bgsave_status") == "ok" and DUMP.read_bytes() != before
    stop(node)
    os.chdir("..")
    subprocess.run(["umount", "small"], check=True)


# test: IS_SLOW
def a_full_node_writes_its_dump_even_of_one_long_queue():
    Path("group").mkdir()
    Path("group/memory").symlink_to(".")
    Path("group/memory.max").write_text(str(160 * MIB))
    subprocess.run(["mount", "--bind", "group", "/sys/fs/cgroup"], check=True)
    node, user = start("--maxmemory", "90mb"), client()
    user.set("orders", 1)
    assert any("no error" not in error_of(user, "SETRANGE", str(key), "50000", "x") for key in range(3000))
    assert user.save() and restored() == 1 and user.flushall()
    for _ in range(600):
        wait_for("free memory", lambda: user.rpush("queue", *["x" * 1000] * 100))
    assert user.set("orders", 2) and user.save() and restored() == 2 and user.flushall()
    fields = [f"{n:01000}" for n in range(100)]
    for batch in range(200):
        names = [f"{batch}{field}" for field in fields]
        wait_for("free memory", lambda names=names: user.hset("hash", mapping=dict.fromkeys(names, 1)) >= 0 and
                 user.execute_command("HEXPIRE hash 999 FIELDS 100", *names))
    assert_save_fails("too little free memory")
    assert bytes_of(node.pid, "VmHWM") < 160 * MIB


# test: NEEDS("namespaces")
def files_that_nobody_renews_are_named():
    flags = "--appendonly", "yes"
    server = start_redis(*flags)
    client().set("orders", 1)
    stop_redis(server)
    in_root = set(Path("/").glob("append*"))
    for _ in range(2):
        node = start(*flags)
        assert client().incr("orders") and client().save() and set(Path("/").glob("append*")) == in_root
        assert "warning" not in said() and "does not update" not in findings()
        stop(node)
    shutil.rmtree("mailraft-data")
    os.rename("appendonlydir/appendonly.aof.manifest.before-mailraft", "appendonlydir/appendonly.aof.manifest")
    refused(3, "which mailraft wrote", *flags)
    shutil.rmtree("appendonlydir")
    node = start(*flags)
    assert client().get("orders") == "3" and client().save() and "does not update" not in said() + findings()
    stop(node)

    config = json.loads(run("--print-config").stdout)
    for folder in "mailraft-data", "moved":
        os.rename("mailraft-data", folder)
        Path("1.json").write_text(json.dumps(config | {"data_dir": os.path.abspath(folder)}))
        node = spawn(MAILRAFTD, "1.json", log="out")
        wait_for("the node", client().dbsize)
        assert "dump.rdb, so a backup" in said() and "dump.rdb, so a backup" in findings()
        assert client().config_get("dir", "save") == {"save": ""}
        DUMP.rename("away")
        wait_for("a content doctor", lambda: "does not update" not in findings())
        os.rename("away", DUMP)
        stop(node)


main(globals())
