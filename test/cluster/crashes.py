"""crashes.py TEST - nodes with the bug that preload.c plants. It is run as lone.py is."""
import contextlib
import fcntl
import itertools
import os
import re
import resource
import shlex
import shutil
import signal
import subprocess
import threading
import time
from datetime import datetime
from pathlib import Path

import redis
from lib.daemon import MAILRAFT, MAILRAFTD, SOURCE, client, fails, main, run, start, stop, with_port
from lib.manual import command
from lib.tool import config, init, tool
from processes import WAIT_S, kill, launch, nodes, spawn, wait_for

BUG = {"LD_PRELOAD": str(SOURCE / os.environ["PRELOAD"]), "PRELOAD_TROUBLE": "crash", "PRELOAD_ARMED": "armed"}
ENTRY = re.compile(r"committed entry index=(\d+) entry_term=(\d+)")
LONG = "fatal" + "." * 300  # a key that is too long to be prefetched

resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


def start_buggy(*flags, **variables):
    shutil.rmtree("mailraft-data", ignore_errors=True)
    Path("armed").touch()
    return start(*flags, **BUG, **variables)


def report():
    return "".join(line for line in Path("out").read_text().splitlines(True) if " Crashed " in line)


def crash(*words, number=signal.SIGSEGV):
    """Returns the report of a new node that gets this command."""
    node = start_buggy()
    assert client().set("first", 1) and fails(lambda: client().execute_command(*words))
    assert node.wait(WAIT_S) == -number
    return report()


def functions(text):
    addresses = re.search(r'stack="(.*)"', text)[1].split()
    own = [each for each in addresses if each.startswith("0x")]
    return subprocess.check_output(["addr2line", "-fie", MAILRAFTD, *own], text=True).split()


# ---- The report ----

def the_report_names_the_program_the_signal_and_a_readable_stack():
    build_id = re.search(r"Build ID: (\w+)", subprocess.check_output(["readelf", "-n", MAILRAFTD], text=True))[1]
    version = run("--version").stdout.split()[1]
    for key, number in ("fatal", signal.SIGSEGV), ("fatal-assert", signal.SIGABRT):
        began = time.time()
        text = crash("MSET", "a", 1, key, 2, number=number)
        assert f"Crashed version={version} build_id={build_id} signal={number.name} thread=applier level=error\n" in text
        assert {"store_run", "applier_main"} <= set(functions(text)) and "on_crash" not in functions(text), text
        assert Path("out").read_text().endswith(text)
        for line in text.splitlines():
            assert re.match(r"\S{27} node=1 term=1 role=LEADER Crashed ", line), line
            assert began < datetime.fromisoformat(line.split()[0]).timestamp() < time.time(), line


def the_report_names_exactly_the_entry_and_no_data():
    for key, step in ("fatal", "prefetching"), (LONG, "applying"):
        node = start_buggy("--requirepass", "sesame")
        user = client(password="sesame")
        pipeline = user.pipeline(transaction=False)
        for name in *range(100), key, *range(100):
            pipeline.append(name, "sesame") if name == key else pipeline.set(name, "sesame")
        assert fails(pipeline.execute) and node.wait(WAIT_S) == -signal.SIGSEGV
        index, term = ENTRY.search(report()).groups()
        assert f'while {step} a committed entry index={index} entry_term={term} command="append"' in report()
        assert "sesame" not in report() and "fatal" not in report()
        replay = run(*with_port(()), **BUG)  # only a replay applies many entries in one call
        assert ENTRY.search(replay.stdout).groups() == (index, term), replay
        assert run(*recipe("mailraft-data", index, term), **BUG).returncode == 0
        again = run(*recipe("mailraft-data", index, term, before=int(index) + 1), **BUG)
        assert again.returncode == -signal.SIGSEGV and ENTRY.search(again.stderr).groups() == (index, term), again


def the_report_tells_an_entry_from_a_trial_and_a_read():
    assert 'Crashed in a read command="get"' in crash("GET", LONG)
    assert 'Crashed in a trial, before any commit command="eval"' in crash("EVAL", "redis.call('INCR', 'fatal')", 0)
    assert not ENTRY.search(report())
    node = start_buggy()
    assert fails(client().pipeline().set("a", 1).incr("fatal").execute) and node.wait(WAIT_S) == -signal.SIGSEGV
    assert ENTRY.search(report()) and 'command="multi set incrby"' in report()


def a_stack_overflow_and_a_damaged_stack_are_reported():
    assert ENTRY.search(crash("SET", "fatal-overflow", 1)) and 'stack="preload.so+0x' in report()
    assert ENTRY.search(crash("SET", "fatal-damage", 1, number=signal.SIGBUS))


def a_signal_from_outside_blames_no_entry():
    node = start()
    assert client().set("key", 1) and client().get("key")
    node.send_signal(signal.SIGABRT)
    assert node.wait(WAIT_S) == -signal.SIGABRT
    assert f"sender_pid={os.getpid()} " in report() and "command=" not in report()


# test: IS_SLOW
def a_node_dies_although_nobody_reads_its_output():
    Path("armed").touch()
    reader, writer = os.pipe()
    fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 4096)
    os.write(writer, bytes(4096))
    node = spawn(MAILRAFTD, *with_port(()), env=os.environ | BUG, stdout=writer)
    wait_for("the node", lambda: client().set("first", 1))
    assert fails(lambda: client().set("fatal", 1)) and node.wait(WAIT_S) == -signal.SIGSEGV
    os.close(reader)


# test: NEEDS("namespaces")
def the_first_process_of_a_container_ends():
    Path("armed").touch()
    node = spawn("unshare", "--pid", "--kill-child", MAILRAFTD, env=os.environ | BUG, log="out")
    wait_for("the node", lambda: client().set("first", 1))
    assert fails(lambda: client().set("fatal-assert", 1)) and node.wait(WAIT_S) == 128 + signal.SIGABRT
    assert ENTRY.search(report())


# test as ONLY_SANITIZED
def a_sanitizer_keeps_its_report():
    node = start_buggy(ASAN_OPTIONS="verify_asan_link_order=0", TSAN_OPTIONS="", UBSAN_OPTIONS="")
    assert fails(lambda: client().set("fatal", 1)) and node.wait(WAIT_S) != 0
    assert "Sanitizer: SEGV" in Path("out").read_text() and not report()


# ---- The way out ----

def recipe(folder, index, term, before=None):
    """Returns the arguments of the manual's command."""
    words = {"/var/lib/mailraft": folder, "4711": str(before or index), "4711:3": f"{index}:{term}"}
    return [words.get(word, word) for word in shlex.split(command("troubleshooting.md", "--committed"))[1:]]


def write_until_the_crash(connect):
    """Returns the keys whose writes were acknowledged."""
    def write(id):
        user = connect(id)
        with contextlib.suppress(redis.RedisError):
            for key in (f"{id}:{number}" for number in itertools.count()):
                user.eval("redis.call('SET', KEYS[1], 1)", 1, key) if id == 0 else user.set(key, 1)
                acknowledged.append(key)

    acknowledged = []
    writers = [threading.Thread(target=write, args=(id,), daemon=True) for id in range(6)]
    for writer in writers:
        writer.start()
    wait_for("some writes", lambda: len(acknowledged) > 200)
    assert connect(0).save()
    wait_for("more writes", lambda goal=len(acknowledged) + 200: len(acknowledged) > goal)
    assert fails(lambda: connect(0).set("fatal", 1))
    return acknowledged, writers


def back_up(folder, entry):
    done = run(*recipe(folder, *entry), **BUG)
    assert done.returncode == 0 and f"good backup index={int(entry[0]) - 1} " in done.stdout, done
    return int(re.search(rf"omits entry {entry[0]}, and the (\d+) ", done.stdout)[1])


# test: IS_SLOW
def a_lone_node_is_restored_with_every_acknowledged_write():
    node = start_buggy()
    acknowledged, writers = write_until_the_crash(lambda id: client())
    assert node.wait(WAIT_S) == -signal.SIGSEGV
    for writer in writers:
        writer.join(WAIT_S)
    entry = ENTRY.search(report()).groups()
    following = back_up("mailraft-data", entry)
    again = run(*with_port(()), **BUG)
    assert again.returncode == -signal.SIGSEGV and ENTRY.search(again.stdout).groups() == entry, "no entry is skipped"
    assert back_up("mailraft-data", entry) > following, "the new leader has logged an entry"
    earlier = run(*recipe("mailraft-data", *entry, before=int(entry[0]) - 5))
    assert f"entry {int(entry[0]) - 5}, and the {back_up('mailraft-data', entry) + 5} " in earlier.stdout, earlier
    os.rename("mailraft-data", "old")
    subprocess.run([MAILRAFT, "restore", "before.snap", "--dir", "."], env=os.environ | BUG, check=True)
    start(**BUG)
    assert client().exists(*acknowledged) == len(acknowledged) and client().set("next", 1)


# test: IS_SLOW
def a_cluster_is_restored_with_every_acknowledged_write():
    def connect(id):
        password = Path("my cluster/client/password").read_text().strip()
        return client(7010 + 10 * (id % 3), password=password, ssl=True, ssl_ca_certs="my cluster/ca.crt")

    def start_nodes(*ids):
        for id in ids:
            launch(id, MAILRAFTD, config(id)[1], env=os.environ | BUG)
        wait_for("the nodes", lambda: all("Listening for clients" in Path(f"log{id}").read_text() for id in ids))

    Path("armed").touch()
    start_nodes(*init("127.0.0.1:7010", "127.0.0.1:7020", "127.0.0.1:7030"))
    tool("status", "--wait", "100", *config(1))
    acknowledged, writers = write_until_the_crash(connect)
    wait_for("two crashes", lambda: sum(node.poll() is not None for node in nodes.values()) >= 2)
    kill(1, 2, 3)
    for writer in writers:
        writer.join(WAIT_S)
    entries = {id: found.groups() for id in (1, 2, 3) if (found := ENTRY.search(Path(f"log{id}").read_text()))}
    assert len(entries) >= 2 and len(set(entries.values())) == 1, entries
    # A node can apply a committed entry before its own disk has it. But a majority of the disks has the entry.
    holders = [id for id, entry in entries.items()
               if f"contain entry {entry[0]} of term" not in run(*recipe(f"my cluster/node{id}/data", *entry)).stderr]
    assert len(holders) >= len(entries) - 1, (holders, entries)
    for id in holders:
        back_up(f"my cluster/node{id}/data", entries[id])
    for id in 1, 2, 3:
        os.rename(f"my cluster/node{id}/data", f"old{id}")
    subprocess.run([MAILRAFT, "restore", "before.snap", *config(1)], env=os.environ | BUG, check=True)
    start_nodes(1, 2, 3)
    for id in 2, 3:
        tool("add", str(id), *config(1))
    tool("status", "--wait", "100", *config(1))
    assert all(connect(id).exists(*acknowledged) == len(acknowledged) for id in range(3))


def a_folder_that_lacks_or_has_applied_the_entry_is_refused():
    def refusal(status, *words):
        done = run(*words)
        assert done.returncode == status and not Path("before.snap").exists(), done
        return done.stderr

    index, term = map(int, ENTRY.search(crash("SET", "fatal", 1)).groups())
    for entry in (index, term + 1), (index + 5, term), (index - 1, term + 1):
        assert "another node" in refusal(1, *recipe("mailraft-data", *entry))
    for entry in (index, ""), (index, "0"), (index, "1:1"):
        assert "such as 4711:3" in refusal(2, *recipe("mailraft-data", *entry))
    assert "--backup FILE" in refusal(2, "--history", "mailraft-data", "--committed", f"{index}:{term}")
    node = start()
    assert client().get("fatal") == "1" and client().save()
    stop(node)
    assert "has already applied" in refusal(1, *recipe("mailraft-data", index, term))


main(globals())
