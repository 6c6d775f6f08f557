"""lone.py TEST - tests of mailraftd in place of redis-server, for others/redis_server_test.c.

The script is the first process of its own namespaces, so all that it has started ends with it."""
import json
import os
import re
import shutil
import signal
import socket
import subprocess
from pathlib import Path

from lib.daemon import (CLIENTS, MAILRAFT, MAILRAFTD, OTHER_HOST, REDIS_7, SOURCE, client, error_of, fails, listens,
                        main, meaning, port_of, refused, run, start, start_redis, stop, stop_by_pidfile)
from processes import WAIT_S, end, wait_for


# ---- Starting ----

# test as ALSO_SANITIZED: NEEDS("namespaces")
def a_node_starts_with_one_word_and_keeps_its_data_with_other_flags() -> None:
    node = start(MAILRAFT_PORT="tcp://10.0.0.1:1", MAILRAFT_SERVICE_PORT="1", MAILRAFT_SERVICE_HOST="10.0.0.1")
    assert f'Ready to accept connections data_dir="{Path.cwd()}/mailraft-data"' in Path("out").read_text()
    assert client().set("key", "kept") and not listens(OTHER_HOST)
    end(node)
    assert "is itself a node's data directory" in run("--dir", "mailraft-data").stderr

    node = start("--port", "7000", "--requirepass", "sesame", "--maxmemory", "64mb", "--maxclients", "99",
                 "--notify-keyspace-events", "E$", "--slowlog-max-len", "7", "--latency-monitor-threshold", "8",
                 "--acllog-max-len", "9", "--tracking-table-max-keys", "10", "--lua-time-limit", "1")
    user = client(7000, password="sesame")
    events = user.pubsub()
    events.subscribe("__keyevent@0__:set")
    assert events.get_message(timeout=WAIT_S)["type"] == "subscribe"
    assert user.set("key", "new", get=True) == "kept" and events.get_message(timeout=WAIT_S)["data"] == "key"
    assert user.config_get("maxc*[ts]", "maxmemory", "slowlog-max-len", "latency-m*") == {
        "maxmemory": str(64 << 20), "maxclients": "99", "slowlog-max-len": "7", "latency-monitor-threshold": "8"}
    assert user.config_get("acll*", "tracking*", "lua-t*") == {
        "acllog-max-len": "9", "tracking-table-max-keys": "10", "lua-time-limit": "1"}
    assert user.eval("local began = os.clock() while os.clock() < began + 0.05 do end return 1", 0) == 1
    assert b"sesame" not in Path(f"/proc/{node.pid}/cmdline").read_bytes()
    node.send_signal(signal.SIGHUP)
    wait_for("the reload", lambda: "Reloaded the credentials" in Path("out").read_text())
    assert fails(client(7000).ping)
    stop(node)


# test as ALSO_SANITIZED: NEEDS("namespaces")
def a_node_in_the_background_is_ready_when_the_command_returns() -> None:
    result = run("--daemonize", "yes", "--pidfile", "pid", "--logfile", "missing/log")
    assert result.returncode == 0 and f"Its data is in {Path.cwd()}/mailraft-data" in result.stderr, result
    assert "logfile is ignored" in result.stderr and client().set("key", "kept")

    for flags, status, words in ((["--port", "6379"], 1, "already in use"), (["--port", "7000"], 3, "is in use")):
        second = run("--daemonize", "yes", "--pidfile", "pid", *flags)
        assert second.returncode == status and words in second.stderr, second
    wait_for("the log", lambda: "Leader!" in Path("mailraft.log").read_text())
    Path("mailraft.log").rename("mailraft.log.1")
    wait_for("a new log", Path("mailraft.log").exists)
    stop_by_pidfile("pid")
    assert "Stopped" in Path("mailraft.log").read_text()

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind("notify")
        systemd.settimeout(WAIT_S)
        node = start("--daemonize", "yes", "--supervised", "systemd", NOTIFY_SOCKET=str(Path("notify").resolve()))
        assert systemd.recv(100) == b"READY=1" and client().get("key") == "kept"
        stop(node)


# test: NEEDS("namespaces")
def shutdown_stops_a_lone_node_for_those_who_may() -> None:
    node = start("--pidfile", "pid", "--unixsocket", "socket")
    admin = client(single_connection_client=True)
    assert admin.execute_command("ACL SETUSER app on nopass +@all -@dangerous ~*")
    assert "shutdown" in set(admin.acl_cat("admin")) & set(admin.acl_cat("dangerous"))
    for options, words in ("ABORT", "No shutdown in progress"), ("SAVE NOSAVE", "syntax"), ("SOON", "syntax"):
        assert words in error_of(admin, "SHUTDOWN", *options.split())
    assert "not allowed from script" in error_of(admin, "EVAL", "return redis.call('shutdown')", "0")
    assert admin.execute_command("MULTI") and "transaction" in error_of(admin, "SHUTDOWN") and error_of(admin, "EXEC")
    assert "no permissions" in error_of(client(username="app", password="any"), "SHUTDOWN")

    for number, options in enumerate(("", "NOSAVE", "save now force"), 1):
        with socket.create_connection(("127.0.0.1", port_of(6379)), WAIT_S) as connection:
            connection.sendall(f"INCR count\r\nSHUTDOWN {options}\r\nINCR count\r\n".encode())
            assert connection.makefile("rb").read() == b":%d\r\n" % number
            assert not listens("127.0.0.1") and not Path("socket").exists()
            previous, node = node, start("--pidfile", "pid", "--unixsocket", "socket")
        assert previous.wait(WAIT_S) == 0 and Path("pid").read_text() == f"{node.pid}\n"

    assert client().execute_command("ACL SETUSER default -shutdown")
    stop(node)
    node = subprocess.Popen([MAILRAFTD], stdout=subprocess.DEVNULL)
    wait_for("the port", lambda: listens("127.0.0.1"))
    assert "no permissions" in error_of(client(), "SHUTDOWN") and client().execute_command("ACL SETUSER default +@all")
    with socket.create_connection(("127.0.0.1", 6379)) as connection:
        connection.sendall(b"SHUTDOWN\r\n")  # and does not wait
    assert node.wait(WAIT_S) == 0


# test: NEEDS("namespaces")
def a_lone_node_grows_with_the_config_that_it_prints() -> None:
    node = start()
    client().set("key", "kept")
    stop(node)
    config = meaning()
    config["cluster"]["members"] = [{"id": i, "peer": f"127.0.0.1:710{i}", "client": f"127.0.0.1:640{i}"}
                                    for i in (1, 2)]
    Path("1.json").write_text(json.dumps(config))
    Path("2.json").write_text(json.dumps(config | {"id": 2, "data_dir": "second"}))
    nodes = [subprocess.Popen([MAILRAFTD, name], stdout=subprocess.DEVNULL) for name in ("1.json", "2.json")]
    wait_for("the second member", lambda: client(6401).execute_command("RAFT ADD 2"))
    wait_for("its data", lambda: client(6402).get("key") == "kept")
    assert "only a lone node" in error_of(client(6401), "SHUTDOWN")
    for node in nodes:
        stop(node)
    result = run()
    assert result.returncode == 3 and "is that of a member of a cluster of 2" in result.stderr, result
    assert "Ready" not in result.stdout, result


# test: IS_SLOW
def a_flush_is_taken_back_after_the_log_has_dropped_it() -> None:
    def undo(*arguments: str) -> str:
        return subprocess.check_output([MAILRAFT, "undo", *arguments], text=True, timeout=WAIT_S)

    node = start("--unixsocket", "socket")
    user = client()
    assert user.set("key", "kept") and user.flushall()
    first = min(Path("mailraft-data/log").glob("*.seg"))
    while first.exists():
        assert user.set("filler", "x" * 900_000) and user.save()
    assert "restored=1" in undo(undo().split()[-1], "--yes") and user.get("key") == "kept"
    said = subprocess.check_output([MAILRAFT, "backup", "b.snap", "--json", "--url", f"unix://{Path.cwd()}/socket"])
    assert json.loads(said)["node"] == f"{Path.cwd()}/socket", said
    stop(node)


# ---- Directives ----

# test: IS_SLOW
def memory_goes_back_to_the_system_after_a_flush() -> None:
    node, user = start(), client()
    empty = user.info()["used_memory_rss"]
    for batch in range(200):
        user.mset({f"{batch}:{key}": "v" * 2000 for key in range(500)})
    user.execute_command("SCRIPT LOAD", "return 1" + " " * 3000)  # stays, behind the keys
    data = user.info()["used_memory"]
    assert user.info()["used_memory_rss"] > data
    user.flushall()
    wait_for("less resident memory", lambda: user.info()["used_memory_rss"] < empty + data / 4)
    stop(node)


def memory_goes_back_to_the_system_after_a_burst_of_requests() -> None:
    node, user = start(), client()
    empty, burst = user.info()["used_memory_rss"], 24 << 20
    senders = [socket.create_connection(("127.0.0.1", port_of(6379))) for _ in range(400)]
    for sender in senders:  # the requests never end, and some stay between the others
        sender.sendall(b"*2\r\n$4\r\nECHO\r\n$%d\r\n" % (size := burst // len(senders)) + b"x" * size)
    wait_for("more resident memory", lambda: user.info()["used_memory_rss"] > empty + burst * 3 / 4)
    for place, sender in enumerate(reversed(senders)):
        if place % 50:
            sender.close()
    wait_for("less resident memory", lambda: user.info()["used_memory_rss"] < empty + burst / 4)
    stop(node)


def a_process_that_ends_spends_no_time_on_freeing_its_keys() -> None:
    watched = {"LD_PRELOAD": str(SOURCE / os.environ["PRELOAD"]), "PRELOAD_TROUBLE": "no_cleanup",
               "PRELOAD_ARMED": "out"}
    node, user = start(**watched), client()
    for batch in range(20):
        user.mset({f"{batch}:{key}": "v" * 1000 for key in range(500)})
    user.save()
    stop(node)
    assert run("--verify", "mailraft-data", **watched).returncode == 0
    assert run("--version", **watched).returncode == 99


def files_and_flags_mean_the_same_in_each_spelling() -> None:
    Path("a b/conf.d").mkdir(parents=True)
    flags = ["--dir", "a b", "--port", "7000", "--bind", "127.0.0.1", "::1", "--requirepass", "sesame"]
    expected = meaning(*flags)
    assert expected["data_dir"] == f"{Path.cwd()}/a b/mailraft-data" and expected["listen"] == {"also": ["[::1]:7000"]}
    plain = '# it\'s a comment\ndir "a b"\nport 7000\nbind 127.0.0.1 ::1\nsave ""\nrequirepass sesame\n'
    Path("a b/conf.d/1.conf").write_text("port 1\nbind 127.0.0.1 ::1")
    Path("a b/conf.d/2.conf").write_text("port 7000\nrequirepass sesame")
    for text in (plain, "\ufeff" + plain.replace("\n", "\r\n"), plain.replace("\n", "\r"),
                 "  DIR\t'a b'\n\nPort \"70\\x300\"  \nBind 127.0.0.1 -::1 -192.0.2.99\nRequirePass 'sesame \" #'",
                 'dir "a b"\ninclude conf.d/*.conf\ninclude none/*.conf\n'):
        Path("settings").write_bytes(text.encode())
        assert meaning("settings") == expected, text
    assert meaning("-", text=plain) == expected
    assert meaning("--dir=a b", "--port 7000", "--save", "--bind", "127.0.0.1 ::1", "--requirepass",
                   "--sesame") == expected
    Path("my.conf").write_text("port 1\nmaxmemory-policy allkeys-lru\nmaxmemory 0\n")
    expected["max_memory_policy"] = "noeviction"
    assert meaning("my.conf", *flags, "--maxmemory-policy", "NOEVICTION", "--save", "60", "1") == expected
    assert meaning("--maxmemory-policy", "noeviction", *flags, "my.conf") == expected
    assert "--syslog-enabled is ignored" in run("--check", "--syslog-enabled", "yes").stderr


def a_config_may_come_from_a_pipe() -> None:
    Path("my.conf").write_text("port 7000\nrequirepass other\n")
    expected = meaning("--port", "7000", "--requirepass", "sesame")
    assert meaning("/dev/stdin", text="port 7000\nrequirepass sesame") == expected
    assert meaning("--port", "7000", "/dev/stdin", text="requirepass sesame") == expected
    assert meaning("my.conf", "--save", '""', "-", text="port 1\nport 7000") == expected
    assert "requirepass" not in meaning("my.conf", "-", text='requirepass ""')
    assert meaning("my.conf", "-", "--port", "7000", "--save", "''", text="port 1") == expected
    shell = subprocess.run(["bash", "-c", '"$0" --print-config <(echo port 7000)', MAILRAFTD], capture_output=True)
    assert b"127.0.0.1:7000" in shell.stdout, shell
    refused(2, "the pipe /dev/stdin is empty", "/dev/stdin")
    assert "warning: no config was received from /dev/stdin" in run("--check", "--include", "/dev/stdin").stderr
    refused(2, 'unexpected argument "more"', "my.conf", "-", "more")
    refused(2, 'unexpected argument "-"', "my.json", "-")


def includes_are_read_in_their_order_with_a_small_stack() -> None:
    def with_small_stack(*arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["prlimit", f"--stack={128 << 10}", MAILRAFTD, "--print-config", *arguments],
                              capture_output=True, text=True, timeout=WAIT_S)

    for number in range(199):
        Path(f"{number}.conf").write_text(f"port 1\ninclude {number + 1}.conf\nmaxclients {number + 1}")
    Path("199.conf").write_text("port 7000")
    config = json.loads(with_small_stack("0.conf").stdout)
    assert config["max_clients"] == 1 and config["cluster"]["members"][0]["client"] == "127.0.0.1:7000"
    for last in "include 0.conf", "include *.conf":
        Path("199.conf").write_text(last)
        result = with_small_stack("--include", "0.conf")
        assert result.returncode == 2 and "do they include each other?" in result.stderr, result

    Path("a[1]").mkdir()
    Path("a[1]/password.conf").write_text("requirepass sesame")
    assert "requirepass" in meaning("--dir", "a[1]", "--include", "*.conf")


def a_value_that_has_another_effect_gets_a_warning() -> None:
    subprocess.run([SOURCE / "test/cluster/certificates", ".", "1"], check=True)
    usual = "requirepass sesame\ntls-port 7000\ntls-cert-file node1.crt\ntls-key-file node1.key\ntls-auth-clients no\n"
    for line in ("maxmemory 0", "maxmemory 00GB", "databases 16", "bind 127.0.0.1 -::1", "syslog-enabled NO",
                 "tls-protocols TLSv1.2 TLSv1.3", "client-output-buffer-limit pubsub 32MB 8mb 60"):
        result = run("--check", "-", text=usual + line)
        assert result.returncode == 0 and "warning" not in result.stderr, result
    for line in ("maxmemory 0.5gb", "maxmemory 0x1000000", "databases 1", "enable-debug-command local",
                 "bind 127.0.0.1 -192.0.2.99", "tls-protocols TLSv1.1 TLSv1.2", "tls-auth-clients optional",
                 "client-output-buffer-limit pubsub 0 0 0\nclient-output-buffer-limit normal 0 0 0",
                 "client-output-buffer-limit normal 0 0 0 --maxmemory 1gb"):
        result = run("--print-config", "-", text=usual + line)
        assert result.returncode == 0 and f"warning: standard input:6: {line.split()[0]}" in result.stderr, result


def unusual_limits_mean_what_they_do_in_redis() -> None:
    for limit in 10, 8000, 0, 999999:
        assert meaning("--lua-time-limit", str(limit)) == meaning() | {"lua_time_limit_ms": limit}
    assert meaning("--acllog-max-len", "1k", "--tracking-table-max-keys", "-1") == meaning()


def a_command_with_the_empty_name_is_unknown_everywhere() -> None:
    Path("dump.rdb").write_bytes(b"REDIS0010\0\3key\4kept\xff" + bytes(8))
    node = start()
    library = "#!lua name=mine\nredis.register_function('flush', function() return redis.call('FLUSHALL') end)"
    assert client().function_load(library) and client().execute_command("ACL SETUSER bob on nopass -flushall +get ~*")
    count = client().command_count()
    stop(node)

    Path("my.conf").write_text('rename-command FLUSHALL ""\nrename-command config \'\'\nrename-command SWAPDB ""\n')
    flags = ["my.conf", "--rename-command", "Keys", "", "--rename-command", "SET", '""', '--rename-command SHUTDOWN ""']
    node = start(*flags)
    user = client(single_connection_client=True)
    for command in "FLUSHALL", "config GET save", "KEYS *", "SET key 1", "shutdown":
        assert error_of(user, *command.split()).startswith("unknown command")
    assert "Unknown Redis command" in error_of(user, "EVAL", "return redis.call('flushall')", "0")
    assert "Unknown Redis command" in error_of(user, "FCALL", "flush", "0")
    assert user.execute_command("MULTI") and error_of(user, "FLUSHALL") and "discarded" in error_of(user, "EXEC")
    assert user.command_count() == len(user.command()) == count - 5 and "config|get" not in user.command_list()
    assert client(username="bob", password="any").get("key") == "kept"
    assert user.execute_command("ACL SETUSER bob -keys")
    stop(node)

    shutil.rmtree("mailraft-data")
    node = start(*flags, "--rename-command", "SELECT", "")  # the takeover needs such commands
    assert client().get("key") == "kept"
    stop(node)


def what_cannot_be_honoured_is_refused_by_name() -> None:
    for line, words in (
        ("maxmemory-policy lru", 'maxmemory-policy "lru": expected noeviction, allkeys-lru, '),
        ("user bob on >open sesame", "user: Syntax error"),
        ("rename-command CONFIG sesame", "rename-command: is not supported"),
        ("rename-command FLUSHAL ''", "rename-command: disabled_commands: there is no command"),
        ("rename-command FLUSHALL", "rename-command: is not supported"),
        ("replicaof old 6379", 'replicaof "old 6379": is not supported'),
        ("cluster-enabled YES", "cluster-enabled"), ("loadmodule json.so", "loadmodule"), ("databases 17", "databases"),
        ("tls-key-file-pass sesame", "tls-key-file-pass: is not supported"), ("colour red", "unknown directive colour"),
        ("sesame", "unknown directive"), ("requirepass=sesame x", "unknown directive requirepass;"),
        ("requirepass open sesame", "requirepass: needs one value"), ('requirepass "sesame', "a quote is not closed"),
        ('requirepass "a\\x00sesame"', "requirepass: the value contains a null"), ("port 65536", 'port "65536"'),
        ("port six", 'port "six": expected a whole number'),
        ("daemonize maybe", 'daemonize "maybe": expected yes or no'),
        ("maxmemory 1x", "maxmemory: "), ("maxclients 0", "maxclients: "), ("loglevel loud", "loglevel"),
        ("notify-keyspace-events Q", "notify-keyspace-events: "), ("dir missing", 'dir "missing": No such file'),
        ("include missing.conf", 'include "missing.conf"'), ("tls-port 7000", 'tls-port "7000": needs tls-cert-file'),
        ("preload-file rdb:/a.rdb", 'preload-file "rdb:/a.rdb": is not supported'), ("tls-groups X25519", "tls-groups"),
        ("tls-expected-peer-name a b", "tls-expected-peer-name"), ("tls-alt-cert-file a.crt", "tls-alt-cert-file"),
        ("tls-alt-key-file a.key", "tls-alt-key-file"), ("tls-alt-key-file-pass sesame", "tls-alt-key-file-pass: is"),
        ("include my.conf", 'include "my.conf": more than 200 files')):
        Path("my.conf").write_text("# first line\n" + line)
        refused(2, "my.conf:2: " + words, "my.conf")
    Path("my.conf").write_text("port 7000", encoding="utf-16")
    refused(2, "must be UTF-8", "my.conf")
    refused(2, "--requirepass: needs one value", "--requirepass", "open", "sesame")
    refused(2, "--requirepass: needs one value", "--requirepass", "--port", "7000")
    refused(2, "unknown option --requirepas;", "--requirepas=sesame")
    refused(2, "no client port or socket", "--port", "0")
    refused(2, "--sentinel: is not supported", "--sentinel")
    refused(2, "input:1: sentinel: is not supported", "-", "--sentinel", text="sentinel monitor main 127.0.0.1 6380 2")
    refused(2, "/users: No such file", "--aclfile", "users")
    refused(2, "--save: expected only numbers", "--save 60 1 --requirepass sesame")
    refused(2, "--save: expected only numbers", "--save", "", "settings")


def an_error_names_an_invisible_character_in_its_line() -> None:
    for line, words in (("requirepass\u00a0sesame".encode(), "U+00A0 in column 12): unknown directive"),
                        ("  \u200bport 7000".encode(), "U+200B in column 3): unknown directive"),
                        ("loglevel notice\u2060".encode(), "U+2060 in column 16): loglevel"),
                        ("dir é\u00a0".encode("latin-1"), "U+00A0 in column 6): dir")):
        Path("my.conf").write_bytes(line)
        refused(2, "my.conf:1 (invisible character " + words, "my.conf")
    refused(2, "input:1: dir", "-", text="dir\t€uro")


def the_directives_of_newer_servers_are_accepted() -> None:
    lines = """backupdirname "backupdir"|backup-sealed-ttl 0|hash-min-template-entries 0|hash-max-template-entries 0
        hash-rdb-load-min-template-entries 0|hash-rdb-load-max-template-entries 0|off-cpu-tracking yes
        hash-rdb-load-template-disassembly-threshold 0|repl-compression no|repl-throttling-enabled no|stream-stats no
        cluster-bus-port-protected-mode yes|bitmap-default-roaring no|config-rewrite-source-aware no|preload-file ""
        io-threads-client-types all|repl-compression-max-latency 100|tls-groups ""|tls-expected-peer-name ""
        forkless-infrastructure-enabled yes|forkless-policy require-fork|priority-subnets 10.0.0.0/8 ::1/128
        priority-preemptive-poll-interval-us 2000|hotkeys-sampling-percentage 1|hotkeys-top-k 0|maxmemory-scripts 0
        hotkeys-window-seconds 1|maxclients-reserved 0|cluster-replica-priority 0|tls-alt-cert-file ""
        tls-alt-key-file ""|tls-alt-key-file-pass ''"""
    result = run("--print-config", "-", text=lines.replace("|", "\n"))
    assert result.returncode == 0 and not result.stderr, result
    assert "maxclients-reserved is ignored" in run("--print-config", "--maxclients-reserved", "8").stderr


def a_missing_or_broken_json_config_starts_no_lone_node() -> None:
    for flags in ["--id", "1"], ["--rejoin-empty"], ["--restore", "x"], ["--force-new-cluster"], ["--reach", "2=x:1"]:
        refused(2, "missing config file", *flags, "--port", "7000")
    Path("my.conf").write_text("port 7000")
    refused(2, "my.conf: line 1", "--id", "1", "my.conf")
    for name, text in ("mailraft.json", "port 7000"), ("config", ""), ("config", '{"id": 1,'):
        Path(name).write_text(text)
        refused(2, name + ": ", name)
    refused(2, "--port is only for a standalone node", "mailraft.json", "--port", "7000")

    config = {"id": 1, "data_dir": "d", "requirepass": "sesame",
              "cluster": {"name": "c", "secret": "sesame" * 3, "members": [{"id": 1, "peer": "127.0.0.1:1"}]}}
    Path("json.conf").write_text(json.dumps(config))
    assert meaning("json.conf")["cluster"]["secret"] == {"env": "MAILRAFT_SECRET"}
    del config["requirepass"]
    Path("json.conf").write_text(json.dumps(config))
    assert "requirepass" not in meaning("json.conf", MAILRAFT_PASSWORD="sesame")
    Path("json.conf").rename("-")
    assert meaning("-")["cluster"]["name"] == "c"
    refused(2, "Couldn't open missing", "--backup", "x", "--node", "127.0.0.1:1", "--p", "missing")


# test as WITH_NEWER_SERVERS
def the_stock_files_and_the_defaults_of_three_servers_start_it() -> None:
    here = ["--dir", str(Path.cwd()), "--pidfile", "pid", "--logfile", "log"]
    for conf in SOURCE / ".build/tools/debian-redis.conf", CLIENTS / "redis/etc/redis.conf":
        result = run(str(conf), *here, "--daemonize", "yes")
        assert result.returncode == 0 and "warning" not in result.stderr, result
        assert client().incr("starts") and client(host="::1").ping() and not listens(OTHER_HOST)
        stop_by_pidfile("pid")
    for program in REDIS_7, CLIENTS / "redis/bin/redis-server", CLIENTS / "valkey/bin/valkey-server":
        server = start_redis("--protected-mode", "no", program=str(program))
        defaults = client().config_get("*")
        end(server)
        assert len(defaults) > 180
        meaning("-", text="".join(f"{name} {json.dumps(value)}\n" for name, value in defaults.items()))


# test as WITH_NEWER_SERVERS
def a_file_that_redis_has_rewritten_starts_it_with_its_users() -> None:
    for program in REDIS_7, CLIENTS / "redis/bin/redis-server", CLIENTS / "valkey/bin/valkey-server":
        Path("my.conf").write_text("save 60 1\n")
        server = start_redis("my.conf", program=str(program))
        admin = client(single_connection_client=True)
        assert admin.config_rewrite() and "requirepass" not in meaning("my.conf")
        assert admin.config_set("requirepass", "sesame") and admin.config_rewrite()
        assert "\nuser default on" in Path("my.conf").read_text() and "requirepass" in meaning("my.conf")
        assert admin.execute_command("ACL", "SETUSER", "alice", "on", ">hers", "~a*", "+get")
        assert admin.execute_command("ACL", "SETUSER", "default", "-keys") and admin.config_rewrite()
        end(server)
        for flags in (), ("--requirepass", ""):
            node = start("my.conf", *flags)
            alice = client(username="alice", password="hers")
            assert alice.get("a") is None and "permission" in error_of(alice, "GET", "b")
            assert fails(client().ping) and "permission" in error_of(client(password="sesame"), "KEYS", "*")
            stop(node)
            shutil.rmtree("mailraft-data")
            Path("mailraft-data.owner").unlink()
        Path("dump.rdb").unlink(missing_ok=True)


# ---- Who may connect ----

# test: NEEDS("namespaces")
def other_machines_need_a_password_or_the_users_word() -> None:
    refused(2, "0.0.0.0 is reachable from other machines", "--bind", "*")
    refused(2, OTHER_HOST + " is reachable from other machines", "--bind", "127.0.0.1", "-" + OTHER_HOST)
    refused(2, "MAILRAFT_PASSWORD is empty", MAILRAFT_PASSWORD="")
    refused(2, "set only one of", "--requirepass", "sesame", MAILRAFT_PASSWORD="sesame")
    Path("password").write_text("sesame\n")
    for variables in {"MAILRAFT_PASSWORD": "sesame"}, {"MAILRAFT_PASSWORD_FILE": "password"}:
        node = start(**variables)
        assert client(host=OTHER_HOST, password="sesame").ping() and fails(client(host=OTHER_HOST).ping)
        assert listens("::1")
        stop(node)
    node = start("--protected-mode", "no", "--bind", "::*")
    assert client(host="::1").ping() and not listens("127.0.0.1")
    stop(node)


# test: NEEDS("namespaces")
def a_variable_opens_the_node_or_lets_it_say_why_not() -> None:
    def answer_to(host: str) -> bytes:
        with socket.create_connection((host, 6379), WAIT_S) as connection:
            connection.sendall(b"INCR count\r\n")
            return connection.makefile("rb").readline()

    refused(2, 'MAILRAFT_PROTECTED_MODE "off": expected yes, no or deny', MAILRAFT_PROTECTED_MODE="off")
    assert meaning(MAILRAFT_PROTECTED_MODE="yes") == meaning(MAILRAFT_PROTECTED_MODE="") == meaning()
    assert meaning(ALLOW_EMPTY_PASSWORD="yes") == meaning()
    for flags in [], ["--bind", "0.0.0.0", "--maxclients", "1"]:
        node = start(*flags, "--unixsocket", "socket", MAILRAFT_PROTECTED_MODE="deny")
        only = client(unix_socket_path="socket") if flags else client()
        assert only.ping() and re.match(rb"-DENIED .*MAILRAFT_PROTECTED_MODE=no\r\n$", answer_to(OTHER_HOST))
        assert only.dbsize() == 0
        stop(node)
    for flags, mode, answer in ((["--protected-mode", "yes"], "NO", b":1"), (["--protected-mode", "no"], "deny", b":2"),
                                (["--requirepass", "sesame"], "no", b"-NOAUTH"),
                                (["--requirepass", "sesame"], "deny", b"-NOAUTH")):
        node = start(*flags, MAILRAFT_PROTECTED_MODE=mode)
        assert answer_to(OTHER_HOST).startswith(answer)
        stop(node)
    node = start("--bind", "127.0.0.1", MAILRAFT_PROTECTED_MODE="no")
    assert not listens(OTHER_HOST)
    stop(node)


# test: NEEDS("namespaces")
def each_port_and_socket_takes_only_its_own_clients() -> None:
    subprocess.run([SOURCE / "test/cluster/certificates", ".", "1"], check=True)
    tls = ["--tls-port", "6380", "--tls-cert-file", "node1.crt", "--tls-key-file", "node1.key"]
    trusting = {"ssl": True, "ssl_ca_certs": "ca.crt"}
    known = trusting | {"ssl_certfile": "client.crt", "ssl_keyfile": "client.key"}
    refused(2, "reachable from other machines", *tls, "--tls-ca-cert-file", "ca.crt", "--bind", "*")

    node = start(*tls, "--tls-ca-cert-file", "ca.crt", "--bind", "127.0.0.1", "::1")
    assert client(6380, **known).set("key", "kept") and client().get("key") == client(host="::1").get("key") == "kept"
    assert fails(client(6380).ping) and fails(client(6380, "::1").ping) and fails(client(6380, **trusting).ping)
    stop(node)

    node = start(*tls, "--port", "0", "--tls-auth-clients", "no")
    assert client(6380, **trusting).get("key") == "kept" and not listens("127.0.0.1")
    stop(node)

    node = start("--port", "0", "--unixsocket", "socket", "--unixsocketperm", "700")
    assert client(unix_socket_path="socket").get("key") == "kept" and not listens("127.0.0.1")
    assert Path("socket").stat().st_mode & 0o777 == 0o700
    stop(node)


if __name__ == "__main__":
    main(globals())
