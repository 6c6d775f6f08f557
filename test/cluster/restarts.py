"""restarts.py TEST - mailraft restart, and how a node reports a changed config. It is run as lone.py is."""
import json
import os
import signal
import subprocess
from pathlib import Path

from lib.daemon import CLIENTS, MAILRAFTD, SOURCE, client, main, port_of, start, stop
from lib.nodes import configure, follower, leader, member, run_nodes, url
from lib.restarter import COMMAND, restarter
from lib.tool import tool
from processes import end, launch, nodes, spawn, wait_for

SECRET = "a-value-that-nobody-may-see"


def start_cluster():
    configure(3, election_timeout_ms={"min": 1500, "max": 2500})
    run_nodes(1, 2, 3)
    tool("status", "--wait", "60", "--url", url(1))


def restart(*words, status=0):
    return tool("restart", "--url", url(leader()), "--yes", *words, status=status)


def ids(result, field):
    return [each["id"] for each in result[field]]


def edit(id, /, **settings):
    Path("new").write_text(json.dumps(json.loads(Path(f"{id}.json").read_text()) | settings))
    os.replace("new", f"{id}.json")


def said(command="status", status=None):
    return " ".join(tool(command, "--url", url(1), status=status)["text"])


# ---- mailraft restart ----

# test: NEEDS("the last release")
def v1_4_is_upgraded_with_the_leader_last():
    configure(3, election_timeout_ms={"min": 1500, "max": 2500})
    for id in 1, 2, 3:
        launch(id, str(SOURCE / os.environ["MAILRAFTD_98b29ba7"]), f"{id}.json")
    tool("status", "--wait", "60", "--url", url(leader()))
    member(1).set("key", "value")
    assert "older version" in restart("--pending", *COMMAND, status=1)["error"]
    last = leader()
    with restarter() as order:
        result = restart(*COMMAND)
    assert order == ids(result, "restarted") == [*sorted({1, 2, 3} - {last}), last], result
    assert result["feature_level"] == 12 and {each["version"] for each in result["members"]} == {"1.5.0"}, result
    assert member(2).get("key") == "value"


# test: NEEDS("client libraries")
def real_workers_lose_and_repeat_no_job():
    start_cluster()
    workers = spawn("node", SOURCE / "test/cluster/clients/steady.js", CLIENTS, url(1), url(2), url(3),
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    wait_for("the first jobs", lambda: member(1).zcard("bull:jobs:completed") > 10)
    with restarter() as order:
        restart(*COMMAND)
    counts = json.loads(workers.communicate("", timeout=120)[0])
    assert sorted(order) == [1, 2, 3] and counts["added"] == counts["runs"] == counts["distinct"], counts


# test: IS_SLOW
def it_stops_at_the_first_failure_and_never_takes_down_a_second_voter():
    start_cluster()
    first, second = sorted({1, 2, 3} - {leader()})
    for words, error in (("true",), "{host} or {id}"), (("echo", "{host}"), "share the host"):
        assert error in restart("--", *words, status=2)["error"]
    assert "Couldn't run" in restart("--", "missing{id}", status=1)["error"]
    assert f"Node {first}: The command exited with status 1" in restart("--", "false", "{id}", status=1)["error"]
    idle = restart("--wait", "2", "--", "true", "{id}", status=1)
    assert f"has not restarted node {first}" in idle["error"] and ids(idle, "remaining") == [1, 2, 3], idle
    end(nodes.pop(second), signal.SIGKILL)
    with restarter() as order:
        for only in [], ["--only", str(first)]:
            assert f"Node {second} is not responding" in restart("--wait", "2", *only, *COMMAND, status=1)["error"]
        assert order == []
        restart("--only", f"{first},{second}", *COMMAND)
    assert order == [second, first]


# test: IS_SLOW
def a_single_node_announces_its_outage():
    configure(1)
    run_nodes(1)
    with restarter():
        result = restart("--", "sh", "-c", COMMAND[-1].replace("{id}", "1"))
    assert "clients will see an outage" in " ".join(result["text"]) and ids(result, "restarted") == [1]


# ---- Pending restarts ----

# test: IS_SLOW
def a_changed_config_is_a_remark_and_a_broken_one_is_refused():
    start_cluster()
    changed = follower()
    edit(changed, max_clients=4711, log={"level": "info"})
    nodes[changed].send_signal(signal.SIGHUP)
    remark = f"Node {changed} needs a restart to apply its changed config: "
    text = wait_for("the remark", lambda: remark in (text := said(status=0)) and text)
    assert "max_clients" in text and "log.level" in text and "4711" not in text
    assert "not in effect yet" in said("doctor")
    with restarter() as order:
        restart("--pending", *COMMAND)
        assert order == [changed] and "needs a restart" not in said()
        assert not restart("--pending", *COMMAND)["restarted"]
        good = Path(f"{changed}.json").read_text()
        edit(changed, max_clients=SECRET)
        assert "would not start" in restart(*COMMAND, status=1)["error"]
        assert SECRET not in said(status=3) + said("doctor")
        assert "--force" in restart("--only", str(changed), *COMMAND, status=1)["error"] and order == [changed]
    with restarter(lambda id: (Path(f"{id}.json").write_text(good), launch(id, MAILRAFTD, f"{id}.json"))):
        restart("--only", str(changed), "--force", *COMMAND)
    member(changed).config_set("timeout", "77")
    assert "timeout is not the same on all nodes. The value here is 77" in said("doctor")


def reloaded_credentials_are_not_pending_unless_they_are_removed():
    def text():
        return " ".join(tool("status", "--url", url(1).replace("//", "//:second@"), status=None).get("text", []))

    configure(1, requirepass="first")
    node = spawn(MAILRAFTD, "1.json", log="log1")
    wait_for("the node", lambda: member(1, password="first").dbsize() == 0)
    edit(1, requirepass="second")
    node.send_signal(signal.SIGHUP)
    wait_for("the reload", lambda: "All is well" in text())
    assert "needs a restart" not in text()
    Path("1.json").write_text(Path("1.json").read_text().replace(', "requirepass": "second"', ""))
    wait_for("the remark", lambda: "changed config: requirepass." in text())
    edit(1, id=2)
    wait_for("the wrong ID", lambda: "belongs to another node" in Path("log1").read_text())
    edit(1, id=1)
    wait_for("the old state", lambda: "All is well" in text())
    edit(1, requirepass={"file": "missing"})
    wait_for("the trouble", lambda: "would not start" in text())


def a_standalone_node_watches_its_redis_conf_but_no_pipe():
    def text():
        return " ".join(tool("status", status=None)["text"])

    Path("redis.conf").write_text("timeout 5\nsyslog-enabled yes\n")
    Path("users").write_text("user app on\n")
    node = start("redis.conf", "--aclfile", "users")
    Path("users").write_text("user app nonsense\n")
    node.send_signal(signal.SIGHUP)
    wait_for("the broken aclfile", lambda: "would not start" in text())
    Path("users").write_text("user app on\n")
    Path("redis.conf").write_text("# a comment\r\nsyslog-enabled yes\r\ntimeout 6\r\n")
    wait_for("the remark", lambda: "changed config: timeout." in text())
    Path("redis.conf").write_text("timeout 5\ndatabases 99\n")
    wait_for("the trouble", lambda: "would not start" in text())
    Path("redis.conf").write_text("timeout 5\nsyslog-enabled yes\n")
    wait_for("the old state", lambda: "All is well" in (said := text()) and "needs a restart" not in said)
    assert client().ping()
    stop(node)
    os.mkfifo("pipe.conf")
    spawn(MAILRAFTD, "pipe.conf", log="out")
    Path("pipe.conf").write_text(f"port {port_of(6379)}\n")
    wait_for("the node", lambda: client().ping())
    assert "from a pipe" in tool("restart", "--pending", "--", "true", status=1)["error"]


if __name__ == "__main__":
    main(globals())
