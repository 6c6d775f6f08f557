"""as_in_docker.py COMMAND... - runs a command as on a user's machine, where the quick tests must pass and do no harm.

Namespaces are denied, as in Docker. The usual ports of Redis and mailraft are taken, and the run fails if anything
connects to them, because that could be a user's server. Needs root."""
import ctypes
import errno
import select
import socket
import subprocess
import sys

import seccomp

CLONE_NEWNET = 0x40000000
USUAL_PORTS = [6379, 6380, 6381, 26379, *(base + id for base in (6400, 7000, 7100, 7200, 8100) for id in range(5))]


def main() -> int:
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
        sys.exit("Couldn't make a network namespace")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    listeners = [socket.create_server(("127.0.0.1", port)) for port in USUAL_PORTS]
    rules = seccomp.SyscallFilter(seccomp.ALLOW)
    rules.add_rule(seccomp.ERRNO(errno.EPERM), "unshare")
    rules.load()
    status = subprocess.call(sys.argv[1:])
    called = [listener.getsockname()[1] for listener in select.select(listeners, [], [], 0)[0]]
    if called:
        print(f"FAILED: a test has connected to the usual ports {called}. It must use port_of(), or have a mark.")
    return 1 if called or status != 0 else 0


if __name__ == "__main__":
    sys.exit(main())
