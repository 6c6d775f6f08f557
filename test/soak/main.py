"""main.py MINUTES FOLDER [SEED] - runs a mixed load with faults on three nodes. See test/stress.md.

The script is the first process of its own namespaces, so all that it has started ends with it."""
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "cluster"))
import gauges
import loads
import nodes
from processes import failures, wait_for

MINUTES_MIN = 6  # a third of that fills all caches
ALARMS = ("Our data is wrong", "hold different data", "Found damage", "Passed over damage", "Sanitizer", "Assertion")


def count_evicted():
    return wait_for("evicted keys", lambda: nodes.connect(nodes.ELDER).info("stats")["evicted_keys"])


def finish(clients):
    """Checks after the last fault that every load goes on, and that nothing acknowledged is missing."""
    loads.await_recovery(clients)
    workers = [load for load in clients if isinstance(load, loads.ListWorker)]
    for group in [load for load in clients if load not in workers], workers:
        for load in group:
            load.ends.set()
        for load in group:
            load.join()
            wait_for(f"what {load.name} has written", load.is_done)
    for id in nodes.IDS:
        nodes.stop(id)
    for id in nodes.IDS:
        nodes.start(id)
    nodes.await_service()
    for load in clients:
        for id in nodes.IDS if isinstance(load, loads.Counter) else ():
            load.check(nodes.connect(id))
    for id in nodes.IDS:
        nodes.stop(id)
        alarms = [line for line in open(f"{id}.log", errors="replace") if any(word in line for word in ALARMS)]
        assert not alarms, alarms[0]


def soak(seconds, seed):
    """Works in the present folder. Fails if a write is lost. Returns what was measured."""
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    os.environ["no_proxy"] = "*"
    subprocess.run("ip link set lo up", shell=True, check=True)
    os.environ["XTABLES_LOCKFILE"] = os.path.abspath("xtables.lock")
    nodes.found()
    loads.fill_cache(nodes.ELDER)
    evicted_before = count_evicted()
    if seconds:
        loads.fill_removals()
    clients, meter, caused = loads.make(), gauges.Gauges(), Counter()
    for thread in *clients, meter:
        thread.start()
    began = time.monotonic()
    with open("story", "w", buffering=1) as story:
        for fault in nodes.faults(seed):
            print(time.strftime("%H:%M:%S", time.gmtime()), "after", fault, file=story)
            caused[fault] += 1
            assert not failures and meter.is_alive(), failures
            if time.monotonic() > began + seconds and len(caused) == len(nodes.FAULTS):
                break
    meter.ends.set()
    meter.join()
    evicted = wait_for("an eviction under load", lambda: count_evicted() - evicted_before)
    finish(clients)
    print("Faults:", ", ".join(f"{count} {fault}" for fault, count in sorted(caused.items())))
    print("Steps:", ", ".join(f"{load.steps} {load.name} ({load.errors} errors)" for load in clients))
    print(f"No write was lost. The cache has evicted {evicted} keys.")
    return meter.series


def main(minutes, folder, seed=None):
    if not minutes.isdecimal() or int(minutes) < MINUTES_MIN:
        sys.exit(f"MINUTES must be a whole number, and at least {MINUTES_MIN}, because the caches must fill first.")
    seed = seed or str(random.randrange(1 << 32))
    print(f"Soaking for {minutes} minutes, with SEED={seed}. If that fails, the logs stay in {folder}.", flush=True)
    shutil.rmtree(folder, ignore_errors=True)
    os.makedirs(folder)
    os.chdir(folder := os.path.abspath(folder))
    series = soak(60 * int(minutes), seed)
    nodes.check_roles()
    print(f"The level in each sixth of the run:\n{gauges.table(series)}", flush=True)
    if growths := gauges.growths(series):
        sys.exit("FAILED: " + "; ".join(growths))
    print("All gauges level off.")
    shutil.rmtree(folder)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # the first process has no default actions
    main(*sys.argv[1:])
