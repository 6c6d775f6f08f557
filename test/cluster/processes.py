"""Starts, awaits and ends processes, and reserves their ports, for all tests and benchmarks in Python."""
import collections
import os
import signal
import socket
import subprocess
import threading
import time

import redis

WAIT_S = 120
MORTAL = ["setpriv", "--pdeathsig", "KILL"]  # before a command: it dies with the thread that has started it
spawned = []
nodes = {}     # the processes of launch(), by their ids
logs = set()   # the paths of their outputs
failures = []  # exceptions of other threads, which end the present wait
holders = collections.deque(maxlen=200)  # the sockets that reserve the latest ports
last = threading.local()  # last.error: what holds() has raised in this thread's latest poll, or None


def hold_port():
    """Returns a port of 127.0.0.1 that stays reserved for a server, in the way of port_hold() in ports.h."""
    holders.append(holder := socket.socket())
    holder.bind(("127.0.0.1", 0))
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return holder.getsockname()[1]


def spawn(*words, log=None, **options):
    """Starts a mortal process. log: the path of a new file for all its output."""
    if log is None:
        spawned.append(process := subprocess.Popen([*MORTAL, *words], **options))
        return process
    logs.add(os.path.abspath(log))
    with open(log, "w") as file:
        return spawn(*words, stdout=file, stderr=file, **options)


def end(process, how=signal.SIGKILL):
    """Sends a signal, and returns the exit status."""
    process.send_signal(how)
    return process.wait(WAIT_S)


def launch(id, *words, **options):
    """Starts a node of a cluster. Its output goes to the file logID."""
    nodes[id] = spawn(*words, log=f"log{id}", **options)


def kill(*ids):
    for id in ids:
        end(nodes.pop(id))


def error_text(error):
    """Returns the text of an error with its code. Newer versions of redis-py remove these codes from the text."""
    codes = {"OutOfMemoryError": "OOM ", "MasterDownError": "MASTERDOWN ", "ClusterDownError": "CLUSTERDOWN "}
    return codes.get(type(error).__name__, "") + str(error)


def poll(holds, seconds, pause_s=0.01, errors=(redis.RedisError, FileNotFoundError)):
    """Returns the first true result of holds(), or None at the deadline. A server or a file may not be there yet."""
    deadline = time.monotonic() + seconds
    while True:
        last.error = None
        try:
            if result := holds():
                return result
        except errors as error:
            last.error = error
        assert not failures, failures
        if time.monotonic() > deadline:
            return None
        time.sleep(pause_s)


def quiet_s():
    """Returns for how long no process has written to its log."""
    return time.time() - max((os.path.getmtime(log) for log in list(logs) if os.path.exists(log)), default=0)


def patient(seconds, pause_s=0.01, announce=str):
    """Returns a wait_for() with this deadline. A write to a log is progress, so the deadline then counts from that
    write. It moves only once, because a node may log for ever."""
    def wait_for(what, holds):
        """Polls, and fails at the deadline. what: a text, or a function that describes the state then."""
        announce(f"await {what}")
        result = poll(holds, seconds, pause_s) or poll(holds, seconds - quiet_s(), pause_s)
        if not result:
            raise AssertionError(f"waited in vain for {what() if callable(what) else what}") from last.error
        return result
    return wait_for


wait_for = patient(WAIT_S)
