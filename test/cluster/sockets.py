"""sockets.py TEST - clients with TLS, subscribers and distant clients. It is run as lone.py is."""
import contextlib
import json
import os
import re
import shutil
import socket
import ssl
import struct
import subprocess
from pathlib import Path

from lib.daemon import MAILRAFTD, client, fails, main, port_of, run, start, stop
from lib.memory import MIB
from lib.nodes import configure, member, page, run_nodes
from lib.tool import tool
from processes import WAIT_S, kill, launch, wait_for

SEND_WINDOW_AT = 228  # the offset of tcpi_snd_wnd in struct tcp_info


def issue(name, days=90, issuer=None, subject=None, *options):
    """Makes NAME.crt, and SUBJECT.key unless that exists."""
    key = f"{subject or name}.key"
    if not Path(key).exists():
        subprocess.run(["openssl", "ecparam", "-genkey", "-name", "prime256v1", "-out", key], check=True)
    signer = ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key"] if issuer else []
    subprocess.run(["openssl", "req", "-x509", "-key", key, "-out", f"{name}.crt", "-days", str(days), "-subj",
                    f"/CN={subject or name}", *signer, *options], check=True, capture_output=True)


def make_chain(days=90):
    usage = "-addext", "keyUsage=keyCertSign"  # Python requires that of an authority from 3.13 on
    issue("root", 999, None, None, *usage)
    issue("middle", 999, "root", None, *usage)
    issue("leaf", days, "middle", None, "-addext", "subjectAltName=IP:127.0.0.1", "-addext",
          "basicConstraints=CA:FALSE")


def join(path, names):
    Path(path).write_text("".join(Path(f"{name}.crt").read_text() for name in names.split()))


def tls_flags(certificates, authorities, checks="no"):
    join("cert.pem", certificates)
    join("ca.pem", authorities)
    return ("--port", "0", "--tls-port", str(port_of(6379)), "--tls-cert-file", "cert.pem", "--tls-key-file",
            "leaf.key", "--tls-ca-cert-file", "ca.pem", "--tls-auth-clients", checks)


def tls_client(port=6379, **options):
    return client(port, ssl=True, ssl_ca_certs="root.crt", **options)


def sent_chain():
    done = subprocess.run(["openssl", "s_client", "-connect", f"127.0.0.1:{port_of(6379)}"], input="", text=True,
                          capture_output=True, timeout=WAIT_S)
    return " ".join(re.findall(r"^ *\d+ s:CN ?= ?(\w+)", done.stdout, re.MULTILINE))


def configure_tls(certificates, authorities, count=1, **settings):
    join("cert.pem", certificates)
    join("ca.pem", authorities)
    configure(count, tls={"cert_file": "cert.pem", "key_file": "leaf.key", "ca_file": "ca.pem"}, **settings)


# ---- Certificates ----

# test: IS_SLOW
def a_client_needs_only_the_root_whichever_file_has_the_intermediate():
    make_chain()
    for certificates, authorities, sent in (("leaf", "middle", "leaf middle"), ("leaf", "root middle", "leaf middle"),
                                            ("leaf middle", "root", "leaf middle"),
                                            ("leaf middle root", "middle", "leaf middle root")):
        node = start(*tls_flags(certificates, authorities))
        assert sent_chain() == sent and tls_client().ping() and "warn" not in Path("out").read_text()
        stop(node)


def of_two_intermediates_the_one_is_sent_that_lasts():
    make_chain()
    issue("old", 2, "root", "middle")
    for authorities in "old middle", "middle old":
        node = start(*tls_flags("leaf", authorities))
        done = subprocess.run(["openssl", "s_client", "-showcerts", "-connect", f"127.0.0.1:{port_of(6379)}"], input="",
                              text=True, capture_output=True, timeout=WAIT_S)
        assert Path("middle.crt").read_text() in done.stdout
        stop(node)


def a_ca_file_without_its_root_is_named_and_trusts_nobody():
    make_chain()
    flags = tls_flags("leaf", "middle", "yes")
    checked = run("--check", *flags)
    assert checked.returncode == 0 and "ca.pem) lacks the root" in checked.stderr, checked
    assert "warning" not in run("--check", *tls_flags("leaf", "middle root", "yes")).stderr
    start(*tls_flags("leaf", "middle", "yes"))
    wait_for("the warning", lambda: "ca.pem) lacks the root" in Path("out").read_text())
    assert fails(tls_client(ssl_certfile="leaf.crt", ssl_keyfile="leaf.key").ping)
    issue("other")
    configure_tls("leaf", "middle other")
    checked = run("--check", "1.json")
    assert checked.returncode == 2 and "ca.pem lacks the root" in checked.stderr, checked
    launch(1, MAILRAFTD, "1.json")
    wait_for("the warning", lambda: "ca.pem) lacks the root" in Path("log1").read_text())


# test: IS_SLOW
def a_fresh_certificate_of_six_days_needs_no_renewal():
    make_chain(days=6)
    configure_tls("leaf", "middle root")
    launch(1, MAILRAFTD, "1.json")
    tool("status", "--wait", "60", "--config", "1.json", status=None)
    report = json.dumps(tool("doctor", "--config", "1.json", status=None))
    assert "one voter" in report and "expires within" not in report, report
    assert f"mailraft_certificate_lifetime_seconds {6 * 24 * 3600}." in page(1, "metrics")


# ---- Connections ----

def delayed_acknowledgements():
    names, numbers = (line.split() for line in Path("/proc/net/netstat").read_text().splitlines()[:2])
    return int(numbers[names.index("DelayedACKs")])


# test: NEEDS("namespaces")
def the_first_command_over_tls_waits_for_no_delayed_acknowledgement():
    make_chain()
    start(*tls_flags("leaf", "middle"))
    context, before = ssl.create_default_context(cafile="root.crt"), delayed_acknowledgements()
    context.verify_flags = 0  # Python 3.13 wants more extensions
    for _ in range(20):
        with context.wrap_socket(socket.create_connection(("127.0.0.1", 6379)), server_hostname="127.0.0.1") as link:
            link.sendall(b"PING\r\n")
            assert link.recv(9) == b"+PONG\r\n"
    assert delayed_acknowledgements() - before < 10


def beyond_max_clients_a_port_with_tls_sends_no_text_and_status_counts_the_refusals():
    make_chain()
    configure_tls("leaf", "middle root", max_clients=1)
    launch(1, MAILRAFTD, "1.json")
    user = tls_client(7001)
    wait_for("the only place", user.ping)
    before = user.info()["rejected_connections"]
    with socket.create_connection(("127.0.0.1", port_of(7001)), WAIT_S) as refused:
        assert refused.recv(99) == b""
    assert "max_clients" in str(tool("status", "--config", "1.json", status=None))
    assert user.info()["rejected_connections"] > before
    user.connection_pool.disconnect()
    assert "since startup, because it had reached max_clients" in str(
        tool("status", "--wait", "60", "--config", "1.json"))


def the_name_of_our_tool_protects_no_stranger_from_the_timeout():
    start("--timeout", "1", "--requirepass", "sesame")
    with socket.create_connection(("127.0.0.1", port_of(6379)), WAIT_S) as stranger:
        stranger.sendall(b"HELLO 2 SETNAME mailraft-tool AUTH default wrong\r\nHELLO 2 SETNAME mailraft-tool\r\n")
        assert b"NOAUTH" in stranger.makefile("rb").read()


def subscribe():
    connection = socket.create_connection(("127.0.0.1", port_of(7001)), WAIT_S)
    connection.sendall(b"SUBSCRIBE news\r\n")
    assert connection.recv(99).endswith(b":1\r\n")
    return connection.makefile("rb")


def count_receivers(**settings):
    """Publishes 800 MB in one message to subscribers that read only afterwards."""
    configure(1, max_memory_bytes="1gb", election_timeout_ms=None, **settings)
    run_nodes(1)
    subscribers = [subscribe() for _ in range(100)]
    assert member(1).publish("news", b"m" * 8_000_000) == 100
    count = 0
    for each in subscribers:
        with contextlib.suppress(ConnectionResetError):
            count += len(each.read(8_000_000)) == 8_000_000
    kill(1)
    shutil.rmtree("data1")
    return count


# test as UNDER_LIMIT
def messages_may_use_free_memory_unless_the_config_limits_them():
    assert count_receivers() == 100
    assert 0 < count_receivers(client_output_bytes="32mb") < 100


def upload(connection, size):
    """Returns the largest window that the node has offered."""
    windows = []
    for _ in range(2):
        connection.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n" % (size, bytes(size)))
        assert connection.recv(9) == b"+OK\r\n"
        windows += struct.unpack_from("I", connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 232),
                                      SEND_WINDOW_AT)
    return max(windows)


def connect():
    return socket.create_connection(("127.0.0.1", 7001), WAIT_S)


def buffer_bytes(sockets="sport = :7001"):
    listing = subprocess.check_output(["ss", "-tmnHO", sockets], text=True)
    return sum(map(int, re.findall(r",rb(\d+)", listing)))


def resize(mib):
    for name in "memory.max", "memory/memory.limit_in_bytes":
        Path("new").write_text(str(mib * MIB))
        Path("new").rename(f"group/{name}")


def start_with_idle_clients():
    os.makedirs("group/memory")
    resize(256)
    configure(1, max_memory_bytes=None)
    launch(1, "unshare", "-m", "sh", "-ec", 'mount --bind group /sys/fs/cgroup; exec "$@"', "-", MAILRAFTD, "1.json")
    user = member(1)
    wait_for("the node", lambda: user.dbsize() == 0)
    idle = [connect() for _ in range(130)]
    wait_for("the idle clients", lambda: user.info()["connected_clients"] > 130)
    return user, idle


# test as UNDER_LIMIT
def an_upload_gets_a_large_window_beside_idle_clients_as_long_as_memory_allows():
    user, idle = start_with_idle_clients()
    usual = buffer_bytes()
    assert upload(idle[-1], 4 * MIB) > 256 << 10
    for each in idle:
        upload(each, MIB // 4)
    assert 8 * MIB < buffer_bytes() - usual < 150 * MIB
    resize(32)
    wait_for("small buffers", lambda: user.ping() and buffer_bytes() - usual < 8 * MIB)


# test as UNDER_LIMIT
def a_nearby_client_gets_no_larger_buffer_while_memory_is_tight():
    """The buffer would soon shrink below the window that it has offered, and the kernel would then drop packets."""
    def gets_larger_buffer():
        with connect() as connection:
            assert connection.send(b"PING\r\n") and connection.recv(9) == b"+PONG\r\n"
            own = f"sport = :7001 and dport = :{connection.getsockname()[1]}"
            before = buffer_bytes(own)
            upload(connection, MIB // 4)
            return buffer_bytes(own) > before

    _, idle = start_with_idle_clients()
    assert gets_larger_buffer()
    resize(32)
    wait_for("a buffer that stays small", lambda: not gets_larger_buffer())
    assert idle and not any(gets_larger_buffer() for _ in range(10))


if __name__ == "__main__":
    main(globals())
