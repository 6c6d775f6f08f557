"""teams.py TEST - users that are limited to databases and connections, users files, quotas. It is run as lone.py is."""
import hashlib
import random
import shlex
import socket
import subprocess
from pathlib import Path

import redis
from lib.daemon import (CLIENTS, MAILRAFTD, SOURCE, client, error_of, main, port_of, refused, run, start, start_redis,
                        stop)
from lib.manual import block
from lib.nodes import configure, member, metric, run_nodes, url
from lib.tool import tool
from processes import WAIT_S, spawn, wait_for

ALL = "~* &* +@all"
DENIED = "NOPERM No permissions to access database"
TOO_MANY = "ERR max number of clients reached"


class Raw:
    """A connection that returns replies and errors as they are."""

    def __init__(self, port=6379, *login):
        self.socket = socket.create_connection(("127.0.0.1", port_of(port)), WAIT_S)  # redis-py 5 sends a greeting
        self.file = self.socket.makefile("rb")
        self.greeting = self("AUTH", *login) if login else None

    def read(self):
        line = self.file.readline().decode().removesuffix("\r\n")
        if line[:1] == "*":
            return [self.read() for _ in range(int(line[1:]))]
        if line[:1] == "$":
            return None if line == "$-1" else self.file.read(int(line[1:]) + 2)[:-2].decode()
        return line[1:] if line else "closed"

    def send(self, *words):
        self.socket.sendall(b"".join(redis.Connection().pack_command(*words)))

    def __call__(self, *words):
        self.send(*words)
        return self.read()


def hash_of(password):
    return "#" + hashlib.sha256(password.encode()).hexdigest()


# ---- Databases ----

def draw_rules(draw):
    def databases():
        return draw.choice(["alldbs", "resetdbs", *["db=" + ",".join(draw.choices("0123", k=k)) for k in (1, 1, 2, 3)]])
    selector = f"({databases()} ~{draw.choice('a*')} +@all -{draw.choice(['set', 'select', 'eval'])})"
    return ["reset", "on", "nopass", f"~{draw.choice('a**')}", "&*", "+@all", *draw.choices(["-get", "-del", "-move"]),
            "db=" + draw.choice("0123"), *draw.choices([databases(), selector], k=draw.randrange(2))]


def draw_commands(draw):
    """Valkey 9.1 lets MOVE and COPY read a forbidden database, so these follow a SELECT that must succeed."""
    key, database = draw.choice("ab"), draw.choice(["0", "1", "2", "3", "3", "16", "x"])
    plain = [("GET", key), ("SET", key, 1), ("DEL", key), ("DBSIZE",), ("FLUSHDB",), ("FLUSHALL",), ("PING",),
             ("SELECT", database), ("SELECT", database), ("KEYS", "c*"), ("PUBLISH", "c", 1), ("TYPE", key)]
    script = f"return redis.pcall('SELECT', '{database}').ok and type(redis.pcall('GET', '{key}'))"
    return draw.choice([[draw.choice(plain)], [draw.choice(plain)], [("EVAL", script, 0)],
                        [("WATCH", key), ("UNWATCH",)],
                        [("ACL", "DRYRUN", "team", *draw.choice(plain))], [("MOVE", key, database)],
                        [("COPY", key, "a", "DB", database)], [("MULTI",), *draw.choices(plain, k=3), ("EXEC",)]])


# test: NEEDS("client libraries")
def drawn_commands_get_the_replies_and_log_entries_of_valkey():
    start("--port", "7001")
    start_redis("--save", "", program=str(CLIENTS / "valkey/bin/valkey-server"))
    admins, draw, denials = [Raw(7001), Raw()], random.Random(1), 0
    for _ in range(150):
        rules = draw_rules(draw)
        assert [admin("ACL", "SETUSER", "team", *rules) for admin in admins] == ["OK", "OK"]
        ours, theirs = (admin("ACL", "GETUSER", "team")[4:] for admin in admins)
        assert ours == theirs or "db" not in str(ours).replace("alldbs", ""), (ours, theirs)
        users = [Raw(port, "team", "any") for port in (7001, 6379)]
        for words in (words for _ in range(20) for words in draw_commands(draw)):
            if words[0] in ("MOVE", "COPY") and (len(ours[-1]) > 0 or [user("DBSIZE") for user in users][0] == DENIED):
                continue
            replies = [user(*words) for user in users]
            logs = [[entry[:10] for entry in admin("ACL", "LOG")] for admin in admins]
            assert replies[0] == replies[1] and logs[0] == logs[1], (rules, words, replies, logs)
            denials += replies[0] == DENIED
            assert [admin("ACL", "LOG", "RESET") for admin in admins] == ["OK", "OK"]
    assert denials > 500


def no_command_leads_into_another_database():
    start()
    admin = Raw()
    admin("ACL", "SETUSER", "team", "on", "nopass", "db=2", *ALL.split(), "(+ping)")
    admin("SET", "secret", "1")
    team = Raw(6379, "team", "any")
    for words in ("MOVE secret 2", "COPY secret a DB 2", "WATCH secret", "RANDOMKEY", "SYNC", "RAFT BACKUP",
                  "RAFT FETCH 1 0", "FUNCTION STATS"):
        assert team(*words.split()).startswith("NOPERM"), words
    assert team("SELECT", 2) == team("SET", "own", 1) == "OK"
    for words in "COPY own a DB 2 DB 0", "COPY own a REPLACE DB 0", "MOVE own 0", "FLUSHALL":
        assert team(*words.split()).startswith("NOPERM"), words
        assert "ACL failure" in team("EVAL", "return redis.call(unpack(ARGV))", 0, *words.split()), words
    assert admin("KEYS", "*") == ["secret"]
    assert "databases" not in admin("ACL", "GETUSER", "default") and "dbs" not in admin("ACL", "LIST")[0]
    assert "out of range" in admin("ACL", "SETUSER", "team", "db=16")


def listeners_and_the_slow_log_show_only_the_own_database():
    start("--notify-keyspace-events", "KEA", "--slowlog-log-slower-than", "0")
    admin = Raw()
    admin("ACL", "SETUSER", "team", "on", "nopass", "db=2", *ALL.split(), "(+ping)")
    monitor, events, redirected, broadcast, reader = (Raw(6379, "team", "any") for _ in range(5))
    target = redirected("CLIENT", "ID")
    redirected("SUBSCRIBE", "__redis__:invalidate")
    assert broadcast("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", target) == "OK"
    admin("ACL", "SETUSER", "plain", "on", "nopass", "db=2", *ALL.split())
    assert reader("AUTH", "plain", "any") == reader("CLIENT", "TRACKING", "ON", "REDIRECT", target) == "OK"
    assert reader("SELECT", 2) == "OK" and reader("GET", "secret") is None
    events("PSUBSCRIBE", "*")
    monitor("MONITOR")
    for database, key in (0, "secret"), (1, "secret"), (2, "own"):
        admin("SELECT", database)
        admin("SET", key, key)
        admin("EVAL", "redis.call('SET', KEYS[1], 1)", 1, key)
    assert '[2 ' in monitor.read() and '"SET" "own"' in monitor.read()
    assert events.read()[2] == "__keyspace@2__:own"
    assert redirected.read()[2] == ["own"]
    slow = reader("SLOWLOG", "GET", -1)
    assert ["SET", "own", "own"] in [entry[3] for entry in slow] and "'SET', 'secret'" not in str(slow)
    assert int(reader("SLOWLOG", "LEN")) == len(slow) + 1 < int(admin("SLOWLOG", "LEN"))


def the_new_rules_and_the_limits_need_level_12():
    node = start("--feature-level-max", "11")
    for rules in "db=1", "resetdbs alldbs":
        assert "feature level 12" in error_of(client(), "ACL", "SETUSER", "team", *rules.split())
    assert "feature level 12" in error_of(client(), "CONFIG", "SET", "maxclients-by-user", "*=1")
    stop(node)
    Path("users").write_text("user team on nopass db=1 +ping\n")
    assert "need level 12" in run("--aclfile", "users", "--feature-level-max", "11").stderr
    assert "at least 12" in run("--maxclients-by-user", "*=1", "--feature-level-max", "11").stderr
    start("--aclfile", "users")
    assert "db=1" in client().acl_list()[1]


# ---- Files ----

def an_aclfile_replaces_the_stored_users_at_startup_and_on_load():
    node = start()
    client().execute_command("ACL SETUSER", "old", "on", ">old", "+@all")
    stop(node)
    Path("users").write_text(f"\ufeff# teams\r\n\r\nuser default on >sesame {ALL}\r\nuser\tapp  on >app +ping \r\n")
    node = start("--aclfile", "users")
    assert Raw()("GET", "a").startswith("NOAUTH") and Raw(6379, "old", "old").greeting.startswith("WRONGPASS")
    assert 'Removed a stored user that the aclfile does not list user="old"' in Path("out").read_text()
    admin, app = Raw(6379, "sesame"), Raw(6379, "app", "app")
    Path("users").write_text("user new on >new +ping\nuser bad on >open sesame\n")
    assert "users:2: Syntax error" in (error := admin("ACL", "LOAD")) and "sesame" not in error
    assert admin("ACL", "USERS") == ["app", "default"]
    Path("users").write_text("user new on >new +ping\n")
    assert admin("ACL", "LOAD") == Raw(6379, "new", "new").greeting == Raw(6379, "sesame").greeting == "OK"
    assert app.read() == "closed"
    assert admin("ACL", "SETUSER", "saved", "db=3") == admin("ACL", "SAVE") == "OK"
    listed = admin("ACL", "LIST")
    assert Path("users").read_text().splitlines()[1:] == listed[1:] and hash_of("sesame") in Path("users").read_text()
    stop(node)
    start("--aclfile", "users")
    assert Raw(6379, "sesame")("ACL", "LIST") == listed


def acl_save_adds_neither_the_hash_of_requirepass_nor_nopass():
    for line, saved in ("", ""), (f"user default on nopass {ALL}", " nopass"), (f"user default on {ALL}", ""), (
            f"user default on >sesame {ALL}", " " + hash_of("sesame")):
        Path("users").write_text(line)
        node = start("--aclfile", "users", "--requirepass", "sesame")
        assert Raw()("GET", "a").startswith("NOAUTH") and Raw(6379, "sesame")("ACL", "SAVE") == "OK"
        assert Path("users").read_text() == f"user default on{saved} {ALL}\n"
        stop(node)


def user_directives_set_only_the_users_that_they_name():
    refused(2, "input:2: user: cannot be used with an aclfile", "-", text="aclfile users\nuser app on >sesame")
    refused(2, "input:2: user: the user app is declared twice", "-", text="user app on >sesame\nuser app off")
    refused(2, "input:1: user: write a password that contains a space", "-", text='user app ">sesame on"')
    node = start()
    for name in "other", "app", "default":
        client().execute_command("ACL SETUSER", name, "on", "-keys")
    stop(node)
    Path("redis.conf").write_text(f"user default on nopass {ALL}\nuser app on >app +get\n")
    start("redis.conf")
    assert [line.split()[-1] for line in client().acl_list()] == ["+get", "-keys", "-keys"]


def the_tool_applies_all_of_a_file_or_nothing():
    def users(text, *options, status=0, login="default:sesame"):
        Path("users").write_text(text)
        return tool("users", "users", "--url", url(1).replace("//", f"//{login}@"), *options, status=status)

    configure(1, requirepass="sesame")
    spawn(MAILRAFTD, "1.json", log="log1")
    admin = member(1, password="sesame")
    wait_for("the node", lambda: admin.execute_command("ACL SETUSER", "old"))
    file = f"user boss on >boss {ALL}\nuser app on >app db=1 +get\n"
    plan = users(file, "--dry-run")
    assert (plan["added"], plan["removed"], plan["applied"]) == (["app", "boss"], ["old"], False)
    assert "--yes" in users(file, status=2)["error"] and hash_of("app")[1:] not in str(plan)
    assert "users:3: +gett: Unknown command" in users(file + "user bad +gett\n", "--yes", status=2)["error"]
    assert "lock you out" in users(file + "user default off\n", "--yes", status=1)["error"]
    assert "declares no user" in users("", "--yes", status=2)["error"]
    assert admin.acl_users() == ["default", "old"]
    assert users(file, "--yes")["applied"] and admin.acl_users() == ["app", "boss", "default"]
    assert not users(file, "--yes")["applied"]
    assert not users("\n".join(admin.acl_list()), "--yes")["applied"], "the password of the config was stored"
    for change in (">boss", ">other"), ("+@all", "+@all -acl|setuser"), ("user boss", "user chief"):
        assert "lock you out" in users(file.replace(*change), "--yes", status=1, login="boss:boss")["error"]
    assert users(file + f"user default on {ALL}\n", "--yes")["changed"] == ["default"] and admin.acl_save()
    assert "have changed since" in error_of(admin, "RAFT", "USERS", file, "1", "sesame")


# ---- Connections and quotas ----

def each_user_has_its_own_limit_of_connections():
    configure(1, max_clients_by_user="shop=2 *=1", max_clients=8, listen={"operator": f"127.0.0.1:{port_of(6380)}"})
    run_nodes(1)
    admin = Raw(7001)
    for name in "shop", "mail", "news":
        admin("ACL", "SETUSER", name, "on", "nopass", "+@all")
    kept = [Raw(7001, name, "any") for name in ("shop", "shop", "mail", "news", "default", "default")]
    assert {each.greeting for each in kept} == {"OK"} and kept[0]("AUTH", "shop", "any") == "OK"
    for name in "shop", "mail":
        wait_for("a free place", lambda: len(admin("CLIENT", "LIST").splitlines()) == 7)
        extra = Raw(7001)
        assert extra("HELLO", 2, "AUTH", name, "any") == TOO_MANY and extra.read() == "closed"
    assert Raw(6380, "mail", "any").greeting == "OK"
    assert kept[2]("RESET") == "RESET" and kept[0]("AUTH", "mail", "any") == kept[2]("AUTH", "shop", "any") == "OK"
    for value in "shop", "shop=0", "a=1 a=2":
        assert admin("CONFIG", "SET", "maxclients-by-user", value).startswith("ERR")
    assert admin("CONFIG", "SET", "maxclients-by-user", "") == kept[3]("AUTH", "shop", "any") == "OK"


def a_quota_counts_its_rejections_and_keeps_its_flushes():
    configure(1, max_memory_bytes="16mb", cache_databases="1=1mb:noeviction", history_ms=3600000)
    run_nodes(1)
    team = member(1, db=1)
    errors = [error_of(team, "SET", str(key), "v" * 100000) for key in range(15)]
    rejected = sum(error.startswith("OOM") for error in errors)
    assert 0 < rejected == metric(1, 'mailraft_cache_rejected_writes_total{db="1"}')
    wait_for("the log", lambda: f"No write has got -OOM for 10 s rejected={rejected} db=1" in Path("log1").read_text())
    assert Path("log1").read_text().count("Rejecting writes with -OOM: a database's budget is full db=1") == 1
    team.flushdb()
    team.save()
    assert list(Path("data1/history").glob("pin-*")), "the flush would be forgotten as that of a cache"


# test: NEEDS("client libraries")
def the_teams_of_the_manual_keep_working_while_one_misbehaves():
    def application(team, database, *role):
        address = url(database).replace("//", f"//{team}:{team.upper()}_PASSWORD@") + f"/{database}"
        words = (("node", SOURCE / "test/cluster/clients/team.js", CLIENTS, address, *role) if role else
                 (CLIENTS / "python/bin/python", SOURCE / "test/cluster/clients/team.py", address))
        return spawn(*words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def count_of(process):
        output = process.communicate("", timeout=120)[0]
        assert process.returncode == 0
        return int(output)

    configure(3, max_memory_bytes="1gb", max_clients=300)
    run_nodes(1, 2, 3)
    Path("users.acl").write_text(block("sharing.md", "user shop"))
    tool(*shlex.split(block("sharing.md", "mailraft users"))[1:], "--yes", "--url", url(1))
    for line in block("sharing.md", "cache-databases").replace("1=256mb", "1=4mb").splitlines():
        assert member(1).execute_command(*shlex.split(line)[1:]) == "OK"
    member(1).execute_command("ACL SETUSER default resetpass >sesame")
    others = [application("mail", 2), application("news", 3, "steady")]

    added = count_of(application("shop", 1, "fill"))
    for id in 2, 3:
        flood = [Raw(7000 + id, "shop", "SHOP_PASSWORD") for _ in range(400)]
        assert [each.greeting for each in flood] == ["OK"] * 200 + [TOO_MANY] * 200
        strangers = [Raw(7000 + id) for _ in range(400)]
        assert strangers[0].read() == "closed" and Raw(7000 + id, "mail", "MAIL_PASSWORD").greeting == "OK"
    shop = Raw(7001, "shop", "SHOP_PASSWORD")
    for words in ("SELECT 2", "FLUSHALL", "FLUSHDB", "KEYS *", "SCAN 0", "SCRIPT FLUSH", "FUNCTION FLUSH", "MONITOR",
                  "PSUBSCRIBE *", "PUBLISH rq:pubsub:a b", "CLIENT KILL USER mail", "SENTINEL FAILOVER cache", "SYNC"):
        assert shop(*words.split()).startswith("NOPERM"), words
    assert count_of(application("shop", 1, "drain")) == added > 100
    assert all(count_of(process) > 0 for process in others)


if __name__ == "__main__":
    main(globals())
