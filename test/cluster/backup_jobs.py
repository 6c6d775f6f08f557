"""backup_jobs.py TEST - backup jobs and restores that were written for Redis, in the directory of a standalone node.

operators.py draws sequences of such steps. These tests cover what it cannot see. They are run as lone.py is."""
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

from lib.daemon import (MAILRAFTD, SOURCE, client, error_of, main, port_of, refused, run, start, start_redis, stop,
                        stop_redis, with_port)
from lib.manual import block, quoted
from processes import WAIT_S, end, poll, spawn, wait_for

APPEND_ONLY = "--appendonly", "yes"
DUMP, FOLDER = Path("dump.rdb"), Path("appendonlydir")
COPY = Path(quoted("redis-server.md", "appendonlydir/appendonly.aof.mailraft"))


def said():
    return Path("out").read_text()


def download(path=DUMP):
    subprocess.run(["redis-cli", "-h", "127.0.0.1", "-p", str(port_of(6379)), "--rdb", path], check=True,
                   capture_output=True, timeout=WAIT_S)


def rewrite(port=6379):
    """Returns the status of a BGREWRITEAOF."""
    assert client(port).bgrewriteaof()
    wait_for("the rewrite", lambda: not client(port).info("persistence")["aof_rewrite_in_progress"])
    return client(port).info("persistence")["aof_last_bgrewrite_status"]


def orders_with(*flags):
    node = start(*flags, "--save", "")
    orders = client().get("orders")
    stop(node)
    return orders


def assert_refused(words, *flags):
    result = run(*with_port(flags))
    assert result.returncode == 3 and re.search(words, result.stderr), result


def await_next_tick():
    """The times of files are coarse."""
    Path("before").touch()
    wait_for("a tick", lambda: Path("after").touch() or os.stat("after").st_ctime_ns > os.stat("before").st_ctime_ns)


def kept():
    return [path.name for path in Path().rglob("*.kept-*")]


# ---- redis-cli --rdb ----

# test as ALSO_SANITIZED: IS_SLOW
def a_download_is_the_nodes_own_only_if_it_appears_while_that_process_runs():
    for orders, how in (2, stop), (4, end):
        node = start("--save", "")
        assert client().incr("orders")
        download()
        download("backup")
        assert client().incr("orders") == orders
        how(node)
        assert orders_with() == str(orders)
    for how in stop, end:
        node = start("--save", "")
        assert client().incr("orders")
        download("backup")
        await_next_tick()
        assert client().incr("orders")
        how(node)
        await_next_tick()
        DUMP.rename("own")
        os.rename("backup", DUMP)
        subprocess.run(["chown", "-R", str(os.getuid()), "."], check=True)
        assert_refused("dump.rdb is not the dump that this node")
        os.rename("own", DUMP)
    start()
    with DUMP.open("wb") as file:  # redis-cli cannot cut the end mark off
        subprocess.run(["redis-cli", "-h", "127.0.0.1", "-p", str(port_of(6379)), "--rdb", "-"], stdout=file, check=True)
    assert client().save() and not kept()


def an_interrupted_download_does_not_stop_the_next_start():
    node = start()
    assert client().set("orders", 1)
    download()
    end(node)
    os.truncate(DUMP, DUMP.stat().st_size - 3)
    assert orders_with() == "1" and "dump.rdb has changed since" in said()


# ---- Copies of the directory, and dumps that are put in place ----

def a_copied_directory_keeps_no_second_dump():
    node = start(*APPEND_ONLY)
    assert client().set("orders", 1) and rewrite() == "ok"
    stop(node)
    shutil.copytree(".", "copy", symlinks=True, copy_function=shutil.copy)
    os.chdir("copy")
    os.utime(DUMP, (1e9, 1e9))
    node = start()
    assert client().incr("orders") == 2 and client().save()
    stop(node)
    assert not kept() and "warn" not in said()


def a_directory_that_was_copied_during_a_dump_starts():
    start(*APPEND_ONLY)
    assert client().set("orders", 1) and rewrite() == "ok"
    shutil.copytree(FOLDER, "copy/appendonlydir")
    assert client().incr("orders") and client().save()
    shutil.copytree(".", "copy", ignore=shutil.ignore_patterns("copy", "append*", "redis-server"), dirs_exist_ok=True)
    for _ in range(2):
        node = start(*APPEND_ONLY, "--dir", "copy", "--save", "", "--port", str(port_of(7000)))
        assert client(7000).get("orders") == "2"
        stop(node)


def a_dump_in_place_of_none_is_refused_and_the_last_one_gets_a_warning():
    node = start()
    assert client().set("orders", 1) and client().save() and client().incr("orders")
    end(node)
    await_next_tick()
    DUMP.write_bytes(DUMP.read_bytes())
    node = start("--save", "")
    wait_for("the warning", lambda: "Ignored a dump that may be older" in said())
    before = DUMP.read_bytes()
    assert client().save() and Path("dump.rdb.kept-1").read_bytes() == before
    stop(node)
    Path("other").mkdir()
    assert orders_with("--dir", "other") is None
    shutil.copy(DUMP, "other")
    assert_refused("To load it, move", "--dir", "other")


# ---- BGREWRITEAOF ----

# test as ALSO_SANITIZED: IS_SLOW
def the_copy_is_a_file_of_its_own_that_each_dump_renews():
    node = start(*APPEND_ONLY)
    assert client().set("orders", 1) and client().save() and not COPY.exists()
    DUMP.chmod(0o640)
    before = DUMP.read_bytes()
    assert client().set("record", "erase me") and rewrite() == "ok"
    assert b"erase me" in COPY.read_bytes() and DUMP.read_bytes() == before and COPY.stat().st_mode & 0o777 == 0o640
    assert client().delete("record") and client().save()
    assert COPY.read_bytes() == DUMP.read_bytes() and COPY.stat().st_nlink == 1 and b"erase me" not in COPY.read_bytes()
    FOLDER.rename("archive")
    assert client().incr("orders") and rewrite() == "ok" and sorted(os.listdir(FOLDER)) == sorted(os.listdir("archive"))
    stop(node)

    await_next_tick()
    COPY.write_bytes(COPY.read_bytes())
    node = start(*APPEND_ONLY)
    wait_for("the warning", lambda: "Ignored a dump that may be older" in said())
    stop(node)
    FOLDER.rename("newer")
    shutil.copytree("archive", FOLDER)
    assert_refused("mailraft.rdb is not the append-only data", *APPEND_ONLY)
    shutil.rmtree("mailraft-data")
    assert_refused("mailraft.rdb differs from .*dump.rdb", *APPEND_ONLY)
    DUMP.unlink()
    node = start()  # without appendonly
    assert client().incr("orders") == 2 and client().save() and COPY.read_bytes() == DUMP.read_bytes() and not kept()
    stop(node)

    config = json.loads(run("--print-config", "--port", str(port_of(6379))).stdout)
    Path("1.json").write_text(json.dumps(config))
    spawn(MAILRAFTD, "1.json", log="out")
    wait_for("the warning", lambda: "mailraft.rdb, so a backup" in said())


# test: IS_SLOW
def a_rewrite_is_in_progress_until_its_copy_is_complete_and_a_kill_leaves_the_last_one():
    node = start(*APPEND_ONLY, "--save", "")
    assert all(client().set(key, os.urandom(100_000)) for key in range(400)) and rewrite() == "ok"
    assert COPY.stat().st_size > 40e6
    before, temporary = COPY.read_bytes(), FOLDER / f"temp-{COPY.name}"
    assert client().set("orders", 1) and client().bgrewriteaof() and poll(temporary.exists, WAIT_S, pause_s=0)
    end(node)
    assert not temporary.exists() or COPY.read_bytes() == before
    start(*APPEND_ONLY)
    wait_for("the removal", lambda: not temporary.exists())
    assert rewrite() == "ok" and b"orders" in COPY.read_bytes() and not kept()


def a_rewrite_fails_if_a_restore_would_not_find_its_copy():
    start(*APPEND_ONLY)
    assert client().set("orders", 1) and rewrite() == "ok"
    before = COPY.read_bytes()
    for flags, status in (("--dbfilename", "cache.rdb"), "ok"), (("--dbfilename", "queue.rdb", *APPEND_ONLY), "err"):
        other = start(*flags, "--port", str(port_of(7000)))
        assert client(7000).incr("orders", 5) == 5 and client(7000).save() and rewrite(7000) == status
        stop(other)
    assert COPY.read_bytes() == before and "another server uses the append-only files" in said()
    assert client().incr("orders") and client().save() and COPY.read_bytes() == DUMP.read_bytes()
    (FOLDER / f"temp-{COPY.name}").mkdir()
    assert rewrite() == "err" and "could not be written" in error_of(client(), "SAVE")
    (FOLDER / f"temp-{COPY.name}").rmdir()
    assert rewrite() == "ok" and client().save()


def blockers_without_data_stop_a_new_node_but_a_failed_start_leaves_none():
    Path("mailraft-data/identity").mkdir(parents=True)
    assert run(*with_port(APPEND_ONLY)).returncode != 0 and not FOLDER.exists()
    shutil.rmtree("mailraft-data")
    assert orders_with(*APPEND_ONLY) is None
    assert orders_with("--dbfilename", "cache.rdb") is None
    for name in "mailraft-data", "mailraft-data-cache":
        shutil.rmtree(name)
    for flags in (), APPEND_ONLY:
        refused(3, "To start empty, move appendonlydir and appendonly.aof elsewhere", *with_port(flags))


# ---- The files of Redis ----

def switch_from_redis(orders, **variables):
    """Returns the append-only files that Redis has left."""
    server = start_redis(*APPEND_ONLY, "--save", "")
    assert client().set("orders", orders)
    stop_redis(server)
    files = {path.name: path.read_bytes() for path in FOLDER.iterdir() if "mailraft" not in path.name}
    node = start(*APPEND_ONLY, **variables)
    assert client().get("orders") == str(orders) and rewrite() == "ok" and "warning" not in said()
    stop(node)
    return files


def originals(ending=""):
    return {path.name.partition(".before")[0]: path.read_bytes() for path in FOLDER.glob("*.before-mailraft" + ending)}


# test: IS_SLOW
def each_switch_renames_all_files_of_redis_and_loses_none():
    first = switch_from_redis(1)
    assert originals() == first and len(first) == 3
    for path in FOLDER.glob("*.1.*"):  # as 1.4 has left them
        path.rename(path.with_suffix(""))
    assert orders_with() == "1" and originals() == first

    shutil.rmtree("mailraft-data")
    for path in Path("appendonly.aof"), FOLDER / "appendonly.aof.manifest":
        path.unlink()
    second = switch_from_redis(2)
    assert originals() == second and originals(".kept-1") == first
    subprocess.run(["sh", "-ec", block("redis-server.md", "| xargs -r rm")], check=True)
    assert not COPY.exists() and all((FOLDER / name).read_bytes() == contents for name, contents in second.items())
    assert_refused("manifest is not the append-only data", *APPEND_ONLY)


# test: IS_SLOW
def redis_is_blocked_on_nfs():
    Path("armed").touch()
    files = switch_from_redis(1, LD_PRELOAD=str(SOURCE / os.environ["PRELOAD"]), PRELOAD_TROUBLE="nfs",
                              PRELOAD_ARMED=os.path.abspath("armed"))
    assert Path("armed.hit").exists() and originals() == files


def appendonly_counts_although_it_was_off_at_the_first_start():
    node = start()
    assert client().set("orders", 1)
    stop(node)
    assert orders_with("--dbfilename", "cache.rdb") is None and orders_with(*APPEND_ONLY) == "1"
    assert_refused("write shop.rdb on the first line", *APPEND_ONLY, "--dbfilename", "shop.rdb")
    assert_refused("but the same append-only files", *APPEND_ONLY, "--dbfilename", "cache.rdb")


# test: NEEDS("namespaces")
def an_unreadable_file_is_not_taken_for_a_restored_one():
    node = start(*APPEND_ONLY)
    assert client().set("orders", 1) and rewrite() == "ok" and client().save()
    stop(node)
    for path, flags in (COPY, APPEND_ONLY), (FOLDER / "appendonly.aof.manifest", APPEND_ONLY), (DUMP, ()):
        path.chmod(0)
        # In a user namespace, even root has only the permissions of the file's owner.
        result = subprocess.run(["unshare", "--user", MAILRAFTD, *with_port(flags)], capture_output=True, text=True,
                                timeout=WAIT_S)
        assert result.returncode == 3 and re.search(f"Couldn't read .*{path} .*Permission", result.stderr), result
        path.chmod(0o600)
    assert orders_with(*APPEND_ONLY) == "1"


main(globals())
