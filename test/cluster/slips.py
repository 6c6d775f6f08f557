"""slips.py TEST - tests of the tool with an operator's slips, and with clusters that age. It is run as lone.py is."""
import contextlib
import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import time
from pathlib import Path

from lib.daemon import MAILRAFT, MAILRAFTD, SOURCE, client, main, start_redis, stop
from lib.tool import config, init, run_nodes, start_alone, tool
from processes import WAIT_S, kill, nodes, wait_for

MOVER = str(SOURCE / os.environ["MAILRAFT_MOVE"])


@contextlib.contextmanager
def cluster(count):
    run_nodes(*init(*(f"127.0.0.{id}" for id in range(1, count + 1))))
    tool("status", "--wait", "100", *config(1))
    yield
    kill(*nodes)


def await_state(id, state):
    wait_for(state, lambda: tool("status", *config(1), status=None)["members"][id - 1]["state"] == state)


def hold(*words):
    """Runs a command under the lock `job`, until its input ends."""
    holder = subprocess.Popen([MAILRAFT, "lock", *words, "job", "--", "sh", "-c", "echo runs; cat"], text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert holder.stdout.readline() == "runs\n"
    return holder


# ---- Slips ----

def no_command_takes_a_redis_for_mailraft():
    start_redis("--save", "")
    for line in ("lock job -- touch ran", "status", "doctor", "why", "add 2", "remove 2", "transfer", "backup file"):
        assert "is not a mailraft" in tool(*line.split(), status=1)["error"], line
    assert client().dbsize() == 0 and not Path("ran").exists()


def a_backup_replaces_only_a_backup_or_an_empty_file():
    node, precious = start_alone(), Path("precious")
    precious.write_text("SNAPSHOTS")
    Path("link").symlink_to(precious)
    for words in (["precious"], ["link"], ["new", "--metrics-file", "precious"]):
        assert "--replace" in tool("backup", *words, status=2)["error"] and precious.read_text() == "SNAPSHOTS"
    Path("empty").touch()
    for _ in range(2):
        tool("backup", "empty", "--metrics-file", "metric")
    tool("backup", "--replace", "precious")
    tool("backup", "same", "--metrics-file", "./same", status=1)
    for path in ("precious", "same"):
        subprocess.run([MAILRAFTD, "--verify", path], check=True)
    stop(node)


def a_lock_leaves_the_values_of_an_application_alone():
    node = start_alone()
    for value, expiry in (("-7", None), ("12 apples", None), ("1.5", None), ("42", 9999)):
        client().set("job:number", value, ex=expiry)
        assert "other data" in tool("lock", "job", "--", "touch", "ran", status=1)["error"]
        assert client().mget("job", "job:number") == [None, value] and not Path("ran").exists()
    client().set("job:number", 42)
    assert "the value 42" in tool("lock", "job", "--", "true")["warnings"][0]
    assert "warnings" not in tool("lock", "job", "--", "true")
    stop(node)


def no_option_is_dropped_in_silence():
    node = start_alone()
    warnings = tool("status", "--wait", "1", "--wait", "100", "--id", "2")["warnings"]
    assert [each.split()[0] for each in warnings] == ["--wait", "--id"], warnings
    client().mset({"a": 1, "b": 2, "c": 3})
    client().flushall()
    result = tool("undo", str(tool("undo")["flushes"][-1]["index"]), "--yes", "--match", "a", "--match", "b")
    assert sorted(client().keys()) == ["a", "b"] and "warnings" not in result
    assert result["text"][-1] == "Done: restored=2 kept=0"
    done = subprocess.run([MAILRAFT, "status", "--mistyped", "--json"], capture_output=True)
    assert "unknown option" in json.loads(done.stdout)["error"]
    stop(node)


def hosts_are_quoted_and_names_are_escaped():
    host = "fe80::1%a';b"
    words = [word for command in tool("init", host)["next"] for word in shlex.split(command)]
    assert {host, f"root@{host}", f"root@[{host}]:/etc/mailraft"} <= set(words), words
    done = subprocess.run([MAILRAFT, "status", "--json", "--config", b"a\nb\x1b\xc2\x9b\xff"], capture_output=True)
    assert done.stderr.count(b"\n") == 1 and done.stderr.decode("ascii").strip().isprintable(), done
    assert json.loads(done.stdout)["exit_status"] == 2


def every_program_takes_its_password_from_a_pipe():
    node, url = start_alone("--requirepass", "sesame"), "redis://127.0.0.1"
    for pipe in ("-", "/dev/stdin"):
        for words in ([MAILRAFT, "backup", "backup", "--node", "127.0.0.1:6379", "--password-file", pipe],
                      [MOVER, "--replace", "--source-password-file", pipe, url, "copy.rdb"],
                      [MOVER, "--target-password-file", pipe, "copy.rdb", url]):
            subprocess.run(words, input=b"sesame\n", check=True, timeout=WAIT_S)
    assert subprocess.run([MOVER, "--target-password-file", "-", "-", url], input=b"sesame\n").returncode == 2
    stop(node)


# ---- Members ----

def an_id_is_given_out_once_and_a_vote_must_count():
    with cluster(2):
        run_nodes(*init("--add", "127.0.0.3"))
        tool("add", "3", *config(1))
        kill(3)
        await_state(3, "down")
        assert "its state is down" in tool("add", "3", "--timeout", "2", *config(1), status=3)["error"]
        shutil.rmtree("my cluster/node3")
        assert init("--add", "127.0.0.3") == [4]
        for folder in ("node4", "used-ids"):  # version 0.3 has kept no such notes
            shutil.rmtree(f"my cluster/{folder}")
        run_nodes(*init("--add", "127.0.0.3"))
        await_state(3, "lost-folder")
        for words in (["add", "3"], ["replace", "2", "3"]):
            assert "mailraft remove 3" in tool(*words, "--timeout", "2", *config(1), status=1)["error"]
        assert "cannot tolerate another node failure" in tool("remove", "3", *config(1))["warnings"][0]
        tool("add", "3", *config(1))
        tool("status", "--wait", "100", *config(3))


def a_former_member_is_not_well_and_is_not_advised():
    with cluster(4):
        other = Path(config(1)[1]).with_name("other.json")
        other.write_text(Path(config(1)[1]).read_text().replace('"mailraft"', '"orders"'))
        assert "is for the cluster orders" in tool("remove", "2", "--config", other, status=1)["error"]
        assert "warnings" not in tool("remove", "2", *config(1))
        tool("status", "--wait", "100", *config(1))
        assert "is not a member" in str(tool("status", *config(2), status=3)["text"])
        tool("backup", "backup", *config(1))
    shutil.rmtree("my cluster/node1/data")
    advised = [shlex.split(each) for each in tool("restore", "backup", *config(1))["next"]]
    assert advised == [["mailraft", "add", id, *config(1)] for id in "34"], advised


def a_cluster_that_is_being_founded_is_not_called_damaged():
    run_nodes(init("127.0.0.1", "127.0.0.2", "127.0.0.3")[0])
    wait_for("node 1", lambda: "first election" in str(tool("status", *config(1), status=None)))
    said = str(tool("status", *config(1), status=3))
    assert "damaged" not in said and "corrupt" not in said, said
    kill(1)


def silent_machines_are_called_at_the_same_time():
    init("127.0.0.1", "127.0.0.2", "127.0.0.3")
    listeners = [socket.create_server((f"127.0.0.{id}", 6379)) for id in (1, 2, 3)]
    status = subprocess.Popen([MAILRAFT, "status", *config(1)])
    first = listeners[0].accept()[0]
    status.send_signal(signal.SIGSTOP)  # so it cannot give up on the first, and go on to the others itself
    for listener in listeners[1:]:
        listener.settimeout(WAIT_S)
        listener.accept()[0].close()
    first.close()
    status.send_signal(signal.SIGCONT)
    assert status.wait(WAIT_S) == 4


# ---- Locks ----

def a_lock_outlasts_its_members_its_password_and_its_certificates():
    def at_leader():
        return client(host="127.0.0.4", password="the next one", ssl=True, ssl_ca_certs="my cluster/ca.crt")

    with cluster(5):
        tool("transfer", "4", *config(1))
        holder = hold("--ttl", "20", *config(1))
        for id in "23":
            tool("remove", id, *config(4))
        tool("init", "--renew", "--dir", "my cluster")
        for id in nodes:
            Path(f"my cluster/node{id}/password").write_text("the next one\n")
        wait_for("the new password", lambda: at_leader().ping())
        for id in (1, 2, 3):
            nodes[id].send_signal(signal.SIGSTOP)
        renewed_ms = (time.time() + 21) * 1000
        wait_for("a renewal", lambda: holder.poll() is not None or at_leader().pexpiretime("job") > renewed_ms)
        holder.stdin.close()
        assert holder.wait(WAIT_S) == 0 and not at_leader().exists("job")


def a_lock_keeps_its_password_while_the_nodes_lack_the_next_one():
    node = start_alone("--requirepass", "sesame")
    Path("password").write_text("sesame")
    holder = hold("--password-file", "password")
    Path("password").write_text("the next one")
    assert client(password="sesame").client_kill_filter(_type="normal") == 1
    holder.stdin.close()
    assert holder.wait(WAIT_S) == 0 and not client(password="sesame").exists("job")
    stop(node)


def a_flushed_lock_is_noticed_long_before_its_renewal():
    node = start_alone()
    holder = hold("--ttl", "86400")
    client().flushall()
    assert holder.wait(WAIT_S) == 125
    stop(node)


# ---- Lost and replaced machines ----

def the_first_node_is_replaced_in_its_place_or_with_a_warning():
    run_nodes(*init("127.0.0.1", "127.0.0.2", "127.0.0.3", "--zones", "a,b,c", "--priorities", "40,,0"))
    tool("status", "--wait", "100", *config(1))
    kill(1)
    run_nodes(*init("--replace", "1", "127.0.0.4"))
    assert "had the" not in str(tool("replace", "1", "4", *config(4)))
    new = tool("status", "--wait", "100", *config(4))["members"][-1]
    assert (new["id"], new["zone"], new["priority"]) == (4, "a", 40)
    run_nodes(*init("--add", "127.0.0.5"))
    said = str(tool("replace", "3", "5", *config(5)))
    assert "had the zone c" in said and "had the priority 0" in said, said
    kill(*nodes)


def an_emptied_node_comes_back_by_the_variable_and_its_retired_folder_is_refused():
    def mount(away, back=None):
        data.rename(away)
        if back:
            Path(back).rename(data)
        run_nodes(3)

    os.environ["MAILRAFT_AUTO_REJOIN"], data = "yes", Path("my cluster/node3/data")
    with cluster(3):
        kill(3)
        mount("retired")
        tool("status", "--wait", "100", *config(3))
        logs = "".join(Path(f"log{id}").read_text() for id in nodes)
        assert "until it is taken back" in logs and "--rejoin-empty" not in logs
        kill(3)
        mount("present", "retired")
        assert nodes[3].wait(WAIT_S) != 0 and "do not use this one again" in Path("log3").read_text()
        mount("retired", "present")
        tool("status", "--wait", "100", *config(3))
    path = Path(config(3)[1])
    path.write_text(path.read_text().replace('"cluster": {', '"cluster": {"birth": "majority", '))
    for value, words in ("yes", "could bootstrap a second cluster"), ("1", "expected yes or no"):
        os.environ["MAILRAFT_AUTO_REJOIN"] = value
        done = subprocess.run([MAILRAFTD, path], capture_output=True, text=True, timeout=WAIT_S)
        assert done.returncode == 2 and words in done.stderr, done


if __name__ == "__main__":
    main(globals())
