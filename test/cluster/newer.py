"""newer.py TEST FOLDER NODE-PORT SPARE-PORT... - compares mailraft with Redis 8.8 and Valkey 9.1, for moving_test.c."""
import re
import socket

from moving import NODE, draw, main, start_server, wait_for


class Raw:
    """A connection that returns each reply as its type and its contents."""

    def __init__(self, port, protocol):
        self.socket = socket.create_connection(("127.0.0.1", int(port)))
        self.file = self.socket.makefile("rb")
        self("HELLO", protocol)

    def __call__(self, *words):
        words = [each if isinstance(each, bytes) else str(each).encode() for each in words]
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(each), each) for each in words))
        return self.read()

    def read(self):
        line = self.file.readline()
        kind, rest = line[:1].decode(), line[1:-2]
        if kind == "$" and rest != b"-1":
            return kind, self.file.read(int(rest) + 2)[:-2]
        if kind in ("*", "~", "%"):
            return kind, [self.read() for _ in range(int(rest) * (2 if kind == "%" else 1))]
        return kind, rest


# ---- Functions ----

BODIES = ["return {keys, args}", "return redis.call('INCR', 'n')", "return redis.call('GET', 'n')", "error('no')",
          "return redis.pcall('SET', 'n', #args)", "return KEYS", "x = 1", "redis.setresp(3) return {double = 1.5}",
          "return redis.call('SORT', 'set', 'BY', 'nothing', 'DESC')", "return redis.pcall('FUNCTION', 'FLUSH')",
          "return cjson.encode(args)", "return redis.register_function"]
BAD_HEADS = ["", "#!lua", "#!js name=a", "#!lua name=a name=b", "#!lua x=1", "#!lua name=a-b", "#!lua name="]
BAD_CODES = ["x x", "x = 1", "redis.x = 1", "redis.call('PING')", "math.random()"] + [
    "redis.register_function" + each for each in [
        "()", "('f')", "({}, 1)", "('f', 1)", "('a-b', function() end)", "{}", "{function_name = 'f'}", "{callback = 1}",
        "{function_name = {}}", "{description = {}}", "{flags = 1}", "{flags = {'x'}}", "{x = 1}"]]


def draw_registration(name):
    callback = f"function(keys, args) {draw.choice(BODIES)} end"
    if draw.random() < 0.4:
        return f"redis.register_function('{name}', {callback})"
    flags = draw.sample(["'no-writes'", "'allow-oom'", "'allow-stale'", "'no-cluster'"], draw.randrange(3))
    description = draw.choice(["", "description = '',", "description = 'a b # c',"])
    return f"redis.register_function{{function_name = '{name}', {description} flags = {{{', '.join(flags)}}}, callback = {callback}}}"


def draw_library():
    head = draw.choice(BAD_HEADS) if draw.random() < 0.1 else draw.choice(["#!lua name=", "#!LUA  NAME="]) + draw.choice("abB")
    lines = [draw_registration(name) for name in draw.sample("fghij", draw.choice([0, 1, 1, 1, 2]))]
    return "\n".join([head, *lines, draw.choice(BAD_CODES) if draw.random() < 0.25 else ""])


def draw_command(payloads):
    def some(*choices):
        return draw.choice(choices).split()
    return draw.choice([
        ["FUNCTION", "LOAD", *some("", "REPLACE", "replace", "REPLACE", "x"), draw_library()],
        ["FUNCTION", "LOAD", "REPLACE", draw_library()],
        [draw.choice(["FCALL", "FCALL", "FCALL_RO"]), draw.choice("fghijF"), *some("0", "0 a", "1 k a", "2 k", "-1", "x")],
        ["FCALL", draw.choice("fghij"), 1, "k", "a"],
        ["FUNCTION", "LIST", *some("", "WITHCODE", "LIBRARYNAME b", "withcode libraryname [a]", "LIBRARYNAME", "x")],
        ["FUNCTION", *some("STATS", "KILL", "DELETE a", "DELETE b", "DELETE B", "FLUSH x", "FLUSH x y", "FLUSH SYNC")],
        ["FUNCTION", "RESTORE", draw.choice(payloads), *some("", "APPEND", "REPLACE", "FLUSH", "x", "x y")]])


def unify(words, reply, has_other_words):
    """Takes out what may differ: the order of a list, and which of several names an error gives."""
    kind, contents = reply
    if kind == "-" and (has_other_words or contents.endswith(b"already exists")):
        return kind, contents.split()[0]
    if words[1] == "LIST" and kind == "*":
        for library in contents:
            library[1][5][1].sort()
        contents.sort()
    return reply


def functions_are_the_same():
    for kind in ("redis8", "valkey9"):
        port = start_server(kind).port
        for protocol in (2, 3):
            ours, theirs, payloads, calls = Raw(NODE, protocol), Raw(port, protocol), [b"x"], 0
            for server in (ours, theirs):
                for words in ("FUNCTION FLUSH", "FLUSHALL", "SADD set b c a"):
                    server(*words.split())
            for i in range(400):
                if i % 20 == 0:
                    payloads.append(draw.choice([ours, theirs])("FUNCTION", "DUMP")[1])
                words = draw_command(payloads)
                found, expected = (unify(words, each(*words), kind == "valkey9") for each in (ours, theirs))
                assert found == expected, (kind, words, found, expected)
                calls += words[0] == "FCALL" and found[0] != "-"
            assert calls >= 5, calls


# ---- MEMORY USAGE, CLIENT UNBLOCK and MONITOR ----

USAGES = ["", "k", "absent", "k SAMPLES", "k samples 0", "k SAMPLES -1", "k SAMPLES x", "k x 1", "absent x",
          "k SAMPLES 1 SAMPLES 2", "k SAMPLES 1 x"]
REFUSED = ["MEMORY", "MEMORY x", "MEMORY STATS x", "CLIENT UNBLOCK", "CLIENT UNBLOCK x", "CLIENT UNBLOCK x x",
           "CLIENT UNBLOCK 1 x", "CLIENT UNBLOCK -1", "MONITOR x", "MULTI", "MONITOR", "EXEC"]
BLOCKING = ["BLPOP l 0", "BLMOVE l m LEFT LEFT 0", "BZMPOP 0 1 z MIN", "XREAD BLOCK 0 STREAMS s $", "WAIT 9 0"]
SHOWN = ["AUTH secret", "MULTI", "SELECT 2", "GET k", "EXEC", "SELECT 0", "GET", "LPOP k x", "CLIENT LIST", "memory usage k"]


def usages(client):
    """The number of bytes may differ."""
    replies = (client("MEMORY", "USAGE", *each.split()) for each in USAGES)
    return [(kind, int(contents) > 0 if kind == ":" else contents) for kind, contents in replies]


def unblocked(client, blocked, command, *reason):
    number = blocked("CLIENT", "ID")[1]
    blocked.socket.sendall(f"{command}\r\nPING\r\n".encode())
    wait_for(command, lambda: client("CLIENT", "UNBLOCK", number, *reason) == (":", b"1"))
    return command, blocked.read(), blocked.read(), client("CLIENT", "UNBLOCK", number)


def monitored(client, monitor):
    """Returns the lines without their times and ports."""
    replies = [monitor("MONITOR")]
    for words in [["sEt", "a b", bytes(range(256))], *(each.split() for each in SHOWN), ["ECHO", "end"]]:
        client(*words)
    while not replies[-1][1].endswith(b'"end"'):
        kind, line = monitor.read()
        replies.append((kind, re.sub(rb"^\d+\.\d{6} (\[\d+ 127\.0\.0\.1):\d+", rb"\1", line)))
    return replies + [monitor("RESET")]


def inspect(port, protocol):
    client, other = Raw(port, protocol), Raw(port, protocol)
    client("SET", "k", "v")
    return [*usages(client), *(client(*each.split()) for each in REFUSED),
            *(unblocked(client, other, each, *reason) for each in BLOCKING for reason in ([], ["ERROR"])),
            *monitored(client, other)]


def inspection_is_the_same():
    ports = {kind: start_server(kind).port for kind in ("redis8", "valkey9")}
    for protocol in (2, 3):
        ours = inspect(NODE, protocol)
        for kind, port in ports.items():
            for found, expected in zip(ours, inspect(port, protocol), strict=True):
                assert found == expected, (kind, protocol, found, expected)


# ---- The list of commands ----

def commands_of(port):
    return {name.decode() for _, name in Raw(port, 2)("COMMAND", "LIST")[1]}


def listed_as_missing(names):
    """Reads the manual's table. Between two commas are either commands, or a container and some of its subcommands. A
    container alone stands for all of them."""
    with open("conf/manual/commands.md") as file:
        section = file.read().split("## Missing commands")[1].split("\n## ")[0]
    listed = set()
    for commands, reason in re.findall(r"^\| ([A-Z][^|]*) \|([^|]*)\|$", section, re.MULTILINE):
        assert reason.strip(), commands
        for first, *rest in (group.lower().split() for group in commands.split(",")):
            inner = {name for name in names if name.startswith(first + "|")}
            listed |= {f"{first}|{each}" for each in rest} if inner and rest else {first, *rest} | inner
    return listed


def commands_are_known_or_listed():
    both = commands_of(start_server("redis8").port) & commands_of(start_server("valkey9").port)
    missing, listed = both - commands_of(NODE), listed_as_missing(both)
    assert len(both) > 350, len(both)
    assert not missing - listed, f"neither known nor in the manual: {sorted(missing - listed)}"
    assert not listed - missing, f"in the manual, but known here or not in both servers: {sorted(listed - missing)}"


main(globals())
