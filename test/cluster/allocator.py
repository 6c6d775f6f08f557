"""allocator.py TEST - tests of the memory that a node really takes. It is run as lone.py is."""
import resource
import subprocess
from pathlib import Path

from lib.daemon import MAILRAFT, client, main, port_of, run, start, stop, stop_by_pidfile
from lib.memory import MIB, bytes_of, fill
from lib.nodes import error_of
from processes import WAIT_S, wait_for


def a_node_has_no_huge_pages_even_if_they_are_asked_for():
    node = start(MALLOC_CONF="thp:always")
    fill(client(), 10000, 2000)
    assert "THP_enabled:\t0" in Path(f"/proc/{node.pid}/status").read_text()
    assert bytes_of(node.pid, "AnonHugePages", "smaps_rollup") == 0
    stop(node)


# test: IS_SLOW
def an_idle_daemon_returns_the_gaps_between_its_values():
    resource.setrlimit(resource.RLIMIT_AS, (2000 * MIB, resource.RLIM_INFINITY))
    done = run("--port", "6379", "--daemonize", "yes", "--pidfile", "pid", "--logfile", "out")
    assert done.returncode == 0 and "jemalloc" not in done.stderr, done
    user, pid = client(), int(Path("pid").read_text())
    fill(user, 5000, 20000)
    full = bytes_of(pid, "RssAnon")
    user.delete(*range(0, 5000, 2))
    wait_for("less resident memory", lambda: bytes_of(pid, "RssAnon") < full - 40 * MIB)
    assert Path(f"/proc/{pid}/maps").read_text().count("\n") < 1000, "each gap splits a mapping"
    stop_by_pidfile("pid")


# test: IS_SLOW
def a_large_answer_takes_its_memory_only_once():
    node, user = start(), client()
    user.set("key", "v" * (MIB // 8))
    before = bytes_of(node.pid, "VmHWM")
    assert len(user.mget(["key"] * 800)) == 800
    assert bytes_of(node.pid, "VmHWM") < before + 130 * MIB
    stop(node)


def a_large_value_reuses_the_pages_of_the_one_before():
    def touched_bytes():
        return int(Path(f"/proc/{node.pid}/stat").read_text().split()[9]) * resource.getpagesize()  # minor faults

    node, user = start(), client()
    resident, touched = bytes_of(node.pid, "RssAnon"), touched_bytes()
    transaction = user.pipeline()
    for _ in range(20):
        transaction.setbit("seen", 8 * 40 * MIB, 1).delete("seen")
    transaction.execute()
    assert touched_bytes() - touched < 5 * 40 * MIB
    wait_for("the pages' return", lambda: bytes_of(node.pid, "RssAnon") < resident + 10 * MIB)
    stop(node)


# test: IS_SLOW
def values_of_each_size_fill_the_store_under_a_limit_of_addresses():
    resource.setrlimit(resource.RLIMIT_AS, (128 * MIB, resource.RLIM_INFINITY))
    node, user = start(), client()
    for size in 300, 4100, 70000, MIB:
        assert error_of(fill, user, 128 * MIB // size, size).startswith("OOM")
        assert None not in user.mget(range(4 * MIB // size))
        user.save()
        user.flushall()
    stop(node)


# test: IS_SLOW
def info_and_memory_stats_have_the_figures_of_jemalloc():
    node, user = start(), client()
    assert user.info()["mem_allocator"].startswith("jemalloc-5.") and user.info()["allocator_allocated"] < 30 * MIB
    fill(user, 50000, 1000)
    wait_for("new figures", lambda: user.info()["allocator_allocated"] > 50 * MIB)
    user.delete(*range(0, 50000, 2))
    wait_for("the gaps", lambda: user.info()["allocator_frag_bytes"] > 20 * MIB)
    info = user.info()
    allocated, active, resident = (info[f"allocator_{name}"] for name in ("allocated", "active", "resident"))
    assert info["used_memory"] < allocated < active < resident, info
    assert (info["allocator_frag_bytes"], info["allocator_rss_bytes"]) == (active - allocated, resident - active), info
    assert abs(info["allocator_frag_ratio"] - active / allocated) < 0.01 and 0.7 < info["rss_overhead_ratio"] < 1.5, info
    assert user.memory_stats()["allocator-fragmentation.bytes"] > 20 * MIB
    stop(node)


# test: IS_SLOW
def top_says_so_if_memory_is_refused():
    start()
    errors = 0
    for kib in range(8 << 10, 48 << 10, 128):
        done = subprocess.run(["prlimit", f"--as={kib << 10}", MAILRAFT, "top", "--url",
                               f"redis://127.0.0.1:{port_of(6379)}"], capture_output=True, text=True, timeout=WAIT_S)
        if done.returncode == 0:
            break
        if errors or done.stderr.startswith("mailraft: "):  # with less, the program cannot even be loaded
            assert (done.returncode, done.stderr) == (1, "mailraft: out of memory\n"), (kib, done)
            errors += 1
    assert done.returncode == 0 and errors > 0, done


if __name__ == "__main__":
    main(globals())
