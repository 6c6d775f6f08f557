"""replays.py TEST - sends what libraries for .NET, Java and Go send to find the master. It is run as lone.py is.

The libraries themselves do not run here. Each test names the library whose commands and conclusions it repeats."""
import json
import re
import socket
import ssl
import subprocess
from pathlib import Path

import redis
from lib.daemon import CLIENTS, MAILRAFT, MAILRAFTD, client, error_of, listens, main, port_of
from lib.nodes import configure, follower, leader, member, run_nodes
from processes import WAIT_S, error_text, kill, nodes, spawn, wait_for

NAME = "cache"


# ---- Tools ----

def start(**settings):
    """Starts three nodes. Each config has only that node's address for Sentinel, as during a rolling change."""
    configure(3, **settings)
    for id in 1, 2, 3:
        config = json.loads(Path(f"{id}.json").read_text())
        config["cluster"]["members"][id - 1]["sentinel"] = f"127.0.0.1:{port_of(27000 + id)}"
        Path(f"{id}.json").write_text(json.dumps(config))
    run_nodes(1, 2, 3)


def connect(port):
    return redis.Connection("127.0.0.1", port_of(port), decode_responses=True, socket_timeout=WAIT_S)


def converse(connection, *lines):
    """Sends commands in one piece. Returns their replies as they are, and errors as exceptions."""
    connection.send_packed_command(connection.pack_commands(line.split() for line in lines))
    return [reply_of(connection) for _ in lines]


def reply_of(connection):
    try:
        return connection.read_response()
    except redis.ResponseError as error:
        return error


def facts_of(words):
    return dict(zip(words[::2], words[1::2]))


def master_port(sentinel):
    return int(converse(sentinel, f"SENTINEL GET-MASTER-ADDR-BY-NAME {NAME}")[0][1])


# ---- The address for Sentinel ----

def stackexchange_redis_finds_all_sentinels_and_follows_the_master():
    start(present_as="replicas")
    old, asked = leader(), follower()
    sentinel, listener = connect(27000 + asked), connect(27000 + asked)
    masters, replication, server, pong = converse(
        sentinel, "SENTINEL MASTERS", "INFO replication", "INFO server", "PING")
    assert facts_of(masters[0])["name"] == NAME and "role:" not in replication and pong == "PONG"
    assert "redis_mode:sentinel\r\n" in server, server
    others = {str(port_of(27000 + id)) for id in nodes if id != asked}
    wait_for("the other sentinels", lambda: others == {
        facts_of(each)["port"] for each in converse(sentinel, f"SENTINEL SENTINELS {NAME}")[0]})
    assert master_port(sentinel) == port_of(7000 + old)
    replicas = converse(sentinel, f"SENTINEL REPLICAS {NAME}")[0]
    assert {int(facts_of(each)["port"]) for each in replicas} == {port_of(7000 + id) for id in nodes if id != old}
    server, role = converse(connect(7000 + old), "INFO server", "ROLE")
    assert "redis_mode:standalone\r\n" in server and role[0] == "master"

    converse(listener, "SUBSCRIBE +switch-master")
    kill(old)
    port = int(reply_of(listener)[2].split()[4])
    assert port != port_of(7000 + old) and client(port).set("a", 1)
    assert master_port(sentinel) == port_of(7000 + leader())


def jedis_lettuce_and_redisson_follow_the_master_at_both_kinds_of_address():
    start(present_as="replicas")
    old, asked = leader(), follower()
    bases = 7000, 27000
    subscriptions = "SUBSCRIBE +switch-master", "PSUBSCRIBE *"  # of Jedis and of Lettuce
    listeners = []
    for base in bases:
        *greetings, address = converse(connect(base + asked), "CLIENT SETINFO LIB-NAME jedis", "PING",
                                       f"SENTINEL get-master-addr-by-name {NAME}")
        assert greetings == ["OK", "PONG"] and address == ["127.0.0.1", str(port_of(7000 + old))]
        for line in subscriptions:
            listeners.append(connect(base + asked))
            converse(listeners[-1], line)
        wait_for("what Redisson checks", lambda: [
            [facts_of(each)["flags"] for each in reply] for reply in
            converse(connect(base + asked), f"SENTINEL SLAVES {NAME}", f"SENTINEL SENTINELS {NAME}")
        ] == [["slave"] * 2, ["sentinel"] * 2])
    assert converse(connect(7000 + old), "SET lock 1", "WAIT 2 60000") == ["OK", 2]

    kill(old)
    for listener in listeners:
        *_, channel, news = reply_of(listener)
        assert channel == "+switch-master" and news.startswith(f"{NAME} 127.0.0.1 {port_of(7000 + old)} 127.0.0.1 ")
        assert client(int(news.split()[4])).get("lock") == "1"


# test: IS_SLOW
def rueidis_gets_the_answers_that_it_needs_without_a_leader():
    start(present_as="replicas", client_timeout_ms=2000)
    alone = follower()
    kill(*set(nodes) - {alone})
    wait_for("the outage", lambda: "MASTERDOWN" in error_text(
        converse(connect(7000 + alone), "CLIENT SETNAME mailraft-tool", "PING")[1]))
    channels = "+sentinel +slave -sdown +sdown +switch-master +reboot"
    lines = ["HELLO 3", "CLIENT TRACKING ON OPTIN", "CLIENT SETINFO LIB-NAME rueidis", f"SUBSCRIBE {channels}",
             *(f"SENTINEL {word} {NAME}" for word in ("SENTINELS", "GET-MASTER-ADDR-BY-NAME", "REPLICAS")),
             f"UNSUBSCRIBE {channels}", "PING", "QUIT"]
    for port, ending in (port_of(27000 + alone), r" \+PONG \+OK"), (port_of(7000 + alone), ""):  # PING closes that one
        with socket.create_connection(("127.0.0.1", port), WAIT_S) as connection:  # this redis-py has no RESP3
            connection.sendall("".join(f"{line}\r\n" for line in lines).encode())
            heard = " ".join(re.sub(r"\$\d+\n", "", connection.makefile().read()).split())
        assert re.fullmatch(r"%\d server redis .* \+OK \+OK (>3 subscribe \S+ :\d ){6}\*2 %.* _ \*0 "
                            rf"(>3 unsubscribe \S+ :\d ?){{6}}{ending}", heard), heard


# test: IS_SLOW
def a_sentinel_of_init_needs_tls_and_the_password_and_is_open_before_the_first_leader():
    subprocess.run([MAILRAFT, "init", "--sentinel", "--dir", "c", "localhost", "localhost"], check=True)
    password = Path("c/client/password").read_text().strip()
    login = {"ssl": True, "ssl_ca_certs": "c/client/ca.crt", "password": password, "socket_timeout": WAIT_S}
    spawn(MAILRAFTD, "c/node1/mailraft.json", log="log1")
    wait_for("PONG", redis.Redis("localhost", 26379, **login).ping)
    wait_for("the refusal of clients", lambda: not listens("localhost"))
    assert "uthentication required" in error_of(redis.Redis("localhost", 26379, **login | {"password": None}), "ROLE")
    assert "no error" not in error_of(client(26379, password=password), "PING")

    spawn(MAILRAFTD, "c/node2/mailraft.json", log="log2")
    sentinel = redis.Sentinel([("localhost", 26379)], min_other_sentinels=1, sentinel_kwargs=login, **login)
    wait_for("a write", lambda: sentinel.master_for("mailraft").set("a", 1))
    assert "unknown command" in error_of(redis.Redis("localhost", 26380, **login), "GET", "a")


# test: IS_TIMED
def go_redis_and_rueidis_trust_each_node_in_both_forms_of_the_manual():
    def greets(host, port, server_name):
        """Go checks a certificate against ServerName, or against the dialled host if that is empty."""
        with socket.create_connection((host, port), WAIT_S) as plain:
            try:
                link = trust.wrap_socket(plain, server_hostname=server_name or host)
            except ssl.SSLCertVerificationError:
                return False
            link.sendall(f"HELLO 3 AUTH default {password}\r\n".encode())
            socket.socket.shutdown(link, socket.SHUT_WR)  # a whole request is answered all the same
            return link.recv(1) == b"%"

    hosts, alias = ["127.0.0.2", "127.0.0.3", "127.0.0.4"], "redis.example"
    subprocess.run([MAILRAFT, "init", "--sentinel", "--alias", alias, "--dir", "c", *hosts], check=True)
    trust, password = ssl.create_default_context(cafile="c/ca.crt"), Path("c/client/password").read_text().strip()
    for id in 1, 2, 3:
        spawn(MAILRAFTD, f"c/node{id}/mailraft.json", log=f"log{id}")
    for host in hosts:
        for port in 26379, 6379:
            wait_for("both forms", lambda: listens(host, port) and greets(host, port, "") and greets(host, port, alias))
        assert greets(host, 26379, hosts[0]) == (host == hosts[0])  # as after a URL with the first node


def a_failover_needs_the_right_to_a_transfer():
    start(present_as="replicas")
    old, sentinel, failover = leader(), connect(27000 + follower()), f"SENTINEL FAILOVER {NAME}"
    member(old).execute_command(*"ACL SETUSER app on >a +sentinel".split())
    assert "raft|transfer" in str(converse(sentinel, "AUTH app a", failover)[1])
    member(old).execute_command(*"ACL SETUSER app +raft|transfer".split())
    wrong, right = converse(sentinel, "SENTINEL FAILOVER other", failover)
    assert "No such master" in str(wrong) and right == "OK" and master_port(sentinel) != port_of(7000 + old)


# ---- A list of nodes ----

def stackexchange_redis_is_prompted_to_ask_for_the_roles_again():
    start(present_as="replicas")
    old = leader()
    listener = connect(7000 + follower())
    converse(listener, "SUBSCRIBE __Booksleeve_MasterChanged")
    kill(old)
    roles = []
    while "master" not in roles:
        assert reply_of(listener) == ["message", "__Booksleeve_MasterChanged", "*"]
        roles = [member(id).info("replication")["role"] for id in nodes]


# ---- A Cluster ----

# test as BESIDE_REDIS_8
def the_answers_of_all_nodes_are_those_of_a_redis_cluster_with_one_shard():
    start(present_as="cluster")
    real = [6379, 6380, 6381]
    for port in real:
        spawn(CLIENTS / "redis/bin/redis-server", "--port", str(port), "--cluster-enabled", "yes", "--save", "",
              "--cluster-config-file", f"{port}.conf", "--dbfilename", f"{port}.rdb", "--repl-diskless-sync-delay", "0",
              log=f"log{port}")
        wait_for("Redis", client(port).ping)
    _, master = converse(connect(6379), "CLUSTER ADDSLOTSRANGE 0 16383", "CLUSTER MYID")
    for port in real[1:]:
        converse(connect(port), "CLUSTER MEET 127.0.0.1 6379")
        wait_for("a replica", lambda: converse(connect(port), f"CLUSTER REPLICATE {master}") == ["OK"])
    ours = sorted((port_of(7000 + id) for id in nodes), key=lambda port: port != port_of(7000 + leader()))

    def answers(ports):
        wait_for("all copies", lambda: client(ports[0]).set("a", 1) and all(client(port).dbsize() for port in ports))
        listeners = [connect(ports[1]), connect(ports[1]), connect(ports[2]), connect(ports[0])]
        for listener, line in zip(listeners, ("SUBSCRIBE c", "PSUBSCRIBE p*", "SUBSCRIBE c", "SSUBSCRIBE s")):
            converse(listener, line)
        return [converse(connect(port), "PUBSUB NUMSUB c d", "PUBSUB CHANNELS", "PUBSUB NUMPAT", "PUBSUB SHARDCHANNELS",
                         "PUBSUB SHARDNUMSUB s", "DBSIZE", "KEYS *", "SCAN 0", "SCRIPT LOAD return", "SCRIPT FLUSH",
                         "SLOWLOG RESET", "LATENCY RESET", "CONFIG RESETSTAT", "ACL SETUSER a") for port in ports]

    assert answers(ours) == answers(real)


def stackexchange_redis_finds_the_new_master_of_a_cluster():
    def master_of(id):
        server, lines = converse(connect(7000 + id), "INFO server", "CLUSTER NODES")
        assert "redis_mode:cluster\r\n" in server
        return re.findall(r":(\d+)@\S+ (?:myself,)?master - .* connected 0-16383$", str(lines), re.MULTILINE)

    start(present_as="cluster")
    old, asked = leader(), follower()
    wait_for("the master", lambda: master_of(asked) == [str(port_of(7000 + old))])
    kill(old)
    wait_for("the next master", lambda: master_of(asked) == [str(port_of(7000 + leader()))])


def redis_cli_backs_up_a_cluster_but_no_replica_is_fed():
    start(present_as="cluster")
    wait_for("the master", lambda: member(1).set("a", 1))
    subprocess.run(["redis-cli", "--cluster", "backup", f"127.0.0.1:{port_of(7001)}", "."], check=True, timeout=WAIT_S)
    assert b"1 keys read" in subprocess.check_output(["redis-check-rdb", *Path().glob("redis-node-*.rdb")])
    assert "feeds no replicas" in str(converse(connect(7001), "REPLCONF listening-port 1", "SYNC")[1])


if __name__ == "__main__":
    main(globals())
