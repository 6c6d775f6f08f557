"""workers.py TEST - real workers of job queues, through restarts and outages. It is run as lone.py is.

$ROUNDS sets the length of the tests. The nodes have the default timeouts, so the machine must be quiet."""
import json
import os
import signal
import time
from pathlib import Path

from lib.applications import Applications
from lib.daemon import MAILRAFTD, main, start, stop
from lib.hosts import add_bridge, add_host, host, run
from lib.tool import config, kill, nodes, tool
from processes import end, spawn

ROUNDS = int(os.environ["ROUNDS"])
IDS = 1, 2, 3
OUTAGE_S = 10
hosts = {}


def run_nodes(*ids):
    for id in ids:
        with open(f"log{id}", "a") as log:
            nodes[id] = spawn(*hosts[id], MAILRAFTD, config(id)[1], stdout=log, stderr=log)
    tool("status", "--wait", "60", *config(1))


def start_cluster(**settings):
    """Starts the cluster of the manual, and returns its applications."""
    add_bridge()
    hosts.update({id: add_host(id) for id in IDS})
    Path("hosts").write_text(Path("/etc/hosts").read_text() + "".join(f"\n{host(id)} raft{id}\n" for id in IDS))
    run("mount", "--bind", "hosts", "/etc/hosts")
    tool("init", "--dir", "my cluster", *(f"raft{id}" for id in IDS))
    for path in (Path(config(id)[1]) for id in IDS):
        path.write_text(json.dumps(json.loads(path.read_text()) | settings))
    run_nodes(*IDS)
    return Applications("my cluster/client")


def leader_last():
    leader = tool("status", "--wait", "60", *config(1))["leader"]
    return sorted(IDS, key=lambda id: id == leader)


def restart_under(applications, restart):
    """Each round restarts once with busy workers, and once with idle ones."""
    for _ in range(ROUNDS):
        applications.make_busy()
        restart()
        applications.make_busy()
        applications.await_all_jobs()
        restart()
    applications.make_busy()
    applications.await_all_jobs()
    print(applications)
    assert not any(each.repeated() for each in applications)


# ---- Tests ----

def restarts():
    def restart():
        for id in leader_last():
            assert end(nodes[id], signal.SIGTERM) == 0
            run_nodes(id)

    restart_under(start_cluster(), restart)


def lone():
    def restart():
        stop(nodes[1])
        nodes[1] = start("--port", "6379")

    nodes[1] = start("--port", "6379")
    restart_under(Applications(), restart)


def outages():
    """The workers' node lives, but loses its majority. Only busy workers may lose a job."""
    def interrupt():
        kill(*(followers := leader_last()[:2]))
        time.sleep(OUTAGE_S)
        run_nodes(*followers)
        applications.make_busy()

    applications = start_cluster(disconnect_without_leader=True)
    applications.make_busy()
    applications.await_all_jobs()
    interrupt()
    applications.await_all_jobs()
    applications.make_busy()
    for _ in range(1 + ROUNDS // 5):
        interrupt()
    applications.make_idle()
    print(applications)


if __name__ == "__main__":
    main(globals())
