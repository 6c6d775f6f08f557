"""half_broken.py plain|tls|lossy|slow [MIN_MS MAX_MS] - spoils the links of real nodes, each in a network namespace.

STEPS says what each mode does. The numbers are the election timeouts. The script must run as
the first process of new namespaces for users, networks and processes, so that nothing outlives it. MAILRAFTD names the
program. The script prints how long the other nodes took to write again.
"""
import itertools
import json
import os
import re
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

import redis
from lib.hosts import add_bridge, add_host, host, run
from processes import patient, spawn

PATIENCE_S = 60
wait_for = patient(PATIENCE_S, pause_s=0.05)
HAS_TLS = sys.argv[1] == "tls"
TIMEOUTS_MS = [int(word) for word in sys.argv[2:]] or [1000, 1500]
IDS = (1, 2, 3)
LARGE = b"x" * 5000


class Node:
    """A node behind a port of the bridge. Its network card makes packets of the size that a real wire carries."""

    def __init__(self, folder, id):
        self.id, self.log_path = id, f"{folder}/log{id}"
        self.inside = add_host(id)
        run(*self.inside, "sh", "-ec", "ip link set eth0 gso_max_segs 1;"
            "ip route replace 10.77.0.0/24 dev eth0 congctl cubic;"  # the usual default, which fills buffers
            "echo 0 > /proc/sys/net/ipv4/tcp_slow_start_after_idle")
        spawn(*self.inside, os.environ["MAILRAFTD"], f"{folder}/config.json", "--id", str(id), log=self.log_path)

    def drop_large_packets(self, sender, share=1):
        run(*self.inside, "iptables", "-A", "INPUT", "-s", host(sender.id), "-m", "length", "--length", "1200:65535",
            "-m", "statistic", "--mode", "random", "--probability", share, "-j", "DROP")

    def log(self):
        with open(self.log_path) as log:
            return log.read()

    def ask(self, *words, timeout_s=PATIENCE_S):
        """Returns the answer, or None after an error."""
        try:
            with redis.Redis(host(self.id), socket_timeout=timeout_s) as client:
                return client.execute_command(*words)
        except redis.RedisError:
            return None

    def lines(self, *words):
        return b"\n".join(self.ask(*words) or []).decode()

    def page(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{host(self.id)}:8101/{path}", timeout=PATIENCE_S) as answer:
                return answer.read().decode()
        except urllib.error.HTTPError as failure:
            return failure.read().decode()
        except urllib.error.URLError:
            return ""

    def writes(self):
        return self.ask("SET", "large", LARGE, timeout_s=0.5) and self.ask("GET", "large", timeout_s=0.5) == LARGE


def start(folder):
    members = [{"id": id, "peer": f"{host(id)}:7101", "client": f"{host(id)}:6379", "admin": f"{host(id)}:8101"}
               for id in IDS]
    config = {"data_dir": "data{id}", "trusted_network": True, "cluster": {"name": "test", "members": members},
              "election_timeout_ms": dict(zip(("min", "max"), TIMEOUTS_MS)), "disk_stall_ms": 60000}
    if HAS_TLS:
        run("test/cluster/certificates", folder, len(IDS), f"s/DNS:raft$id/IP:{host('$id')}/")
        config["tls"] = {"cert_file": "node{id}.crt", "key_file": "node{id}.key", "ca_file": "ca.crt",
                         "clients": False}
    with open(f"{folder}/config.json", "w") as file:
        json.dump(config, file)
    add_bridge()
    return [Node(folder, id) for id in IDS]


def heal(nodes):
    """Ends all faults. Returns the leader and the two followers."""
    for node in nodes:
        run(*node.inside, "iptables", "-F")
    for node in nodes:
        wait_for(f"the health of node {node.id}", lambda: node.page("healthz") == "ok\n" and node.writes())
        wait_for(f"the links of node {node.id}", lambda: "mailraft_link_stuck{" not in node.page("metrics"))
    leader = wait_for("a leader", lambda: next((node for node in nodes if node.page("leader") == "ok\n"), None))
    return [leader] + [node for node in nodes if node is not leader]


def await_writes(what, nodes):
    began = time.monotonic()
    for node in nodes:
        wait_for(f"a write at node {node.id}, with large packets dropped {what}", node.writes)
    print(f"large packets dropped {what}: the others wrote after {time.monotonic() - began:.1f} s", flush=True)


def assert_named(leader, victim):
    """Checks that operators learn of the bulk link from the leader to the victim, and that its clients move on."""
    event = rf"A link is stuck.* from={leader.id} to={victim.id} channel=bulk"
    sentence = f"the bulk link from node {leader.id} to node {victim.id} is stuck"
    metric = f'mailraft_link_stuck{{peer="{victim.id}",channel="bulk",direction="to"}} 1'

    def is_on_the_page():
        figures = json.loads(leader.page("cluster"))["members"][leader.id - 1].get("figures", {"stuck": []})
        return any((each["from"], each["to"]) == (leader.id, victim.id) and "bulk" in each["channels"]
                   for each in figures["stuck"])
    wait_for(event, lambda: re.search(event, leader.log()) and re.search(event, victim.log()))
    wait_for("RAFT MEMBERS",
             lambda: re.search(rf"id={victim.id} .*state=stuck .*stuck_to=bulk", leader.lines("RAFT", "MEMBERS")))
    wait_for(sentence, lambda: sentence in leader.lines("RAFT", "WHY"))
    wait_for(metric, lambda: metric in leader.page("metrics"))
    wait_for("the status page", is_on_the_page)
    wait_for("a node that is not ready", lambda: "[-]links failed" in victim.page("readyz"))
    wait_for("a node that sends its clients away", lambda: victim.ask("PING") is None)


def break_node(victim, others):
    for other in others:
        victim.drop_large_packets(other)
        other.drop_large_packets(victim)


def break_the_leader(nodes):
    old, *others = heal(nodes)
    break_node(old, others)
    await_writes("at the leader", others)
    leader = next(node for node in others if node.page("leader") == "ok\n")
    assert_named(leader, old)
    assert "because too many of its links were stuck" in leader.lines("RAFT", "WHY")


def break_the_way_to_the_leader(nodes):
    old, *others = heal(nodes)
    for other in others:
        old.drop_large_packets(other)
    await_writes("on the way to the leader", others)
    wait_for("a node that is not ready", lambda: "[-]links failed" in old.page("readyz"))


def break_a_follower(nodes):
    leader, victim, third = heal(nodes)
    break_node(victim, [leader, third])
    await_writes("at a follower", [leader, third])
    assert_named(leader, victim)


def break_one_link(nodes):
    leader, victim, third = heal(nodes)
    victim.drop_large_packets(leader)
    await_writes("on one link", [leader, third])
    assert_named(leader, victim)
    assert leader.page("leader") == "ok\n"


def count(nodes, event):
    return sum(node.log().count(event) for node in nodes)


def upload(node, size):
    """Begins to store a large value, and returns the connection."""
    connection = redis.Connection(host(node.id), socket_timeout=PATIENCE_S)
    connection.send_command("SET", "huge", os.urandom(size))
    return connection


def give_the_leader_a_bad_cable(nodes):
    old, one, other = heal(nodes)
    for node in one, other:
        node.drop_large_packets(old, share=0.2)
    uploader = upload(one, 8_000_000)
    began = time.monotonic()
    wait_for("another leader", lambda: one.page("leader") == "ok\n" or other.page("leader") == "ok\n")
    assert uploader.read_response() == b"OK"
    wait_for("writes at the others", lambda: one.writes() and other.writes())
    print(f"one large packet in five dropped: the others wrote after {time.monotonic() - began:.1f} s", flush=True)
    assert re.search(rf"A link (loses packets|is stuck).* from={old.id} to={one.id}", old.log())
    assert "because too many of its links were stuck or lossy" in one.lines("RAFT", "WHY")
    heal(nodes)
    wait_for("the repair", lambda: "mailraft_link_lossy{" not in old.page("metrics"))


def give_all_a_bad_cable(nodes):
    """With fewer losses than above, so that no link is still for long enough to be stuck."""
    leader, *others = heal(nodes)
    elections = count(nodes, "Leader!")
    for node, sender in itertools.permutations(nodes, 2):
        node.drop_large_packets(sender, share=0.12)
    uploader = upload(leader, 2_000_000)

    def are_named():
        if uploader.can_read():  # with luck, a value gets through too soon
            uploader.read_response()
            uploader.send_command("SET", "huge", os.urandom(2_000_000))
        return leader.lines("RAFT", "MEMBERS").count("lossy_to=bulk") == len(others)

    wait_for("the lossy links", are_named)
    wait_for("the metric", lambda: f'mailraft_link_lossy{{peer="{others[0].id}"}} 1' in leader.page("metrics"))
    uploader.can_read(timeout=6)
    assert count(nodes, "Leader!") == elections


def has_idle_bulk_connections(leader):
    """Asks the kernel about the connections that have carried megabytes. Their pacers keep a large window until they
    have been idle for a span, which is about 25 ms (mail/pacer.h)."""
    report = subprocess.check_output([*leader.inside, "ss", "-Hti", "dport = :7101"], text=True)
    idle_ms = re.findall(r"bytes_acked:\d{7,} .* lastsnd:(\d+)", report)
    return sum(int(each) >= 100 for each in idle_ms) == len(IDS) - 1


def fill_the_buffers(nodes):
    """Each value could fill the buffer before a follower, and would then delay heartbeats by more than a timeout."""
    leader = heal(nodes)[0]
    for _ in range(5):  # so TCP has learned to send much at once
        assert leader.ask("SET", "huge", os.urandom(1 << 20))
    leader, *others = heal(nodes)
    elections = count(nodes, "Leader!")
    wait_for("idle bulk connections", lambda: has_idle_bulk_connections(leader))
    for node in others:
        run("tc", "qdisc", "add", "dev", f"port{node.id}", "root", "tbf", "rate", "2mbit", "burst", "32kb",
            "limit", "2mb")
    for node in leader, others[0]:
        assert node.ask("SET", "huge", os.urandom(1 << 20)) and len(node.ask("GET", "huge")) == 1 << 20
    assert count(nodes, "Leader!") == elections
    assert count(nodes, "A link ") == 0


def slow_down_the_leader(nodes):
    """The value needs about twice as long as a link may be still."""
    leader = heal(nodes)[0]
    before = [count(nodes, event) for event in ("A link is stuck", "A link loses", "Leader!")]
    run(*leader.inside, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "2mbit", "burst", "16kb", "latency",
        "100ms")
    leader.ask("SET", "huge", os.urandom(700_000))
    wait_for("the slow followers", lambda: leader.lines("RAFT", "MEMBERS").count("state=ok lag=0") == len(nodes))
    assert leader.ask("STRLEN", "huge") == 700_000
    assert [count(nodes, event) for event in ("A link is stuck", "A link loses", "Leader!")] == before


STEPS = {
    "plain": [break_the_leader, break_the_way_to_the_leader, break_a_follower, break_one_link, slow_down_the_leader],
    "tls": [break_the_leader, slow_down_the_leader],
    "lossy": [give_the_leader_a_bad_cable, give_all_a_bad_cable],
    "slow": [fill_the_buffers],
}


def main():
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        nodes = start(folder)
        try:
            for step in STEPS[sys.argv[1]]:
                step(nodes)
        except AssertionError:
            for node in nodes:
                print(*node.log().splitlines()[-30:], sep="\n", file=sys.stderr)
            raise


main()
