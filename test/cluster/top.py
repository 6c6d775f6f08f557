"""top.py TEST - tests of mailraft top and of the dashboard. It is run as lone.py is."""
import contextlib
import fcntl
import itertools
import json
import os
import pty
import signal
import struct
import subprocess
import termios
import threading
import time
import urllib.parse
import urllib.request
from pathlib import Path

from lib.daemon import MAILRAFT, SOURCE, client, main, port_of
from lib.nodes import configure, follower, leader, member, run_nodes, url
from lib.tool import start_alone, tool
from processes import WAIT_S, hold_port, nodes, spawn, wait_for

SECRET = "a-value-that-nobody-may-see"
HOT = "hot:é\x1b[2J\"\n\0"
SHOWN = 'hot:é\\x1b[2J"\\x0a\\x00'
SLOW = "local x = 0 for i = 1, ARGV[1] do x = x + i end return redis.call('INCR', KEYS[1])"


def start_cluster(**settings):
    configure(3, max_memory_bytes="64mb", election_timeout_ms={"min": 1500, "max": 2500}, **settings)
    run_nodes(1, 2, 3)


@contextlib.contextmanager
def loads(*works):
    """Calls each function again and again, in a thread of its own."""
    is_over = threading.Event()

    def repeat(work):
        while not is_over.is_set():
            work()

    threads = [threading.Thread(target=repeat, args=[work]) for work in works]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        is_over.set()
        for thread in threads:
            thread.join()


def skewed(user):
    """Returns a load in which one key has 1,500 times the traffic of each of 500 others."""
    cold = itertools.cycle(range(500))

    def work():
        pipeline = user.pipeline(transaction=False)
        for _ in range(25):
            pipeline.get(HOT).get(HOT).set(HOT, SECRET).set(f"cold:{next(cold)}", SECRET)
        pipeline.execute()
    return work


def complete_report(*options):
    """A busy machine may keep a node from responding within a second."""
    return wait_for("a report", lambda: not (report := tool("top", *options, status=None))["unseen"] and report)


def it_reports_a_slow_command_with_its_client_but_without_its_value():
    start_alone()
    writer = client(client_name="writer", single_connection_client=True)
    writer.config_set("slowlog-log-slower-than", 0)
    writer.set("order", SECRET)
    writer.config_set("slowlog-log-slower-than", 10_000_000)
    report = complete_report()
    writes = [(each["key"], each["client"]) for each in report["slow"] if each["command"] == "set"]
    assert writes == [("order", "writer")], report
    assert SECRET not in json.dumps(report) and report["nodes"][0]["role"] == "leader", report


# test: IS_SLOW
def it_finds_a_hot_key_and_a_greedy_client_on_another_node():
    start_cluster()
    other = follower()
    asked = 6 - other - leader()
    modest = member(asked, client_name="modest")
    member(other).eval(SLOW, 1, "counter", 20_000_000, SECRET)
    with loads(skewed(member(other, client_name="greedy")), lambda: (modest.ping(), time.sleep(0.1))):
        report = complete_report("--url", url(asked))
    assert SECRET not in json.dumps(report)
    assert [each["id"] for each in report["nodes"]] == [1, 2, 3] and report["nodes"][leader() - 1]["role"] == "leader"
    assert all(each["memory_bytes"] > 0 and each["lag"] >= 0 for each in report["nodes"]), report
    hot, second = report["keys"][:2]
    assert hot["key"] == SHOWN and hot["per_second"] > 50 * second["per_second"], report
    assert 0.3 < hot["per_second"] / report["nodes"][other - 1]["commands_per_second"] < 1.5, report
    assert [(each["name"], each["node"], each["user"]) for each in report["clients"]] == [
        ("greedy", other, "default"), ("modest", asked, "default")], report
    assert {each["command"] for each in report["commands"]} == {"get", "set", "ping"}, report
    assert "cmd=monitor" not in str(member(other).execute_command("CLIENT", "LIST"))


# test: IS_SLOW
def it_sees_large_values_long_names_and_the_commands_of_transactions():
    start_alone()
    user, long = client(), "k" * 300

    def work():
        user.pipeline().set("blob", os.urandom(25_000)).get(f"{long}1").get(f"{long}2").execute()
        time.sleep(0.05)

    with loads(work):
        report = complete_report()
    assert sorted(each["key"][:4] for each in report["keys"]) == ["blob", "kkkk", "kkkk"], report
    assert {each["command"] for each in report["commands"]} == {"multi", "set", "get", "exec"}, report


# test: IS_SLOW
def it_shows_what_made_a_command_slow_on_a_standalone_node():
    start_alone()
    script = threading.Thread(target=client().eval, args=[SLOW, 1, "counter", 200_000_000, SECRET])
    script.start()
    while script.is_alive():
        client().set("victim", SECRET)
    report = complete_report()
    slowest = sorted(report["slow"], key=lambda each: each["took_us"])[-2:]
    assert {(each["command"], each["key"], each["mostly"]) for each in slowest} == {
        ("eval", "counter", "run"), ("set", "victim", "apply")}, report
    assert SECRET not in json.dumps(report) and report["nodes"][0]["role"] == "leader"


# test: IS_SLOW
def a_missing_permission_or_a_frozen_node_leaves_the_rest():
    start_cluster()
    frozen, asked = follower(), leader()
    member(asked).execute_command("ACL", "SETUSER", "viewer", "on", ">password", "+info", "+client|list", "+latency")
    nodes[frozen].send_signal(signal.SIGSTOP)
    with loads(skewed(member(asked, client_name="greedy"))):
        report = wait_for("a report", lambda: (report := tool(
            "top", "--url", url(asked).replace("//", "//viewer:password@"), status=4))["clients"] and report)
    for text in f"All figures of node {frozen}", f"Hot keys of node {asked}: ", f"SLOWLOG GET 20 of node {asked}: NOPERM":
        assert any(each.startswith(text) for each in report["unseen"]), report
    assert report["clients"][0]["name"] == "greedy" and report["commands"] and not report["keys"], report


# test: IS_SLOW
def it_fits_a_terminal_and_restores_it():
    def screens():
        with contextlib.suppress(BlockingIOError):
            output.extend(os.read(ours, 1 << 20))
        return output.decode(errors="replace").split("\033[H")[1:-1]

    start_alone()
    for key in b"q", b"\x03":
        ours, theirs = pty.openpty()
        fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 12, 80, 0, 0))
        os.set_blocking(ours, False)
        mode, output = termios.tcgetattr(theirs), bytearray()
        with loads(skewed(client())):
            top = spawn(MAILRAFT, "top", stdin=theirs, stdout=theirs)
            screen = wait_for("the hot key", lambda: next((each for each in screens() if SHOWN in each), None))
        assert screen.count("\n") == 11 and "\033[2J" not in screen, screen
        os.write(ours, key)
        assert top.wait(WAIT_S) == 0 and termios.tcgetattr(theirs) == mode


# test: IS_SLOW
def it_ranks_clients_by_bytes_and_sums_them_by_user():
    start_alone()
    client().execute_command("ACL", "SETUSER", "export", "on", ">password", "~*", "+@all")
    client().mset({"catalog": "x" * 1_000_000, "flag": 1})
    assert complete_report()["nodes"][0]["p99_us"] is None, "the tool has measured its own commands"
    bulk, idle = (client(client_name=name, username="export", password="password") for name in ("bulk", "idle"))
    small = [client(client_name=f"web{i}") for i in range(12)]
    idle.eval(SLOW, 1, "counter", 20_000_000)
    client().config_set("slowlog-log-slower-than", -1)  # on a busy machine, slow reads would displace the script
    with loads(lambda: (bulk.get("catalog"), time.sleep(0.3)), lambda: [each.get("flag") for each in small]):
        report = complete_report()
    assert "bulk" not in [each["name"] for each in report["clients"]] and len(report["traffic"]) == 10, report
    assert report["traffic"][0]["name"] == "bulk" and report["traffic"][0]["bytes_per_second"] > 400_000, report
    export = next(each for each in report["users"] if each["user"] == "export")
    assert (export["connections"], export["bytes_per_second"]) == (2, report["traffic"][0]["bytes_per_second"]), report
    assert [each["client"] for each in report["slow"] if each["command"] == "eval"] == ["idle"], report


# test: IS_SLOW
def each_query_of_the_dashboard_finds_data_in_prometheus():
    def ask(query):
        query = urllib.parse.quote(query.replace("$job", "mailraft").replace("$__rate_interval", "5s"))
        with contextlib.suppress(OSError), opener.open(f"http://{address}/api/v1/query?query={query}") as response:
            return [float(each["value"][1]) for each in json.load(response)["data"]["result"]]

    start_cluster()
    address, opener = f"127.0.0.1:{hold_port()}", urllib.request.build_opener(urllib.request.ProxyHandler({}))
    Path("prometheus.yml").write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": [
        {"job_name": "mailraft", "static_configs": [{"targets": [f"127.0.0.1:{port_of(7200 + id)}" for id in nodes]}]}]}))
    spawn(SOURCE / ".build/tools/prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=series",
          f"--web.listen-address={address}", log="prometheus.log", stdin=subprocess.DEVNULL)
    with loads(skewed(member(1))):
        for panel in json.loads((SOURCE / "conf/grafana.json").read_text())["panels"]:
            for query in (target["expr"] for target in panel["targets"]):
                wait_for(query, lambda query=query: any(value >= 0 for value in ask(query) or []))
    wait_for("the number of keys", lambda: ask("mailraft_keys") == [member(1).dbsize()] * 3)


if __name__ == "__main__":
    main(globals())
