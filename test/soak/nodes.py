"""nodes.py - the three nodes of a soak, and their faults.

A restart would hide a leak. So one node, the elder, is paused and loses its links like the others, but never ends."""
import json
import os
import random
import signal
import subprocess
import time
from pathlib import Path

import redis
from processes import end, spawn, wait_for
from redis.backoff import NoBackoff
from redis.retry import Retry

MAILRAFTD = os.path.abspath(os.environ["MAILRAFTD"])
IDS = (1, 2, 3)
ELDER = 1
EXIT_S = 5
# All stores are small, so that they are full within a minute or two.
SETTINGS = {"max_memory_bytes": "64mb", "cache_databases": "1=8mb", "snapshot_log_bytes": "8mb",
            "log_keep_bytes": "2mb", "segment_bytes": "2mb", "max_entry_bytes": "1mb", "log_cache_bytes": "1mb",
            "history_ms": 20000, "history_bytes": "32mb", "scrub_interval_ms": 10000, "tracking_bytes": "1mb",
            "client_timeout_ms": 2000, "busy_poll_us": 0}
running = {}


def connect(id, **options):
    """Returns a client that never repeats a command, as newer versions of the library would."""
    return redis.Redis("127.0.0.1", 7000 + id, decode_responses=True, socket_timeout=3, retry=Retry(NoBackoff(), 0),
                       **options)


def start(id):
    with open(f"{id}.log", "a") as log:
        running[id] = spawn(MAILRAFTD, "--id", str(id), "config.json", stdout=log, stderr=log)


def found():
    members = [{"id": id, "peer": f"127.0.0.1:{7100 + id}", "client": f"127.0.0.1:{7000 + id}",
                "admin": f"127.0.0.1:{7200 + id}"} for id in IDS]
    config = {"data_dir": "data{id}", "cluster": {"name": "soak", "members": members}}
    Path("config.json").write_text(json.dumps(config | SETTINGS))
    for id in IDS:
        start(id)
    await_service()
    wait_for("the cache", lambda: connect(ELDER).config_get("cache-databases")["cache-databases"])


def check_alive():
    for id, process in running.items():
        assert process.poll() is None, f"node {id} has ended by itself, with status {process.returncode}"


def await_service():
    def serves():
        check_alive()
        return all(connect(id).dbsize() >= 0 for id in IDS)
    wait_for("answers of all nodes", serves)


def check_roles():
    """Checks that the elder has had both roles. Only a long run is sure of that."""
    log = Path(f"{ELDER}.log").read_text(errors="replace")
    for event in "Leader!", "Following leader":
        assert event in log, f"node {ELDER} has never logged: {event}"


def stop(id):
    process = running.pop(id)
    process.terminate()
    try:
        assert process.wait(EXIT_S) == 0, f"node {id} has stopped with status {process.returncode}"
    except subprocess.TimeoutExpired:
        raise AssertionError(f"node {id} took more than {EXIT_S} seconds to stop") from None


# ---- Faults. Each is over when its function returns ----

def mortal(dice):
    return dice.choice([id for id in IDS if id != ELDER])


def crash(id):
    status = end(running.pop(id))
    assert status == -signal.SIGKILL, f"node {id} has ended by itself, with status {status}"


def kill(dice):
    crash(id := mortal(dice))
    time.sleep(dice.uniform(0, 4))  # often so long that it needs a snapshot
    start(id)


def restart(dice):
    stop(id := mortal(dice))
    start(id)


def outage(dice):
    others = [id for id in IDS if id != ELDER]
    for id in others:
        crash(id)
    time.sleep(dice.uniform(0, 3))
    for id in others:
        start(id)


def pause(dice):
    process = running[dice.choice(IDS)]
    process.send_signal(signal.SIGSTOP)
    time.sleep(dice.uniform(0, 2))
    process.send_signal(signal.SIGCONT)


def cut(dice):
    """Loses the packets that peers send to one or two nodes, or answers them with a reset. Those nodes still send."""
    target = dice.choice([["DROP"], ["REJECT", "--reject-with", "tcp-reset"]])
    for id in dice.sample(IDS, dice.choice([1, 2])):
        subprocess.run(["iptables", "-A", "INPUT", "-p", "tcp", "--dport", str(7100 + id), "-j", *target], check=True)
    time.sleep(dice.uniform(0, 2))
    subprocess.run(["iptables", "-F", "INPUT"], check=True)


def hand_over(dice):
    """Lets each node lead, because some faults need that, and a leader has other leaks than a follower."""
    id = dice.choice(IDS)  # it may be behind at first
    wait_for(f"a hand-over to node {id}", lambda: connect(ELDER).execute_command("RAFT", "TRANSFER", id))


FAULTS = (kill, restart, outage, pause, cut, hand_over)


def faults(seed):
    """Causes one fault in each round, and yields its name. All kinds take turns."""
    dice = random.Random(seed)
    while True:
        for fault in dice.sample(FAULTS, len(FAULTS)):
            fault(dice)
            await_service()
            time.sleep(dice.uniform(0, 2))
            yield fault.__name__
