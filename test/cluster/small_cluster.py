"""small_cluster.py TEST - the manual's recipes on the smallest nodes, full and busy. It is run as lone.py is.

The limit of memory is only a file that nodes and tools read. The disks really have their size."""
import contextlib
import itertools
import json
import os
import shutil
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.daemon import MAILRAFTD, SOURCE, client, main
from lib.memory import MIB, bytes_of
from lib.tool import config, init, run_nodes, tool
from processes import end, nodes, wait_for

MEMORY = 128 * MIB
LAST_RELEASE = SOURCE / os.environ["MAILRAFTD_98b29ba7"]
FILL = "for i = ARGV[1], ARGV[1] + 49 do redis.call('SETRANGE', i, 4199, 'v') end"
serials = itertools.count(step=50)


def user_of(id):
    password = Path(f"my cluster/node{id}/password").read_text().strip()
    return client(host=f"127.0.0.{id}", password=password, ssl=True, ssl_ca_certs="my cluster/ca.crt")


def prepare(ids, disk_bytes, settings):
    for id in ids:
        subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "-o", f"size={disk_bytes}", "none", f"disk{id}"], check=True)
        path = Path(config(id)[1])
        path.write_text(json.dumps(json.loads(path.read_text()) | settings |
                                   {"data_dir": str(Path("disk{id}/data").absolute()), "client_timeout_ms": 60000}))


def stop(*ids):
    for id in ids:
        assert bytes_of(nodes[id].pid, "VmHWM") < MEMORY and end(nodes.pop(id), signal.SIGTERM) == 0


def await_health(id):
    return tool("status", "--wait", "100", *config(id))


@contextlib.contextmanager
def writing(id, write):
    """Keeps a client of this node busy. Any error fails the test."""
    def run(user):
        while not done.wait(0.1):
            write(user)

    done = threading.Event()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(run, user_of(id))
        try:
            yield
        finally:
            done.set()
    writer.result()


def restart_each_node(write):
    for id in sorted(nodes, key=lambda id: user_of(id).info("raft")["raft_role"] == "LEADER"):
        with writing(id % 3 + 1, write):
            stop(id)
            run_nodes(id)
            await_health(id)


def restore():
    subprocess.run([MAILRAFTD, "--verify", "backup"], check=True)
    stop(1, 2, 3)
    for id in 1, 2, 3:
        shutil.rmtree(f"disk{id}/data")
    tool("restore", "backup", *config(1))
    run_nodes(1, 2, 3)
    wait_for("node 1", lambda: user_of(1).dbsize())
    for id in "2", "3":
        tool("add", id, *config(1))
    await_health(1)


def run_recipes(disk_bytes, is_full, write, **settings):
    """Returns the number of keys before and after."""
    Path("group").mkdir()
    Path("group/memory").symlink_to(".")
    Path("group/memory.max").write_text(str(MEMORY))
    subprocess.run(["mount", "--bind", "group", "/sys/fs/cgroup"], check=True)
    prepare(init("127.0.0.1", "127.0.0.2", "127.0.0.3"), disk_bytes, settings)
    run_nodes(1, 2, 3, command=[LAST_RELEASE])
    user = user_of(1)
    wait_for("the cluster", lambda: user.dbsize() == 0)
    while not is_full(user.info()):
        user.eval(FILL, 0, next(serials))
    before = user.dbsize()
    for _ in "upgrade", "restart":
        restart_each_node(write)
    with writing(2, write):
        tool("backup", "backup", *config(1))
    restore()
    with writing(1, write):
        prepare(init("--replace", "2", "127.0.0.4"), disk_bytes, settings)
        run_nodes(4)
        tool("replace", "2", "4", *config(4))
        await_health(4)
    end(nodes.pop(2))
    after = user_of(4).dbsize()
    stop(1, 3, 4)
    subprocess.run(["umount", "disk1", "disk2", "disk3", "disk4"], check=True)
    return before, after


def v1_4_and_the_recipes_with_three_quarters_of_the_data():
    before, after = run_recipes(256 * MIB, lambda info: info["used_memory"] >= 24 * MIB,
                                lambda user: user.mset(dict.fromkeys(range(50), "w" * 4200)), max_memory_bytes="32mb")
    assert after == before


def v1_4_and_the_recipes_with_a_full_cache():
    before, after = run_recipes(3 * 96 * MIB + 400_000_000, lambda info: info["evicted_keys"] > 0,
                                lambda user: user.eval(FILL, 0, next(serials)),
                                max_memory_bytes="96mb", max_memory_policy="allkeys-lru")
    assert after > 0.8 * before


if __name__ == "__main__":
    main(globals())
