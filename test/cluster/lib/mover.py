"""Runs mailraft-move and the servers around it, and compares their data, for tests that are run as moving.py is."""
import contextlib
import os
import random
import shutil
import socket
import subprocess
import sys
import threading

import redis
from processes import MORTAL, patient, spawn

TEST, FOLDER, NODE, *SPARE = sys.argv[1:]
WAIT_S = 25  # less than PROCESS_WAIT_MS
FAR_MS = 4102444800000  # the year 2100
BOOKMARK = "mailraft-move:bookmark"
SERVERS = {
    "redis7": shutil.which("redis-check-rdb"),  # the same program as redis-server
    "redis8": os.path.abspath(os.environ["CLIENTS"] + "/redis/bin/redis-server"),
    "valkey9": os.path.abspath(os.environ["CLIENTS"] + "/valkey/bin/valkey-server"),
}
draw = random.Random(1)


def step(text):
    print("step:", text, flush=True)


wait_for = patient(WAIT_S, pause_s=0.02, announce=step)


class Server:
    """A connection that returns replies as they are."""

    def __init__(self, port, password=None):
        self.port, self.url = port, f"redis://127.0.0.1:{port}"
        self.connection = redis.Connection(port=int(port), host="127.0.0.1", password=password)

    def __call__(self, *words):
        self.connection.send_packed_command([b"".join(self.connection.pack_command(*words))])
        return self.connection.read_response()


def start_server(kind, *options, password=None):
    port, program = SPARE.pop(), f"{FOLDER}/{kind}/redis-server"
    if not os.path.exists(program):
        os.mkdir(os.path.dirname(program))
        os.symlink(SERVERS[kind], program)
    spawn(program, "--bind", "127.0.0.1", "--port", port, "--dir", FOLDER, "--dbfilename", f"{port}.rdb", "--save", "",
          "--repl-diskless-sync-delay", "0", *options, stdout=subprocess.DEVNULL)
    server = Server(port, password)
    wait_for(kind, lambda: server("PING"))
    return server


def move(*arguments, status=0, **environment):
    step("mailraft-move " + " ".join(arguments))
    result = subprocess.run([*MORTAL, os.environ["MAILRAFT_MOVE"], *arguments], env={**os.environ, **environment},
                            text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert result.returncode == status, result.stdout
    return result.stdout


def start_mover(*arguments):
    return spawn(os.environ["MAILRAFT_MOVE"], *arguments, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def await_end(mover, status):
    step("await the mover's end")
    said = mover.communicate(timeout=WAIT_S)[0]
    assert mover.returncode == status, said
    return said


def start_following(origin, *options):
    """Returns the mover when its first copy is complete."""
    mover = start_mover("--follow", *options, origin.url, node.url)
    wait_for("the first copy", lambda: b" " in (node("GET", BOOKMARK) or b""))
    return mover


class Gate:
    """A way to the node. It holds up the first request with certain bytes until it is opened, and can lose its answer."""

    def __init__(self, awaited, loses_answer=False):
        self.awaited, self.loses_answer = awaited, loses_answer
        self.reached, self.opened = threading.Event(), threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"redis://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):  # a test has shut the listener down
            while True:
                mover, server = self.listener.accept()[0], socket.create_connection(("127.0.0.1", int(NODE)))
                for ends in ((mover, server), (server, mover)):
                    threading.Thread(target=self.carry, args=ends, daemon=True).start()

    def carry(self, sender, receiver):
        with contextlib.suppress(OSError):
            while data := sender.recv(1 << 20):
                if self.awaited in data and not self.reached.is_set():
                    self.reached.set()
                    self.opened.wait()
                    if self.loses_answer:
                        sender.shutdown(socket.SHUT_RDWR)
                receiver.sendall(data)


def word():
    """Returns a text or a number, of a kind that one of RDB's encodings treats specially."""
    if draw.random() < 0.4:
        return b"%d" % (draw.choice([1, -1]) * draw.getrandbits(draw.choice([3, 7, 12, 15, 23, 31, 40, 63])))
    size = draw.choice([0, 1, 5, 5, 20, 63, 64, 300])
    return draw.randbytes(size) if draw.random() < 0.5 else b"ab" * size


def add_stream(server, key, size):
    ids = [f"{1 + i // 3 * 70000}-{i % 3 * 2 ** 62}" for i in range(size + 5)]
    for i, each in enumerate(ids):
        server("XADD", key, each, *(["f", word()] if i % 4 else [word(), word(), "g", "x" * 300]))
    for group in ("busy", "idle"):
        server("XGROUP", "CREATE", key, group, 0)
    server("XGROUP", "CREATECONSUMER", key, "idle", "nobody")
    for consumer in ("a", "b\n", "a"):
        server("XREADGROUP", "GROUP", "busy", consumer, "COUNT", size // 3 + 2, "STREAMS", key, ">")
    server("XCLAIM", key, "busy", "c", 0, ids[2])
    server("XDEL", key, ids[3], ids[-1])
    server("XTRIM", key, "MINID", ids[1] if size > 1 else "9999999999")


def fill(server, sizes):
    step("fill")
    for database, size in enumerate(sizes):
        server("SELECT", database * 3)
        name = b"%d \r\n\xff:" % size
        server("SET", name + b"string", draw.randbytes(150 * size) + word(), "PXAT", FAR_MS)
        server("SET", name + b"plain", word())
        server("SET", name + b"number", -300 * size)
        server("RPUSH", name + b"list", *[word() for _ in range(size)], b"x" * 20 * size)
        server("SADD", name + b"set", *[word() for _ in range(size)])
        server("SADD", name + b"integers", *[draw.getrandbits(min(size + 9, 62)) - 500 for _ in range(size)])
        server("HSET", name + b"hash", *[word() for _ in range(2 * size)])
        scores = ["inf", "-inf", 0, 3, -2.5, 0.1, 1e300]
        server("ZADD", name + b"zset", *[each for _ in range(size) for each in (draw.choice(scores), word())])
        server("PEXPIREAT", name + b"zset", FAR_MS + 77000)
        server("PFADD", name + b"counted", *range(size))
        add_stream(server, name + b"stream", size)
    server("SELECT", 0)


def fields(row):
    return dict(zip(row[::2], row[1::2]))


def picture_of_stream(server, key):
    head = fields(server("XINFO", "STREAM", key))
    groups = [(group[b"name"], group[b"last-delivered-id"],
               [fields(each)[b"name"] for each in server("XINFO", "CONSUMERS", key, group[b"name"])],
               [(each[0], each[1], each[3]) for each in server("XPENDING", key, group[b"name"], "-", "+", 10 ** 6)])
              for group in map(fields, server("XINFO", "GROUPS", key))]
    return (server("XRANGE", key, "-", "+"), groups,
            [head[name] for name in (b"last-generated-id", b"max-deleted-entry-id", b"entries-added")])


def picture(server):
    """Returns all data. Dates are rounded to 10 seconds, because mailraft keeps them by the cluster's own clock."""
    readers = {b"string": lambda key: server("GET", key),
               b"list": lambda key: server("LRANGE", key, 0, -1),
               b"set": lambda key: sorted(server("SMEMBERS", key)),
               b"hash": lambda key: fields(server("HGETALL", key)),
               b"zset": lambda key: {k: float(v) for k, v in fields(server("ZRANGE", key, 0, -1, "WITHSCORES")).items()},
               b"stream": lambda key: picture_of_stream(server, key)}
    data = {}
    for database in reversed(range(16)):
        server("SELECT", database)
        for key in server("KEYS", "*"):
            data[database, key] = readers[server("TYPE", key)](key), round(server("PEXPIRETIME", key), -4)
    return data


def assert_holds(server, expected):
    step("compare")
    found = picture(server)
    assert found.keys() == expected.keys(), found.keys() ^ expected.keys()
    for key in expected:
        assert found[key] == expected[key], f"{key}: {str(found[key])[:500]} is not {str(expected[key])[:500]}"


def library(name, value):
    return f"#!lua name={name}\nredis.register_function('{name}_f', function() return '{value}' end) --{'x' * 300}"


def codes(server):
    return sorted(each[7].decode() for each in server("FUNCTION", "LIST", "WITHCODE"))


def await_followed(origin, mover):
    last = b"%d" % origin("INCR", "last")
    wait_for("the last write", lambda: mover.poll() is not None or node("GET", "last") == last)
    assert mover.poll() is None, mover.communicate()[0]


def write(server, *commands):
    for command in commands:
        server(*command.split())


def commands(*lines):
    """Returns commands in RESP. Each is a line of text or a list of words."""
    words = (line.split() if isinstance(line, str) else line for line in lines)
    return b"".join(b"".join(node.connection.pack_command(*each)) for each in words)


def values(server):
    return {(database, key.decode()): value for (database, key), (value, _) in picture(server).items()}


def main(tests):
    try:
        node("FLUSHALL")
        tests[TEST]()
    finally:
        step("the end")


node = Server(NODE)


def info(server, name):
    return dict(line.split(":", 1) for line in server("INFO").decode().splitlines() if ":" in line).get(name)


def as_user(server, name):
    return server.url.replace("//", f"//{name}:secret@")
