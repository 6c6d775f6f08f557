"""confined.py TEST - the whole life of nodes under the seccomp filters of systemd's units. It is run as lone.py is."""
import os
import resource
import select
import shutil
import signal
import socket
import subprocess
from pathlib import Path

from lib.daemon import MAILRAFTD, SOURCE, client, main, start_redis, stop, stop_redis
from lib.tool import config, init, run_nodes, tool
from processes import end, nodes, spawn, wait_for

CONFINE = str(SOURCE / "test/cluster/confine")


def await_line(node, log, words):
    wait_for(words, lambda: words in Path(log).read_text() or node.poll() is not None)
    assert node.poll() is None, (node.returncode, Path(log).read_text())


def reload(node, log):
    node.send_signal(signal.SIGHUP)
    await_line(node, log, "Reloaded the credentials")


def crash(node, log):
    resource.prlimit(node.pid, resource.RLIMIT_CORE, (0, 0))
    assert end(node, signal.SIGABRT) == -signal.SIGABRT and "Crashed at stack=" in Path(log).read_text()


def use(user):
    """Sends commands that need more of the kernel than a SET does."""
    assert user.eval("for i = 1, 1e7 do end return redis.call('INCR', 'orders')", 0)
    assert user.set("large", "v" * (4 << 20)) and user.delete("large") and user.info("everything")
    assert user.blpop("none", 0.01) is None


def start_as_systemd_does(*flags):
    def has_said_ready():
        assert node.poll() is None, node.returncode
        return select.select([systemd], [], [], 0)[0] and systemd.recv(100) == b"READY=1"

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind("\0systemd")
        node = spawn(CONFINE, "redis", MAILRAFTD, SOURCE / ".build/tools/debian-redis.conf", "--supervised", "systemd",
                     "--daemonize", "no", "--dir", Path.cwd(), "--pidfile", "pid", "--logfile", "log", *flags,
                     env=os.environ | {"NOTIFY_SOCKET": "@systemd"})
        wait_for("the node", has_said_ready)
    return node


def a_lone_node_lives_under_the_filter_of_debians_redis():
    assert subprocess.run([CONFINE, "redis", "chown", "0", "."]).returncode == -signal.SIGSYS
    resource.setrlimit(resource.RLIMIT_CORE, (resource.getrlimit(resource.RLIMIT_CORE)[1],) * 2)
    subprocess.run([SOURCE / "test/cluster/certificates", ".", "1"], check=True)
    flags = ("--tls-port", "6380", "--tls-cert-file", "node1.crt", "--tls-key-file", "node1.key", "--tls-auth-clients",
             "no", "--unixsocket", "socket", "--unixsocketperm", "770")
    for appendonly in "no", "yes":
        server = start_redis("--appendonly", appendonly)
        client().set("orders", 1)
        stop_redis(server)
        Path("dump.rdb").chmod(0o660)
        node = start_as_systemd_does(*flags, "--appendonly", appendonly)
        use(client(6380, ssl=True, ssl_ca_certs="ca.crt"))
        assert client(unix_socket_path="socket").get("orders") == "2" and client().bgsave()
        await_line(node, "log", "Wrote the dump")
        assert Path("dump.rdb").stat().st_mode & 0o777 == 0o660 and tool("backup", f"{appendonly}.backup")
        Path("log").rename("log.1")
        wait_for("a new log", Path("log").exists)
        reload(node, "log")
        end(node)

        node = start_as_systemd_does(*flags)
        assert client().incr("orders") == 3
        stop_redis(node)  # with SHUTDOWN SAVE
        node = start_as_systemd_does(*flags)
        assert client().get("orders") == "3"
        stop(node)
        node = start_as_systemd_does(*flags)
        crash(node, "log")
        shutil.rmtree("mailraft-data")
        for name in "dump.rdb", "log":
            os.remove(name)
    assert not list(Path().glob("core*"))


def a_cluster_lives_under_the_filter_of_our_unit():
    def start(*ids):
        run_nodes(*ids, command=[CONFINE, "mailraft", MAILRAFTD])

    def user_of(id):
        password = Path(f"my cluster/node{id}/password").read_text().strip()
        return client(7000 + 10 * id, f"127.0.0.{id}", password=password, ssl=True, ssl_ca_certs="my cluster/ca.crt")

    def await_health():
        tool("status", "--wait", "100", *config(1))

    start(*init("localhost:7010", "127.0.0.2:7020", "127.0.0.3:7030"))  # a name needs the resolver
    await_health()
    for id in nodes:
        use(user_of(id))
        assert user_of(id).save()
        subprocess.run([CONFINE, "mailraft", MAILRAFTD, "--check", config(id)[1]], check=True)
        reload(nodes[id], f"log{id}")
    tool("backup", "backup", *config(1))
    tool("transfer", *config(1))
    tool("doctor", *config(1), status=None)

    crash(nodes[2], "log2")
    start(2)
    await_health()
    start(*init("--replace", "3", "127.0.0.4:7040"))
    tool("replace", "3", "4", *config(4))
    assert user_of(4).get("orders") == "3"
    assert [end(node, signal.SIGTERM) for node in nodes.values()] == [0] * 4


if __name__ == "__main__":
    main(globals())
