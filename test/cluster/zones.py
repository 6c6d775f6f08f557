"""zones.py TEST - tests of priorities and zones, and of conf/manual/zones.md. It is run as lone.py is."""
import json
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.daemon import MAILRAFT, MAILRAFTD, client, main, meaning, refused, run, start, stop
from lib.manual import block, command, prose
from lib.nodes import configure, leader, member, run_nodes
from lib.tool import config, init, run_nodes as run_made, tool
from processes import WAIT_S, kill, launch, nodes, wait_for

PRODUCTION = prose("production.md")
HOSTS = ["127.0.0.1"] * 3


def add_settings(path, **settings):
    Path(path).write_text(json.dumps(json.loads(Path(path).read_text()) | settings))


def placements(status):
    return [(each["zone"], each["priority"]) for each in status["members"]]


def zone_findings(*words):
    return [each for each in tool(*words, "doctor", status=None)["findings"] if each["check"] == "zones"]


# test: IS_SLOW
def the_cluster_of_the_manual_is_led_by_its_first_node():
    words = re.fullmatch("mailraft init (.*) raft1 raft2 raft3", command("zones.md", "mailraft init"))[1].split()
    keys = json.loads("{" + block("zones.md", '"priority"').rstrip(",\n") + "}")
    timeouts = re.findall(r"^\| .* \| (\d+) to (\d+) \| (\d+) \|$", PRODUCTION, re.MULTILINE)[1:]  # not the default
    ids = init(*words, *HOSTS)
    for id, (least, most, heartbeat) in zip(ids, timeouts, strict=True):
        add_settings(config(id)[1], election_timeout_ms={"min": int(least), "max": int(most)},
                     heartbeat_ms=int(heartbeat))
    add_settings(config(2)[1], **keys)
    run_made(*ids)
    wait_for("node 1", lambda: tool(*config(3), "status", status=None).get("leader") == 1)
    status = tool(*config(3), "status", "--wait", "60")
    assert placements(status) == [("eu-1a", 100), ("eu-1b", 80), ("eu-1c", 0)], status
    text = subprocess.run([MAILRAFT, *config(1), "status"], capture_output=True, text=True, timeout=WAIT_S).stdout
    assert re.search(r"ZONE +PRIORITY +ADDRESS\n1 +leader .* eu-1a +100 ", text), text
    assert zone_findings(*config(1)) == []
    kill(*ids)


# test: IS_SLOW
def a_hand_over_costs_no_client_an_error():
    """The nodes refuse commands without a leader, and the clients do not retry."""
    configure(3, refuse_without_leader=True, max_memory_bytes=64 << 20, cluster={
        "name": "zones", "birth": "majority", "secret": "a secret of this cluster",
        "members": [{"id": id, "peer": f"127.0.0.1:{7100 + id}", "client": f"127.0.0.1:{7000 + id}",
                     "priority": 100 if id == 1 else 50} for id in (1, 2, 3)]})
    run_nodes(2, 3)
    old = leader()
    run_nodes(1)
    is_over = threading.Event()

    def work(id, kind):
        server, count = member(id), 0
        while not is_over.is_set():
            count += 1
            key = f"{kind}:{id}"
            if kind == "plain":
                assert server.incr(key) == count and int(server.get(key)) == count
            elif kind == "script":
                assert server.eval("return redis.call('INCR', KEYS[1])", 1, key) == count
            else:
                assert server.pipeline().incr(key).get(key).execute() == [count, str(count)]

    subscriber = member(old).pubsub(ignore_subscribe_messages=True)
    subscriber.subscribe("news")
    with ThreadPoolExecutor(10) as pool:
        blocked = pool.submit(member(old).blpop, "jobs", WAIT_S)
        loads = [pool.submit(work, id, kind) for id in nodes for kind in ("plain", "script", "transaction")]
        try:
            wait_for("node 1", lambda: member(1).info("raft")["raft_role"] == "LEADER")
            member(1).rpush("jobs", "one")
        finally:
            is_over.set()
        assert blocked.result() == ("jobs", "one")
        for load in loads:
            load.result()
    member(1).publish("news", "moved")
    assert wait_for("the message", subscriber.get_message)["data"] == "moved"
    why = member(old).execute_command("RAFT WHY")[0]
    assert "was replaced by node 1 " in why and "because it gave way to a voter with a higher priority" in why, why

    assert tool("--node", "127.0.0.1:7001", "transfer", "1")["text"][0] == "Node 1 is now the leader."
    kill(*nodes)


# test: NEEDS("namespaces")
def the_doctor_names_a_zone_with_a_majority():
    configure(3, zone="1")
    launch(3, MAILRAFTD, "--zone", "007", "3.json")
    launch(2, MAILRAFTD, "--zone=", "2.json")
    run_nodes(1)
    node = "--node", "127.0.0.1:7001"
    assert placements(tool(*node, "status", "--wait", "60")) == [("1", 50), ("1", 50), ("007", 50)]
    [finding] = zone_findings(*node)
    assert finding["nodes"] == [1, 2] and "Zone 1 contains 2 of the 3 voters" in finding["finding"], finding
    assert member(3).execute_command("HELLO")[-2:] == ["availability_zone", "007"]
    assert member(1).execute_command("RAFT MEMBERS")[2].endswith(" zone=007")
    assert tool(*node, "transfer", "2")["members"][2]["zone"] == "007"
    kill(*nodes)
    refused(2, "--zone: the name is not a valid zone", "--zone", "a b", "1.json")


def init_refuses_wrong_values_and_gives_new_nodes_their_own():
    for option, value, words in [("--priorities", "100,50", "one value for each host"),
                                 ("--priorities", "1,2,3,4", "one value for each host"),
                                 ("--priorities", "101,0,0", "0 to 100"), ("--priorities", "high,,", "0 to 100"),
                                 ("--zones", "a,b,c d", '"c d" is not a valid zone')]:
        assert words in tool("init", "--dir", "my cluster", option, value, *HOSTS, status=2)["error"]
        assert not Path("my cluster").exists()
    init("--priorities", ",,0", *HOSTS)
    add_settings(config(3)[1], zone="c", priority=10)
    init("--add", "--zones", "d", "127.0.0.1")
    added = json.loads(Path(config(4)[1]).read_text())
    assert "zone" not in added and "priority" not in added
    assert [(each.get("zone"), each.get("priority")) for each in added["cluster"]["members"]] == [
        (None, None), (None, None), ("c", 10), ("d", None)]


def a_lone_node_takes_the_zone_of_valkey():
    assert "zone" not in meaning("-", text='availability-zone ""')
    odd = run("--print-config", "--availability-zone", "Zürich")
    assert odd.returncode == 0 and "is ignored" in odd.stderr and "zone" not in json.loads(odd.stdout), odd
    node = start("--availability-zone", "us-east-1a")
    assert client().info("server")["availability_zone"] == "us-east-1a"
    stop(node)


if __name__ == "__main__":
    main(globals())
