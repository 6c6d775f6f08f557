"""abandoned.py TEST - writes whose clients have given up, with real nodes. It is run as lone.py is."""
import contextlib
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import time
from pathlib import Path

from lib import tool
from lib.daemon import CLIENTS, MAILRAFTD, SOURCE, client, main, port_of
from lib.nodes import configure, follower, leader, member, run_nodes
from processes import WAIT_S, launch, nodes, spawn, wait_for

DROPPED = b"-CLUSTERDOWN the client has closed its connection while this node could not serve it; not executed\r\n"
OUTAGE_S = 1  # the node drops writes after half of this
PROGRAMS = SOURCE / "test/cluster/clients"


@contextlib.contextmanager
def paused(id):
    def states():
        return {path.read_text().rpartition(")")[2].split()[0] for path in Path(f"/proc/{pid}/task").glob("*/stat")}

    pid = nodes[id].pid
    nodes[id].send_signal(signal.SIGSTOP)
    wait_for("the pause", lambda: states() == {"T"})
    yield
    time.sleep(OUTAGE_S)
    nodes[id].send_signal(signal.SIGCONT)


def connect(id):
    return socket.create_connection(("127.0.0.1", port_of(7000 + id)), WAIT_S)


def send_and_shut(connection, requests):
    connection.sendall(requests)
    connection.shutdown(socket.SHUT_WR)
    return connection


def replies_of(connection):
    return connection.makefile("rb").read()


# ---- Sockets ----

def a_resumed_node_finds_the_hang_ups_behind_unread_requests_and_in_its_backlog():
    configure(3)
    run_nodes(1, 2, 3)
    node = follower()
    known, patient, reset = connect(node), connect(node), connect(node)
    for connection in known, patient, reset:
        connection.sendall(b"PING\r\n")
        assert connection.recv(100) == b"+PONG\r\n"
    with paused(node):
        send_and_shut(known, b"INCR n\r\n" * 2000)
        waiting = [send_and_shut(connect(node), b"INCR n\r\n") for _ in range(40)]  # more than one round accepts
        patient.sendall(b"INCR n\r\n")
        reset.sendall(b"INCR n\r\n")
        reset.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, (1).to_bytes(8, "little"))
        reset.close()
    assert replies_of(known) == DROPPED * 2000 and all(replies_of(each) == DROPPED for each in waiting)
    assert patient.recv(100) == b":1\r\n" and member(leader()).get("n") == "1"
    assert member(node).info("stats")["raft_abandoned_writes"] >= 2040
    wait_for("the log line", lambda: "Dropped the writes of clients" in Path(f"log{node}").read_text())


def start_by_init(**settings):
    """Returns the options that a client needs."""
    for node in tool.tool("init", "--dir", "my cluster", *(f"127.0.0.{id}" for id in (1, 2, 3)))["nodes"]:
        path = Path(tool.config(node["id"])[1])
        path.write_text(json.dumps(json.loads(path.read_text()) | settings))
    tool.run_nodes(1, 2, 3)
    return {"password": Path("my cluster/client/password").read_text().strip(), "ssl": True,
            "ssl_ca_certs": "my cluster/client/ca.crt"}


def find_roles(login):
    """Returns the leader and a follower."""
    def role(id):
        user = client(host=f"127.0.0.{id}", **login)
        return user.dbsize() >= 0 and user.info("raft")["raft_role"]

    wait_for("a leader", lambda: sorted(map(role, nodes)) == ["FOLLOWER", "FOLLOWER", "LEADER"])
    return [next(id for id in nodes if role(id) == name) for name in ("LEADER", "FOLLOWER")]


# test: NEEDS("namespaces")
def the_end_of_tls_is_a_hang_up_although_the_socket_stays_open():
    def log_in():
        connection = context.wrap_socket(socket.create_connection((host, 6379), WAIT_S), server_hostname=host)
        connection.sendall(f"AUTH {login['password']}\r\n".encode())
        assert connection.recv(100) == b"+OK\r\n"
        return connection

    login = start_by_init(election_timeout_ms={"min": 5000, "max": 6000})
    node = find_roles(login)[1]
    host, context = f"127.0.0.{node}", ssl.create_default_context(cafile=login["ssl_ca_certs"])
    gone, patient = log_in(), log_in()
    with paused(node):
        for _ in range(20):  # each is a record of its own
            gone.sendall(b"SET state " + b"r" * 3000 + b"\r\n")
            patient.sendall(b"APPEND text " + b"p" * 3000 + b"\r\n")
        gone.setblocking(False)
        with contextlib.suppress(ssl.SSLWantReadError):
            gone.unwrap()
    replies = patient.makefile("rb")
    assert [replies.readline() for _ in range(20)] == [b":%d\r\n" % (3000 * count) for count in range(1, 21)]
    user = client(host=host, **login)
    wait_for("the dropped writes", lambda: user.info("stats")["raft_abandoned_writes"] == 20)
    assert user.get("state") is None


# test: IS_TIMED
def a_busy_leader_has_answered_so_a_client_may_send_and_close():
    configure(3, script_timeout_ms=2000 * OUTAGE_S, heartbeat_ms=1000)
    run_nodes(1, 2, 3)
    busy = connect(leader())
    busy.sendall(b'EVAL "while true do end" 0\r\n')
    began = time.monotonic()
    senders = [send_and_shut(connect(id), b'INCR n\r\nEVAL "return 0" 0\r\nGET n\r\n' * 3) for id in nodes]
    assert all(b"-" not in replies_of(each) for each in senders) and member(1).get("n") == "9"
    assert time.monotonic() - began > OUTAGE_S


# test: IS_TIMED
def a_short_failover_to_a_busy_leader_drops_nothing():
    configure(3, script_timeout_ms=2000 * OUTAGE_S, election_timeout_ms={"min": 150, "max": 300})
    run_nodes(1, 2, 3)
    old, node = leader(), follower()
    large = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$30000\r\n" + b"v" * 30000 + b"\r\n"  # too large to join the script
    sender = send_and_shut(connect(node), b'EVAL "while true do end" 0\r\n' + large)
    time.sleep(0.1)
    nodes[old].kill()
    assert replies_of(sender).endswith(b"\r\n+OK\r\n")


# ---- Real libraries ----

@contextlib.contextmanager
def cut_off(id):
    """Drops the packets of a node's present connections to its peers, and those of its own peer port."""
    sockets = subprocess.run("ss -Htnp dport = :7101".split(), capture_output=True, text=True, check=True).stdout
    ports = re.findall(rf":(\d+) +\S+:7101 .*pid={nodes[id].pid},", sockets)
    assert len(ports) == 6, sockets
    for rule in [f"-d 127.0.0.{id} --dport 7101", *(f"--sport {port}" for port in ports)]:
        subprocess.run(f"iptables -A INPUT -p tcp {rule} -j DROP".split(), check=True)
    yield
    subprocess.run(["iptables", "-F"], check=True)


def store(writers, value):
    for number, writer in enumerate(writers):
        print(f"job:{number} {value}", file=writer.stdin, flush=True)
    assert [writer.stdout.readline() for writer in writers] == [value + "\n"] * len(writers)


def tell_the_story(login):
    variables = {"REDISCLI_AUTH": login["password"], "SSL_CERT_FILE": login["ssl_ca_certs"]} if login else {}
    python = [CLIENTS / "python/bin/python", PROGRAMS / "job_state.py"]
    programs = [[*python, "redis-py"], [*python, "asyncio"], ["node", PROGRAMS / "job_state.js", CLIENTS]]
    for fault in paused, cut_off:
        for role in 0, 1:
            victim = find_roles(login)[role]
            hosts = [f"127.0.0.{id}" for id in sorted(nodes, key=lambda id: id != victim)]
            writers = [spawn(*program, *way, env=os.environ | variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                             text=True) for program in programs for way in (hosts, ["sentinel"])]
            store(writers, "queued")
            with fault(victim):
                store(writers, "running")
                store(writers, "done")
            find_roles(login)
            user = client(host=hosts[0], **login)
            for _ in range(20):  # each write follows whatever the node may have resent before
                assert user.incr("later")
                states = user.mget([f"job:{number}" for number in range(len(writers))])
                assert states == ["done"] * len(writers), (fault.__name__, role, states)
            for writer in writers:
                writer.kill()


# test: NEEDS("iptables and client libraries")
def real_libraries_keep_their_newer_data_with_a_minimal_config():
    members = [{"id": id, "peer": f"127.0.0.{id}:7101", "client": f"127.0.0.{id}:6379"} for id in (1, 2, 3)]
    Path("config.json").write_text(json.dumps({"data_dir": "data{id}",
                                               "cluster": {"name": "mailraft", "members": members}}))
    for id in 1, 2, 3:
        launch(id, MAILRAFTD, "--id", str(id), "config.json")
    tell_the_story({})


# test: NEEDS("iptables and client libraries")
def real_libraries_keep_their_newer_data_with_the_config_of_init():
    tell_the_story(start_by_init())


main(globals())
