"""copies.py TEST - cloned and rolled-back machines, for copies_test.c. It is run as lone.py is."""
import json
import re
import shutil
import signal
from pathlib import Path

from lib.daemon import MAILRAFTD, client, fails, main, port_of, run, start
from lib.nodes import await_agreement, configure, follower, leader, member, metric, page, run_nodes
from lib.tool import tool
from processes import end, kill, launch, nodes, spawn, wait_for

BRISK = {"min": 1500, "max": 2500}  # for tests with many elections


def status(id=1):
    return str(tool("status", "--config", f"{id}.json", status=None))


def take_snapshot(id):
    end(nodes[id], signal.SIGTERM)
    shutil.copytree(f"data{id}", f"copy{id}")
    run_nodes(id)


# test: IS_SLOW
def a_clone_is_named_with_both_addresses():
    configure(3)
    run_nodes(1, 2, 3)
    await_agreement()
    id, other = follower(), leader()
    take_snapshot(id)
    wait_for("a good status", lambda: "All is well" in status(other))
    config = re.sub(rf":7(\d0{id})", r":8\1", Path(f"{id}.json").read_text())
    Path("clone.json").write_text(config.replace(f"data{id}", f"copy{id}"))
    clone = spawn(MAILRAFTD, "clone.json", log="clone")
    wait_for("the refusal", lambda: "another process" in Path(f"log{other}").read_text())
    assert "mailraft_duplicate_member{" not in page(other, "metrics"), "so far, this could be a node that has moved"
    wait_for("the alarm", lambda: "mailraft_duplicate_member{" in page(other, "metrics"))
    assert f'{{member="{id}",connected="127.0.0.1:710{id}",refused="127.0.0.1:810{id}"}} 1' in page(other, "metrics")
    assert f"are running as node {id}: 127.0.0.1:710{id} is connected, and 127.0.0.1:810{id}" in status(other)
    end(clone)
    wait_for("a good status", lambda: "All is well" in status(other))


def move_config(id, name):
    """Writes a config with other ports for all members."""
    Path(name).write_text(Path(f"{id}.json").read_text().replace(":7", ":8").replace(f"data{id}", f"copy{id}"))


# test: IS_SLOW
def a_staging_cluster_of_clones_never_dials_production():
    configure(3)
    run_nodes(1, 2, 3)
    wait_for("a write", lambda: member(1).set("owner", "production"))
    await_agreement()
    for id in 1, 2:
        take_snapshot(id)
        move_config(id, f"clone{id}.json")
    for _ in range(2):  # also after the clones have had a leader of their own
        clones = [spawn(MAILRAFTD, f"clone{id}.json", log=f"clone{id}") for id in (1, 2)]
        wait_for("staging", lambda: client(8001).flushall())
        wait_for("a call", lambda: all("at 127.0.0.1:8103" in Path(f"clone{id}").read_text() for id in (1, 2)))
        for clone in clones:
            end(clone)
        assert not any(":710" in line for id in (1, 2) for line in Path(f"clone{id}").read_text().splitlines()
                       if "reach" in line or "Connected" in line)
    assert "All peer addresses have changed" in Path("clone1").read_text()
    assert "All peer addresses have changed" not in Path("log1").read_text()
    assert member(3).get("owner") == "production" and "another process" not in Path("log3").read_text()


# test: IS_SLOW
def a_cluster_that_moves_as_a_whole_works_and_later_uses_its_stored_addresses_again():
    configure(3)
    run_nodes(1, 2, 3)
    wait_for("a write", lambda: member(1).set("owner", "production"))
    await_agreement()
    kill(1, 2, 3)
    for id in 1, 2, 3:
        shutil.move(f"data{id}", f"copy{id}")
        move_config(id, f"{id}.json")
        launch(id, MAILRAFTD, f"{id}.json")
    wait_for("the records", lambda: all(":8101" in Path(f"copy{id}/addresses").read_text() for id in (1, 2, 3)))
    kill(1)
    Path("1.json").write_text(re.sub(r":8(\d0[23])", r":9\1", Path("1.json").read_text()))
    launch(1, MAILRAFTD, "1.json")
    wait_for("the data", lambda: client(8001).get("owner") == "production")


# test: IS_SLOW
def a_confirmation_with_a_uuid_applies_only_to_that_cluster():
    def force(*flags):
        return run("--force-new-cluster", *flags, "1.json")

    configure(3)
    run_nodes(1, 2, 3)
    await_agreement()
    kill(1, 2, 3)
    uuid, identity = re.search(r"cluster_uuid=(\w+)", force().stdout)[1], Path("data1/identity").read_bytes()
    assert force("--yes=true").returncode == force("--yes=" + "0" * 32).returncode == 2
    assert force("--yes=" + "1" * 32).returncode == 3 and Path("data1/identity").read_bytes() == identity
    assert "is now the only member" in force(f"--yes={uuid}").stdout
    identity, again = Path("data1/identity").read_bytes(), force(f"--yes={uuid}")
    assert again.returncode == 0 and "an earlier run" in again.stdout
    run_nodes(1)
    assert member(1).set("owner", "successor")
    kill(1)
    assert "Nothing was changed" in force(f"--yes={uuid}").stderr
    assert Path("data1/identity").read_bytes()[16:48] == identity[16:48]


def add_learner():
    """Leaves the voters 1 to 3 running, and their learner 4 stopped."""
    configure(4, client_timeout_ms=2000, election_timeout_ms=BRISK)
    for id in 1, 2, 3:
        config = json.loads(Path(f"{id}.json").read_text())
        del config["cluster"]["members"][3]
        Path(f"{id}.json").write_text(json.dumps(config))
    run_nodes(1, 2, 3)
    launch(4, MAILRAFTD, "4.json")
    wait_for("the learner", lambda: member(1).execute_command("RAFT ADD 4 LEARNER"))
    wait_for("a write", lambda: member(4).set("owner", "first region"))
    tool("backup", "--config", "1.json", "copy.snap")
    end(nodes[4], signal.SIGTERM)


# test: IS_SLOW
def status_names_a_successor_but_a_restored_backup_is_none():
    add_learner()
    kill(1, 2, 3)
    assert run("--force-new-cluster", "--yes", "4.json").returncode == 0
    run_nodes(4)
    for id in 1, 2, 3:
        launch(id, MAILRAFTD, f"{id}.json")
    wait_for("the verdict", lambda: "Node 1 serves no clients, because node 4 has replaced its cluster" in status())
    assert fails(lambda: member(1).get("owner")) and member(4).get("owner") == "first region"

    kill(1, 2, 3, 4)
    run_nodes(1, 2, 3)
    launch(4, MAILRAFTD, "4.json")
    wait_for("the verdict", lambda: "that node 4 serves a copy of this cluster" in status())
    assert member(1).set("owner", "still the first region")

    kill(1, 2, 3, 4)
    shutil.rmtree("data4")
    tool("restore", "--config", "4.json", "copy.snap")
    run_nodes(4)
    run_nodes(1, 2, 3)
    wait_for("the old cluster", lambda: member(1).get("owner") == "still the first region")


def put_back():
    for id in 2, 3:
        shutil.rmtree(f"data{id}")
        shutil.move(f"copy{id}", f"data{id}")
    run_nodes(2, 3)


def roll_back():
    """Leaves node 1 with the newer writes. The others have cut their log, so they can only send a snapshot."""
    configure(3, client_timeout_ms=2000, log_keep_bytes=0, segment_bytes="1mb", max_entry_bytes="256kb")
    run_nodes(1, 2, 3)
    await_agreement()
    for id in 2, 3:
        if leader() != 1:  # so the term that the others return to is the last one
            wait_for("the transfer", lambda: tool("transfer", "1", "--config", "1.json", status=None) and leader() == 1)
        take_snapshot(id)
    wait_for("a write", lambda: member(1).set("owner", "newer"))
    wait_for("a later write", lambda: member(1).set("barrier", "last"))
    wait_for("the disk", lambda: any(b"last" in path.read_bytes() for path in Path("data1/log").glob("*.seg")))
    kill(1, 2, 3)
    put_back()
    for _ in range(50):
        wait_for("a write", lambda: member(2).mset({"owner": "rolled back", "ballast": "x" * 100000}))
    assert member(2).save() and member(3).save()
    launch(1, MAILRAFTD, "1.json")
    wait_for("the mark", Path("data1/contradicted").exists)
    wait_for("the verdict", lambda: "Node 1 has committed writes that the leader was missing" in status(2))
    assert "catching up" not in status(2) and fails(lambda: member(1).get("owner"))
    wait_for("the metric", lambda: metric(1, "mailraft_log_contradicted") == 1)


# test: IS_SLOW
def the_node_with_the_newer_writes_is_backed_up_and_rejoins():
    roll_back()
    kill(1, 2, 3)
    launch(1, MAILRAFTD, "1.json")
    wait_for("the verdict", lambda: "Node 1 has committed writes" in status())
    tool("backup", "--allow-stale", "--node", "127.0.0.1:7001", "newer.snap", status=3)
    Path("lone").mkdir()
    tool("restore", "--dir", "lone", "newer.snap")
    start("--dir", "lone")
    assert client().mget("owner", "barrier") == ["newer", "last"]
    kill(1)
    run_nodes(2, 3)
    shutil.rmtree("data1")
    launch(1, MAILRAFTD, "--rejoin-empty", "1.json")
    wait_for("a good status", lambda: "All is well" in status())
    assert member(1).get("owner") == "rolled back"


# test: IS_SLOW
def the_node_with_the_newer_writes_founds_the_cluster_anew():
    roll_back()
    kill(1, 2, 3)
    assert run("--force-new-cluster", "--yes", "1.json").returncode == 0
    run_nodes(1)
    assert member(1).get("owner") == "newer" and not Path("data1/contradicted").exists()


def outlive_rollback(later):
    """Node 1 has writes of a term that the others use again, or skip. They go on, and only later meet node 1."""
    def write(count, value=""):
        for _ in range(count):
            wait_for("a write", lambda: member(2).set("count", value))

    configure(3, log_keep_bytes=0, segment_bytes="1mb", max_entry_bytes="256kb", election_timeout_ms=BRISK)
    run_nodes(1, 2, 3)
    await_agreement()
    kill(1, 2, 3)
    for id in 2, 3:
        shutil.copytree(f"data{id}", f"copy{id}")
    run_nodes(1, 2, 3)
    write(20)
    await_agreement()
    if later == "snapshots":
        assert member(1).save()
    last = member(1).info("raft")["raft_last_index"] + 20
    end(nodes[1], signal.SIGTERM)
    kill(2, 3)
    put_back()
    write(60, "x" * 100000 * (later == "snapshots"))
    if later == "snapshots":  # so all later terms begin after the end of node 1's log, and only their times differ
        write(last - member(2).info("raft")["raft_last_index"])
    for _ in range(3 if later else 0):
        kill(2, 3)
        run_nodes(2, 3)
        write(1)
        if later == "snapshots":
            assert all(member(id).bgrewriteaof() for id in (2, 3))
            wait_for("the rewrites", lambda: not any(member(id).info()["aof_rewrite_in_progress"] for id in (2, 3)))
    launch(1, MAILRAFTD, "1.json")
    wait_for("the mark", lambda: list(Path().glob("data*/contradicted")))
    assert not later or Path("data1/contradicted").exists()


# test: IS_SLOW
def a_term_that_was_used_twice_shows_the_rollback():
    outlive_rollback(None)


# test: IS_SLOW
def a_rollback_shows_after_further_elections():
    outlive_rollback("elections")


# test: IS_SLOW
def a_rollback_shows_after_the_log_has_lost_its_term():
    outlive_rollback("snapshots")


def a_backup_is_a_safe_copy_for_staging():
    configure(1)
    run_nodes(1)
    member(1).set("owner", "production")
    tool("backup", "--config", "1.json", "copy.snap")
    config = Path("1.json").read_text().replace("data1", "staging").replace('"cache"', '"staging"')
    for port in 7001, 7101, 7201:
        config = config.replace(f":{port_of(port)}", f":{port_of(port + 1000)}")
    Path("staging.json").write_text(config)
    tool("restore", "--config", "staging.json", "copy.snap")
    spawn(MAILRAFTD, "staging.json", log="out")
    wait_for("staging", lambda: client(8001).get("owner") == "production")
    assert client(8001).set("owner", "staging") and member(1).get("owner") == "production"


main(globals())
