"""proxies.py TEST - runs each member behind HAProxy, as in conf/manual/production.md. It is run as lone.py is.

To the others, a paused node looks like a dead one whose connections the proxies keep open."""
import json
import shutil
import signal
import time
from pathlib import Path

from lib.daemon import MAILRAFTD, SOURCE, client, fails, main
from lib.manual import block
from lib.nodes import configure, member, page, run_nodes
from processes import nodes, poll, spawn, wait_for

HAPROXY = SOURCE / ".build/tools/haproxy"
PROXY = block("production.md", "listen peers")
SILENCE_S = 20
proxies = {}


def start_proxy(id, port, timeout="1h"):
    """An earlier proxy of the member stops listening, and keeps its connections."""
    text = PROXY.replace(":7101", f":710{id}").replace(":7111", f":{port}").replace("1h", timeout)
    Path(f"{port}.cfg").write_text(text)
    earlier = ["-sf", str(proxies[id].pid)] if id in proxies else []
    proxies[id] = spawn(HAPROXY, "-f", f"{port}.cfg", *earlier, log=f"proxy{port}")


def start_cluster(**options):
    configure(3, client_timeout_ms=1000, election_timeout_ms={"min": 2000, "max": 3000})
    for id in 1, 2, 3:
        config = json.loads(Path(f"{id}.json").read_text()) | {"listen": {"peer": f"127.0.0.1:711{id}"}}
        Path(f"{id}.json").write_text(json.dumps(config))
        start_proxy(id, 7110 + id, **options)
    run_nodes(1, 2, 3)
    wait_for("a write", lambda: member(3).set("owner", "original"))


def start_copy():
    """Starts a second process of node 3, which must be paused. Its port for clients is 8003."""
    shutil.copytree("data3", "copy")
    config = json.loads(Path("3.json").read_text())
    listen = {"peer": "127.0.0.1:8113", "client": "127.0.0.1:8003", "admin": "127.0.0.1:8203"}
    Path("copy.json").write_text(json.dumps(config | {"data_dir": "copy", "listen": listen}))
    spawn(MAILRAFTD, "copy.json", log="log-copy")


def alarms():
    return ["mailraft_duplicate_member{" in page(id, "metrics") for id in (1, 2)]


def logs():
    return Path("log1").read_text() + Path("log2").read_text()


def no_connection_of_an_idle_cluster_seems_idle_to_its_proxy():
    start_cluster(timeout="4s")
    assert "Connected to" in logs() and not poll(lambda: "Lost connection" in logs(), 8)


def a_silent_node_is_replaced_and_stays_out_when_it_wakes_up():
    start_cluster()
    nodes[3].send_signal(signal.SIGSTOP)
    paused = time.monotonic()
    start_copy()
    start_proxy(3, 8113)
    assert poll(lambda: client(8003).set("owner", "successor"), 30)
    assert time.monotonic() - paused > SILENCE_S - 1 and alarms() == [False, False]
    wait_for("the reason", lambda: "silent for 20 seconds" in logs())
    nodes[3].send_signal(signal.SIGCONT)
    wait_for("the alarms", lambda: alarms() == [True, True])
    assert fails(lambda: member(3).set("owner", "original")) and client(8003).get("owner") == "successor"


def a_known_clone_stays_out_while_its_original_is_paused():
    start_cluster()
    nodes[3].send_signal(signal.SIGSTOP)
    start_copy()
    nodes[3].send_signal(signal.SIGCONT)
    wait_for("the alarms", lambda: alarms() == [True, True])
    nodes[3].send_signal(signal.SIGSTOP)
    assert not poll(lambda: "silent for" in logs(), SILENCE_S + 4)
    nodes[3].send_signal(signal.SIGCONT)
    wait_for("the original", lambda: member(3).get("owner") == "original")


main(globals())
