"""learners.py TEST - tests that a learner in trouble does not harm the voters. It is run as lone.py is."""
import os
import re
import signal
import subprocess
import time
from pathlib import Path

from lib.daemon import MAILRAFTD, main, port_of
from lib.memory import MIB
from lib.nodes import configure, member, run_nodes, url
from lib.tool import tool
from processes import kill, launch, nodes, spawn, wait_for

DATA_MIB, DISK_MIB = 40, 180  # three times the dataset, and the log that grows while a snapshot is written
SETTINGS = {"max_memory_bytes": "100mb", "data_dir": "disk{id}/data", "segment_bytes": "4mb",
            "election_timeout_ms": {"min": 1500, "max": 2500}}
RELAY = os.path.abspath(os.environ["MAILRAFT_RELAY"])


def mount(path, mib):
    subprocess.run(f"mkdir {path} && mount -t tmpfs -o size={mib}m none {path}", shell=True, check=True)


def start_with_learner(*leader_options, **settings):
    """Node 1 is the only voter, so it cannot escape a full disk by transferring leadership."""
    configure(2, **SETTINGS, **settings)
    launch(1, MAILRAFTD, *leader_options, "1.json")
    run_nodes(2)
    for command in "RAFT TRANSFER 1", "RAFT REMOVE 2", "RAFT ADD 2 LEARNER":
        member(1).execute_command(command)
    await_learner()


def overwrite(rounds):
    """Writes the whole dataset several times. Any error fails the test."""
    user = member(1)
    for key in list(range(DATA_MIB * 10)) * rounds:
        user.set(key, os.urandom(MIB // 20).hex())
        time.sleep(0.001)
    assert "too few disks have room" not in Path("log1").read_text()


def status():
    return tool("status", "--url", url(1), status=None)


def await_learner():
    wait_for("the learner", lambda: {"state": "ok", "lag_seconds": 0}.items() <= status()["members"][1].items())


def check_recovery():
    await_learner()
    assert member(2).get(7) == member(1).get(7)
    for disk in filter(os.path.ismount, ["disk1", "disk2"]):
        subprocess.run(["umount", "--lazy", disk], check=True)


# test: IS_SLOW
def a_slow_link_fills_no_disk_of_a_voter():
    def order(line):
        print(line, file=relay.stdin, flush=True)
        return relay.stdout.readline().split()

    mount("disk1", DISK_MIB)
    relay = spawn(RELAY, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    start_with_learner("--reach", "2=" + order(f"wire 1 2 127.0.0.1:{port_of(7102)}")[1])
    order("slow 1 2 3000000")
    overwrite(15)
    assert len(re.findall("Sending (a snapshot to|learner) 2", Path("log1").read_text())) > 1
    assert status()["members"][1]["lag_seconds"] > 2
    order("heal")
    check_recovery()


# test: IS_SLOW
def a_full_disk_of_a_learner_stops_no_write():
    mount("disk1", DISK_MIB)
    mount("disk2", 30)
    start_with_learner()
    overwrite(8)
    assert status()["members"][1]["lag_seconds"] > 2
    subprocess.run("mount -o remount,size=300m disk2", shell=True, check=True)
    check_recovery()


# test: IS_SLOW
def a_long_absence_fills_no_disk_of_a_voter():
    mount("disk1", DISK_MIB)
    start_with_learner()
    nodes[2].send_signal(signal.SIGSTOP)
    overwrite(4)
    kill(2)
    overwrite(4)
    assert status()["members"][1]["lag_seconds"] > 2
    run_nodes(2)
    check_recovery()


def a_smaller_node_gets_a_vote_only_after_maxmemory_is_lowered():
    def change(*words, exit_status=0):
        return tool(*words, "--url", url(1), status=exit_status)

    start_with_learner()
    change("remove", "2")
    kill(2)
    Path("2.json").write_text(Path("2.json").read_text().replace("100mb", "50mb"))
    launch(2, MAILRAFTD, "2.json")
    assert "from 104857600 to 52428800 bytes" in change("add", "2", exit_status=1)["error"]
    assert re.search("only 50.0 MiB .* limit is 100 MiB", change("add", "2", "--learner")["warnings"][0])
    assert member(1).info("memory")["maxmemory"] == 100 * MIB
    change("add", "2", exit_status=1)
    member(1).config_set("maxmemory", "54mb")
    change("add", "2")


def status_names_a_learner_that_holds_back_the_feature_level():
    start_with_learner(feature_level_max=11)
    assert "feature level" not in str(status()["details"])
    kill(1, 2)
    configure(2, **SETTINGS)
    run_nodes(1)
    wait_for("the remark", lambda: "Learner 2 is down, and holds the cluster at feature level 11." in str(status()["details"]))


if __name__ == "__main__":
    main(globals())
