"""file_systems.py TEST - power cuts and a full disk while the log is in a file that was only reserved.

`make test-file-systems` runs it. It needs root and a loop device, because it mounts a real file system: the one that
the variable FILE_SYSTEM names."""
import contextlib
import errno
import fcntl
import itertools
import os
import random
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import redis
from lib.daemon import MAILRAFTD, SOURCE, main
from lib.memory import MIB
from lib.nodes import configure, member
from processes import error_text, kill, launch, nodes, wait_for

MKFS = {"ext4": "mkfs.ext4 -q -m 0", "xfs": "mkfs.xfs -q"}[os.environ["FILE_SYSTEM"]]
SHUT_DOWN, WITHOUT_FLUSH = 0x8004587D, 2  # an ioctl after which nothing reaches the device, not even the journal
POWER_CUTS = 20


def mount():
    subprocess.run(["mount", "--mkdir", "-o", "loop", "image", "disk"], check=True)


def start(program=MAILRAFTD):
    """Slow syncs hold the file maker back, because it syncs after each mebibyte."""
    launch(1, program, "1.json", env=os.environ | {
        "LD_PRELOAD": str(SOURCE / os.environ["PRELOAD"]), "PRELOAD_TROUBLE": "slow", "PRELOAD_SLOW_MS": "10",
        "PRELOAD_ARMED": str(Path("slow").absolute())})
    wait_for(lambda: Path("log1").read_text()[-2000:], lambda: member(1).set("started", 1))


@contextlib.contextmanager
def file_system():
    subprocess.run(f"truncate -s 1G image && {MKFS} image", shell=True, check=True)
    mount()
    configure(1, data_dir="disk/data", max_memory_bytes="256mb", segment_bytes="32mb", max_entry_bytes="10mb",
              log_keep_bytes=0, election_timeout_ms=None, feature_level_max=11)
    start()
    yield
    kill(1)
    subprocess.run(["umount", "disk"], check=True)


def holes():
    """Returns where the unwritten part of each log file begins. A file that is filled with zeros has none."""
    found = {}
    for path in Path("disk/data/log").glob("*.seg"):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            if (hole := os.lseek(file.fileno(), 0, os.SEEK_HOLE)) < path.stat().st_size:
                found[path] = hole
    return found


def enter_a_reserved_part():
    """Returns the current log file."""
    def writes_into_a_hole():
        assert member(1).set("ballast", bytes(4 * MIB))
        before = holes()
        assert member(1).set("small", 1)
        return next((path for path, hole in holes().items() if hole > before.get(path, hole)), None)

    Path("slow").touch()
    current = wait_for("a frame in the reserved part of a file", writes_into_a_hole)
    Path("slow").unlink()
    return current


def value_of(number):
    return f"{number} " + "v" * (number * 7919 % 40_000)


def write_until_error(acknowledged):
    user = member(1)
    try:
        for number in itertools.count(len(acknowledged)):
            user.set(number, value_of(number))
            acknowledged.append(number)
    except redis.RedisError as error:
        return error_text(error)


def check(acknowledged):
    assert member(1).mget(acknowledged) == [value_of(number) for number in acknowledged]
    assert "level=error" not in Path("log1").read_text(), Path("log1").read_text()


def power_cuts_lose_no_acknowledged_write():
    acknowledged = []
    with file_system(), ThreadPoolExecutor() as pool:
        for cut in range(POWER_CUTS):
            enter_a_reserved_part()
            goal = len(acknowledged) + random.randrange(1, 100)
            writer = pool.submit(write_until_error, acknowledged)
            wait_for("some writes", lambda goal=goal: len(acknowledged) >= goal)
            disk = os.open("disk", os.O_RDONLY)
            count = len(acknowledged)  # a sync that races with the ioctl may report success
            fcntl.ioctl(disk, SHUT_DOWN, struct.pack("I", WITHOUT_FLUSH))
            os.close(disk)
            kill(1)
            writer.result()
            del acknowledged[count:]
            subprocess.run(["umount", "disk"], check=True)
            mount()
            Path("log1").unlink()
            start(SOURCE / os.environ["MAILRAFTD_98b29ba7"] if cut == POWER_CUTS - 1 else MAILRAFTD)
            check(acknowledged)


def fill_the_disk():
    with open("disk/other", "wb", buffering=0) as file:
        for size in 4 * MIB, 4096:
            try:
                while True:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
            except OSError as error:
                assert error.errno == errno.ENOSPC, error


def is_file_maker_idle():
    """Until then, it may remove a file that it has just made, to leave room for a snapshot."""
    threads = Path(f"/proc/{nodes[1].pid}/task").iterdir()
    return any("file maker" in (thread / "comm").read_text() and "futex" in (thread / "wchan").read_text()
               for thread in threads)


def a_full_disk_rejects_writes_and_fails_no_frame():
    acknowledged = []
    with file_system():
        current = enter_a_reserved_part()
        wait_for("the next file", lambda: max(Path("disk/data/log").glob("*.seg")) > current and is_file_maker_idle())
        before = holes()
        fill_the_disk()
        assert "MISCONF" in write_until_error(acknowledged)
        assert acknowledged and holes() != before and nodes[1].poll() is None
        Path("disk/other").unlink()
        wait_for("room", lambda: member(1).set("again", 1))
        kill(1)
        Path("log1").unlink()
        start()
        check(acknowledged)


if __name__ == "__main__":
    main(globals())
