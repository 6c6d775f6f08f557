"""takeover.py TEST - tests of a lone node in the folder of a Redis, for others/redis_server_test.c. It is called as
lone.py is."""
import fcntl
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from lib.daemon import (CLIENTS, MAILRAFTD, MOVER, REDIS_7, client, listens, main, meaning, port_of, refused,
                        run, start, start_redis, stop, stop_redis, with_port)
from lib.manual import block
from processes import WAIT_S, end, spawn, wait_for

NEWER_SERVERS = str(CLIENTS / "redis/bin/redis-server"), str(CLIENTS / "valkey/bin/valkey-server")
LOADING = b"-LOADING Redis is loading the dataset in memory\r\n"


# ---- Tools ----

def said() -> str:
    return Path("out").read_text()


def write_dump(name: str, owner: str, records: bytes = b"") -> None:
    """Writes a dump whose key `owner` has this value."""
    Path(name).write_bytes(b"REDIS0010" + records + b"\0\5owner%c%b\xff" % (len(owner), owner.encode()) + bytes(8))


def write_append_file(name: str, owner: str) -> None:
    Path(name).write_text(f"*3\r\n$3\r\nSET\r\n$5\r\nowner\r\n${len(owner)}\r\n{owner}\r\n", newline="")


def owner_with(*arguments: str) -> str | None:
    """Starts and stops a node, and returns its key `owner`."""
    node = start(*arguments)
    owner = client().get("owner")
    stop(node)
    return owner


def files_of_redis() -> dict[Path, bytes]:
    paths = [*Path().glob("*.rdb"), *Path().glob("*.aof"), *Path().glob("appendonlydir/*")]
    return {path: path.read_bytes() for path in paths}


def launch(*arguments: str) -> subprocess.Popen[bytes]:
    """Starts a node, and waits only for its port."""
    node = spawn(MAILRAFTD, *arguments, log="out")
    wait_for("the port", lambda: listens("127.0.0.1") or node.poll() is not None)
    return node


def connect() -> Callable[[str], bytes]:
    """Returns a function that sends commands over one connection, and returns the first line of an answer."""
    connection = socket.create_connection(("127.0.0.1", port_of(6379)), WAIT_S).makefile("rwb", 0)
    return lambda lines: (connection.write(lines.encode() + b"\r\n" * bool(lines)), connection.readline())[1]


def assert_redis_refuses(program: str, *flags: str) -> None:
    result = subprocess.run([program, *with_port(flags)], capture_output=True, text=True, timeout=WAIT_S)
    assert result.returncode != 0 and "mailraft-has-the-data" in result.stdout, result


def movers() -> list[int]:
    names = subprocess.run(["pgrep", "-x", "mailraft-move"], capture_output=True, text=True).stdout
    return [int(pid) for pid in names.split()]


# ---- What is taken over ----

# test as ALSO_SANITIZED: NEEDS("namespaces")
def a_dump_is_taken_over_whole_or_not_at_all() -> None:
    server = start_redis("--enable-debug-command", "yes")
    client().execute_command("DEBUG POPULATE 5000 key 300")
    client(db=3).set("fleeting", "value", ex=100000)
    client().save()
    refused(1, "the Redis server that uses it may still be running")
    stop_redis(server)
    dump = Path("dump.rdb").read_bytes()

    Path("dump.rdb").write_bytes(dump[:-100])
    refused(3, "dump.rdb was not imported")
    Path("dump.rdb").write_bytes(dump)
    refused(3, "raise maxmemory", "--maxmemory", "1mb")
    Path("dump.rdb").rename("old.rdb")
    refused(3, "add --dbfilename 'old.rdb'")
    assert not Path("mailraft-data.import").exists()
    Path("small").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "none", "small"], check=True)
    refused(4, "the disk is full", "--dir", "small", "--dbfilename", os.path.abspath("old.rdb"))
    subprocess.run(["umount", "small"], check=True)

    node = subprocess.Popen([MAILRAFTD, "--dbfilename", "old.rdb"])
    wait_for("the import", lambda: list(Path().glob("mailraft-data*/identity")))
    end(node)
    node = start("--dbfilename", "old.rdb", "--requirepass", "sesame", "--maxclients", "1")
    only = client(password="sesame")
    assert only.dbsize() == 5000 and only.delete("key:1") and Path("old.rdb").read_bytes() == dump
    assert only.execute_command("SELECT 3") and 0 < only.ttl("fleeting") <= 100000
    assert Path("mailraft-data/identity").exists(), "the starts that have failed claim nothing"
    stop(node)

    node = start("--dbfilename", "old.rdb")
    assert client().dbsize() == 4999 and "warning" not in said() and Path("old.rdb.kept-1").read_bytes() == dump
    stop(node)
    Path("old.rdb").write_bytes(dump)
    assert "old.rdb is not the dump that this node" in run("--dbfilename", "old.rdb").stderr


# test: IS_SLOW
def small_sorted_sets_that_take_half_of_the_limit_in_redis_are_taken_over() -> None:
    server, source = start_redis(), client()
    while source.info()["used_memory"] < 6.2 * 2 ** 20:
        first, pipeline = source.dbsize(), source.pipeline(transaction=False)
        for key in range(first, first + 100):
            pipeline.zadd(f"ranking:{key}", {str(member): member for member in range(100)})
        pipeline.execute()
    count = source.dbsize()
    source.save()
    stop_redis(server)
    node = start("--maxmemory", "12mb")
    assert client().dbsize() == count and client().zscore("ranking:0", "99") == 99
    stop(node)


def take_over_append_only_data(program: str, *names: str) -> None:
    flags = ["--dir", tempfile.mkdtemp(dir="."), *names]
    server = start_redis(*flags, "--appendonly", "yes", "--appendfsync", "always", program=program)
    assert client().set("in", "the base") and client().bgrewriteaof()
    wait_for("the rewrite", lambda: client().info()["aof_rewrite_in_progress"] == 0)
    assert client().save() and client(db=2).set("owner", "only in the append-only file", ex=100000)
    end(server)
    folder = Path(flags[1])
    before = {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    refused(3, "add --appendonly yes", *flags)
    refused(3, "add --appendonly yes", *flags[:2])
    for _ in range(2):
        node = start(*flags, "--appendonly", "yes", "--save", "", TMPDIR="/missing")
        assert client().get("in") == "the base" and 0 < client(db=2).ttl("owner") <= 100000
        assert "warning" not in said()
        stop(node)
        assert_redis_refuses(program, *flags, "--appendonly", "yes")
    end(start_redis(*flags, "--appendonly", "no", program=program))
    subprocess.run(["sh", "-ec", block("redis-server.md", "| xargs -r rm")], check=True, cwd=folder)
    assert all(path.read_bytes() == content for path, content in before.items())
    server = start_redis(*flags, "--appendonly", "yes", program=program)
    assert client(db=2).exists("owner")
    end(server)


# test: NEEDS("namespaces")
def append_only_data_is_taken_over_if_the_node_is_told_so() -> None:
    take_over_append_only_data(REDIS_7)
    take_over_append_only_data(REDIS_7, "--appenddirname", "aof", "--appendfilename", "my queue.log")

    write_dump("dump.rdb", "the dump")
    assert owner_with("--appendonly", "yes", "--save", "") == "the dump"
    assert_redis_refuses(REDIS_7, "--appendonly", "yes")
    shutil.rmtree("appendonlydir")
    write_append_file("appendonly.aof", "Redis 6")
    assert "appendonly.aof is not the append-only data" in run("--appendonly", "yes").stderr
    assert owner_with("--save", "") == "the dump" and "aof has changed since" in said()
    shutil.rmtree("mailraft-data")
    Path("appendonlydir").mkdir()
    write_append_file("appendonlydir/appendonly.aof.1.incr.aof", "a part without its manifest")
    refused(3, "appendonly.aof.manifest: No such file", "--appendonly", "yes")
    Path("appendonlydir/appendonly.aof.1.incr.aof").unlink()
    assert owner_with("--appendonly", "yes", "--save", "") == "Redis 6"
    assert_redis_refuses(REDIS_7, "--appendonly", "yes")
    shutil.rmtree("mailraft-data")
    refused(3, "Return to the original files", "--appendonly", "yes")
    subprocess.run(["sh", "-ec", block("redis-server.md", "| xargs -r rm")], check=True)
    assert owner_with("--appendonly", "yes") == "Redis 6"


def a_redis_that_still_runs_keeps_its_files() -> None:
    server = start_redis("--appendonly", "yes", "--appendfsync", "always")
    assert client().set("owner", "Redis")
    before = files_of_redis()
    stop(start("--appendonly", "yes", "--save", "", "--port", str(port_of(7000))))
    assert files_of_redis() == before and "manifest, so a backup" in said()
    end(server)


# test as WITH_NEWER_SERVERS
def the_append_only_data_of_newer_servers_is_taken_over() -> None:
    for program in NEWER_SERVERS:
        take_over_append_only_data(program)


# test: NEEDS("namespaces")
def each_option_in_an_advice_is_one_of_mailraftd_and_helps() -> None:
    def advice(*arguments: str) -> set[str]:
        result = run(*arguments)
        assert result.returncode == 3, result
        return set(re.findall(r"--[a-z-]+", result.stderr))

    write_dump("dump.rdb", "the dump", b"\x07\x04json\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x05\x02{}\x00")
    assert advice() == {"--leave-out"}
    assert owner_with("--leave-out") == "the dump" and 'ReJSON-RL): db=0 key="json"' in said()
    shutil.rmtree("mailraft-data")

    write_dump("dump.rdb", "the dump")
    Path("queue.aof").write_bytes(b"*3\r\n$5\r\nARSET\r\n$1\r\na\r\n$1\r\n0\r\n"
                                  b"*3\r\n$6\r\nRENAME\r\n$1\r\na\r\n$1\r\nb\r\n")
    assert advice() == {"--appendonly", "--appendfilename", "--appenddirname", "--dbfilename"}
    assert advice("--appendonly", "yes", "--appendfilename", "queue.aof") == set()
    assert advice("--appendfilename", "queue.aof") == {"--appendonly", "--appendfilename"}
    assert owner_with("--dbfilename", "dump.rdb") == "the dump"
    assert "does not import " + os.path.abspath("queue.aof") in said()


# test: NEEDS("namespaces")
def a_printed_config_takes_over_the_same_data() -> None:
    def run_with(config: dict[str, Any]) -> str | None:
        config["cluster"]["members"][0]["peer"] = "127.0.0.1:7101"
        Path("my.json").write_text(json.dumps(config))
        node = launch("my.json")
        wait_for("the data", lambda: node.poll() is not None or client().ping())
        owner = client().get("owner") if node.poll() is None else f"status {node.poll()}"
        node.terminate()
        node.wait()
        return owner

    early = meaning()
    early["data_dir"] += "/"
    Path("data.db").write_bytes(b"REDIS0010\xff" + bytes(8))
    assert run_with(early) is None and f"starts empty. It does not import {Path.cwd()}/data.db" in said()
    shutil.rmtree("mailraft-data")
    write_dump("dump.rdb", "the dump")
    write_append_file("appendonly.aof", "the append-only file")
    assert run_with(early) == "status 3" and "generate the config again" in said()
    assert "add --appendonly yes" in run("--print-config").stderr
    assert run_with(meaning()) == "status 3" and "add --appendonly yes" in said()
    config = meaning("--appendonly", "yes")
    assert not list(Path().glob("mailraft-data*")) and run_with(config) == "the append-only file"
    write_append_file("appendonly.aof", "a later Redis")
    assert run_with(config) == "the append-only file" and "appendonly.aof has changed since" in said()
    assert run_with(early) == "the append-only file" and "take_over" not in meaning()

    Path("shared").mkdir()
    shop, blog = (meaning("--dir", "shared", "--dbfilename", name) for name in ("shop.rdb", "blog.rdb"))
    write_dump("shared/shop.rdb", "shop")
    assert run_with(shop) == "shop" and run_with(blog) == "status 3" and "with dbfilename shop.rdb" in said()
    Path("full/lost+found").mkdir(parents=True)
    assert run_with(shop | {"data_dir": "full"}) == "status 3" and "Copied" not in said()
    Path("empty").mkdir()
    Path("link").symlink_to("empty")
    assert run_with(shop | {"data_dir": "link"}) == "shop" and Path("empty/identity").exists()


# ---- Several servers ----

# test as ALSO_SANITIZED: IS_SLOW
def servers_that_share_a_folder_get_their_own_keys() -> None:
    write_dump("shop.rdb", "shop")
    write_dump("blog.rdb", "blog")
    Path("appendonlydir").mkdir()
    write_append_file("appendonlydir/jobs.aof.1.incr.aof", "jobs")
    Path("appendonlydir/jobs.aof.manifest").write_text("file jobs.aof.1.incr.aof seq 1 type i\n")
    before = files_of_redis()
    servers = {"shop": [], "blog": [], "cache": [], "jobs": ["--appendonly", "yes", "--appendfilename", "jobs.aof"]}
    ports = dict(zip(servers, range(7000, 7004)))
    for round_ in range(2):
        nodes = [subprocess.Popen([MAILRAFTD, "--port", str(ports[name]), "--dbfilename", name + ".rdb", *more,
                                   "--save", ""])
                 for name, more in servers.items()]
        for name, port in ports.items():
            wait_for(name, client(port).ping)
            assert client(port).set("owner", name, get=True) == (None if (name, round_) == ("cache", 0) else name)
            assert client(port).incr("starts") == round_ + 1
        for node in nodes:
            node.terminate()
            assert node.wait(WAIT_S) == 0
    subprocess.run(["sh", "-ec", block("redis-server.md", "| xargs -r rm").replace("appendonly.aof", "jobs.aof")],
                   check=True)
    assert files_of_redis() == before
    assert owner_with() is None and "the node starts empty" in said()
    assert owner_with("--dbfilename", "./shop.rdb") == owner_with("--dbfilename", f"{Path.cwd()}/shop.rdb") == "shop"
    assert "set its own --appendfilename" in run("--dbfilename", "shop2.rdb", *servers["jobs"]).stderr
    assert owner_with("--dbfilename", "shop2.rdb", "--appendfilename", "jobs.aof") is None


def a_new_dbfilename_does_not_hide_append_only_data() -> None:
    def flags(name: str, port: int = 6379) -> list[str]:
        return ["--appendonly", "yes", "--dbfilename", name, "--port", str(port_of(port))]

    node = start(*flags("dump.rdb"))
    assert client().set("owner", "first")
    stop(start(*flags("second.rdb", 7000)))  # the first is in use, so this is another server
    stop(node)
    assert owner_with(*flags("second.rdb")) is None and owner_with(*flags("dump.rdb")) == "first"
    shutil.rmtree("mailraft-data-second")
    result = run(*flags("shop.rdb"))
    assert result.returncode == 3 and "write shop.rdb on the first line of mailraft-data.owner" in result.stderr, result
    assert owner_with(*flags("blog.rdb"), "--appendfilename", "blog.aof") is None
    owner = Path("mailraft-data.owner")
    owner.write_text(owner.read_text().replace("dump.rdb", "shop.rdb", 1))
    assert owner_with(*flags("shop.rdb")) == "first"


# test: NEEDS("namespaces")
def new_servers_that_start_together_get_a_folder_each() -> None:
    nodes = [subprocess.Popen([MAILRAFTD, "--port", str(port), "--dbfilename", f"{port}.rdb"]) for port in (7000, 7001)]
    for port, node in enumerate(nodes, 7000):
        wait_for("the node", lambda: node.poll() is not None or client(port).ping())  # noqa: B023
        assert client(port).incr("starts") == 1
    assert Path("mailraft-data/identity").exists() and len(list(Path().glob("mailraft-data-700?/identity"))) == 1


# test: NEEDS("namespaces")
def a_folder_without_an_owner_belongs_to_the_next_node() -> None:
    write_dump("shop.rdb", "shop")
    node = start("--dbfilename", "shop.rdb")
    assert client().set("owner", "written later") and Path("mailraft-data/identity").exists()
    Path("mailraft-data.owner").unlink()
    assert "is in use" in run("--port", "7000", "--dbfilename", "blog.rdb").stderr
    stop(node)
    assert owner_with("--dbfilename", "shop.rdb") == "written later" and "warning" not in said()
    assert owner_with("--dbfilename", "blog.rdb") is None and "a different dbfilename" in said()
    for _ in range(2):  # the flag may be forgotten
        assert owner_with() is None and "a different dbfilename" in said()

    Path("mailraft-data.owner").unlink()
    assert owner_with("--dbfilename", "renamed.rdb") == "written later" and "is assumed to belong to" in said()
    write_append_file("other.aof", "a server with the same dbfilename")
    result = run("--dbfilename", "renamed.rdb", "--appendonly", "yes", "--appendfilename", "other.aof")
    assert result.returncode == 3 and "its own --dbfilename" in result.stderr, result


# ---- The start ----

# test as ALSO_SANITIZED: NEEDS("namespaces")
def a_takeover_answers_loading_and_can_be_stopped() -> None:
    def hold_a_takeover() -> tuple[subprocess.Popen[bytes], int]:
        """The mover waits at the pipe, for as long as nobody writes."""
        node = launch("--requirepass", "sesame", "--pidfile", "pid")
        wait_for("the mover", movers)
        return node, movers()[0]

    os.mkfifo("dump.rdb")
    for stopping, status in (signal.SIGTERM, 0), (signal.SIGINT, 0), (signal.SIGKILL, -signal.SIGKILL):
        node, mover = hold_a_takeover()
        assert Path("pid").read_text() == f"{node.pid}\n"
        node.send_signal(stopping)
        assert node.wait(WAIT_S) == status and not Path("mailraft-data").exists(), said()
        assert Path("mailraft-data.import").exists() == (status != 0)
        wait_for("the orphan", lambda: f"(mailraft-move) Z {os.getpid()} " in Path(f"/proc/{mover}/stat").read_text())
        assert os.waitpid(mover, 0)[1] == signal.SIGKILL
    os.remove("dump.rdb")

    write_dump("dump.rdb", "the dump")
    Path("mailraft-data.import").mkdir(exist_ok=True)
    lock = os.open("mailraft-data.import", os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)  # as another node does that takes over the same data
    node = launch("--requirepass", "sesame")
    ask = connect()
    assert ask("PING").startswith(b"-NOAUTH") and ask("AUTH sesame") == b"+OK\r\n" and ask("PING") == LOADING
    assert client(password="sesame").info("persistence")["loading"] == 1
    assert ask("CLIENT SETNAME mailraft-tool") == b"+OK\r\n"
    assert ask("GET owner") == b"-CLUSTERDOWN the data was not loaded within 5000 ms; not executed\r\n"
    assert client(password="sesame").role()[0] in ("master", b"master")
    assert "Still taking over" in said() and "Ready" not in said()
    assert ask("PING\r\nEXISTS owner") == LOADING
    os.close(lock)
    assert ask("") == b":1\r\n" and ask("PING") == b"+PONG\r\n"
    wait_for("the line", lambda: "Ready to accept connections" in said())
    assert "No leader answers" not in said() and not Path("mailraft-data.import").exists()
    stop(node)


# test: NEEDS("namespaces")
def data_that_changes_while_it_is_read_is_refused() -> None:
    Path("appendonlydir").mkdir()
    write_append_file("appendonlydir/appendonly.aof.2.incr.aof", "a Redis that runs")
    os.mkfifo("appendonlydir/base")  # the mover waits here
    Path("appendonlydir/appendonly.aof.manifest").write_text(
        "file base seq 1 type b\nfile appendonly.aof.2.incr.aof seq 2 type i\n")
    node = launch("--appendonly", "yes")
    with open("appendonlydir/base", "w"):
        write_append_file("appendonlydir/appendonly.aof.2.incr.aof", "a Redis that has written")
    assert node.wait(WAIT_S) == 3 and "changed while it was being imported" in said(), said()


# test: IS_SLOW
def a_restart_says_pong_only_when_it_serves() -> None:
    write_dump("dump.rdb", "the dump", b"".join(b"\0\x08%08d\1v" % number for number in range(200_000)))
    for _ in range(2):
        node = launch()
        ask = connect()
        while (answer := ask("PING")) != b"+PONG\r\n":
            assert answer == LOADING
        raft = client().info("raft")
        assert raft["raft_applied_index"] > 10 and client().dbsize() == 200_001, raft
        stop(node)


# ---- The way back ----

def go_back_to(program: str, dialect: str) -> None:
    export, swap = block("redis-server.md", "--for redis"), block("redis-server.md", "cp dump.rdb appendonly.aof")
    export = export.replace("--for redis", f"--for {dialect}").replace("mailraft-move", MOVER)
    entry = {"disputed": "v" * 16378}
    for setting in "yes", "no":
        flags = ["--dir", os.path.abspath(tempfile.mkdtemp(dir=".")), "--appendonly", setting]
        server = start_redis(*flags, program=program)
        assert client().set("owner", "Redis") and client().set("deleted", 1)
        stop_redis(server)
        node = start(*flags)
        assert client().set("owner", "mailraft") and client().delete("deleted") and client().xadd("stream", entry, "1")
        subprocess.run(["sh", "-ec", export + swap * (setting == "yes")], check=True, cwd=flags[1])
        assert node.wait(WAIT_S) == 0
        for _ in range(2):
            server = start_redis(*flags, program=program)
            assert client().mget("owner", "deleted") == ["mailraft", None]
            assert client().xrevrange("stream") == [("1-0", entry)]
            stop_redis(server)


# test: NEEDS("namespaces")
def the_manuals_way_back_gives_redis_the_latest_data() -> None:
    go_back_to(REDIS_7, "old-redis")


# test as WITH_NEWER_SERVERS
def the_way_back_works_with_newer_servers() -> None:
    for program, dialect in zip(NEWER_SERVERS, ("redis", "valkey"), strict=True):
        go_back_to(program, dialect)


main(globals())
