"""gauges.py - measures what the nodes of a soak hold, and decides whether that levels off.

The *level* of a gauge is its upper quartile, because faults take threads and connections away for a while. For
memory it is the median, because a scrub or a snapshot needs 3 MiB more for about a quarter of the time. The first third
of a run fills the caches. The level of the last third may exceed that of the second only by a slack."""
import contextlib
import os
import threading
from collections import defaultdict
from pathlib import Path

from nodes import ELDER, IDS, running

MIB = 1 << 20
PERIOD_S = 0.5
SLACK = {"memory": MIB, "threads": 1, "files": 3, "disk": 8 * MIB}


def disk_bytes(folder):
    """Counts a file with several names once."""
    blocks = {}
    for path in Path(folder).rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            status = path.stat()
            blocks[status.st_ino] = status.st_blocks
    return 512 * sum(blocks.values())


def of_process(pid):
    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return {"memory": 1024 * sum(int(status[name].split()[0]) for name in ("RssAnon", "VmSwap")),
            "threads": int(status["Threads"]), "files": len(os.listdir(f"/proc/{pid}/fd"))}


class Gauges(threading.Thread):
    """Measures the process of the elder, and the disks of all nodes."""

    def __init__(self):
        super().__init__(daemon=True)
        self.ends = threading.Event()
        self.series = defaultdict(list)

    def run(self):
        while not self.ends.wait(PERIOD_S):
            for gauge, value in of_process(running[ELDER].pid).items():
                self.series[gauge, ELDER].append(value)
            for id in IDS:
                self.series["disk", id].append(disk_bytes(f"data{id}"))


def levels(gauge, values, count):
    parts = [sorted(values[len(values) * part // count:len(values) * (part + 1) // count]) for part in range(count)]
    return [part[len(part) // 2 if gauge == "memory" else len(part) * 3 // 4] for part in parts]


def show(gauge, value):
    return f"{value / MIB:.1f} MiB" if SLACK[gauge] >= MIB else str(value)


def table(series):
    return "\n".join(f"{gauge:8}of node {id}" +
                     "".join(f"{show(gauge, value):>12}" for value in levels(gauge, values, 6))
                     for (gauge, id), values in series.items())


def growths(series):
    """Returns a sentence for each gauge that does not level off."""
    thirds = {(gauge, id): levels(gauge, values, 3) for (gauge, id), values in series.items()}
    return [f"{gauge} of node {id} grew from {show(gauge, second)} to {show(gauge, last)}"
            for (gauge, id), (_, second, last) in thirds.items() if last > second + SLACK[gauge]]
