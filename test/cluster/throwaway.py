"""throwaway.py TEST - tests of a standalone node as test helpers and admin tools use it.

others/redis_server_test.c runs them."""
import os
import shutil
import subprocess
from pathlib import Path

from lib.daemon import (MAILRAFT, MAILRAFTD, client, error_of, main, port_of, refused, run, start, stop,
                        stop_by_pidfile)
from processes import WAIT_S, end

EPHEMERAL = ("--ephemeral", "yes")


def use_own_tmpdir() -> Path:
    Path("tmp").mkdir()
    os.environ["TMPDIR"] = "tmp"
    return Path("tmp")


def contents(folder: str) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


# test as ALSO_SANITIZED: IS_SLOW
def an_ephemeral_node_starts_empty_and_leaves_nothing() -> None:
    tmp = use_own_tmpdir()
    Path("dir").mkdir()
    node = start("--dir", "dir", "--ephemeral", "no", MAILRAFT_EPHEMERAL="yes")
    assert client().set("key", "durable")
    stop(node)
    before = contents("dir")
    assert Path("dir/dump.rdb") in before

    for flags, variables in (EPHEMERAL, {}), ((), {"MAILRAFT_EPHEMERAL": "yes"}):
        node = start("--dir", "dir", "--appendonly", "yes", "--dbfilename", f"{Path.cwd()}/dir/dump.rdb", *flags,
                     **variables)
        user = client()
        assert "nothing will be kept" in Path("out").read_text() and "warning" not in Path("out").read_text()
        assert user.set("key", "throwaway", nx=True) and "history_seconds" not in user.info("persistence")
        assert user.config_set("save", "1 1") and user.save() and not list(tmp.rglob("*.rdb"))
        private, = tmp.iterdir()
        assert private.stat().st_mode & 0o777 == 0o700
        user.shutdown(save=True)
        assert node.wait(WAIT_S) == 0 and not list(tmp.iterdir()) and contents("dir") == before


# test as ALSO_SANITIZED
def an_ephemeral_node_removes_only_the_files_of_killed_ones() -> None:
    tmp = use_own_tmpdir()
    Path("other").mkdir(0o700)
    Path("other/file").touch()
    (tmp / "mailraft-ephemeral-linked").symlink_to("../other")
    (tmp / "mailraft-ephemeral-backup").mkdir(0o700)
    foreign = set(tmp.iterdir())
    running = start(*EPHEMERAL, "--port", str(port_of(7000)))
    assert client(7000).set("key", "first")
    in_use = set(tmp.iterdir())
    end(start(*EPHEMERAL))
    assert len(set(tmp.iterdir()) - in_use) == 1
    stop(start(*EPHEMERAL))
    assert set(tmp.iterdir()) == in_use and client(7000).get("key") == "first" and client(7000).save()

    assert run(*EPHEMERAL, "--port", str(port_of(7000))).returncode == 1 and set(tmp.iterdir()) == in_use
    data_dir = f"{client(7000).config_get('dir')['dir']}/mailraft-data"
    grown = subprocess.run([MAILRAFT, "init", "--grow", data_dir, "--node", f"127.0.0.1:{port_of(7000)}", "a", "b", "c"],
                           capture_output=True, text=True, timeout=WAIT_S)
    assert grown.returncode != 0 and "the node is ephemeral" in grown.stderr, grown
    stop(running)
    assert set(tmp.iterdir()) == foreign and Path("other/file").exists()


# test: IS_SLOW
def a_leftover_directory_stays_once_an_ordinary_node_has_used_it() -> None:
    tmp = use_own_tmpdir()
    for has_data in True, False:
        end(start(*EPHEMERAL))
        leftover, = tmp.iterdir()
        if not has_data:
            shutil.rmtree(leftover / "mailraft-data")
        for count in 1, 2:
            ordinary = start("--dir", str(leftover), "--port", str(port_of(7000)))
            stop(start(*EPHEMERAL))
            assert client(7000).incr("starts") == count
            stop(ordinary)
            stop(start(*EPHEMERAL))
        shutil.rmtree(leftover)


# test: NEEDS("namespaces")
def an_ephemeral_node_in_the_background_leaves_no_log() -> None:
    tmp = use_own_tmpdir()
    before = set(Path().iterdir())
    assert run(*EPHEMERAL, "--daemonize", "yes", "--pidfile", "pid").returncode == 0 and client().set("key", "value")
    stop_by_pidfile("pid")
    assert not list(tmp.iterdir()) and set(Path().iterdir()) == before


def an_ephemeral_node_that_cannot_run_says_why() -> None:
    refused(2, 'MAILRAFT_EPHEMERAL "1": expected yes or no', MAILRAFT_EPHEMERAL="1")
    refused(2, "set TMPDIR to a directory", *EPHEMERAL, TMPDIR="missing")
    refused(2, "set TMPDIR to a directory", *EPHEMERAL, TMPDIR="/proc")
    refused(2, "always keeps its data", *EPHEMERAL, "--print-config")


def settings_that_are_ignored_get_one_warning() -> None:
    def warnings(*flags: str) -> list[str]:
        result = run("--check", *flags)
        assert result.returncode == 0, result
        return result.stderr.splitlines()

    both = ("--save", "", "--appendonly", "no")
    line, = warnings(*both)
    assert "every write is stored" in line and "--ephemeral yes" in line
    assert not warnings(*both[:2]) and not warnings(*both[2:]) and not warnings(*both, *EPHEMERAL)
    for name, usual in (("hash-max-listpack-entries", 512), ("hash-max-ziplist-value", 64),
                        ("set-max-intset-entries", 512), ("zset-max-listpack-entries", 128)):
        assert not warnings(f"--{name}", str(usual)) and not warnings(f"--{name}", "0")
        for value in str(usual + 1), "1kb":
            line, = warnings(f"--{name}", value)
            assert f"{name} is ignored" in line


def tools_get_the_answers_of_redis() -> None:
    Path("redis.conf").write_text('save ""\n')
    node = start("redis.conf")
    user = client()
    assert "* Ready to accept connections" in Path("out").read_text()
    assert "role=LEADER Ready to accept connections data_dir=" in Path("out").read_text()
    info = user.info()
    assert info["config_file"] == str(Path("redis.conf").resolve()) and info["repl_backlog_histlen"] == 0
    assert user.config_get("append*") == {"appendonly": "yes", "appendfsync": "always"}
    assert user.execute_command("CONFIG", "SET", "appendonly", "NO", "appendfsync", "everysec")
    assert "must be 'yes' or 'no'" in error_of(user, "CONFIG", "SET", "appendonly", "neither-of-them")
    assert user.config_get("append*") == {"appendonly": "no", "appendfsync": "everysec"}
    assert user.set("key", "kept")
    end(node)
    start("--save", "")
    assert client().get("key") == "kept" and client().info()["config_file"] == ""

    ours = f"mailraftd {info['mailraft_version']}"
    Path("bin").mkdir()
    for name in "redis-server", "valkey-server":
        Path("bin", name).symlink_to(MAILRAFTD)
        first, second = subprocess.check_output([f"bin/{name}", "--version"], text=True).splitlines()
        assert first.startswith(f"Redis server v={info['redis_version']} sha=") and second == ours
    assert run("--version").stdout == ours + "\n"


main(globals())
