"""redelivery.py TEST - the setting redeliver-pops with real sockets. It is run as lone.py is."""
import socket
import ssl
import struct
import subprocess
from pathlib import Path

from lib.daemon import client, error_of, fails, main, port_of, refused, start, stop
from lib.nodes import configure, member, metric, run_nodes
from lib.tool import config, init, run_nodes as run_nodes_of_init, tool
from processes import WAIT_S, wait_for

POP, ANSWER = b"BLPOP celery 0\r\n", b"*2\r\n$6\r\ncelery\r\n$3\r\njob\r\n"


def connect(port):
    return socket.create_connection(("127.0.0.1", port_of(port)), WAIT_S)


def pop_in_vain(user, worker):
    """The node writes the answer into its socket, but it never arrives. Then the connection breaks."""
    port = str(worker.getsockname()[1])
    subprocess.run(["iptables", "-A", "INPUT", "-p", "tcp", "--dport", port, "-j", "DROP"], check=True)
    user.rpush("celery", "job")
    worker.sendall(POP)
    wait_for("the answer's second try", lambda: b"bytes_retrans" in subprocess.check_output(["ss", "-tni", "dport", port]))
    assert user.llen("celery") == 0
    worker.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    worker.close()
    wait_for("the job", lambda: user.lpop("celery") == "job")


def pop_and_leave(user, open_worker):
    for request in [POP, POP + b"QUIT\r\n"] * 10:
        user.rpush("celery", "job")
        with open_worker() as worker, worker.makefile("rb") as replies:
            worker.sendall(request)
            assert (replies.read(len(ANSWER)) if request == POP else replies.read()).startswith(ANSWER)


# test as DROPPING
def only_a_job_that_has_not_arrived_returns():
    def connect_locally():
        worker = socket.socket(socket.AF_UNIX)
        worker.connect("socket")
        return worker

    configure(1, redeliver_pops="queue:* celery", listen={"unix": "socket"})
    run_nodes(1)
    user = member(1)
    wait_for("the setting", lambda: "celery" in user.config_get("redeliver-pops")["redeliver-pops"])
    pop_and_leave(user, lambda: connect(7001))
    pop_and_leave(user, connect_locally)
    pop_in_vain(user, connect(7001))
    assert user.info()["returned_elements"] == metric(1, "mailraft_returned_elements_total") == 1


# test as DROPPING
def that_holds_with_tls_after_init_for_queues():
    def log_in():
        worker = ssl.create_default_context(cafile=authority).wrap_socket(connect(6379), server_hostname="127.0.0.1")
        worker.sendall(f"AUTH {password}\r\n".encode())
        assert worker.recv(100) == b"+OK\r\n"
        return worker

    run_nodes_of_init(*init("--queues", "127.0.0.1"))
    tool("status", "--wait", "100", *config(1), status=None)
    tool("init", "--dir", "my cluster", "--add", "--queues", "127.0.0.2", status=2)
    authority, password = "my cluster/client/ca.crt", Path("my cluster/client/password").read_text().strip()
    user = client(ssl=True, ssl_ca_certs=authority, password=password)
    wait_for("the setting", lambda: "celery" in user.config_get("redeliver-pops")["redeliver-pops"])
    pop_and_leave(user, log_in)
    pop_in_vain(user, log_in())
    assert user.info()["returned_elements"] == 1


def a_worker_that_resets_its_connection_after_each_job_gets_each_once():
    start()
    client().lpush("queue:mail", *range(10, 30))
    for job in range(10, 30):
        with connect(6379) as worker, worker.makefile("rb") as replies:
            worker.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            for _ in range(20):  # the kernel begins to delay its acknowledgements
                worker.sendall(b"PING\r\n")
                assert replies.readline() == b"+PONG\r\n"
            worker.sendall(b"BRPOP queue:mail 0\r\n")
            assert [replies.readline() for _ in range(5)][-1] == b"%d\r\n" % job
    assert client().brpop("queue:mail", 1) is None


def a_worker_that_stalls_never_gets_the_job_that_has_returned():
    configure(1, client_stall_ms=500)
    run_nodes(1)
    user, worker = member(1), socket.socket()
    wait_for("the level", lambda: user.config_set("redeliver-pops", "celery"))
    user.rpush("celery", "j" * 30000)
    worker.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    worker.connect(("127.0.0.1", port_of(7001)))
    worker.sendall(POP + b"QUIT\r\n")
    wait_for("the return", lambda: user.info()["returned_elements"] == 1)
    assert user.llen("celery") == 1 and fails(worker.makefile("rb").read)


def a_redis_conf_sets_it_but_does_not_undo_config_set():
    def await_patterns(patterns):
        wait_for(patterns, lambda: client().config_get("redeliver-pops") == {"redeliver-pops": patterns})

    refused(2, "with spaces between them", "--redeliver-pops", "a\tb")
    Path("redis.conf").write_text('redeliver-pops "queue:* celery"\n')
    node = start("redis.conf")
    await_patterns("queue:* celery")
    assert "at most 1000 bytes" in error_of(client(), "CONFIG", "SET", "redeliver-pops", "a" * 1001)
    client().config_set("redeliver-pops", "a" * 1000)
    stop(node)
    node = start("redis.conf")
    wait_for("the warning", lambda: "A saved value overrides the config name=redeliver-pops" in Path("out").read_text())
    await_patterns("a" * 1000)
    stop(node)
    start("redis.conf", "--redeliver-pops", "")
    await_patterns("")


if __name__ == "__main__":
    main(globals())
