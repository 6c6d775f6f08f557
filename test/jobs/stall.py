"""Freezes the nodes of the tests for 2.5 of every 5 seconds, as an overloaded machine does."""
import contextlib
import ctypes
import os
import re
import signal
import threading
import time
from pathlib import Path

FROZEN_S = RUNNING_S = 2.5
LOOK_S = 0.1  # between two searches for nodes that have started during a freeze
NODES = {"mailraftd\n", "counterd\n"}
OWNER = "MAILRAFT_STALLED_BY"  # the tests hand this variable down, so no other node on the machine is touched
libc = ctypes.CDLL(None)


def find_nodes():
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):  # the process has ended, or is another user's
            if Path(f"/proc/{pid}/comm").read_text(errors="replace") in NODES:
                if f"{OWNER}={os.getpid()}\0".encode() in Path(f"/proc/{pid}/environ").read_bytes():
                    yield int(pid)


def is_paused_by_its_test(pid):
    """Of two SIGSTOPs, the second stays pending. Ours goes to one thread, so that the two never merge."""
    status = Path(f"/proc/{pid}/status").read_text()
    own, shared = (int(mask, 16) >> (signal.SIGSTOP - 1) & 1 for mask in re.findall(r"(?:Sig|Shd)Pnd:\s(\w+)", status))
    return shared or (own and "State:\tT" in status)


def thaw(pid):
    with contextlib.suppress(OSError):
        if not is_paused_by_its_test(pid):
            os.kill(pid, signal.SIGCONT)


def freeze_repeatedly(done):
    while not done.wait(RUNNING_S):
        frozen, until = set(), time.monotonic() + FROZEN_S
        while time.monotonic() < until:
            for pid in set(find_nodes()) - frozen:
                libc.tgkill(pid, pid, signal.SIGSTOP)
                frozen.add(pid)
            done.wait(LOOK_S)
        for pid in frozen & set(find_nodes()):
            thaw(pid)


@contextlib.contextmanager
def freezing_nodes(is_wanted):
    """Freezes the nodes that descend from programs which this process starts meanwhile."""
    done = threading.Event()
    freezer = threading.Thread(target=freeze_repeatedly, args=(done,))
    if is_wanted:
        os.environ[OWNER] = str(os.getpid())
        freezer.start()
    try:
        yield
    finally:
        done.set()
