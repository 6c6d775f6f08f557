"""workers.py TEST - real workers of job queues, through restarts, outages and faults. It is run as lone.py is.

$ROUNDS sets the length of the tests. The nodes have the default timeouts, so the machine must be quiet.

Only the tests of planned restarts have scheduled and retried jobs, because a fault may lose these: Sidekiq moves them
with two commands, and Celery holds them in memory."""
import os
import shlex
import signal
import time
from pathlib import Path

from lib.applications import AHEAD, ALL_KINDS, WORKERS, Applications
from lib.daemon import MAILRAFTD, client, main, start, stop
from lib.hosts import add_bridge, add_host, host, run
from lib.manual import example_command_rules, quoted
from lib.tool import config, recipe_for_queues, tool
from processes import end, kill, nodes, spawn

ROUNDS = int(os.environ["ROUNDS"])
IDS = 1, 2, 3
OUTAGE_S = 10
hosts = {}


def await_health():
    return tool("status", "--wait", "60", *config(1))


def run_nodes(*ids):
    for id in ids:
        with open(f"log{id}", "a") as log:
            nodes[id] = spawn(*hosts[id], MAILRAFTD, config(id)[1], stdout=log, stderr=log)
    await_health()


def start_cluster(*options, before=lambda: None, **workload):
    """Starts the cluster of the manual, and returns its applications."""
    add_bridge()
    hosts.update({id: add_host(id) for id in IDS})
    Path("hosts").write_text(Path("/etc/hosts").read_text() + "".join(f"\n{host(id)} raft{id}\n" for id in IDS))
    run("mount", "--bind", "hosts", "/etc/hosts")
    tool("init", "--dir", "my cluster", *options, *(f"raft{id}" for id in IDS))
    run_nodes(*IDS)
    before()
    return Applications("my cluster/client", **workload)


def leader_last():
    leader = await_health()["leader"]
    return sorted(IDS, key=lambda id: id == leader)


def restart_each_node():
    for id in leader_last():
        assert end(nodes[id], signal.SIGTERM) == 0
        run_nodes(id)


def restart_under(applications, restart, rounds=ROUNDS):
    """Each round restarts once with busy workers, and once with idle ones."""
    for _ in range(rounds):
        applications.make_busy()
        restart()
        applications.make_busy()
        applications.await_all_jobs()
        restart()
    applications.make_busy()
    applications.await_all_jobs()
    print(applications)
    assert not any(each.repeated() for each in applications)
    assert all(each.seen["raised"] for each in applications if "retried" in each.kinds)


# ---- Faults: each lasts until the workers have found another node ----

def kill_for_a_while(id, applications):
    kill(id)
    applications.make_busy()
    run_nodes(id)


def freeze(id, applications):
    """Celery stays, because the node's kernel still answers. The restart sends it to the leader, for the next fault."""
    nodes[id].send_signal(signal.SIGSTOP)
    applications.make_busy(but="Celery")
    nodes[id].send_signal(signal.SIGCONT)
    await_health()
    assert end(nodes[id], signal.SIGTERM) == 0
    run_nodes(id)


def cut_off(id, applications):
    run("ip", "link", "set", f"port{id}", "down")
    applications.make_busy()
    run("ip", "link", "set", f"port{id}", "up")


# ---- Tests ----

def restarts():
    restart_under(start_cluster(kinds=ALL_KINDS, with_debian=True), restart_each_node)


def lone():
    def restart():
        stop(nodes[1])
        nodes[1] = start("--port", "6379")

    nodes[1] = start("--port", "6379")
    restart_under(Applications(kinds=ALL_KINDS), restart)


def example_user():
    """The applications have only the commands of the manual's example user."""
    def connect(id, **login):
        return client(host=f"raft{id}", ssl=True, ssl_ca_certs="my cluster/ca.crt", **login)

    def limit():
        operator = connect(1, password=Path("my cluster/node1/password").read_text().strip())
        operator.execute_command("ACL", "SETUSER", "admin", "on", ">admin", "+@all")
        operator.execute_command("ACL", "SETUSER", "default", "~*", "&*", *example_command_rules())

    applications = start_cluster(before=limit, kinds=ALL_KINDS, with_debian=True)
    applications.make_busy()
    applications.await_all_jobs()
    print(applications)
    for id in IDS:
        denials = connect(id, username="admin", password="admin").acl_log()
        assert not denials, (id, denials)


def outages():
    """The workers' node lives, but loses its majority. Only busy workers may drop a job."""
    def interrupt():
        kill(*(followers := leader_last()[:2]))
        time.sleep(OUTAGE_S)  # the promise is about this length
        run_nodes(*followers)
        applications.make_busy()

    applications = start_cluster("--queues")
    applications.make_busy()
    applications.await_all_jobs()
    interrupt()
    applications.await_all_jobs()
    applications.make_busy()
    for _ in range(1 + ROUNDS // 5):
        interrupt()
    applications.await_delivery()
    print(applications)


def stops():
    """The whole cluster stops, node by node or all at once. Its producers pause just before it loses its majority,
    because they would repeat a push whose reply is missing. The workers of RQ and Celery still have a backlog then."""
    applications = start_cluster("--queues", with_debian=True)
    for round in range(ROUNDS):
        applications.make_busy()
        first, *others = leader_last()
        if round % 2 == 0:
            assert end(nodes[first], signal.SIGTERM) == 0
        applications.pause_producers()
        for id in first, *others:
            nodes[id].terminate()
            assert round % 2 == 1 or nodes[id].wait() == 0
        assert [nodes[id].wait() for id in IDS] == [0] * len(IDS)
        run_nodes(*IDS)
    applications.make_busy()
    applications.await_all_jobs()
    print(applications)
    assert not any(each.repeated() for each in applications)


def faults():
    """The leader fails, at which the Sentinels have put the workers. Planned restarts before that repeat no job."""
    applications = start_cluster(with_debian=True)
    restart_under(applications, restart_each_node, 1 + ROUNDS // 10)
    for round in range(ROUNDS):
        applications.make_busy()
        (kill_for_a_while, freeze, cut_off)[round % 3](leader_last()[-1], applications)
    applications.make_busy()
    applications.await_delivery()
    print(applications)


def undo(*options):
    return tool("undo", str(tool("undo", *config(1))["flushes"][-1]["index"]), "--yes", *options, *config(1))


def signal_workers(applications, number):
    for each in applications:
        for worker in each.workers:
            worker.send_signal(number)


def flush():
    """The workers fall behind, and then FLUSHALL hits their queues. Producers and workers go on during the merge."""
    applications = start_cluster("--queues")
    bull = applications[-1]
    user = client(host="raft1", password=Path("my cluster/node1/password").read_text().strip(), ssl=True,
                  ssl_ca_certs="my cluster/ca.crt")
    applications.make_busy()
    applications.await_all_jobs()
    signal_workers(applications, signal.SIGSTOP)
    for each in applications:
        each.ahead, each.is_busy = 1000, True
    applications.await_all("must fall behind", lambda each: each.backlog() >= 100)
    # RQ's stopped workers have popped the ids of two jobs. These were not waiting, and RQ drops them.
    held = {each: set(sorted(each.lost())[:WORKERS if each.name == "RQ" else 0]) for each in applications}
    user.flushall()
    for each in applications:
        each.ahead = each.backlog() + AHEAD
    signal_workers(applications, signal.SIGCONT)
    applications.make_busy()
    for each in applications:
        each.ahead = AHEAD  # the flushed jobs no longer count as a backlog, and RQ is slow to drain a long queue
    assert all(len(each.lost()) > 50 for each in applications), applications
    applications.make_idle()
    applications.await_all("must finish", lambda _: not user.exists("bull:jobs:wait", "bull:jobs:active"))
    for worker in bull.workers:
        end(worker)
    user.unlink(*user.keys("bull:*"))
    undo(*shlex.split(quoted("history.md", "mailraft undo 4711 --replace"))[3:])
    bull.workers = [bull.start("worker", i) for i in range(WORKERS)]
    applications.make_busy()
    for _ in range(2):
        undo(*recipe_for_queues())
    applications.make_busy()
    applications.make_idle()
    applications.await_all("must run each waiting job", lambda each: each.lost() <= held[each])
    print(applications)
    assert not any(each.repeated() for each in applications)


if __name__ == "__main__":
    main(globals())
