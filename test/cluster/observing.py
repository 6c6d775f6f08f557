"""observing.py TEST - the audit lines, the JSON log, the error metrics and mailraft keys. It is run as lone.py is."""
import hashlib
import json
import random
import re
import shutil
import signal
import socket
import time
from pathlib import Path

from lib.daemon import MAILRAFTD, client, error_of, main, meaning, port_of, run, stop
from lib.nodes import configure, follower, member, metric, page, run_nodes, url
from lib.tool import start_alone, tool
from processes import WAIT_S, spawn, wait_for

SECRET = "a-value-that-nobody-may-see"
LIBRARY = f"#!lua name=jobs\nredis.register_function('f', function() return '{SECRET}' end)"

# ---- Who did it ----


def the_log_names_who_has_flushed():
    def flushes():
        pattern = r'A client sent (\w+) addr=127\S+ name="(.*)" user="default" db=(\d+)'
        return re.findall(pattern, Path("out").read_text())

    start_alone()
    user = client(client_name="cleaner", db=3)
    user.flushdb()
    user.pipeline().set("k", 1).flushall().execute()
    user.eval("redis.call('FLUSHDB')", 0)
    wait_for(flushes, lambda: flushes() == [(name, "cleaner", "3") for name in ("FLUSHDB", "FLUSHALL", "FLUSHDB")])
    began = time.monotonic()
    for _ in range(300):
        user.flushdb()
    assert len(flushes()) <= 10 * (time.monotonic() - began + 2)


def the_node_of_a_client_logs_its_changes_without_secrets():
    def sent(id):
        pattern = r'A client sent ([A-Z ]+) addr=127\S+ name="ops" user="boss" db=0 held_back=0(?: arguments="(.*)")?$'
        return re.findall(pattern, Path(f"log{id}").read_text(), re.MULTILINE)

    configure(3, election_timeout_ms={"min": 1500, "max": 2500})
    run_nodes(1, 2, 3)
    home = follower()
    member(home).execute_command("ACL", "SETUSER", "boss", "on", ">boss", "~*", "+@all")
    boss = member(home, client_name="ops", username="boss", password="boss")
    for words in (("ACL", "SETUSER", "app", "on", f">{SECRET}"), ("CONFIG", "SET", "timeout", "100"),
                  ("FUNCTION", "LOAD", LIBRARY), ("FUNCTION", "DELETE", "jobs"), ("SCRIPT", "FLUSH"),
                  ("ACL", "DELUSER", "app"), ("BGSAVE",), ("RAFT", "TRANSFER", str(home))):
        boss.execute_command(*words)
    for words in (("ACL", "SETUSER", "app", SECRET), ("CONFIG", "SET", "requirepass", SECRET),
                  ("CONFIG", "SET", SECRET, "1"), ("FUNCTION", "DELETE", "jobs")):
        assert error_of(boss, *words)
    boss.pipeline().function_delete("none").config_set("timeout", "7").execute(raise_on_error=False)
    expected = [("ACL SETUSER", "app"), ("CONFIG SET", "timeout 100"), ("FUNCTION LOAD", "jobs"),
                ("FUNCTION DELETE", "jobs"), ("SCRIPT FLUSH", ""), ("ACL DELUSER", "app"), ("BGSAVE", ""),
                ("RAFT TRANSFER", str(home)), ("CONFIG SET", "timeout 7")]
    wait_for(lambda: sent(home), lambda: sent(home) == expected)
    assert not any(sent(id) for id in {1, 2, 3} - {home})
    tool("backup", "copy", "--url", url(home))
    wait_for("the backup's line", lambda: "A client sent RAFT BACKUP" in Path(f"log{home}").read_text())
    boss.config_set("loglevel", "warning")
    wait_for("the last line", lambda: 'arguments="loglevel warning" level=warn' in Path(f"log{home}").read_text())
    logs = "".join(Path(f"log{id}").read_text() for id in (1, 2, 3))
    assert SECRET not in logs and hashlib.sha256(SECRET.encode()).hexdigest() not in logs


def a_refused_login_names_only_a_user_that_exists():
    start_alone()
    client().execute_command("ACL", "SETUSER", "app", "on", ">password")
    assert "invalid" in error_of(client(), "AUTH", "app", SECRET)
    wait_for("the line", lambda: 'wrong user or password user="app"' in Path("out").read_text())
    wait_for("a line for an unknown user", lambda: error_of(client(), "AUTH", SECRET, "x") and re.search(
        r"wrong user or password( held_back=\d+)? level", Path("out").read_text()))
    assert SECRET not in Path("out").read_text()


def a_stopped_script_names_its_client_although_that_has_left():
    configure(3, script_timeout_ms=300, election_timeout_ms={"min": 1500, "max": 2500})
    run_nodes(1, 2, 3)
    home = follower()
    with socket.create_connection(("127.0.0.1", port_of(7000 + home))) as looper:
        looper.sendall(b"CLIENT SETNAME looper\r\n")
        assert looper.recv(100) == b"+OK\r\n"
        looper.sendall(b'EVAL "while true do end" 0\r\n')
    wait_for("the line", lambda: re.search(r'A client\'s script took too long addr=127\S+ name="looper" user="default"',
                                           Path(f"log{home}").read_text()))


# ---- JSON ----

def objects_in(text):
    lines = [json.loads(line) for line in text.splitlines()]
    assert lines and all(list(line) == ["time", "level", "node", "term", "role", "message"] for line in lines), lines
    return lines


def each_line_is_json_from_the_first_warning_to_the_crash():
    with open("all", "wb") as both:
        node = spawn(MAILRAFTD, "--port", str(port_of(6379)), "--log-format", "JSON", "--syslog-enabled", "yes",
                     stdout=both, stderr=both)
    wait_for("the node", lambda: "Ready to accept" in Path("all").read_text())
    draw = random.Random(1)
    for _ in range(20):
        client().eval("redis.log(redis.LOG_WARNING, ARGV[1])", 0, draw.randbytes(200) + b'"\\' * draw.randrange(200))
    client(client_name='a"b\\').flushall()
    failure = objects_in(run("--port", str(port_of(6379)), "--log-format", "json").stderr)[-1]
    assert failure["level"] == "error" and failure["node"] == 1, failure
    node.send_signal(signal.SIGABRT)
    node.wait(WAIT_S)
    lines = objects_in(Path("all").read_bytes().decode())
    assert lines[0]["level"] == "warn" and "syslog-enabled is ignored" in lines[0]["message"], lines[0]
    assert len({line["message"] for line in lines if line["message"].startswith("A script says")}) == 20
    assert any('name="a\\x22b\\x5c"' in line["message"] for line in lines)
    report = [(line["level"], line["role"]) for line in lines if "Crashed" in line["message"]]
    assert report == [("error", "LEADER")] * 2


def an_import_writes_only_json():
    node = start_alone()
    client().set("key", "value")
    client().save()
    stop(node)
    shutil.rmtree("mailraft-data")
    with open("all", "wb") as both:
        spawn(MAILRAFTD, "--port", str(port_of(6379)), "--log-format", "json", stdout=both, stderr=both)
    wait_for("the node", lambda: "Ready to accept" in Path("all").read_text())
    assert any(line["message"].startswith("Copied keys=1") for line in objects_in(Path("all").read_text()))


def a_config_chooses_json_and_other_formats_of_valkey_only_warn():
    assert meaning("--log-format", "json")["log"]["format"] == "json"
    done = run("--print-config", "--log-format", "logfmt")
    assert done.returncode == 0 and "is ignored" in done.stderr and "format" not in json.loads(done.stdout)["log"]
    configure(1, log={"format": "json"}, requirepass={"file": "missing"})
    assert "missing" in objects_in(run("1.json").stderr)[-1]["message"]
    assert run("--check", "1.json").stderr.startswith("mailraftd: ")


# ---- Metrics ----

def errors_are_counted_by_a_fixed_list_of_codes():
    configure(1, max_memory_bytes="16mb")
    run_nodes(1)
    user, series = member(1), page(1, "metrics").count("mailraft_errors_total{")
    for i in range(50):
        assert error_of(user, "EVAL", f"return redis.error_reply('CODE{i} made up')", "0")
    rejected = sum(bool(user.pipeline(transaction=False).set(i, "x" * 100_000).execute(raise_on_error=False) != [True])
                   for i in range(250))
    assert 0 < rejected == metric(1, 'mailraft_errors_total{code="OOM"}')
    assert rejected == metric(1, "mailraft_memory_rejected_writes_total")
    assert metric(1, 'mailraft_errors_total{code="other"}') == 50
    assert page(1, "metrics").count("mailraft_errors_total{") == series


# ---- mailraft keys ----

def fill(user, pattern, count, size, *options):
    script = "for i = ARGV[1], ARGV[2] do redis.call('SET', ARGV[3]:format(i), ('v'):rep(ARGV[4]), unpack(ARGV, 5)) end"
    for first in range(0, count, 5000):
        user.eval(script, 0, first, min(first + 5000, count) - 1, pattern, size, *options)


def by_prefix(database):
    return {each["prefix"]: (each["keys"], each["keys_without_ttl"]) for each in database["prefixes"]}


def keys_reports_prefixes_and_the_largest_keys():
    start_alone()
    assert tool("keys")["databases"] == []
    user = client()
    fill(user, "user:1:%d", 30, 10)
    fill(user, "user:2:%d", 20, 10, "EX", 1000)
    user.rpush(b"\x1b[2J\xff", *[SECRET] * 1000)
    client(db=5).set("a:b", SECRET)
    report = tool("keys")
    first, second = report["databases"]
    assert SECRET not in json.dumps(report) and (first["database"], second["database"]) == (0, 5)
    assert by_prefix(first) == {"": (1, 1), "user:": (50, 30)} and not first["is_estimate"]
    names = [b"\x1b[2J\xff", *user.keys("user:*")]
    assert first["bytes"] == sum(user.memory_usage(name) for name in names)
    assert (first["largest"][0]["key"], first["largest"][0]["type"]) == ("\\x1b[2J\\xff", "list")
    narrow, = tool("keys", "--db", "0", "--match", "user:*", "--depth", "2")["databases"]
    assert by_prefix(narrow) == {"user:1:": (30, 30), "user:2:": (20, 0)}
    assert "--db" in tool("keys", "--db", "16", status=2)["error"]
    user.execute_command("ACL", "SETUSER", "team", "on", ">team", "db=0", "~user:1:*", "+@all")
    partial = tool("keys", "--url", f"redis://team:team@127.0.0.1:{port_of(6379)}", status=4)
    assert [by_prefix(each) for each in partial["databases"]] == [{"user:": (30, 30)}] and len(partial["warnings"]) == 2


# test: IS_SLOW
def keys_scales_a_sample_and_keeps_large_prefixes_among_many():
    start_alone()
    fill(client(), "own%d:x", 120_000, 1)
    fill(client(), "cache:%d", 40_000, 100, "EX", 1000)
    sample, = tool("keys")["databases"]
    assert sample["is_estimate"] and sample["measured_keys"] == 100_000 and sample["keys"] == 160_000, sample
    assert abs(by_prefix(sample)["cache:"][0] - 40_000) < 1500 and sample["has_forgotten_prefixes"], sample
    whole, = tool("keys", "--all")["databases"]
    assert not whole["is_estimate"] and (whole["keys"], whole["keys_without_ttl"]) == (160_000, 120_000)
    assert by_prefix(whole)["cache:"] == (40_000, 0) and whole["other_prefixes"]["keys"] == 120_000
    rare, = tool("keys", "--match", "cache:*")["databases"]
    assert not rare["is_estimate"] and rare["keys"] == 40_000


if __name__ == "__main__":
    main(globals())
