"""frozen.py TEST - opens what releases/freeze.py has archived for each release. It is run as lone.py is."""
import contextlib
import shutil
import subprocess
from pathlib import Path

import examples
from lib.daemon import MAILRAFTD, SOURCE, client, main, run, start, stop
from lib.nodes import HIGHEST_LEVEL, member, run_nodes
from lib.tool import tool
from processes import end, kill, launch, spawn, wait_for



def unpacked(kind, least):
    """Enters the directory of this kind from each archive in turn. Yields the release's commit."""
    count = 0
    for archive in sorted((SOURCE / "test/cluster/releases").glob("*-crashed.tar.xz")):
        shutil.rmtree("archive", ignore_errors=True)
        Path("archive").mkdir()
        subprocess.run(["tar", "-xf", archive, "-C", "archive", "--no-same-owner"], check=True)
        if Path("archive", kind).exists():
            count += 1
            print(archive.name, flush=True)
            with contextlib.chdir(Path("archive", kind)):
                yield archive.name.split("-")[0]
    assert count >= least, count


def await_highest_level(user):
    wait_for("the highest level", lambda: user.info("raft")["raft_feature_level"] == HIGHEST_LEVEL)


def the_clients_that_waited_in_a_crash_take_no_job_and_no_longer_count():
    for commit in unpacked("waiting", 9):
        run_nodes(1, 2)
        assert member(1).lrange("list", 0, -1) == ["saved", "logged"] and member(2).get("last") == "acknowledged"
        run_nodes(3)
        await_highest_level(member(3))
        assert member(3).rpush("jobs", "first", "second") == 2
        taken = [member(id).blpop("jobs", 60) for id in (1, 2)]
        assert sorted(taken) == [("jobs", "first"), ("jobs", "second")], (commit, taken)
        wait_for("the end of the subscriptions", lambda: member(1).pubsub_numsub("news") == [("news", 0)])
        kill(1, 2, 3)
        run_nodes(1, 2, 3)
        assert member(3).lrange("list", 0, -1) == ["saved", "logged"] and member(3).llen("jobs") == 0
        kill(1, 2, 3)


def a_corrupt_log_with_packed_frames_is_refused_and_left_as_it_is():
    for _ in (commit for commit in unpacked("waiting", 9) if commit == "3e199b5"):
        path = next(path for path in Path("data1/log").iterdir() if b"logged" in path.read_bytes())
        whole = path.read_bytes()
        path.write_bytes(damaged := whole.replace(b"logged", b"lngged"))
        refusal = run("1.json")
        assert refusal.returncode == 3 and f"{path} is damaged at offset" in refusal.stderr, refusal
        assert path.read_bytes() == damaged
        path.write_bytes(whole)
        run_nodes(1, 2)
        assert member(1).get("last") == "acknowledged"
        kill(1, 2)


def assert_goes_on(*arguments, **login):
    """The node must go on after its first start, and after a crash at the highest level."""
    for count in 1, 2:
        node = spawn(MAILRAFTD, *arguments, log="out")
        await_highest_level(client(**login))
        shop = client(**login | {"username": "shop", "password": "k3"})
        assert shop.lrange("list", 0, -1) == ["saved", "logged"] and client(**login).incr("count") == count
        assert client(**login).get("dumped") == (None if arguments else "yes")
        end(node)


def standalone_nodes_open_whole_and_do_not_import_their_dump_again():
    for _ in unpacked("standalone", 7):
        assert_goes_on()


def saved_settings_keep_their_origin():
    for _ in unpacked("settings", 2):
        node = start("--maxmemory", "100mb")
        for line in "Kept the caches", "back at its default name=redeliver-pops":
            wait_for(line, lambda line=line: line in Path("out").read_text())
        assert client().config_get("script-errors", "maxmemory-policy", "cache-databases") == {
            "script-errors": "undo", "maxmemory-policy": "allkeys-lru", "cache-databases": "1=2097152"}
        stop(node)
        node = start("--maxmemory", "100mb", "--cache-databases", "")
        assert client().config_get("cache-databases") == {"cache-databases": ""}
        stop(node)


def settings_from_a_held_level_stay():
    for _ in unpacked("held", 1):
        node = start("--maxmemory", "100mb")
        await_highest_level(client())
        wanted = {"script-errors": "undo", "maxmemory-policy": "allkeys-lru", "redeliver-pops": "@default"}
        assert client().lrange("list", 0, -1) == ["held"] and client().config_get(*wanted) == wanted
        stop(node)


def an_old_operation_for_settings_is_replayed_at_a_later_level():
    for _ in unpacked("unborn", 1):
        for id in 1, 2:
            launch(id, MAILRAFTD, f"{id}.json")
        user, wanted = member(2, password="sesame"), {"redeliver-pops": "jobs", "notify-keyspace-events": "lK"}
        await_highest_level(user)
        assert user.config_get(*wanted) == wanted
        kill(1, 2)


def the_directories_of_init_run_and_grow():
    for _ in unpacked("init", 7):
        tool("init", "--renew", "--dir", ".")  # the archived certificates may have expired
        assert_goes_on("node1/mailraft.json", ssl=True, ssl_ca_certs="client/ca.crt",
                       password=Path("client/password").read_text().strip())
        tool("init", "--add", "127.0.0.2", "--dir", ".")
        assert run("--check", "node2/mailraft.json").returncode == 0


def the_data_and_the_backups_of_the_library_open_whole():
    subprocess.run(["cc", "-o", "kv", SOURCE / "src/library/examples/kv.c", f"-I{examples.PREFIX}/include",
                    examples.PREFIX / "lib/libmailraft.so"], check=True)
    for _ in unpacked("library", 6):
        shutil.copy("../../kv", ".")
        examples.assert_mailraftd_refuses()
        examples.start("./kv", 1, 2, 3)
        examples.assert_all(2, "later")
        kill(1, 2, 3)
        shutil.rmtree("data1")
        examples.recover(1, "--restore", "backup")
        examples.start("./kv", 1)
        examples.assert_all(1, "saved")
        examples.stop(1)


main(globals())
