"""verifying.py TEST - tests of mailraft verify, for verifying_test.c. It is run as lone.py is."""
import json
import os
import random
import signal
import subprocess
import time
from datetime import datetime
from pathlib import Path

from lib.daemon import MAILRAFT, MAILRAFTD, REDIS_7, SOURCE, client, main, port_of
from lib.tool import config, init, run_nodes, start_alone, tool
from processes import WAIT_S, end, kill, launch, nodes, spawn, wait_for

HOSTS = "127.0.0.1", "127.0.0.2", "127.0.0.3"
MASTER, REPLICA = f"redis://127.0.0.1:{port_of(6379)}", f"redis://127.0.0.1:{port_of(6380)}"
KINDS = "lost_writes", "repeated_writes", "stale_reads", "half_transactions"
FAULTS = int(os.environ.get("FAULTS", 10))  # make test-release sets 100


class Run:
    """A run of the command, whose file of calls shows how far it is."""

    def __init__(self, *words):
        Path("calls").write_text("")
        self.calls, self.offset = [], 0
        with open("progress", "w") as progress:
            self.process = spawn(MAILRAFT, "verify", "--json", "--rate", "200", "--calls", "calls", *words,
                                 stdout=subprocess.PIPE, stderr=progress)

    def read(self):
        with open("calls", "rb") as file:
            file.seek(self.offset)
            lines = file.read().split(b"\n")[:-1]
        self.offset += sum(len(line) + 1 for line in lines)
        self.calls += map(json.loads, lines)
        return self.calls

    def await_calls(self, count, *places, op="increment", outcome="ok"):
        """Waits for further calls at each place. Up to 30 of them may be older, because the file has a buffer."""
        def has_enough():
            assert self.process.poll() is None, Path("progress").read_text()
            found = [call["node"] for call in self.read()[seen:] if (call["op"], call["outcome"]) == (op, outcome)]
            return all(sum(place in node for node in found) >= count for place in places or [""])

        seen = len(self.read())
        wait_for(lambda: f"{op} {outcome} at {places}: {Path('progress').read_text()[-500:]}", has_enough)

    def finish(self, status):
        self.process.send_signal(signal.SIGINT)
        result = json.loads(self.process.communicate(timeout=WAIT_S)[0])
        assert self.process.returncode == result["exit_status"] == status, result["text"]
        return result


def found(result):
    return {kind for kind in KINDS if result[kind]["count"]}


def user_of(id):
    password = Path("my cluster/client/password").read_text().strip()
    return client(host=HOSTS[id - 1], password=password, ssl=True, ssl_ca_certs="my cluster/ca.crt")


def run_redis(port, *words):
    server = spawn(REDIS_7, "--port", str(port_of(port)), "--save", "", "--repl-diskless-sync-delay", "0", *words, log=str(port))
    wait_for("Redis", lambda: "Ready to accept" in Path(str(port)).read_text())
    return server


def run_with_a_replica_that_falls_behind():
    master = run_redis(6379)
    run_redis(6380, "--replicaof", "127.0.0.1", "6379")
    run = Run(MASTER, REPLICA)
    wait_for("the counter at the replica", client(6380).dbsize)
    client(6380).replicaof("127.0.0.1", 6381)
    run.await_calls(150)
    run.await_calls(60, "6380", op="read")
    return master, run


# test: NEEDS("namespaces")
def a_failover_of_redis_loses_writes():
    master, run = run_with_a_replica_that_falls_behind()
    end(master)
    key, = client(6380).keys()
    kept = int(client(6380).hget(key, "count"))
    client(6380).replicaof("NO", "ONE")
    run.await_calls(40, "6380")
    result = run.finish(3)
    (write, read), = result["lost_writes"]["evidence"]
    assert write["op"] == "increment" and write["value"] > kept + 100 and write["return_us"] < read["call_us"], write
    assert (read["node"], read["key"], read["value"]) == ("127.0.0.1:6380", key, kept), read
    assert {pause["node"] for pause in result["pauses"] if pause["until_the_end"]} == {"127.0.0.1:6379"}
    assert client(6380).dbsize() == 0


# test: NEEDS("namespaces")
def a_lagging_replica_has_stale_reads_but_no_loss():
    master, run = run_with_a_replica_that_falls_behind()
    end(master)
    result = run.finish(3)
    assert found(result) == {"stale_reads"} and result["verdict"] == "failed", result
    for earlier, read in result["stale_reads"]["evidence"]:
        assert read["node"] == "127.0.0.1:6380" and read["value"] < earlier["value"]
        assert earlier["return_us"] <= read["call_us"]


def repeated_writes_and_half_transactions_are_found():
    run_redis(6379)
    for kind, fields in ("repeated_writes", ("count", "copy")), ("half_transactions", ("copy",)):
        run = Run("--url", MASTER)
        key, = wait_for("the counter", client().keys)
        client().eval("for _, field in ipairs(ARGV) do redis.call('HINCRBY', KEYS[1], field, 1) end", 1, key, *fields)
        run.await_calls(40)
        result = run.finish(3)
        assert found(result) == {kind} and result[kind]["evidence"][0][-1]["key"] == key, result


# test: IS_SLOW
def disks_that_lie_lose_writes_in_a_power_cut():
    lying = {"LD_PRELOAD": str(SOURCE / os.environ["PRELOAD"]), "PRELOAD_TROUBLE": "lie",
             "PRELOAD_ARMED": str(Path("armed").absolute()), "ASAN_OPTIONS": "verify_asan_link_order=0"}
    for id in init(*HOSTS):
        launch(id, MAILRAFTD, config(id)[1], env=os.environ | lying)
    tool("status", "--wait", "100", *config(1))
    run = Run(*config(1))
    run.await_calls(40, *HOSTS)
    Path("armed").touch()
    run.await_calls(60, *HOSTS)
    kill(1, 2, 3)
    # A snapshot that was written to the lying disk is empty. Nodes that find it know of the damage, and elect nobody.
    for snapshot in Path("my cluster").rglob("*.snap"):
        if snapshot.stat().st_size == 0:
            snapshot.unlink()
    run_nodes(1, 2, 3)
    run.await_calls(40, *HOSTS)
    result = run.finish(3)
    assert len({calls[0]["key"] for calls in result["lost_writes"]["evidence"]}) == 3, result["text"]


def check_calls(calls):
    """Checks the file without the command's own checker: no value is below an earlier one, or above what was sent."""
    events = [(call[end], end, call) for call in calls if call["outcome"] != "failed" for end in ("call_us", "return_us")]
    highest, sent = {}, {}
    for _, side, call in sorted(events, key=lambda event: event[:2]):
        key, adds = call["key"], call["op"] == "increment"
        if side == "call_us":
            call["least"], sent[key] = highest.get(key, 0) + adds, sent.get(key, 0) + adds
        elif call["outcome"] == "ok":
            assert call["least"] <= call["value"] <= sent[key], call
            highest[key] = max(highest.get(key, 0), call["value"])


# test: IS_SLOW
def a_correct_cluster_passes_many_faults():
    def restart(how, *ids):
        for id in ids:
            end(nodes[id], how)
        run_nodes(*ids)

    def freeze(id):
        nodes[id].send_signal(signal.SIGSTOP)
        run.await_calls(35, HOSTS[id % 3])
        nodes[id].send_signal(signal.SIGCONT)

    tool("init", "--dir", "my cluster", *HOSTS)
    run_nodes(1, 2, 3)
    wait_for("the cluster", lambda: user_of(1).set("mine", "kept"))
    run = Run("--rate", "1000", "--duration", "3600", *config(2))  # with a sanitizer, the default may be too short
    faults = (lambda id: restart(signal.SIGKILL, id), lambda id: restart(signal.SIGTERM, id), freeze,
              lambda id: restart(signal.SIGKILL, id, id % 3 + 1), lambda _: restart(signal.SIGKILL, 1, 2, 3))
    for number in range(FAULTS):
        run.await_calls(35, *HOSTS)
        leader = tool("status", *config(1), status=None).get("leader")
        faults[number % len(faults)](leader if leader and number % 2 else random.choice((1, 2, 3)))
    run.await_calls(35, *HOSTS)
    result = run.finish(0)
    assert not found(result) and len(result["pauses"]) >= FAULTS and user_of(1).keys() == ["mine"], result["text"]
    assert sum(node["writes"]["unknown"] for node in result["nodes"]) > 0
    check_calls(run.read())
    for node in result["nodes"]:
        for name, op in ("reads", "read"), ("writes", "increment"):
            times = sorted(call["return_us"] - call["call_us"] for call in run.calls
                           if (call["node"], call["op"], call["outcome"]) == (node["node"], op, "ok"))
            assert node[name]["ok"] == len(times)
            for field, percent in ("median_us", 50), ("p99_us", 99):
                assert 0.9 < node[name][field] / times[(len(times) * percent - 1) // 100] <= 1, node


# test: NEEDS("namespaces")
def a_pause_has_its_node_and_its_length():
    server = run_redis(6379)
    run = Run(MASTER)
    run.await_calls(100)
    server.send_signal(signal.SIGSTOP)
    lines = Path("progress").read_text().count("\n")
    wait_for("three seconds", lambda: Path("progress").read_text().count("\n") >= lines + 3)
    assert "waiting for 127.0.0.1:6379" in Path("progress").read_text().splitlines()[lines + 2]
    server.send_signal(signal.SIGCONT)
    run.await_calls(40)
    assert client().hlen(*client().keys()) <= 6, "marks that are judged are deleted"
    result = run.finish(0)
    pause = max(result["pauses"], key=lambda pause: pause["length_us"])
    began = result["longest_pauses"][0].pop("began")
    assert result["longest_pauses"][0] == pause and f"at {began} for" in str(result["text"]), result
    assert 1 < time.time() - datetime.fromisoformat(began).timestamp() < WAIT_S
    longest = max(call["return_us"] - call["call_us"] for call in run.read())
    assert pause["node"] == "127.0.0.1:6379" and not pause["until_the_end"], pause
    assert 1e6 < longest <= pause["length_us"] < 2 * longest, pause


# test: NEEDS("namespaces")
def a_master_that_stays_demoted_is_a_pause_and_no_pass():
    run_redis(6379)
    run = Run(MASTER)
    run.await_calls(100)
    client().replicaof("127.0.0.1", 6381)
    run.await_calls(1, outcome="failed")
    run.process.stdout.close()  # as if Ctrl-C had ended tee
    assert end(run.process, signal.SIGINT) == 4
    result = json.loads(Path("progress").read_text().splitlines()[-1])
    assert "still failing: READONLY" in result["doubts"][0] and result["pauses"][-1]["until_the_end"], result


def a_missing_key_proves_nothing_if_it_may_be_evicted():
    start_alone("--maxmemory", "16mb")
    for policy, status in ("volatile-lru", 3), ("allkeys-lru", 4):
        run = Run()
        run.await_calls(100)
        client().config_set("maxmemory-policy", policy)
        client().flushall()
        run.await_calls(40)
        result = run.finish(status)
    assert not found(result) and "eviction policy" in result["doubts"][0], result


# test: IS_SLOW
def too_little_evidence_is_no_pass():
    def doubts(*words):
        return " ".join(tool("verify", "--duration", "1", *words, status=4)["doubts"])

    node = start_alone()
    assert "fewer than 100 writes" in doubts("--rate", "5")
    assert "6380 replied to fewer" in doubts(MASTER, REPLICA)
    client().set("large", "v" * 3000000)
    client().config_set("maxmemory", "2mb")
    run = Run()
    run.await_calls(1, outcome="failed")
    assert "still failing: OOM" in " ".join(run.finish(4)["doubts"])
    client().delete("large")
    run = Run()
    run.await_calls(100)
    run.await_calls(20, op="read")
    end(node)
    result = run.finish(4)
    assert "final read" in result["doubts"][-1] and "Couldn't delete" in result["error"], result


# test: NEEDS("namespaces")
def each_url_has_its_own_login_and_mistakes_end_it_at_once():
    for port in 6379, 6380:
        run_redis(port, "--requirepass", "sesame")
    result = tool("verify", "redis://:sesame@127.0.0.1:6379", REPLICA, status=1)
    assert "6380 rejected the login" in result["error"] and "sesame" not in str(result), result
    done = subprocess.run([MAILRAFT, "verify", "--duration", "1", "--password-file", "-", "--calls", "/dev/full", MASTER,
                           REPLICA], input="sesame", text=True, capture_output=True, timeout=WAIT_S)
    assert "MEDIAN" in done.stdout and "Couldn't write all calls" in done.stderr and done.returncode != 0, done
    Path("mine").write_text("kept")
    for words in ("--calls", "mine"), ("--calls", "no/folder"), ("--rate", "0"), ("host",), ("--url", REPLICA):
        tool("verify", MASTER, *words, status=2)
    assert Path("mine").read_text() == "kept"
    client(password="sesame").execute_command("ACL SETUSER default resetkeys")
    doubts = tool("verify", "redis://:sesame@127.0.0.1", status=4)["doubts"]
    assert "NOPERM" in doubts[0] and "stopped early" in doubts[-1], doubts
    assert "refused" in tool("verify", "redis://127.0.0.1:6381", status=4)["error"]


# test: NEEDS("namespaces")
def a_failure_to_connect_names_the_next_step():
    def error_of(*words):
        return tool(*words, status=None)["error"]

    ids = init(*HOSTS)
    os.symlink("my cluster", "mailraft-cluster")
    run_nodes(1)
    assert "mailraft status --wait" in error_of("verify", *config(1))
    assert "node1/mailraft.json" in error_of("status", "--config", "my cluster")
    run_nodes(*ids[1:])
    tool("status", "--wait", "60", *config(1))
    for command in "status", "verify":
        assert "--config mailraft-cluster/node1/mailraft.json" in error_of(command)
        assert "--tls-ca" in error_of(command, "--url", "rediss://127.0.0.1")
    assert "--tls-ca" in error_of("verify", "rediss://127.0.0.1")


if __name__ == "__main__":
    main(globals())
