"""volumes.py TEST - tests of how snapshots and the log follow the size of the disk. It is run as lone.py is."""
import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
from pathlib import Path

from lib.daemon import main
from lib.memory import MIB, fill
from lib.nodes import configure, member, run_nodes
from processes import WAIT_S, kill, nodes, poll, wait_for


def leave_free(mib):
    """Shrinks the volume. The node is stopped meanwhile, so that it really finds this much space."""
    nodes[1].send_signal(signal.SIGSTOP)
    os.waitpid(nodes[1].pid, os.WUNTRACED)
    size = shutil.disk_usage("disk").used + mib * MIB
    # mount must not repeat the present options. They name the real user, whose id is invalid in our namespace.
    subprocess.run(["mount", "--options-mode=ignore", "-o", f"remount,size={size}", "disk"], check=True)
    nodes[1].send_signal(signal.SIGCONT)


@contextlib.contextmanager
def node_on(mib, **settings):
    Path("disk").mkdir(exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mib}m", "none", "disk"], check=True)
    configure(1, data_dir="disk/data", max_memory_bytes="512mb", **settings)
    run_nodes(1)
    yield member(1)
    kill(1)
    subprocess.run(["umount", "disk"], check=True)


def snapshots():
    return Path("log1").read_text().count("Writing a snapshot")


def rewrite(user, keys, rounds):
    """Writes keys of 1 MiB. A refusal must end by itself."""
    for number in range(keys * rounds):
        wait_for(lambda: f"room:\n{Path('log1').read_text()[-2000:]}",
                 lambda number=number: user.set(number % keys, b"v" * MIB))


def a_small_volume_keeps_taking_writes_of_all_sizes():
    with node_on(256, history_ms=3600000) as user:
        rewrite(user, 32, 20)
        wait_for("room", lambda: user.set("large", b"v" * (8 * MIB - 100)))


def a_volume_that_others_fill_keeps_taking_writes():
    with node_on(4096) as user:
        rewrite(user, 32, 8)
        leave_free(40)
        rewrite(user, 32, 20)


def a_volume_that_is_full_of_large_values_can_be_emptied():
    with node_on(400) as user:
        for number in range(100):
            if not poll(lambda number=number: user.set(number, b"v" * (8 * MIB - 100)), 3):
                break
        wait_for("the deletion", user.flushall)
        rewrite(user, 32, 2)


def padding_causes_snapshots_only_on_a_disk_without_much_room():
    for mib, has_room in (4096, True), (400, False):
        with node_on(mib, snapshot_log_bytes="1mb", segment_bytes="4mb") as user:
            fill(user, 4000, 2000)
            user.save()
            before = snapshots()
            for _ in range(3000):  # 12 MB of the log
                user.incr("count")
            assert (snapshots() == before) == has_room
            for _ in range(3000):
                user.incr("count")
            wait_for("a snapshot that bounds the restart", lambda before=before: snapshots() > before)


def a_backup_gets_signs_of_progress_only_if_it_asks_for_them():
    with node_on(1024) as user, socket.create_connection(("127.0.0.1", 7001), WAIT_S) as connection:
        fill(user, 30000, 2000)
        connection.sendall(b"RAFT BACKUP\r\nRAFT BACKUP PROGRESS\r\nRAFT BACKUP NOW\r\nQUIT\r\n")
        answers = connection.makefile("rb").read()
        assert re.fullmatch(rb":\d+\r\n\n+:\d+\r\n-ERR syntax error\r\n\+OK\r\n", answers), answers


if __name__ == "__main__":
    main(globals())
