"""newer.py TEST FOLDER NODE-PORT SPARE-PORT... - compares mailraft with Redis 8.8 and Valkey 9.1, for moving_test.c."""
import collections
import itertools
import re
import socket

from lib.manual import prose
from lib.mover import NODE, draw, main, start_server, step, wait_for


class Raw:
    """A connection that returns each reply as its type and its contents."""

    def __init__(self, port, protocol):
        self.socket = socket.create_connection(("127.0.0.1", int(port)))
        self.file = self.socket.makefile("rb")
        self("HELLO", protocol)

    def __call__(self, *words):
        self.send(*words)
        return self.read()

    def send(self, *words):
        words = [each if isinstance(each, bytes) else str(each).encode() for each in words]
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(each), each) for each in words))

    def read(self):
        line = self.file.readline()
        kind, rest = line[:1].decode(), line[1:-2]
        if kind in ("$", "=") and rest != b"-1":
            return kind, self.file.read(int(rest) + 2)[:-2]
        if kind in ("*", "~", "%", ">"):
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
                    step("compare")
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


# ---- Commands that are drawn from their documentation ----

def plain(reply):
    kind, contents = reply
    if kind == "%":
        return {name.decode(): plain(value) for (_, name), value in zip(contents[::2], contents[1::2])}
    return [plain(each) for each in contents] if isinstance(contents, list) else contents.decode()


def draw_argument(argument, times, draw_word):
    """times: how often each repeatable argument of this command occurs, so that its counts are right."""
    flags, kind = argument.get("flags", []), argument["type"]
    if "optional" in flags and draw.random() < 0.6:
        return []
    words = []
    for i in range(times if "multiple" in flags else 1):
        words += [argument["token"]] if "token" in argument and (i == 0 or "multiple_token" in flags) else []
        if kind in ("oneof", "block"):
            for each in [draw.choice(argument["arguments"])] if kind == "oneof" else argument["arguments"]:
                words += draw_argument(each, times, draw_word)
        elif kind != "pure-token":
            words.append(draw_word() if kind in ("key", "string", "pattern") else times)
    return words


class Trio:
    """Has mailraft, Redis and Valkey, in this order, and the commands that all three know."""

    def __init__(self):
        self.ports = [NODE, start_server("redis8").port, start_server("valkey9").port]
        self.compared, self.differences = collections.Counter(), []
        self.turns = itertools.count()
        valkey = Raw(self.ports[2], 3)
        docs = plain(valkey("COMMAND", "DOCS"))
        docs |= {name: each for top in docs.values() for name, each in top.get("subcommands", {}).items()}
        known = set.intersection(*(commands_of(port) for port in self.ports))
        known -= {name for name in known if "subcommands" in docs[name]}
        self.arguments = {name: docs[name].get("arguments", []) for name in sorted(known)}
        reads, writes, waits, admin, scripts = (
            set(plain(valkey("ACL", "CAT", each))) for each in ("read", "write", "blocking", "admin", "scripting"))
        self.names = list(self.arguments)
        self.data_names = sorted((known & (reads | writes | {"publish", "spublish"})) - waits - admin - scripts - {"migrate"})

    def connect(self, protocol):
        return [Raw(port, protocol) for port in self.ports]

    def draw(self, names, draw_word):
        name, times = draw.choice(names), draw.choice([1, 1, 2])
        return [draw.choice([str.upper, str.lower])(each) for each in name.split("|")] + [
            word for each in self.arguments[name] for word in draw_argument(each, times, draw_word)]

    def compare(self, topic, about, results):
        """Only a result counts on which both newer servers agree."""
        ours, of_redis, of_valkey = results
        self.compared[topic] += of_redis == of_valkey
        if next(self.turns) % 100 == 0:
            step("compare")  # the test's deadline counts from the last step
        if of_redis == of_valkey != ours:
            self.differences.append(f"{topic}: {about}: {ours} instead of {of_redis}")

    def finish(self, **least):
        assert not self.differences, "\n".join(self.differences[:20])
        assert all(self.compared[topic] >= count for topic, count in least.items()), self.compared


# ---- Users ----

CATEGORIES = ("all read write keyspace string list set sortedset hash stream bitmap hyperloglog geo pubsub admin fast slow "
              "blocking dangerous connection transaction scripting").split()
PATTERNS = ["a", "a*", "b", "?b", "[bc]"]
ODD_RULES = ["allkeys", "resetkeys", "allchannels", "resetchannels", "allcommands", "nocommands", "clearselectors", "what",
             "+none", "-@none", "%X~a", "%~a", "#12", "<absent", "(on)", "+config|none", "+select|1", "-select|1", ""]
# These commands are not tried. WAIT and WAITAOF have other categories (corner-cases.md), and SORT has its own rule for
# patterns (users.md).
UNTRIED = {"wait", "waitaof", "sort", "sort_ro"}
IN_SCRIPT = "return redis.pcall(unpack(ARGV))"


def draw_name():
    return draw.choice(["a", "a", "ab", "b", "c", "a*"])


def draw_rule(trio, may_nest=True):
    if may_nest and draw.random() < 0.12:
        return "(" + " ".join(draw_rule(trio, False) for _ in range(draw.randrange(1, 5))) + ")"
    return draw.choice([
        draw.choice("++-") + "@" + draw.choice(CATEGORIES), draw.choice(["+@all", "+@read", "+@write"]),
        draw.choice("+-") + draw.choice(trio.names), draw.choice("+-") + draw.choice(trio.names).split("|")[0].upper(),
        draw.choice(["~", "%R~", "%W~", "%rw~"]) + draw.choice(PATTERNS), draw.choice("~&") + draw.choice(PATTERNS),
        draw.choice(["~*", "%R~*", "&*", *ODD_RULES])])


def refusal(reply):
    """Returns the text of an error about rights, or None for every other reply."""
    kind, text = reply
    if kind != "-" or not (text.startswith(b"NOPERM") or b"ACL" in text):
        return None
    return text


def tried(names):
    return [name for name in names if name not in UNTRIED]


def compare_dry_run(trio, admins, words, rules):
    trio.compare("dryrun", (words, rules), [admin("ACL", "DRYRUN", "bob", *words) for admin in admins])


def use_rights(trio, protocol, rules):
    users = trio.connect(protocol)
    for user in users:
        assert user("AUTH", "bob", "secret") == ("+", b"OK")
    for _ in range(6):
        words = trio.draw(tried(trio.data_names), draw_name)
        words = draw.choice([words, words, ["EVAL", IN_SCRIPT, 0, *words]])
        refusals = [refusal(user(*words)) for user in users]
        trio.compare("refused" if refusals[1] else "allowed", (words, rules), refusals)
    words = trio.draw(["subscribe", "psubscribe", "ssubscribe", "watch"], draw_name)
    trio.compare("last", (words, rules), [refusal(user(*words)) for user in users])


def rights_are_the_same():
    trio = Trio()
    for protocol in (2, 3):
        admins = trio.connect(protocol)
        for admin in admins:
            admin("ACL", "SETUSER", "bob", "reset", "+@all", "~a")
        for command in ("PFMERGE a", "PFMERGE b", "SUNSUBSCRIBE"):  # their lists of keys are empty
            compare_dry_run(trio, admins, command.split(), [])
        for _ in range(100):
            rules = []
            for i in range(4):
                added = [draw_rule(trio) for _ in range(draw.randrange(1, 4))] if i > 0 else [
                    "reset", "on", ">secret", *draw.choice([[], ["+@all"], ["+@all", "~a*"]])]
                replies = [admin("ACL", "SETUSER", "bob", *added) for admin in admins]
                trio.compare("rules", (added, rules), replies)
                if len({kind for kind, _ in replies}) > 1:
                    break  # the users differ now
                rules += added if replies[0][0] == "+" else []
            else:
                for _ in range(30):
                    compare_dry_run(trio, admins, trio.draw(tried(trio.names), draw_name), rules)
                use_rights(trio, protocol, rules)
    trio.finish(rules=600, dryrun=4000, refused=400, allowed=200, last=150)


# ---- Drawn commands for MONITOR, MEMORY USAGE and CLIENT UNBLOCK ----

NUMBERS = [0, 1, 5, -1, "", "x", "01", "+1", " 1", "1.0", 2 ** 63 - 1, 2 ** 63]
WAITING = ["BLPOP l m 0", "BRPOP l 900", "BRPOPLPUSH l m 0", "BLMOVE l m RIGHT LEFT 900", "BLMPOP 0 2 l m LEFT COUNT 2",
           "BZPOPMIN z 0", "BZPOPMAX z y 900.5", "BZMPOP 900 1 z MAX", "XREAD COUNT 1 BLOCK 900000 STREAMS s t $ $",
           "XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "WAIT 9 0", "WAIT 9 900000"]
FILLING = ["FLUSHALL", "SET string v", "SET empty ", "RPUSH list a", "SADD set a", "HSET hash a b", "ZADD zset 1 a",
           "XGROUP CREATE s g $ MKSTREAM", "SET expired v PXAT 1"]


def draw_bytes():
    return bytes(draw.choice([draw.randrange(256), draw.choice(b"\\\"' \r\n\t\a\b\0\x7f%a")]) for _ in range(draw.randrange(6)))


def compare_monitors(trio, clients, protocol):
    monitors = trio.connect(protocol)
    for monitor in monitors:
        monitor("MONITOR")
    for i in range(200):
        words = trio.draw(trio.data_names, draw_bytes) if i % 10 else ["SELECT", draw.randrange(16)]
        shown = []
        for client, monitor in zip(clients, monitors):
            client(*words)
            client("ECHO", "end")
            lines = iter(lambda: re.sub(rb"^\d+\.\d{6} (\[\d+) 127\.0\.0\.1:\d+", rb"\1", monitor.read()[1]), None)
            shown.append(list(itertools.takewhile(lambda line: not line.endswith(b'"ECHO" "end"'), lines)))
        trio.compare("lines", words, shown)


def compare_usages(trio, clients):
    for _ in range(200):
        words = [draw.choice(["string", "empty", "list", "set", "hash", "zset", "s", "expired", "absent", "SAMPLES"])]
        for _ in range(draw.randrange(3)):
            words += [draw.choice(["SAMPLES", "samples", "SAMPLES", "x"]), draw.choice(NUMBERS)][:draw.choice([1, 2, 2, 2, 2])]
        replies = [client("MEMORY", "USAGE", *words) for client in clients]
        trio.compare("usages", words, [(kind, int(text) > 0 if kind == ":" else text) for kind, text in replies])


def unblock(client, blocked, command, wrong, reason):
    """wrong: the arguments of a first attempt, which names no blocked client or is wrong. None stands for the right id."""
    number = blocked("CLIENT", "ID")[1]
    blocked.send(*command.split())
    blocked.send("PING")
    first = client("CLIENT", "UNBLOCK", *(number if each is None else each for each in wrong))
    wait_for(command, lambda: client("CLIENT", "UNBLOCK", number, *reason) == (":", b"1"))
    return first, blocked.read(), blocked.read(), client("CLIENT", "UNBLOCK", number, *reason)


def compare_unblocking(trio, clients, protocol):
    others = trio.connect(protocol)
    for _ in range(40):
        reason = draw.choice([[], ["TIMEOUT"], ["timeout"], ["ERROR"], ["eRRor"]])
        wrong = draw.choice([[None, draw.choice(["", "x", "ERRORS"])],
                             [draw.choice([each for each in NUMBERS if each not in (1, 5)]), *draw.choice([reason, ["x"]])]])
        drawn = draw.choice(WAITING), wrong, reason
        trio.compare("unblocked", drawn, [unblock(*pair, *drawn) for pair in zip(clients, others)])


def drawn_inspection_is_the_same():
    trio = Trio()
    for protocol in (2, 3):
        clients = trio.connect(protocol)
        for client, command in itertools.product(clients, FILLING):
            assert client(*command.split(" "))[0] != "-", command
        compare_usages(trio, clients)
        compare_unblocking(trio, clients, protocol)
        compare_monitors(trio, clients, protocol)
    trio.finish(usages=350, unblocked=60, lines=350)


# ---- The list of commands ----

def commands_of(port):
    return {name.decode() for _, name in Raw(port, 2)("COMMAND", "LIST")[1]}


def listed_as_missing(names):
    """Reads the manual's table. Between two commas are either commands, or a container and some of its subcommands. A
    container alone stands for all of them."""
    section = prose("commands.md").split("## Missing commands")[1].split("\n## ")[0].split("|---|")[-1]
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
    ours = Raw(NODE, 3)
    for name in sorted(missing):  # rules that were written for the newer servers may name them
        for rules, is_allowed in ((["+@all", "-" + name], True), (["+" + name], False)):
            assert ours("ACL", "SETUSER", "bob", "reset", *rules) == ("+", b"OK"), name
            assert plain(ours("ACL", "GETUSER", "bob"))["commands"].endswith(" " + rules[-1]), name
            for other in ("ACL WHOAMI", "CLIENT ID", "CLUSTER INFO", "MEMORY STATS", "SCRIPT KILL", "TIME"):
                assert (ours("ACL", "DRYRUN", "bob", *other.split()) == ("+", b"OK")) == is_allowed, (rules, other)
        assert ours("ACL", "SETUSER", "bob", f"-{name}x")[0] == "-", name
    assert ours("ACL", "SETUSER", "bob", "+failover|abort") == ("+", b"OK")


main(globals())
