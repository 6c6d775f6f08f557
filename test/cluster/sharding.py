"""sharding.py TEST - runs two clusters behind nutcracker, as in conf/manual/production.md. It is run as lone.py is."""
import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.daemon import MAILRAFTD, SOURCE, client, fails, main
from lib.manual import block
from processes import end, spawn, wait_for

TOOLS = SOURCE / ".build/tools"
PROXY = block("production.md", "auto_eject_hosts")
CLUSTERS = 6400, 6500  # the ports of HAProxy. Node N's port for clients is that plus N
IDS = 1, 2, 3
running = {}  # the processes by their ports for clients


def at(port=6379):
    return client(port, password="PASSWORD", retry=None)


def start_node(cluster, id):
    running[cluster + id] = spawn(MAILRAFTD, "--id", str(id), f"{cluster}.json", log=f"log{cluster + id}")


def start_cluster(port):
    members = [{"id": id, "client": f"127.0.0.1:{port + id}", "peer": f"127.0.0.1:{port + 10 + id}",
                "admin": f"127.0.0.1:{port + 20 + id}"} for id in IDS]
    cluster = {"name": str(port), "members": members, "secret": "4f1c9a7be2d390b7c1e55a624f1c9a7b"}
    Path(f"{port}.json").write_text(json.dumps({"data_dir": f"data{port}-{{id}}", "requirepass": "PASSWORD",
                                                "cluster": cluster}))
    for id in IDS:
        start_node(port, id)
    balancer = (SOURCE / "conf/haproxy.cfg").read_text()
    Path(f"{port}.cfg").write_text(balancer.replace(":640", f":{port // 10}").replace(" 810", f" {port // 10 + 2}"))
    running[port] = spawn(TOOLS / "haproxy", "-f", f"{port}.cfg", log=f"log{port}")
    wait_for("the cluster", lambda: at(port).dbsize() == 0)


def start(config):
    for port in CLUSTERS:
        start_cluster(port)
    Path("proxy.yml").write_text(config)
    spawn(TOOLS / "nutcracker", "-c", "proxy.yml", "-o", "proxy.log")
    wait_for("the proxy", at().ping)


def write(acknowledged, ended):
    proxy = at()
    for number in itertools.count():
        if ended.wait(0.001):
            return
        if not fails(lambda: proxy.set(f"{number}:key", 1)):
            acknowledged.append(f"{number}:key")


def the_proxy_of_the_manual_loses_no_write_in_six_failovers():
    start(PROXY)
    acknowledged, ended = [], threading.Event()

    def await_writes(port):
        before, = wait_for("the node", lambda: [at(port).dbsize()])  # in a list, because wait_for goes on after a 0
        wait_for("further writes", lambda: at(port).dbsize() > before + 50)

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write, acknowledged, ended)
        try:
            for cluster in CLUSTERS * 3:
                leader = wait_for("a leader", lambda: max(at(cluster).info("raft")["raft_leader_id"], 0))
                end(running[cluster + leader])
                await_writes(cluster)
                start_node(cluster, leader)
                await_writes(cluster + leader)
        finally:
            ended.set()
        writer.result()
    assert wait_for("the keys", lambda: at().mget(acknowledged)) == ["1"] * len(acknowledged)


def the_proxy_lacks_commands_and_misses_keys_if_it_ejects_a_cluster():
    start(PROXY.replace("auto_eject_hosts: false", "auto_eject_hosts: true"))
    keys = [f"{number}:key" for number in range(100)]
    wait_for("the writes", lambda: at().mset(dict.fromkeys(keys, 1)))
    for command in "MULTI", "BLPOP list 0.01", "XADD stream * a 1", "PUBLISH channel text":
        assert fails(lambda: at().execute_command(*command.split())), command
    assert None not in wait_for("the keys", lambda: at().mget(keys))
    end(running[CLUSTERS[0]])
    wait_for("keys that seem absent", lambda: None in at().mget(keys))


if __name__ == "__main__":
    main(globals())
