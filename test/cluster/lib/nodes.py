"""Configures, runs and asks the nodes of a cluster, for tests that are run as lone.py is."""
import itertools
import json
import subprocess
import urllib.request
from pathlib import Path

import redis
from lib.daemon import MAILRAFTD, MOVER, SOURCE, client, port_of, start_redis
from processes import WAIT_S, error_text, launch, nodes, wait_for

HIGHEST_LEVEL = 12
LIMIT = 2 << 20
VALUE = "v" * 1000
SOURCE_URL = f"redis://127.0.0.1:{port_of(6379)}"
STEADY = json.loads((SOURCE / "test/cluster/lib/steady.json").read_text())
BOOKMARK = "mailraft-move:bookmark"
serials = itertools.count()


def flood(server, count=5000, **options):
    """Writes new keys, by default more than twice the limit. Any error fails the test."""
    pipeline = server.pipeline(transaction=False)
    for _ in range(count):
        pipeline.set(f"flood:{next(serials)}", VALUE, **options)
    pipeline.execute()


def error_of(call, *arguments, **options):
    try:
        call(*arguments, **options)
    except redis.ResponseError as error:
        return error_text(error)
    raise AssertionError("there was no error")


def policy_of(server):
    return server.config_get("maxmemory-policy")["maxmemory-policy"]


def start_source():
    start_redis("--save", "", "--repl-backlog-size", "32mb", "--repl-diskless-sync-delay", "0")


def move(*words, status=0):
    done = subprocess.run([MOVER, *words], capture_output=True, text=True, timeout=WAIT_S)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def member(id, **options):
    return client(7000 + id, **options)


def url(id):
    return f"redis://127.0.0.1:{port_of(7000 + id)}"


def configure(count, **settings):
    members = [{"id": id, "peer": f"127.0.0.1:{port_of(7100 + id)}",
                "client": f"127.0.0.1:{port_of(7000 + id)}", "admin": f"127.0.0.1:{port_of(7200 + id)}"}
               for id in range(1, count + 1)]
    for id in range(1, count + 1):
        config = STEADY | {
            "id": id, "data_dir": f"data{id}", "max_memory_bytes": LIMIT, "client_timeout_ms": 60000,
            "heartbeat_ms": None,  # the default also fits the short elections that some tests choose
            "cluster": {"name": "cache", "secret": "a secret of this cluster", "members": members}} | settings
        Path(f"{id}.json").write_text(json.dumps({key: value for key, value in config.items() if value is not None}))


def run_nodes(*ids):
    for id in ids:
        launch(id, MAILRAFTD, f"{id}.json")
    for id in ids:
        wait_for("a node", lambda id=id: nodes[id].poll() is not None or member(id).dbsize() >= 0)
        assert nodes[id].poll() is None, Path(f"log{id}").read_text()


def leader():
    found = []
    wait_for("a leader", lambda: found.extend(id for id in nodes if member(id).info("raft")["raft_role"] == "LEADER")
             or found)
    return found[0]


def follower():
    return min(set(nodes) - {leader()})


def page(id, path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port_of(7200 + id)}/{path}", timeout=WAIT_S) as answer:
        return answer.read().decode()


def metric(id, name):
    return next(int(line.split()[1]) for line in page(id, "metrics").splitlines() if line.startswith(name + " "))


def await_agreement():
    """Waits until all nodes have applied the same entries, and have the same data and count of evictions."""
    def state(id):
        raft = member(id).info("raft")
        return str(raft["raft_state_digest"]), raft["raft_applied_index"], metric(id, "mailraft_evicted_keys_total")

    # A node computes its digest only at the first entry of each second, and has none after it has loaded a snapshot.
    user = member(leader())
    last_index = user.info("raft")["raft_last_index"]
    wait_for("a new digest", lambda: user.set("barrier", 1) and
             user.info("raft")["raft_state_digest"]["index"] > last_index)
    wait_for(lambda: f"equal data, not {[state(id) for id in nodes]}", lambda: len({state(id) for id in nodes}) == 1)
