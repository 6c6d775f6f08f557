"""replies.py TEST - compares what nodes report with what Redis 8.8 reports. It is run as lone.py is."""
import json
import os
import random
import re
import subprocess
from fnmatch import fnmatch
from pathlib import Path

from lib.daemon import CLIENTS, SOURCE, client, main, start, start_redis
from lib.nodes import configure, follower, leader, member, run_nodes
from lib.talker import Talker
from processes import WAIT_S, spawn, wait_for

REDIS = str(CLIENTS / "redis/bin/redis-server")
LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
SLOW = "local began = os.clock() while os.clock() < began + 0.02 do end"


# ---- Fields ----

PREPARATION = ["SET a ohmytext", "SET b mynewtext EX 1000", "XADD s 1-1 f v", "XGROUP CREATE s g 0",
               "XREADGROUP GROUP g u STREAMS s >", "ACL SETUSER u on (~a +get)", "AUTH nobody nothing",
               "CLIENT TRACKING ON", "CONFIG SET slowlog-log-slower-than 0 latency-monitor-threshold 1", "PING"]

# Every command that answers with a record, by the kind of server that has it.
REPORTS = {
    "standalone": ["ACL GETUSER u", "ACL LOG", "CLIENT INFO", "CLIENT LIST", "CLIENT TRACKINGINFO", "COMMAND DOCS set",
                   "COMMAND INFO set", "FUNCTION LIST WITHCODE", "FUNCTION STATS", "HELLO 3", "INFO everything",
                   "LATENCY HISTOGRAM ping", "LATENCY LATEST", "LCS a b IDX", "MEMORY STATS", "ROLE",
                   "SLOWLOG GET 1", "XAUTOCLAIM s g u 0 -", "XPENDING s g", "XPENDING s g - + 1",
                   "XINFO CONSUMERS s g", "XINFO GROUPS s",
                   "XINFO STREAM s", "XINFO STREAM s FULL"],
    "replica": ["INFO replication", "ROLE"],
    "cluster": ["CLUSTER INFO", "CLUSTER SHARDS", "CLUSTER SLOTS"],
    "sentinel": ["INFO sentinel", "SENTINEL MASTER cache", "SENTINEL MASTERS", "SENTINEL REPLICAS cache",
                 "SENTINEL SENTINELS cache"],
}

# The fields that mailraft lacks: a reason, the beginning of commands, and patterns for their fields.
EXCEPTIONS = [
    ("They are newer than Redis 7.4, whose version mailraft reports.",
     ("CLIENT", "CLUSTER INFO", "INFO", "MEMORY", "XINFO", "SLOWLOG"),
     "*avg?pipeline?len* *io?thread omem-* read-events *slot_migration* "
     "acl_access_denied_tls_cert active_clients *slowlog_* db0_distrib_* expired_*_active io_thread_0* *_prefetch_* "
     "*normal?shared *normal?unshared used_memory_peak_time master_*_sync_attempts master_link_up_since_seconds "
     "total_disconnect_time_sec total_client_processing_events rdb_saves_consecutive_failures sentinel_total_tilt "
     "idmp-* iids-* pids-* */nacked-count"),
    ("A snapshot needs no fork, so no child copies pages or reports its progress.",
     "INFO", "*_cow_* current_fork_perc current_save_keys_*"),
    ("Raft replicates from its log. It has no backlog, and no buffer for each replica.",
     ("INFO", "MEMORY"), "*replication?b* *replica?full* *clients?slaves *cluster?links"),
    ("The log is no append-only file: a write is synced before its answer, so nothing is buffered.",
     ("INFO", "MEMORY"), "*aof?buffer* aof_pending_bio_fsync aof_rewrites_consecutive_failures"),
    ("There is no timer that samples keys, and no single thread whose loop does all the work.",
     "INFO", "*hz lru_clock expire_cycle_* expired_stale_perc expired_time_cap_* *eventloop_* used_cpu_*_main_thread"),
    ("Keys and buffers are kept in other ways, and memory is freed in pieces that are no keys.",
     ("INFO", "MEMORY"), "*hashtable* db.0 db.dict.* lazyfree* reply_buffer_* *_active_defrag_time"),
    ("Scripts and functions share one Lua, which is used_memory_vm_total. Their code is among the data.",
     ("INFO", "MEMORY"),
     "used_memory_vm_eval used_memory_vm_functions used_memory_functions functions.caches script.VMs"),
    ("They describe how Redis is built and started. A node logs its own start.",
     "INFO",
     "redis_build_id gcc_version atomicvar_api monotonic_clock process_supervised executable listener0*"),
    ("There are no modules.",
     ("HELLO", "INFO"), "module module/* modules/*"),
    ("A node does not count these, and a zero would be wrong.",
     "INFO",
     "total_watched_keys total_blocking_keys* evicted_clients evicted_scripts *_eviction_exceeded_time "
     "*_repl_*put_bytes *put_repl_kbps rdb_last_load_keys_* dump_payload_sanitizations unexpected_error_replies"),
    ("The history and the notes of a command are Redis's own documentation.",
     "COMMAND", "*/arguments/since */history notes"),
    ("The arguments come from a line of syntax. COMMAND INFO says where the keys are.",
     "COMMAND DOCS", "*/key_spec_index"),
]

# The fields of mailraft's own, and that of a second replica. Any other name would be a typing mistake.
OWN_FIELDS = ("mailraft_version raft_* mem_evictable mem_to_evict cluster_evicted_keys returned_elements slave1* "
              "acl_access_denied_db")  # the last one is Valkey's


class Reader(Talker):
    """Keeps the maps of RESP3 apart from its arrays."""

    def read(self):
        kind, value = super().read()
        return kind, dict(zip(value[::2], value[1::2])) if kind == "%" else value

    def answer(self, *words):
        self.send(words)
        while (reply := self.read())[0] == ">":
            pass
        assert reply[0] != "-" or words[0] == "AUTH", (words, reply)
        return reply[1]


def fields_in_text(text):
    """Returns the names in lines such as `a:1`, `a:b=1,c=2` and `b=1 c=2`."""
    fields = set()
    for line in text.removeprefix("txt:").splitlines():
        name, rest = re.match(r"(?:([^ =:#]+):)?(.*)", line).groups("")
        name = re.sub(r"^(cmdstat|errorstat|latency_percentiles_usec)_.*", r"\1", name)
        fields |= {name} | {f"{name}/{part}".lstrip("/") for part in re.findall(r"(?:^|[ ,])([\w.-]+)=", rest)}
    return fields - {""}


def fields_in(value):
    """Returns the paths of the names in all maps within a reply."""
    if isinstance(value, list):
        return {field for each in value for field in fields_in(each)}
    if not isinstance(value, dict):
        return set()
    named = {name.decode(): inner for name, inner in value.items() if isinstance(name, bytes)}  # no bucket's number
    return set(named) | {f"{name}/{field}" for name, inner in named.items() for field in fields_in(inner)}


def fields_of(answer):
    """Returns the fields of a whole reply. In a record without names, they are the positions."""
    if isinstance(answer, bytes):
        return fields_in_text(answer.decode())
    record = answer[0] if isinstance(answer, list) and isinstance(answer[0], list | dict) else answer
    return fields_in(answer) | {f"#{i}" for i in range(len(record)) if isinstance(record, list)}


def fields_at(port, kind):
    server = Reader(port)
    if kind == "standalone":
        server.answer("FUNCTION", "LOAD", LIBRARY)
        for line in PREPARATION:
            server.answer(*re.findall(r"\(.*\)|\S+", line))
        server.answer("EVAL", SLOW, "0")
    return {(line, field) for line in REPORTS[kind] for field in fields_of(server.answer(*line.split()))}


def start_servers_of_redis():
    """Starts a Redis of each kind, and returns their ports."""
    def start(port, *words):
        Path(str(port)).mkdir()
        spawn(REDIS, *words, "--port", str(port), "--dir", str(port), log=f"{port}/log")
        wait_for("Redis", client(port).ping)

    start(6379, "--appendonly", "yes", "--repl-diskless-sync-delay", "0")
    start(6380, "--replicaof", "127.0.0.1", "6379")
    start(6381, "--cluster-enabled", "yes")
    client(6381).execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_for("the replica", lambda: client(6380).info()["master_link_status"] == "up")
    for port in 6382, 6383:
        Path(f"{port}.conf").write_text("sentinel monitor cache 127.0.0.1 6379 2\n")
        start(port, str(Path.cwd() / f"{port}.conf"), "--sentinel")
    wait_for("the other sentinel and the replica",
             lambda: client(6382).sentinel_sentinels("cache") and client(6382).sentinel_slaves("cache"))
    return {"standalone": 6379, "replica": 6380, "cluster": 6381, "sentinel": 6382}


def every_field_of_redis_is_there_or_has_a_reason():
    theirs = {each for kind, port in start_servers_of_redis().items() for each in fields_at(port, kind)}
    configure(3, present_as="cluster")
    for path in Path.cwd().glob("?.json"):
        config = json.loads(path.read_text())
        for each in config["cluster"]["members"]:
            each["sentinel"] = f"127.0.0.1:{7300 + each['id']}"
        path.write_text(json.dumps(config))
    run_nodes(1, 2, 3)
    wait_for("the replicas", lambda: member(leader()).info("replication")["connected_slaves"] == 2)
    ports = {"standalone": 7000 + leader(), "replica": 7000 + follower(), "cluster": 7001, "sentinel": 7301}
    ours = {each for kind, port in ports.items() for each in fields_at(port, kind)}
    invented = {(line, field) for line, field in ours - theirs if line.startswith(("INFO", "MEMORY", "XINFO"))
                and not any(fnmatch(field, pattern) for pattern in OWN_FIELDS.split())}
    assert not invented, sorted(invented)
    missing = theirs - ours
    if member(1).info()["mem_allocator"] == "libc":  # a sanitizer's
        missing = {(line, field) for line, field in missing if not re.match("allocator|rss.overhead", field)}
    unexplained = set(missing)
    for reason, commands, patterns in EXCEPTIONS:
        for pattern in patterns.split():
            meant = {(line, field) for line, field in theirs if line.startswith(commands) and fnmatch(field, pattern)}
            assert meant and meant <= missing, f"{commands} {pattern} is no exception: {reason}"
            unexplained -= meant
    assert not unexplained, sorted(unexplained)


# ---- Values ----

def start_all():
    """Starts a Redis and three nodes. Returns the ports of a follower and of the leader."""
    start_redis("--save", "", program=REDIS)
    configure(3)
    run_nodes(1, 2, 3)
    wait_for("the newest level", lambda: all("number_of_functions" in member(id).info() for id in (1, 2, 3)))
    return 7000 + follower(), 7000 + leader()


CALLS = [["EVAL", "for i = 1, 3 do redis.call('INCR', 'n') end return redis.call('get', KEYS[1])", "1", "n"],
         ["EVAL", "redis.call('select', 2) redis.call('set', 'a b', '\\0\\n') return redis.call('ping')", "0"],
         ["EVAL", "redis.pcall('lpush', 'n', 1) redis.pcall('get') redis.pcall('nosuch') error('own')", "0"],
         ["EVAL", "return redis.call('lpush', 'n', 1)", "0"],
         ["EVAL", "return {redis.pcall('xgroup', 'destroy', 'n', 'g'), {redis.error_reply('OWN x')}, '\\n-NO x'}", "0"],
         ["EVAL", "return {redis.pcall('select', 99), redis.pcall('lpush', 'n', 1)}", "0"],
         ["EVAL_RO", "return redis.pcall('del', 'n')", "0"],
         ["FCALL", "count", "0"],
         ["MULTI"], ["LPUSH", "n", "x"], ["SELECT", "99"], ["EVAL", "return redis.call('llen', 'n')", "0"],
         ["INCR", "n"], ["EXEC"],
         ["WATCH", "n"], ["DECR", "n"], ["MULTI"], ["APPEND", "n", "1"], ["EXEC"]]


def observe(port):
    """Gives CALLS to a server. Returns its statistics, and the lines of scripts at a monitor."""
    server, monitor = Reader(port), Reader(port)
    server.ask(["FLUSHALL"], ["FUNCTION", "LOAD", "REPLACE", LIBRARY.replace("'f'", "'count'").replace(
        "return 1", "return redis.call('incr', 'n')")])
    monitor.answer("MONITOR")
    server.answer("CONFIG", "RESETSTAT")
    for words in CALLS:
        server.ask(words)
    text = server.answer("INFO", "commandstats", "errorstats", "stats").decode()
    server.answer("ECHO", "end")
    lines = []
    while '"end"' not in (line := monitor.read()[1]):
        lines += re.findall(r"\[\d+ lua].*", line)
    text = re.sub(r"(cmdstat_eval:.*),failed_calls=\d+", r"\1", text)  # in Redis, an error within the answer counts
    counts = re.findall(r"(?:cmdstat|errorstat|total_error)_.*(?=\r)", re.sub(r",(usec|slowlog)\w*=[\d.]+", "", text))
    return sorted(counts), lines


def the_commands_of_scripts_and_transactions_are_counted_and_shown_as_in_redis():
    for port in start_all():
        (their_counts, their_lines), (counts, lines) = observe(6379), observe(port)
        assert counts == their_counts, sorted(set(counts) ^ set(their_counts))
        assert lines == their_lines and len(lines) > 10, (lines, their_lines)


def info_counts_fields_functions_and_sizes():
    ports = start_all()
    for server in client(6379), client(ports[0]):
        server.function_load(LIBRARY + " redis.register_function('g', function() end)")
        for key in "partly", "wholly", "later", "never":
            server.hset(key, mapping=dict.fromkeys("abc", 1))
        for line in "partly 1 FIELDS 2 a b", "wholly 1 FIELDS 3 a b c", "later 999999 FIELDS 1 a":
            server.execute_command("HPEXPIRE", *line.split())
    for port in 6379, *ports:
        wait_for("the expiry", lambda port=port: client(port).info()["expired_subkeys"] >= 5)
        info = client(port).info()
        assert (info["expired_subkeys"], info["db0"]["keys"], info["db0"]["subexpiry"]) == (5, 3, 1), info
        assert (info["number_of_libraries"], info["number_of_functions"]) == (1, 2), info
    theirs = client(6379).info()
    assert all(info[field] == theirs[field] for field in ("os", "total_system_memory")), info
    assert abs(info["mem_fragmentation_ratio"] - info["used_memory_rss"] / info["used_memory"]) < 0.01, info
    assert abs(float(info["used_memory_peak_perc"][:-1]) - 100 * info["used_memory"] / info["used_memory_peak"]) < 0.01
    server = client(ports[1])
    server.set("large", "x" * 500000)
    later = server.info()
    assert 500000 < later["aof_current_size"] - info["aof_current_size"] < 510000, later
    assert 0 < later["instantaneous_input_kbps"] < 500, later
    server.config_resetstat()
    assert server.info()["expired_subkeys"] == 0


def a_worker_that_polls_in_vain_aborts_no_transaction_and_empties_no_cache():
    polls = "XREADGROUP GROUP g u STREAMS s >", "XREADGROUP GROUP g u BLOCK 1 STREAMS s >", "XAUTOCLAIM s g u 9999 -"
    for port in 6379, *start_all():
        worker, watcher = Reader(port), Reader(port)
        worker.ask(["DEL", "s"], "XGROUP CREATE s g $ MKSTREAM".split(), "XGROUP CREATECONSUMER s g u".split())
        watcher.answer("CLIENT", "TRACKING", "ON")
        for change in [], ["EXPIRE", "s", "9999"], []:
            watcher.ask(["WATCH", "s"], ["XLEN", "s"])
            for words in [polls[0].split(), change, *map(str.split, polls)]:
                worker.ask(words or ["PING"])
            heard = watcher.ask(["DBSIZE"], ["MULTI"], ["ECHO", "ran"])
            has_run = watcher.answer("EXEC") == [b"ran"]
            assert (heard == ["."] * 3, has_run) == (not change, not change), (port, change, heard)


def consumers_of(server):
    """Returns each consumer with its pending entries, and whether it was ever active."""
    return [(each["name"], each["pending"], each["inactive"] >= 0) for each in server.xinfo_consumers("s", "g")]


def consumers_are_made_and_become_active_as_in_redis():
    lines = ["XADD s 1-* f v", "XREADGROUP GROUP g {} COUNT 1 STREAMS s >", "XREADGROUP GROUP g {} NOACK STREAMS s >",
             "XREADGROUP GROUP g {} BLOCK 1 STREAMS s >", "XREADGROUP GROUP g {} STREAMS s 0", "XCLAIM s g {} 0 1-3",
             "XAUTOCLAIM s g {} 0 - COUNT 1", "XAUTOCLAIM s g {} 9999999 -", "XGROUP CREATECONSUMER s g {}",
             "XGROUP DELCONSUMER s g {}", "XGROUP DELCONSUMER s g {}"]
    chance, port = random.Random(1), start_all()[0]
    real, ours = client(6379), client(port)
    for server in real, ours:
        server.xgroup_create("s", "g", mkstream=True)
    for _ in range(300):
        words = chance.choice(lines).format(chance.choice("uvwxyz")).split()
        assert ours.execute_command(*words) == real.execute_command(*words), words
        assert consumers_of(ours) == consumers_of(real), words
        assert ours.xinfo_groups("s") == real.xinfo_groups("s"), words
    real.xgroup_createconsumer("s", "g", "idler")
    ours.restore("s", 0, real.dump("s"), replace=True)
    real_group, our_group = (Reader(each).answer("XINFO", "STREAM", "s", "FULL")[b"groups"][0] for each in (6379, port))
    assert our_group[b"consumers"] == real_group[b"consumers"]


# ---- Commands of Redis 8 ----

DRAWN = ["XADD x J f v"] * 4 + ["XREADGROUP GROUP G u COUNT N STREAMS x >"] * 4 + [
    "XADD x R MAXLEN N J f v", "XTRIM x MAXLEN N R", "XTRIM x R MINID I", "XACK x G I I I", "XDEL x I",
    "XDELEX K R IDS 2 I I", "XACKDEL K G R IDS 3 I I I", "XACKDEL x G IDS N I I R R", "XGROUP CREATE x G 0",
    "INCREX n O", "INCREX n O O", "INCREX n O O O O", "INCREX K", "SET n V", "DEL n"]
NUMBERS = ["0", "1", "-3", "7", "7", "0.1", "x", "inf", "1e4932", "-1e4932", str(2 ** 63 - 1), str(-2 ** 63)]
OPTIONS = ["BYINT V", "BYFLOAT V", "LBOUND V", "UBOUND V", "SATURATE"] * 2 + [
    "EXAT 9999999999", "PXAT 8888888888000", "EXAT 1", "PX 0", "PERSIST", "ENX", "UBOUND"]


def draw_newer_commands(chance, count):
    def expand(line):
        return [part for word in line.split()
                for part in (expand(chance.choice(choices[word])) if word in choices else [word])]

    last = 0
    for step in range(count):
        line = chance.choice(DRAWN) if step % 300 > 0 else "DEL x"
        last += "J" in line.split()
        choices = {"J": [str(last)], "I": [str(abs(last - back)) for back in range(-1, 8)], "G": "abc", "N": "12258",
                   "R": ["", "KEEPREF", "delref", "ACKED", "ACKED"], "K": "xxxxn", "O": OPTIONS, "V": NUMBERS}
        yield expand(line)


def state_of_stream(kind, report):
    """Leaves out the times, and what only Redis has."""
    if kind == "-":
        return report
    stream = dict(zip(report[::2], report[1::2]))
    groups = [dict(zip(group[::2], group[1::2])) for group in stream[b"groups"]]
    return ([stream[name] for name in (b"entries", b"max-deleted-entry-id", b"recorded-first-entry-id")],
            [(group[b"entries-read"], group[b"lag"], [each[:2] for each in group[b"pending"]]) for group in groups])


def newer_commands_give_the_replies_and_the_events_of_redis():
    def outcome(talker, words):
        talker.send(words, "XINFO STREAM x FULL COUNT 0".split(), ["GET", "n"], ["EXPIRETIME", "n"],
                    ["PUBLISH", "__keyevent", "end"])
        replies, events = [], []
        while len(replies) < 5 or [b"__keyevent", b"end"] not in events:
            kind, value = talker.read()
            (events if kind == ">" else replies).append(value[2:] if kind == ">" else (kind, value))
        return replies[0], state_of_stream(*replies[1]), replies[2:4], events

    configure(1)
    run_nodes(1)
    start_redis("--save", "", program=REDIS)
    talkers = Talker(7001), Talker(6379)
    for talker in talkers:
        talker.send("CONFIG SET notify-keyspace-events EA".split(), ["PSUBSCRIBE", "__keyevent*"])
        assert [talker.read()[0] for _ in range(2)] == ["+", ">"]
    for words in draw_newer_commands(random.Random(1), 3000):
        ours, real = (outcome(talker, words) for talker in talkers)
        assert ours == real, (words, ours, real)


def draw_result_commands(chance):
    number = chance.choice([chance.randint(-999999, 999999) / 10 ** chance.randint(0, 9), float(chance.getrandbits(64)),
                            float(f"{chance.randint(1, 999)}e{chance.randint(-12, 17)}")])
    members = [str(chance.randint(-9999, 9999)) for _ in range(chance.choice([3, 200, 500]))]
    text = "x" * chance.choice([1, 64, 65, 9000])
    return [["DEL", "k", "set", "z"], ["ZINCRBY", "z", repr(number), "m"], ["ZRANGE", "z", "0", "-1", "WITHSCORES"],
            ["EVAL", "redis.call('SET', 'k', ARGV[1] + 0) return {redis.call('GETDEL', 'k'), {double = ARGV[1] + 0}}",
             "0", repr(number)],
            ["EVAL", "redis.call('SET', 'k', -tonumber(0)) return redis.call('GETDEL', 'k')", "0"],
            ["EVAL", "math.randomseed(ARGV[1]) return {math.random(1000), math.random(-5, 5), tostring(math.random())}",
             "0", members[0]],
            ["SADD", "set", *members], ["SMEMBERS", "set"], ["SSCAN", "set", "0"], ["OBJECT", "ENCODING", "set"],
            chance.choice([["RPUSH", "k", text], ["SADD", "k", text], ["HSET", "k", "f", text], ["ZADD", "k", "1", text]]),
            ["OBJECT", "ENCODING", "k"], ["DEL", "k"], ["HSET", "k", "f", "v"],
            ["HPEXPIREAT", "k", str(4 * 10 ** 12 + chance.choice([0, 51, 499, 999])), "FIELDS", "1", "f"],
            ["HEXPIRETIME", "k", "FIELDS", "1", "f"], ["DEL", "k"],
            ["XADD", "k", "5", "f", "v"], ["XDEL", "k", "5"], ["XSETID", "k", str(chance.randint(4, 6))]]


def numbers_orders_and_encodings_are_those_of_redis():
    start("--port", "7001")
    start_redis("--save", "", program=REDIS)
    talkers, chance = (Talker(7001), Talker(6379)), random.Random(1)
    for _ in range(150):
        commands = draw_result_commands(chance)
        for talker in talkers:
            talker.send(*commands)
        for words in commands:
            ours, real = (talker.read() for talker in talkers)
            assert ours == real, (words[:4], ours, real)


def a_library_may_say_server():
    library = "#!lua name=v\nserver.register_function('f', function() return server.call('PING') end)"
    start()
    wait_for("the load", lambda: client().execute_command("FUNCTION", "LOAD", "REPLACE", library))
    assert client().execute_command("FCALL", "f", 0) == "PONG"


def a_live_move_passes_the_newer_commands_on():
    configure(1)
    run_nodes(1)
    start_redis("--save", "", "--repl-diskless-sync-delay", "0", program=REDIS)
    mover, urls = str(SOURCE / os.environ["MAILRAFT_MOVE"]), ["redis://127.0.0.1:6379", "redis://127.0.0.1:7001"]
    spawn(mover, "--follow", *urls, log="mover")
    wait_for("the first copy", lambda: " " in (member(1).get("mailraft-move:bookmark") or ""))
    for seed in range(30):
        Talker(6379).ask(*([f"{word}{seed}" if word in "xn" else word for word in words]
                           for words in draw_newer_commands(random.Random(seed), 150)))
    for mode in "--switch", "--compare":
        subprocess.run([mover, mode, *urls], check=True, timeout=WAIT_S)


if __name__ == "__main__":
    main(globals())
