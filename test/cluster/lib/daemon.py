"""Runs one test of a script in a new folder, and starts lone nodes and real Redis servers for it."""
import functools
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import redis
from processes import WAIT_S, end, error_text, hold_port, spawn, spawned, wait_for

SOURCE = Path.cwd()
MAILRAFTD = str(SOURCE / os.environ["MAILRAFTD"])
MAILRAFT = str(SOURCE / os.environ["MAILRAFT_TOOL"])
MOVER = str(SOURCE / os.environ["MAILRAFT_MOVE"])
CLIENTS = SOURCE / os.environ["CLIENTS"]
REDIS_7 = "./redis-server"  # a link to redis-check-rdb, which is the same program
OTHER_HOST = "192.0.2.1"    # an address of this machine that is not a loopback address
SHARES_NETWORK = "SHARES_NETWORK" in os.environ  # a quick test has no namespaces: see isolated.h
USUAL_PORTS_END = 32768     # the kernel chooses no port below this one


@functools.cache
def port_of(usual: int) -> int:
    """Returns the port itself in a network of the test's own, and otherwise a reserved one that always replaces it."""
    return hold_port() if SHARES_NETWORK and usual < USUAL_PORTS_END else usual


def with_port(arguments: tuple[str, ...]) -> tuple[str, ...]:
    """Moves a server away from its default port if the network is shared."""
    return (*arguments, "--port", str(port_of(6379))) if SHARES_NETWORK and "--port" not in arguments else arguments


def run(*arguments: str, text: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([MAILRAFTD, *arguments], input=text, env=os.environ | variables, capture_output=True,
                          text=True, timeout=WAIT_S)


def refused(status: int, words: str, *arguments: str, text: str = "", **variables: str) -> None:
    result = run(*arguments, text=text, **variables)
    assert result.returncode == status and words in result.stderr, (words, result)
    assert "sesame" not in result.stderr and not Path("mailraft-data").exists(), result


def meaning(*arguments: str, text: str = "", **variables: str) -> dict[str, Any]:
    """Returns the config that the arguments mean, without the port for peers, which differs each time."""
    result = run("--print-config", *arguments, text=text, **variables)
    assert result.returncode == 0 and "sesame" not in result.stdout + result.stderr, result
    config = json.loads(result.stdout)
    del config["cluster"]["members"][0]["peer"]
    return config


def start(*arguments: str, **variables: str) -> subprocess.Popen[bytes]:
    """Starts a lone node, and waits until it is ready. Its log goes to the file `out`."""
    node = spawn(MAILRAFTD, *with_port(arguments), env=os.environ | variables, log="out")
    wait_for("the node", lambda: "Ready to accept connections" in Path("out").read_text() or node.poll() is not None)
    assert node.poll() is None, Path("out").read_text()
    return node


def stop(node: subprocess.Popen[bytes]) -> None:
    assert end(node, signal.SIGTERM) == 0, Path("out").read_text()


def stop_by_pidfile(path: str) -> None:
    pid = int(Path(path).read_text())
    os.kill(pid, signal.SIGTERM)
    assert os.waitpid(pid, 0)[1] == 0  # the first process inherits the orphans
    assert not Path(path).exists()


def client(port: int = 6379, host: str = "127.0.0.1", **options: Any) -> redis.Redis:
    return redis.Redis(host, port_of(port), decode_responses=True, socket_timeout=WAIT_S, **options)


def fails(call: Callable[[], Any]) -> bool:
    try:
        call()
    except (redis.RedisError, OSError):
        return True
    return False


def error_of(user: redis.Redis, *words: str) -> str:
    try:
        return f"no error, but {user.execute_command(*words)}"
    except redis.RedisError as error:
        return error_text(error)


def listens(host: str, port: int = 6379) -> bool:
    return not fails(lambda: socket.create_connection((host, port_of(port))).close())


def start_redis(*arguments: str, program: str = REDIS_7) -> subprocess.Popen[bytes]:
    server = spawn(program, *with_port(arguments), stdout=subprocess.DEVNULL)
    wait_for("Redis", client().ping)
    return server


def stop_redis(server: subprocess.Popen[bytes]) -> None:
    client().shutdown(save=True)
    assert server.wait(WAIT_S) == 0


def main(tests: dict[str, Any]) -> None:
    if SHARES_NETWORK:
        os.environ["MAILRAFT_URL"] = f"redis://127.0.0.1:{port_of(6379)}"
    else:
        subprocess.run(f"ip link set lo up && ip address add {OTHER_HOST} dev lo", shell=True, check=True)
    folder = tempfile.mkdtemp(prefix="mailraft-test-")
    os.chdir(folder)
    os.symlink(shutil.which("redis-check-rdb"), REDIS_7)
    tests[sys.argv[1]]()
    for process in spawned:  # a node that runs would make new files
        end(process)
    shutil.rmtree(folder)
