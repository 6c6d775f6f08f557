"""habits.py TEST - the tools and habits that operators bring from Redis. It is run as lone.py is."""
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import time
from pathlib import Path

from lib.daemon import MAILRAFT, MOVER, SOURCE, client, error_of, fails, listens, main, port_of, start
from lib.nodes import configure, follower, leader, member, page, run_nodes
from lib.tool import tool
from processes import WAIT_S, kill, spawn, wait_for


def connect(port=6379, sends=""):
    connection = socket.create_connection(("127.0.0.1", port_of(port)), WAIT_S).makefile("rwb", 0)
    connection.write(sends.encode())
    return connection


def await_a_timeout():
    began = time.monotonic()
    assert connect(sends="PING\r\n").read() == b"+PONG\r\n" and time.monotonic() - began >= 1


def only_idle_clients_are_closed():
    start("--timeout", "1", "--enable-debug-command", "yes")
    commands = {"worker": "BLPOP jobs 0", "subscriber": "SUBSCRIBE news", "monitor": "MONITOR",
                "slow": "DEBUG SLEEP 99", "leaked": "MULTI"}
    held = [connect(sends=f"CLIENT SETNAME {name}\r\n{command}\r\n") for name, command in commands.items()]
    user, sender = client(client_name="user"), connect(sends="*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000\r\n")
    wait_for("seconds of a slow request", lambda: sender.write(b"x") and int(user.client_info()["age"]) >= 3)
    assert held[-1].read() == b"+OK\r\n+OK\r\n"
    assert {each["name"] for each in user.client_list()} == {*commands, "", "user"} - {"leaked"}
    assert user.config_get("timeout") == {"timeout": "1"} and user.config_set("timeout", 0)
    late = connect(sends="PING\r\nCLIENT SETNAME late\r\n")
    wait_for("an idle client",
             lambda: any(each["name"] == "late" and int(each["idle"]) >= 3 for each in user.client_list()))
    totals, = ([each[f"tot-{name}"] for name in ("cmds", "net-in", "net-out")]
               for each in user.client_list() if each["name"] == "late")
    assert totals == ["2", "27", "12"] and user.config_set("timeout", 3) and late.read() == b"+PONG\r\n+OK\r\n"


# test: IS_SLOW
def our_tools_outlast_the_timeout():
    def pause_while_it_writes(*words):
        process = spawn(*words, log="tool")
        while not user.dbsize():
            assert process.poll() is None, Path("tool").read_text()
        process.send_signal(signal.SIGSTOP)
        await_a_timeout()
        await_a_timeout()
        process.send_signal(signal.SIGCONT)
        assert process.wait(WAIT_S) == 0 and client().dbsize() == 50000, Path("tool").read_text()

    start("--timeout", "1")
    Path("keys").write_bytes(b"REDIS0010" + b"".join(b"\0\x08%08d\1v" % n for n in range(50000)) + b"\xff" + bytes(8))
    user = client()
    pause_while_it_writes(MOVER, "keys", "redis://127.0.0.1:6379")
    user.flushall()
    pause_while_it_writes(MAILRAFT, "undo", str(tool("undo")["flushes"][-1]["index"]), "--yes")


def a_tool_that_is_paused_in_its_handshake_goes_on():
    subprocess.run([SOURCE / "test/cluster/certificates", ".", "1"], check=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("node1.crt", "node1.key")
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(WAIT_S)
        url = f"rediss://127.0.0.1:{server.getsockname()[1]}"
        process = spawn(MAILRAFT, "backup", "file", "--url", url, "--tls-ca", "ca.crt", log="tool")
        connection = server.accept()[0]
    assert connection.recv(1, socket.MSG_PEEK)
    wait_for("its wait for the answer", lambda: "State:\tS" in Path(f"/proc/{process.pid}/status").read_text())
    process.send_signal(signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)
    process.send_signal(signal.SIGCONT)
    assert tls.wrap_socket(connection, server_side=True).recv(1) == b"*", Path("tool").read_text()


# test: NEEDS("namespaces")
def an_operator_gets_into_a_full_node():
    configure(1, max_clients=2, listen={"operator": "127.0.0.1:7300"})
    run_nodes(1)
    users = [member(1), member(1)]
    wait_for("both places", lambda: all(user.ping() for user in users))
    assert tool("backup", "file", "--config", "1.json")
    assert "only its operator port" in str(tool("status", "--config", "1.json", status=None))
    wait_for("the end of the tools", lambda: users[0].info("clients")["connected_clients"] == 2)
    assert users[0].execute_command("ACL SETUSER default resetpass >sesame")
    strangers = [connect(7300, "PING\r\n") for _ in range(8)]
    assert all(each.readline().startswith(b"-NOAUTH") for each in strangers)
    assert fails(member(1, password="sesame").ping)
    assert strangers[0].write(b"AUTH sesame\r\n") and strangers[0].readline() == b"+OK\r\n", "nobody has displaced it"
    operators = [client(7300, password="sesame") for _ in range(8)]
    assert all(each.ping() for each in operators[:7]) and fails(operators[7].ping)
    assert operators[0].client_kill_filter(laddr="127.0.0.1:7001") == 2
    wait_for("a free place", member(1, password="sesame").ping)


# test: IS_SLOW
def the_slow_log_keeps_the_command_that_others_waited_for():
    configure(3, max_memory_bytes="100mb", slowlog={"max_len": 32})
    run_nodes(1, 2, 3)
    for first in range(0, 60000, 5000):
        member(1).mset({f"{'a' * 60}{n}": 1 for n in range(first, first + 5000)})
        member(1).rpush("list", *range(first, first + 5000))
    culprits = "KEYS *a*a*aaaaaaaaaab", "SORT list BY x:* GET y:* ALPHA STORE sorted", "EVAL 'for i=1,1e7 do end' 0"
    for id in leader(), follower():
        assert member(id).config_set("slowlog-log-slower-than", 3000)
        for culprit in culprits:
            member(id).slowlog_reset()
            first = connect(7000 + id, culprit + "\r\n")
            others = [connect(7000 + id, f"{line}\r\n" * 100) for line in ("INCR n", "SET k v", "EVAL 'return 1' 0")]
            assert first.readline()[:1] != b"-" and all(each.readline() for each in others for _ in range(100))
            log = member(id).execute_command("SLOWLOG", "GET", -1)
            assert any(words[0] in culprit and words[1] in culprit and "run=" in end for *_, words, _, end in log), log


# test: NEEDS("namespaces")
def redis_insight_finds_a_sentinel_only_at_its_address():
    configure(1)
    config = json.loads(Path("1.json").read_text())
    config["cluster"]["members"][0]["sentinel"] = "127.0.0.1:7300"
    Path("1.json").write_text(json.dumps(config))
    run_nodes(1)
    name = "redisinsight-common-0a1b2c3d"
    assert "unknown command" in error_of(member(1, client_name=name), "SENTINEL", "MASTERS")
    assert client(7300, client_name=name).sentinel_masters() and member(1, client_name="redis").sentinel_masters()


# test: IS_SLOW
def the_usual_alerts_are_quiet_until_a_follower_dies():
    def scrape(name):
        text = "".join(page(100, f"scrape?target=127.0.0.1:{7000 + id}") for id in (1, 2, 3))
        return [float(value) for value in re.findall(rf"^redis_{name} (\S+)$", text, re.MULTILINE)]

    configure(3, present_as="replicas", max_memory_bytes=None)
    run_nodes(1, 2, 3)
    spawn(SOURCE / ".build/tools/prometheus-redis-exporter", "-web.listen-address=127.0.0.1:7300",
          "-include-system-metrics", log="exporter")
    wait_for("the exporter", lambda: listens("127.0.0.1", 7300))
    wait_for("two replicas", lambda: sorted(scrape("connected_slaves")) == [0, 0, 2])
    assert scrape('instance_info.*role="master".*') == [1] and scrape("master_link_up.*") == [1, 1]
    assert scrape("up") == scrape("rdb_last_bgsave_status") == [1] * 3
    assert time.time() - min(scrape("rdb_last_save_timestamp_seconds")) < 3600
    for limit in "memory_max_bytes", "config_maxmemory", "total_system_memory_bytes":
        assert max(scrape("memory_used_bytes")) < 0.9 * min(scrape(limit))
    assert scrape("rejected_connections_total") == [0] * 3 and min(scrape("config_maxclients")) > 100
    kill(follower())
    wait_for("a lost replica", lambda: sum(scrape("connected_slaves")) == 1 and sum(scrape("up")) == 2)


def info_counts_the_requests_by_their_path():
    def paths_of(user, *words):
        before = user.info("stats")
        user.execute_command(*words)
        return {name[len("raft_path_"):] for name, count in user.info("stats").items()
                if name.startswith("raft_path_") and count > before[name]} - {"leader"}  # INFO may ask the leader

    configure(3, reads="lease")
    run_nodes(1, 2, 3)
    user = member(follower())
    assert paths_of(user, "SET", "a", 1) == {"command"} and paths_of(user, "EVAL", "return 1", 0) == {"trial"}
    wait_for("a local read", lambda: paths_of(user, "GET", "a") == {"local"})
    wait_for("a read by the applier", lambda: paths_of(user, "KEYS", "*") == {"applier"})
    wait_for("a read with the lease", lambda: paths_of(member(leader()), "GET", "a") == {"lease"})
    assert user.config_resetstat() and user.info("stats")["raft_path_command"] == 0


main(globals())
