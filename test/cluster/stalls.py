"""stalls.py TEST - what clients and operators see while disks stall, for disks_test.c. It is run as lone.py is."""
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.daemon import MAILRAFTD, SOURCE, main
from lib.nodes import await_agreement, configure, leader, member, metric
from lib.tool import tool
from processes import launch, nodes, wait_for

EXPLANATION = "gave up leadership because its disk stalled"


def start():
    """Starts three nodes, and lets node 1 lead."""
    configure(3, disk_stall_ms=1000, refuse_without_leader=True)
    for id in 1, 2, 3:
        launch(id, MAILRAFTD, f"{id}.json", env=os.environ | {
            "LD_PRELOAD": str(SOURCE / os.environ["PRELOAD"]), "PRELOAD_TROUBLE": "stall",
            "PRELOAD_ARMED": str(Path(f"stall{id}").absolute()), "ASAN_OPTIONS": "verify_asan_link_order=0"})
    wait_for("the cluster", lambda: all(member(id).set("color", "blue") for id in nodes))
    wait_for("node 1 to lead", lambda: tool("transfer", "1", "--config", "1.json", status=None) and leader() == 1)
    await_agreement()


def changes(id, cause):
    return metric(id, f'mailraft_leader_changes_total{{cause="{cause}"}}')


def status():
    return tool("status", "--config", "2.json", status=None)


def stall_the_leader():
    Path("stall1").touch()
    assert member(2).incr("count") == 1
    wait_for("a successor", lambda: member(2).info("raft")["raft_leader_id"] in (2, 3))
    assert member(3).incr("count") == 2 and "Handing over to" in Path("log1").read_text()
    assert "its disk did not answer" in str(tool("why", "--config", "2.json", status=None))


# test: IS_TIMED
def a_stalled_leader_transfers_leadership_and_operators_see_its_disk_as_the_cause():
    start()
    wait_for("a good status", lambda: "All is well" in str(status()))
    planned = [changes(id, "handover") for id in nodes]
    stall_the_leader()
    wait_for("the explanation", lambda: f"Node 1 {EXPLANATION}" in str(status()))
    wait_for("the state", lambda: status()["members"][0]["state"] == "down")
    Path("stall1").unlink()
    wait_for("a good status", lambda: "All is well" in str(status()))
    wait_for("the metrics", lambda: [changes(id, "stepped_down") for id in nodes] == [1, 1, 1])
    assert [changes(id, "handover") for id in nodes] == planned and EXPLANATION not in str(status())


# test: IS_TIMED
def while_all_disks_stall_reads_continue_and_writes_wait():
    start()
    readers = [member(id, single_connection_client=True) for id in nodes]
    term = readers[0].info("raft")["raft_term"]
    for id in nodes:
        Path(f"stall{id}").touch()
    with ThreadPoolExecutor() as pool:
        write = pool.submit(member(2).incr, "count")
        wait_for("a long stall", lambda: Path("log1").read_text().count("Writes wait, because the disk") >= 2)
        assert [each.get("color") for each in readers] == ["blue"] * 3 and not write.done()
        for id in nodes:
            Path(f"stall{id}").unlink()
        assert write.result() == 1
    assert readers[0].info("raft")["raft_term"] == term


if __name__ == "__main__":
    main(globals())
