#!/usr/bin/python3
"""lose_region.py lose ORDERS PID... | check - the client of the off-site recipe in first-pages.

`lose` writes to raft1, while it cuts the link between the regions and kills the voters. ORDERS is the relay's input.
`check` compares the acknowledged writes with those on raft4, and prints how many milliseconds of them are missing."""
import contextlib
import itertools
import json
import os
import signal
import sys
import threading
import time
from pathlib import Path

import redis

FILES = Path("mailraft-cluster/client")
TIMES = Path("acknowledged.json")


def connect(host):
    return redis.Redis(host, password=(FILES / "password").read_text().strip(), ssl=True,
                       ssl_ca_certs=FILES / "ca.crt", socket_timeout=20)


def lose(orders, *pids):
    def strike():
        Path(orders).write_text("cut all all\n")
        for pid in pids:
            os.kill(int(pid), signal.SIGKILL)

    times, user = [], connect("raft1")
    with contextlib.suppress(redis.ConnectionError):
        for number in itertools.count():
            user.rpush("writes", number)
            times.append(time.monotonic())
            if number == 200:
                threading.Timer(1, strike).start()
    TIMES.write_text(json.dumps(times))


def check():
    times = json.loads(TIMES.read_text())
    kept = [int(each) for each in connect("raft4").lrange("writes", 0, -1)]
    assert kept == list(range(len(kept))) and 200 < len(kept) <= len(times) + 1, (len(kept), len(times))
    missing_ms = 1000 * (times[-1] - times[min(len(kept), len(times)) - 1])
    print(f"{len(kept)} of {len(times)} writes were kept, and the last {missing_ms:.0f} ms are missing.")


{"lose": lose, "check": check}[sys.argv[1]](*sys.argv[2:])
