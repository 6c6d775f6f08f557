"""copies.py TEST - cloned and rolled-back machines, for copies_test.c. It is run as lone.py is."""
import shutil
import signal
from pathlib import Path

from lib.daemon import MAILRAFTD, client, fails, main, port_of, run, start
from lib.nodes import await_agreement, configure, follower, leader, member, metric, page, run_nodes
from lib.tool import tool
from processes import end, kill, launch, nodes, spawn, wait_for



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
    Path("clone.json").write_text(Path(f"{id}.json").read_text().replace(":7", ":8").replace(f"data{id}", f"copy{id}"))
    clone = spawn(MAILRAFTD, "clone.json", log="clone")
    wait_for("the refusal", lambda: "another process" in Path(f"log{other}").read_text())
    assert "mailraft_duplicate_member{" not in page(other, "metrics"), "so far, this could be a node that has moved"
    wait_for("the alarm", lambda: "mailraft_duplicate_member{" in page(other, "metrics"))
    assert f'{{member="{id}",connected="127.0.0.1:710{id}",refused="127.0.0.1:810{id}"}} 1' in page(other, "metrics")
    assert f"are running as node {id}: 127.0.0.1:710{id} is connected, and 127.0.0.1:810{id}" in status(other)
    end(clone)
    wait_for("a good status", lambda: "All is well" in status(other))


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


# test: IS_SLOW
def a_term_that_was_used_twice_shows_the_rollback():
    def write(count):
        for _ in range(count):
            wait_for("a write", lambda: member(2).incr("count"))

    configure(3)
    run_nodes(1, 2, 3)
    await_agreement()
    kill(1, 2, 3)
    for id in 2, 3:
        shutil.copytree(f"data{id}", f"copy{id}")
    run_nodes(1, 2, 3)
    write(20)
    await_agreement()
    kill(1, 2, 3)
    put_back()
    write(60)
    launch(1, MAILRAFTD, "1.json")
    wait_for("the mark", lambda: list(Path().glob("data*/contradicted")))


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
