"""restarter.py - stands in for systemctl in the tests of mailraft restart."""
import contextlib
import signal
import threading
from pathlib import Path

from lib.daemon import MAILRAFTD
from processes import WAIT_S, end, launch, nodes

COMMAND = "--", "sh", "-c", "touch wanted{id}; while [ -e wanted{id} ]; do sleep 0.05; done"


@contextlib.contextmanager
def restarter(start=lambda id: launch(id, MAILRAFTD, f"{id}.json")):
    """Restarts each node that COMMAND asks for. Yields the list of their ids."""
    order, is_over, has_ended = [], threading.Event(), threading.Event()

    def serve():
        while not is_over.wait(0.02):
            for path in Path().glob("wanted*"):
                order.append(id := int(path.name.removeprefix("wanted")))
                if id in nodes and nodes[id].poll() is None:
                    end(nodes[id], signal.SIGTERM)
                start(id)
                path.unlink()
        has_ended.set()
        threading.Event().wait()  # the kernel would end the nodes with the thread that has started them

    threading.Thread(target=serve, daemon=True).start()
    try:
        yield order
    finally:
        is_over.set()
        has_ended.wait(WAIT_S)
