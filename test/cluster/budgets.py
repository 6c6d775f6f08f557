"""budgets.py TEST - tests of databases with a budget (cache-databases). It is run as lone.py is."""
import contextlib
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import redis
from lib.daemon import MAILRAFT, MOVER, client, main, meaning, refused, run, start, stop
from lib.nodes import (BOOKMARK, SOURCE_URL, VALUE, await_agreement, configure, error_of, flood, follower, leader,
                       member, metric, move, policy_of, run_nodes, start_source, url)
from lib.tool import tool
from processes import WAIT_S, end, error_text, kill, nodes, spawn, wait_for

LIMIT = 8 << 20
BUDGET = 1 << 20


# ---- Tools ----

def figures(server, database=1):
    return server.info("memory")[f"cache_db{database}"]


def settled(server):
    """Waits until database 1 is within its limit. Returns its figures."""
    server.dbsize()  # unlike INFO, this waits until the node has applied its log
    wait_for("the evictions", lambda: (cache := figures(server))["used"] <= cache["limit"])
    return figures(server)


def budgets_of(server):
    return server.config_get("cache-databases")["cache-databases"]


def start_cluster(budget=BUDGET, limit=LIMIT):
    configure(3, max_memory_bytes=limit)
    run_nodes(1, 2, 3)
    assert member(1).config_set("cache-databases", f"1={budget}")
    await_agreement()


def start_alone(budget=BUDGET):
    node = start("--maxmemory", str(LIMIT))
    assert client().dbsize() == 0 and client().config_set("cache-databases", f"1={budget}")
    return node


@contextlib.contextmanager
def flooding(id):
    """Floods database 1 at a node with two connections. The block begins when the cache evicts."""
    def work():
        while not ended.is_set():
            flood(member(id, db=1), 2000)

    ended = threading.Event()
    with ThreadPoolExecutor() as pool:
        floods = [pool.submit(work) for _ in range(2)]
        try:
            wait_for("an eviction", lambda: figures(member(id))["evicted"] > 0)
            yield
        finally:
            ended.set()
    assert [each.result() for each in floods] == [None, None]


def await_turnover(server, meanwhile):
    """Calls a function again and again, until the cache has evicted as many keys as it can hold."""
    goal = figures(server)["evicted"] + BUDGET // len(VALUE)
    errors = []

    def has_turned_over():
        try:
            meanwhile()
        except redis.RedisError as error:  # wait_for() would hide it
            errors.append(error)
        return errors or figures(server)["evicted"] >= goal

    wait_for("the flood", has_turned_over)
    assert not errors, errors


# ---- Settings ----

# test: IS_SLOW
def a_wrong_or_too_large_budget_is_refused_and_changes_nothing():
    start_cluster()
    server = member(follower())
    for value, words in [("1", "DATABASE=SIZE"), ("512mb", "DATABASE=SIZE"), ("16=1mb", "0 to 15"),
                         ("-1=1mb", "0 to 15"), ("=1mb", "0 to 15"), ("1=", "size"), ("1=0", "size"),
                         ("1=-1", "size"), ("1=much", "size"), (f"1={1 << 64}", "size"), ("2=1mb 3=x", "size"),
                         ("1=1mb 1=2mb", "twice"), (f"1={LIMIT * 3 // 4 + 1}", "three quarters"),
                         ("1=4mb 2=3mb", "three quarters")]:
        error = error_of(server.execute_command, "CONFIG SET maxmemory-policy volatile-ttl cache-databases", value)
        assert words in error, (value, error)
    await_agreement()
    for id in nodes:
        assert budgets_of(member(id)) == f"1={BUDGET}" and policy_of(member(id)) == "noeviction"
    assert server.config_set("cache-databases", "15=2mb 1=4MB")
    assert budgets_of(server) == f"1={4 << 20} 15={2 << 20}"
    assert server.config_set("cache-databases", "") and budgets_of(server) == ""
    assert "cache_db1" not in server.info("memory") and "OOM" in error_of(flood, member(leader(), db=1), 10000)
    kill(*nodes)


def each_database_shows_its_own_policy_and_a_cache_cannot_set_that_of_the_others():
    node = start_alone()
    jobs, cache = client(), client(db=1)
    for policy in "noeviction", "volatile-ttl":
        assert jobs.config_set("maxmemory-policy", policy)
        assert policy_of(cache) == cache.info()["maxmemory_policy"] == "allkeys-lfu"
        assert "budget" in error_of(cache.config_set, "maxmemory-policy", "allkeys-lfu")
        assert policy_of(jobs) == jobs.info()["maxmemory_policy"] == policy_of(client(db=2)) == policy
    assert cache.config_set("cache-databases", "") and policy_of(cache) == "volatile-ttl"
    stop(node)


# test: IS_SLOW
def budgets_are_taken_from_flags_and_files():
    assert meaning("--cache-databases", "1=1mb 2=2mb") == meaning("-", text='cache-databases "1=1mb 2=2mb"')
    refused(2, "0 to 15", "--cache-databases", "16=1mb")
    refused(2, "75% of this node", "--maxmemory", "8mb", "--cache-databases", "1=7mb")
    configure(3, max_memory_bytes=LIMIT, cache_databases="1=much")
    refused(2, "cache_databases", "1.json")
    configure(3, max_memory_bytes=LIMIT, cache_databases="1=1mb")
    run_nodes(1, 2, 3)
    flood(member(follower(), db=1), 10000)
    await_agreement()
    assert all(settled(member(id))["budget"] == BUDGET for id in nodes)
    kill(*nodes)


def no_budget_is_dropped_in_silence():
    Path("redis.conf").write_text("cache-databases 1=1mb\n")
    Path("twice.conf").write_text("include redis.conf\ncache-databases 2=1mb\n")
    for words in "twice.conf", "redis.conf --cache-databases 2=1mb", "--cache-databases 1=1mb --cache-databases 2=1mb":
        assert '"1=1mb" is ignored' in run("--print-config", *words.split()).stderr, words
    assert "ignored" not in run("--print-config", "redis.conf", "--cache-databases", "2=1mb", "1=3mb").stderr
    node = start_alone()
    assert client().pipeline().config_set("cache-databases", "2=1mb").config_set("cache-databases", "3=1mb").execute()
    wait_for("the warnings", lambda: all(f"budgets lacks it db={db}" in Path("out").read_text() for db in (1, 2)))
    stop(node)


# test: IS_SLOW
def a_budget_with_a_volatile_policy_keeps_its_tags_through_a_failover():
    configure(3, max_memory_bytes=LIMIT, cache_databases="1=1mb:volatile-lru")
    run_nodes(1, 2, 3)
    cache, jobs = member(id := follower(), db=1), member(id)
    assert cache.sadd("tag", "item") and "the members can hold" in error_of(jobs.config_set, "maxmemory", 2 * LIMIT)
    flood(cache, ex=9999)
    kill(leader())
    cache, jobs = member(id := min(nodes), db=1), member(id)  # after an election, their node may be the killed one
    flood(cache, ex=9999)
    assert budgets_of(jobs) == f"1={BUDGET}:volatile-lru" and settled(cache)["budget"] == BUDGET
    assert policy_of(cache) == cache.info()["maxmemory_policy"] == "volatile-lru" and policy_of(jobs) == "noeviction"
    assert "OOM" in error_of(flood, cache) and cache.smembers("tag") == {"item"}
    mixed = cache.pipeline().set("more", 2 * VALUE).execute_command("SELECT 0").set("job", "v")
    assert "OOM" in error_of(mixed.execute_command("SELECT 1").execute) and not jobs.exists("job")
    flood(jobs)
    kill(*nodes)


# test: IS_SLOW
def a_restart_keeps_the_budgets_of_a_client_unless_the_config_has_changed():
    def restart(*flags):
        stop(node)
        restarted = start("--maxmemory", str(LIMIT), *flags)
        client().dbsize()  # unlike CONFIG GET, this waits until the node has applied its log
        return restarted

    node = start("--maxmemory", str(LIMIT), "--cache-databases", "1=1mb")
    flood(client(db=1))
    evicted = settled(client())["evicted"]
    assert budgets_of(client()) == f"1={BUDGET}" and client().config_set("cache-databases", "1=2mb")
    node = restart("--cache-databases", "1=1mb")
    assert budgets_of(client()) == f"1={2 << 20}" and figures(client())["evicted"] >= evicted > 0
    node = restart("--cache-databases", "1=3mb")
    assert budgets_of(client()) == f"1={3 << 20}"
    node = restart()
    assert budgets_of(client()) == "" and "OOM" in error_of(flood, client(db=1), 10000)
    stop(node)


# test: IS_SLOW
def a_much_lowered_budget_is_reached_while_clients_are_served():
    start_cluster(48 << 20, 64 << 20)
    cache, jobs = member(follower(), db=1), member(follower())
    for batch in range(20):
        cache.eval("for i = 1, 5000 do redis.call('SET', ARGV[1] .. ':' .. i, i) end", 0, batch)
    assert figures(cache)["evicted"] == 0
    pipeline = jobs.pipeline(transaction=False)
    pipeline.config_set("cache-databases", "1=256kb").rpush("jobs", "first").info("memory")
    assert pipeline.execute()[-1]["cache_db1"]["used"] > BUDGET, "the job has waited for all evictions"
    assert cache.set("page", VALUE) and cache.get("page") == VALUE
    now = settled(cache)
    assert now["budget"] == 256 << 10 and now["used"] > 0.8 * now["budget"], now
    await_agreement()
    assert jobs.lrange("jobs", 0, -1) == ["first"] and figures(cache)["evicted"] + cache.dbsize() == 100001
    kill(*nodes)


# ---- What a cache keeps ----

def store_hot_keys():
    """Writes keys that are older than all others in the cache. Returns those that get many reads, and the others."""
    hot, cold = ([f"{kind}:{i}" for i in range(50)] for kind in ("hot", "cold"))
    member(leader(), db=1).mset(dict.fromkeys(hot + cold, VALUE))
    return hot, cold


def read_often(server, keys):
    pipeline = server.pipeline(transaction=False)
    for key in keys * 20:
        pipeline.get(key)
    return pipeline.execute()


# test: IS_SLOW
def keys_that_are_read_often_at_a_follower_stay_through_a_flood():
    start_cluster()
    hot, cold = store_hot_keys()
    reader, writer = member(follower(), db=1), member(leader(), db=1)
    for _ in range(30):
        assert all(read_often(reader, hot))
        flood(writer, 200)
    assert reader.exists(*hot) == len(hot)
    assert reader.exists(*cold) < len(cold) / 2
    kill(*nodes)


# test: IS_SLOW
def keys_that_were_read_often_stay_through_a_flood_after_a_failover():
    def last_index():
        return member(former).info("raft")["raft_last_index"]

    def read_until_logged():
        """The leader logs only a sample of repeated reads, so one pass over the keys may add no entry."""
        def is_logged():
            assert all(read_often(reader, hot))
            return last_index() > before

        before = last_index()
        wait_for("a sample of the uses in the log", is_logged)

    start_cluster()
    hot, cold = store_hot_keys()
    former, reader = leader(), member(follower(), db=1)
    for _ in range(3):
        read_until_logged()
    await_agreement()
    kill(former)
    cache = member(leader(), db=1)
    for _ in range(15):
        flood(cache, 200)
    assert cache.exists(*hot) == len(hot)
    assert cache.exists(*cold) < len(cold) / 2
    kill(*nodes)


def a_value_that_is_larger_than_the_budget_is_refused():
    node = start_alone()
    cache, large = client(db=1), "v" * (BUDGET + 1)
    assert cache.set("text", "short") and cache.rpush("list", "short")
    for write, key in (cache.set, "new"), (cache.set, "text"), (cache.append, "text"), (cache.rpush, "list"):
        assert "OOM" in error_of(write, key, large)
    assert "OOM" in error_of(cache.setrange, "text", BUDGET, "v")
    assert cache.mget("new", "text") == [None, "short"] and cache.lrange("list", 0, -1) == ["short"]
    assert figures(cache)["evicted"] == 0 and client().set("new", large)
    flood(cache)
    assert cache.set("half", large[:BUDGET // 2]) and settled(cache)["used"] <= BUDGET
    stop(node)


# ---- The other clients ----

# test: IS_SLOW
def a_pipeline_that_floods_a_cache_keeps_its_order_while_other_connections_go_on():
    def send_pipeline():
        """Each write to the cache is followed by one to database 0 and by a read, which have no need to wait."""
        pipeline = member(id).pipeline(transaction=False)
        for i in range(count):
            pipeline.select(1).set(f"page:{i}", VALUE * 4).copy(f"page:{i}", "last", destination_db=2, replace=True)
            pipeline.select(0).incr("pages").get("pages")
        return pipeline.execute()

    start_cluster()
    count, id = 3000, follower()
    other, seen = member(id), set()
    with ThreadPoolExecutor() as pool:
        sent = pool.submit(send_pipeline)
        while not sent.done():
            seen.add(int(other.pipeline().incr("jobs").get("pages").execute()[1] or 0))
    assert sent.result() == [answer for i in range(1, count + 1) for answer in (True, True, True, True, i, str(i))]
    assert len({pages for pages in seen if 2 * BUDGET // len(VALUE * 4) < pages < count}) >= 3, seen
    assert settled(other)["evicted"] > 0.9 * count
    kill(*nodes)


# test: IS_SLOW
def a_blocked_client_and_a_subscriber_at_a_flooded_node_keep_working():
    def deliver():
        popped = pool.submit(worker.blpop, "jobs", WAIT_S)
        assert sender.publish("news", "next") == 1 and subscriber.get_message(timeout=WAIT_S)["data"] == "next"
        assert sender.rpush("jobs", "next") and popped.result() == ("jobs", "next")

    start_cluster()
    id = follower()
    worker, subscriber, sender = member(id), member(id).pubsub(), member(leader())
    subscriber.subscribe("news")
    assert subscriber.get_message(timeout=WAIT_S)["type"] == "subscribe"
    patient = member(id, single_connection_client=True)
    patient.connection.send_command("BLPOP", "late", 0)
    wait_for("the blocked client", lambda: member(id).info("clients")["blocked_clients"] == 1)
    with ThreadPoolExecutor() as pool, flooding(id):
        for _ in range(10):
            await_turnover(sender, deliver)
        assert sender.rpush("late", "last") and patient.connection.read_response() == ["late", "last"]
    kill(*nodes)


# test: IS_SLOW
def a_full_cache_leaves_database_0_as_much_room_as_an_empty_one():
    def fill():
        pipeline = client().pipeline(transaction=False)
        for i in range(2 * LIMIT // len(VALUE * 4)):
            pipeline.set(f"job:{i}", VALUE * 4)
        answers = pipeline.execute(raise_on_error=False)
        stored = answers.count(True)
        assert all(answer is True for answer in answers[:stored]) and "OOM" in error_text(answers[-1])
        assert client().dbsize() == stored and client().flushdb()
        return stored

    node = start_alone(LIMIT * 3 // 4)
    alone = fill()
    flood(client(db=1), 8000)
    assert settled(client())["used"] > LIMIT / 2
    assert fill() >= alone > 0.9 * LIMIT / len(VALUE * 4)
    flood(client(db=1), 8000)
    assert settled(client())["used"] > LIMIT / 2, "the cache has not got its room back"
    stop(node)


# ---- Figures ----

# test: IS_SLOW
def info_the_metrics_and_the_tool_show_the_figures_of_a_cache_at_every_node():
    def metrics(id, *names):
        return [metric(id, f'mailraft_cache_{name}{{db="1"}}') for name in names]

    start_cluster()
    cache = member(follower(), db=1)
    flood(cache, 3000)
    assert cache.set("page", VALUE) and member(1).set("job", VALUE)
    assert cache.mget("page", "page", "page", "job", "other") == [VALUE] * 3 + [None] * 2
    assert member(1).mget("job", "page") == [VALUE, None]
    used, keys = settled(cache)["used"], cache.dbsize()
    evicted = 3001 - keys
    assert keys * len(VALUE) < used and 0.9 * BUDGET < used <= BUDGET
    wait_for("the follower's lookups", lambda: all(figures(member(id))["hits"] == 3 for id in nodes))
    await_agreement()
    for id in nodes:
        shown = {name: line for name, line in member(id).info().items() if name.startswith("cache_db")}
        assert shown == {"cache_db1": {"budget": BUDGET, "limit": BUDGET, "used": used, "keys": keys, "hits": 3,
                                       "misses": 2, "evicted": evicted, "to_evict": 0}}, shown
        assert metrics(id, "budget_bytes", "used_bytes", "keys", "evicted_keys_total") == [BUDGET, used, keys, evicted]
        assert metrics(id, "hits_total", "misses_total") == ([3, 2] if id == leader() else [0, 0])
        shown = tool("status", "--config", f"{id}.json", status=None)["caches"]
        assert shown == [{"database": 1, "budget_bytes": BUDGET, "memory_bytes": used, "keys": keys, "hits": 3,
                          "misses": 2, "evicted_keys": evicted}], shown
    text = subprocess.run([MAILRAFT, "status", "--config", "1.json"], capture_output=True, text=True, timeout=WAIT_S)
    assert re.search(rf"^db1 .* {keys} +3 +2 +60.0% +{evicted}$", text.stdout, re.MULTILINE), text
    kill(*nodes)


# ---- The history and the mover ----

# test: IS_SLOW
def flushes_are_undone_after_a_flood_has_cut_the_history():
    sizes = dict.fromkeys(["snapshot_log_bytes", "log_keep_bytes", "log_cache_bytes", "segment_bytes"], "1mb")
    configure(1, max_memory_bytes=LIMIT, cache_databases="1=1mb", history_ms=86400000, history_bytes="16mb",
              max_entry_bytes="256kb", **sizes)
    run_nodes(1)
    jobs, cache, config = member(1), member(1, db=1), ("--config", "1.json")
    jobs.function_load("#!lua name=library\nredis.register_function('one', function() return 1 end)")
    jobs.mset({"missing": "old", "written": "old"})
    for command in ["EVAL", "redis.call('FLUSHDB')", 0], ["FUNCTION", "FLUSH"]:
        flood(cache, 8000)
        jobs.execute_command(*command)
    flood(cache, 8000)
    assert jobs.set("written", "new")
    lost = jobs.info("raft")["raft_commit_index"]
    flood(cache, 30000)
    wait_for("the short history", lambda: tool("status", *config, status=None)["members"][0]["history_cut_short"])
    status = subprocess.run([MAILRAFT, "status", *config], capture_output=True, text=True).stdout
    line = r"\n\nPoint-in-time history on node 1 covers the last \d+ \w+ \(configured: 24 h\). It is short of space"
    assert re.search(line, status), status
    flushes = [str(flush["index"]) for flush in tool("undo", *config, status=4)["flushes"]]
    assert all(tool("undo", index, "--yes", "--keep", *config)["plan"]["has_gap"] for index in flushes)
    assert jobs.mget("missing", "written") == ["old", "new"] and jobs.fcall("one", 0) == 1
    refusal = run("--history", "data1", "--before", str(lost), "--backup", "before.snap").stderr
    first, last = re.search(r"gap at that point in time, from \S+ index=(\d+) to \S+ index=(\d+)", refusal).groups()
    assert int(first) < lost <= int(last) and not Path("before.snap").exists()
    kill(*nodes)


# test: IS_SLOW
def a_move_fails_only_for_evictions_in_a_cache_that_gets_its_keys():
    def follow():
        mover = spawn(MOVER, "--follow", SOURCE_URL, url(1))
        wait_for("the first copy", lambda: " " in (member(1).get(BOOKMARK) or ""))
        return mover

    start_source()
    start_cluster()
    member(1).flushall()
    flood(client(), 3000)
    end(follow())
    flood(member(1, db=1))
    assert "Switched" in move("--switch", SOURCE_URL, url(1))
    with flooding(2):
        assert "Copied keys=3000" in move("--replace", SOURCE_URL, url(1))

    member(1).flushall()
    mover = follow()
    client().move(key := client().randomkey(), 1)
    wait_for("the moved key", lambda: member(1, db=1).exists(key))
    end(mover)
    flood(member(1, db=1))
    assert "its cache in database 1" in move("--switch", SOURCE_URL, url(1), status=1)
    member(1).flushall()
    flood(client(db=1))
    refusal = move("--keep", SOURCE_URL, url(1), status=1)
    assert "its cache in database 1" in refusal and "--replace" not in refusal
    kill(*nodes)


if __name__ == "__main__":
    main(globals())
