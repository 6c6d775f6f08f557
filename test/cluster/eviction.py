"""eviction.py TEST - tests of nodes that evict keys, and of the tools around them. It is run as lone.py is."""
import re
import shutil
import subprocess
import threading
from pathlib import Path

import redis
from lib.daemon import (MAILRAFT, MAILRAFTD, MOVER, client, main, meaning, refused, run, start, start_redis, stop,
                        stop_redis)
from lib.nodes import (BOOKMARK, LIMIT, SOURCE_URL, VALUE, await_agreement, configure, error_of, flood, follower,
                       leader, member, metric, move, page, policy_of, run_nodes, serials, start_source, url)
from lib.tool import start_alone, tool
from processes import WAIT_S, end, error_text, kill, nodes, spawn, wait_for

POLICIES = ["noeviction", "volatile-ttl", *(f"{keys}-{rule}" for keys in ("allkeys", "volatile")
                                            for rule in ("lru", "lfu", "lrm", "random"))]


# ---- Tools ----


def settled(server):
    """Waits until the leader has nothing more to evict and this node has applied that. Returns INFO."""
    wait_for("the evictions", lambda: (info := server.info())["mem_to_evict"] == 0 and
             info["used_memory"] <= info["maxmemory"])
    return server.info()


def evict_all(server):
    """Lowers the limit until the keys of all floods are gone."""
    server.execute_command("CONFIG SET maxmemory-policy allkeys-random maxmemory 1")
    wait_for("the last eviction", lambda: not server.keys("flood:*"))
    server.config_set("maxmemory", 0)


def start_cache(policy, *flags):
    return start_alone("--maxmemory", str(LIMIT), "--maxmemory-policy", policy, *flags)


# ---- Clusters ----


def start_cluster(count, policy):
    configure(count, max_memory_policy=policy)
    run_nodes(*range(1, count + 1))
    wait_for("the policy", lambda: all(f"policy={policy}" in Path(f"log{id}").read_text() for id in nodes))


# ---- Settings ----

# test: IS_SLOW
def each_policy_is_taken_from_flags_files_and_clients():
    for policy in POLICIES:
        assert meaning("--maxmemory-policy", policy.upper())["max_memory_policy"] == policy
        assert meaning("-", text="maxmemory-policy " + policy)["max_memory_policy"] == policy
        configure(1, max_memory_policy=policy)
        assert meaning("1.json")["max_memory_policy"] == policy
    assert "max_memory_policy" not in meaning("--maxmemory", "2mb")
    configure(1, max_memory_policy="lru")
    for words in ["--maxmemory-policy", "lru"], ["1.json"]:
        refused(2, "policy", *words)
        assert all(policy in run(*words).stderr for policy in POLICIES), run(*words)

    node = start()
    assert policy_of(client()) == "noeviction"
    for policy in POLICIES:
        assert client().config_set("maxmemory-policy", policy)
        assert policy_of(client()) == client().info("memory")["maxmemory_policy"] == policy
    error = error_of(client().config_set, "maxmemory-policy", "lru")
    assert all(policy in error for policy in POLICIES) and policy_of(client()) == POLICIES[-1]
    stop(node)


# test: IS_SLOW
def a_restart_keeps_the_policy_of_a_client_unless_the_config_has_changed():
    def restart(*flags):
        stop(node)
        restarted = start("--maxmemory", str(LIMIT), *flags)
        client().dbsize()  # unlike CONFIG GET, this waits until the node has applied its log
        return restarted

    def limit_and_policy():
        return client().config_get("maxmemory", "maxmemory-policy")

    node = start_cache("allkeys-lru")
    assert policy_of(client()) == "allkeys-lru"
    client().execute_command("CONFIG SET maxmemory-policy volatile-ttl maxmemory 1mb")
    node = restart("--maxmemory-policy", "allkeys-lru")
    wait_for("the warning", lambda: "A saved value overrides the config name=maxmemory-policy" in Path("out").read_text())
    assert limit_and_policy() == {"maxmemory": str(LIMIT), "maxmemory-policy": "volatile-ttl"}
    node = restart("--maxmemory-policy", "allkeys-lfu")
    assert limit_and_policy() == {"maxmemory": str(LIMIT), "maxmemory-policy": "allkeys-lfu"}
    flood(client())
    node = restart()
    assert policy_of(client()) == "noeviction" and "OOM" in error_of(flood, client())
    stop(node)


# test: IS_SLOW
def a_lone_node_without_maxmemory_evicts_nothing():
    for flags in [], ["--maxmemory", "0"]:
        node = start("--maxmemory-policy", "allkeys-lru", *flags)
        client().flushall()
        flood(client())
        assert client().dbsize() == 5000 and client().info()["mem_evictable"] == 0
        assert client().config_set("maxmemory", LIMIT) and settled(client())["used_memory"] <= LIMIT
        assert 0 < client().dbsize() < 2100 and client().config_set("maxmemory", 0)
        assert client().info()["mem_evictable"] == 0
        stop(node)


# test: IS_SLOW
def only_a_config_that_names_maxmemory_undoes_that_of_a_client():
    node = start()
    client().execute_command("CONFIG SET maxmemory-policy allkeys-lru maxmemory", LIMIT)
    stop(node)
    node = start()
    flood(client())
    assert settled(client())["maxmemory"] == LIMIT and client().flushall()
    stop(node)
    node = start("--maxmemory", "0")
    wait_for("the declaration", lambda: client().dbsize() == 0 and client().info()["maxmemory"] > LIMIT)
    flood(client())
    assert client().dbsize() == 5000
    assert client().config_set("maxmemory", LIMIT) and settled(client())["maxmemory"] == LIMIT
    stop(node)


def a_lone_node_can_raise_its_maxmemory_until_it_restarts():
    configure(1)
    run_nodes(1)
    server, raised = member(1), 64 << 20
    assert "OOM" in error_of(flood, server)
    assert "this machine can hold at most" in error_of(server.config_set, "maxmemory", "1000000gb")
    assert "three quarters" in error_of(server.execute_command, "CONFIG SET maxmemory 64mb cache-databases 1=60mb")
    assert server.info()["maxmemory"] == LIMIT
    pipeline = server.pipeline(transaction=False).execute_command("CONFIG SET maxmemory 64mb cache-databases 1=8mb")
    assert len(pipeline.setrange("large", 20 << 20, "v").get("large").execute()[2]) > 20 << 20
    assert server.config_get("maxmemory") == {"maxmemory": str(raised)}
    assert server.info()["maxmemory"] == metric(1, "mailraft_memory_max_bytes") == raised
    assert "OOM" in error_of(server.setrange, "large", raised, "v")
    kill(1)
    run_nodes(1)
    wait_for("the config's limit", lambda: member(1).info()["maxmemory"] == LIMIT)
    assert member(1).strlen("large") > 20 << 20 and "OOM" in error_of(member(1).set, "key", "v")
    assert member(1).config_set("maxmemory", 0) and member(1).set("key", "v")
    kill(1)


# test: IS_SLOW
def a_lowered_limit_is_reached_while_clients_are_served():
    configure(3, max_memory_bytes="64mb")
    run_nodes(1, 2, 3)
    server, other = member(follower()), member(leader())
    assert "at most 67108864 bytes" in error_of(server.config_set, "maxmemory", "65mb")
    assert "memory value" in error_of(server.config_set, "maxmemory", "much")
    for batch in range(20):
        server.eval("for i = 1, 5000 do redis.call('SET', ARGV[1] .. ':' .. i, i) end", 0, batch)
    pipeline = server.pipeline(transaction=False)
    pipeline.execute_command("CONFIG SET maxmemory-policy allkeys-lru maxmemory 1mb").set("probe", 1).info()
    assert pipeline.execute()[-1]["mem_to_evict"] > 0, "the write has waited for all evictions"
    wait_for("the limit", lambda: other.set("probe", 2) and other.info()["mem_to_evict"] == 0)
    info = settled(server)
    assert info["maxmemory"] == 1 << 20 and 0.9 < info["used_memory"] / info["maxmemory"] <= 1, info
    await_agreement()
    assert all(metric(id, "mailraft_memory_max_bytes") == 1 << 20 for id in nodes)
    kill(*nodes)


# ---- Floods ----

def flood_at(ids, **options):
    """Floods several nodes at the same time, with plain writes and scripts."""
    def work(server):
        flood(server, 2500)
        for _ in range(10):
            server.eval("for i = 1, 100 do redis.call('SET', ARGV[1] .. i, ARGV[2]) end", 0, f"{next(serials)}:", VALUE)
        done.append(server)

    done = []
    threads = [threading.Thread(target=work, args=[member(id, **options)]) for id in ids]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(done) == len(threads)


# test: IS_SLOW
def a_flooded_cluster_with_users_takes_all_writes_and_agrees_through_failovers():
    start_cluster(3, "allkeys-lru")
    member(1).execute_command("ACL SETUSER app on >secret ~* +@all -@admin")
    user = {"username": "app", "password": "secret"}
    for policy in "allkeys-lfu", "allkeys-random":
        flood_at(nodes, **user)
        former = leader()
        kill(former)
        member(leader()).config_set("maxmemory-policy", policy)
        flood_at(nodes, **user)
        for id in nodes:
            member(id).save()
        run_nodes(former)
        await_agreement()
    before = settled(member(1, **user))
    assert before["used_memory"] <= LIMIT and before["evicted_keys"] > 30000, before
    kill(*nodes)
    run_nodes(1, 2, 3)
    after = member(1, **user).info()
    assert all(after[name] == before[name] for name in ("evicted_keys", "db0", "maxmemory_policy")), (before, after)
    await_agreement()
    kill(*nodes)


# test: IS_SLOW
def volatile_policies_never_evict_a_key_without_an_expiry():
    start_cluster(3, "volatile-lru")
    lasting = {f"job:{i}": VALUE for i in range(500)}
    server = member(follower())
    server.mset(lasting)
    for policy in POLICIES:
        if policy.startswith("volatile"):
            before = server.info()["evicted_keys"]
            server.config_set("maxmemory-policy", policy)
            flood(server, 2500, ex=9999)
            assert server.info()["evicted_keys"] > before and server.exists(*lasting) == len(lasting), policy
    assert "OOM" in error_of(flood, server)
    assert server.exists(*lasting) == len(lasting) and server.info()["db0"]["expires"] == 0
    kill(*nodes)


# ---- The tools ----

def hold(name):
    """Runs a command under a lock, until its input ends. Returns the process and its token."""
    holder = subprocess.Popen([MAILRAFT, "lock", "--ttl", "600", name, "--", "sh", "-c",
                               "echo $MAILRAFT_LOCK_TOKEN; cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    return holder, int(holder.stdout.readline())


# test: IS_SLOW
def no_policy_evicts_a_lock_or_its_token():
    node = start_cache("noeviction")
    assert "/0" in tool("lock", "--url", SOURCE_URL + "/1", "job", "--", "true", status=2)["error"]
    client().set("tidy:number", 1_500_000_000_000_000, ex=700)
    holders = {name: hold(name) for name in ("job", "n" * 1000, "job:2:number", "tidy")}
    tokens = {name: tool("lock", name, "--", "true")["token"] for name in ("free", "f" * 1000)}
    for policy in POLICIES[1:]:
        client().config_set("maxmemory-policy", policy)
        flood(client(), 3000, ex=9999)
    evict_all(client())
    for name, (holder, token) in holders.items():
        tokens[name] = token
        tool("lock", "--no-wait", name, "--", "true", status=124)
        holder.stdin.close()
        assert holder.wait(WAIT_S) == 0
    flood(client())
    evict_all(client())
    for name, token in tokens.items():
        assert client().get(name + ":number") == str(token), name
    stop(node)


# test: IS_SLOW
def undo_and_the_history_tell_an_eviction_from_a_deletion():
    node = start_cache("volatile-ttl")
    client().mset({"evicted": "old", "deleted": "old"})
    client().flushall()
    client().set("evicted", "new", ex=999)
    client().set("deleted", "new")
    client().delete("deleted")
    flood(client(), ex=9999)
    assert settled(client()) and not client().exists("evicted")
    for key in "evicted", "deleted":
        history = run("--history", "mailraft-data", "--key", key).stdout
        assert [line.split()[2] for line in history.splitlines()][-2] == key, history
    result = tool("undo", str(tool("undo")["flushes"][-1]["index"]), "--yes", "--keep")
    assert result["plan"]["missing"] == result["plan"]["deleted"] == 1, result
    assert client().mget("evicted", "deleted") == ["old", None]

    client().flushall()
    index = tool("undo")["flushes"][-1]["index"]
    flood(client(), 1000, ex=9999)
    assert "may already have been evicted" in tool("undo", str(index), "--yes")["warnings"][0]
    stop(node)


# test: IS_SLOW
def only_data_that_cannot_be_evicted_need_attention():
    def complaints():
        texts = [str(tool(name, "--config", "1.json", status=None)) for name in ("status", "doctor")]
        return ["writes are rejected" in text for text in (*texts, page(1, "cluster"))]

    start_cluster(1, "volatile-lru")
    flood(member(1), ex=9999)
    info = settled(member(1))
    assert info["evicted_keys"] == 5000 - member(1).dbsize() == metric(1, "mailraft_evicted_keys_total")
    assert metric(1, "mailraft_memory_evictable_bytes") == info["mem_evictable"] > 0.95 * LIMIT
    assert complaints() == [False] * 3 and tool("status", "--config", "1.json")
    member(1).config_resetstat()
    assert member(1).info()["evicted_keys"] == 0 < metric(1, "mailraft_evicted_keys_total")
    assert "OOM" in error_of(flood, member(1))
    wait_for("the complaints", lambda: complaints() == [True] * 3)
    kill(*nodes)


# ---- Moving ----

# test: IS_SLOW
def a_copy_that_makes_the_target_evict_fails():
    start_source()
    start_cluster(3, "allkeys-lru")
    target = follower()
    flood(client())
    assert "The copy is incomplete" in move(SOURCE_URL, url(target), status=1)
    assert "Copied keys=5000 " in move("--allow-evictions", "--replace", SOURCE_URL, url(target))
    assert "one-time copy" in move("--allow-evictions", "--follow", SOURCE_URL, url(target), status=2)
    client().flushall()
    client().rpush("large", *[VALUE] * 5000)
    assert "OOM" in move("--allow-evictions", "--replace", SOURCE_URL, url(target), status=1)
    assert not member(target).keys("mailraft-move:*"), "the unfinished key would fill the cache for ever"
    flood(member(target))
    for _ in range(5):  # the evictions begin only after the copy's last write
        client().flushall()
        client().set("last", "v" * (LIMIT - settled(member(leader()))["used_memory"] + 1000))
        assert "evict" in move(SOURCE_URL, url(target), status=1)
        member(target).delete("last")
    member(target).flushall()
    assert "Copied keys=1 " in move(SOURCE_URL, url(target))
    kill(*nodes)


# test: IS_SLOW
def a_switch_fails_after_evictions_whatever_has_happened_to_the_nodes():
    def follow(*words):
        mover = subprocess.Popen([MOVER, "--follow", *words, SOURCE_URL, url(1)], stderr=subprocess.PIPE, text=True)
        wait_for("the first copy", lambda: " " in (member(1).get(BOOKMARK) or ""))
        return mover

    start_source()
    start_cluster(3, "allkeys-random")
    mover = follow()
    former = leader()
    kill(former)
    run_nodes(former)
    client().set("key", "value")
    wait_for("the next write", lambda: member(1).exists("key"))
    flood(client())
    assert "evict" in mover.communicate(timeout=WAIT_S)[1] and mover.returncode == 1
    assert member(1).get(BOOKMARK) == "failed"

    client().flushall()
    client().set("key", "value")
    mover = follow("--replace")
    end(mover)
    bookmark = member(1).get(BOOKMARK)
    flood(member(1))
    evict_all(member(1))
    former = leader()
    kill(former)
    run_nodes(former)
    assert member(former).get(BOOKMARK) == bookmark
    member(former).config_resetstat()
    assert "has evicted" in move("--switch", "--without-source", SOURCE_URL, url(former), status=1)
    assert "has evicted" in move("--switch", SOURCE_URL, url(former), status=1)

    mover = follow("--replace")  # earlier evictions do not count, at any node
    assert "Switched" in move("--switch", SOURCE_URL, url(follower())) and mover.wait(WAIT_S) == 0
    assert member(1).keys() == ["key"]
    kill(*nodes)


# test: IS_SLOW
def a_copy_waits_for_a_target_that_is_slow_to_elect_its_first_leader():
    def is_down():
        try:
            return not member(1, client_name="mailraft-tool").ping()
        except redis.RedisError as error:
            return "MASTERDOWN" in error_text(error)

    start_source()
    client().set("key", "value")
    configure(3)
    nodes[1] = subprocess.Popen([MAILRAFTD, "1.json"], stdout=subprocess.DEVNULL)  # run_nodes() waits for a leader
    wait_for("the outage", is_down)
    mover = subprocess.Popen([MOVER, SOURCE_URL, url(1)], stderr=subprocess.PIPE, text=True)
    wait_for("the fetch", lambda: mover.poll() is not None or client().info()["sync_full"] > 0)
    run_nodes(2, 3)
    assert mover.wait(WAIT_S) == 0, mover.stderr.read()
    assert member(1).get("key") == "value"
    kill(*nodes)


def take_over_cache(*flags):
    """Starts on the dump anew. Returns the node, and the count of its warning."""
    shutil.rmtree("mailraft-data", ignore_errors=True)
    node = spawn(MAILRAFTD, *flags, "--save", "", log=(log := f"takeover{next(serials)}"))
    wait_for("the takeover", lambda: node.poll() is not None or client().dbsize() >= 0)
    assert node.poll() is None, Path(log).read_text()
    return node, sum(map(int, re.findall(r"do not fit keys=(\d+)", Path(log).read_text())))


# test: IS_SLOW
def a_takeover_evicts_only_what_the_policy_allows():
    server = start_redis()
    flood(client(), 1500)
    lasting = client().keys()
    flood(client(), 3000, ex=9999)
    stop_redis(server)
    refused(3, "does not fit", "--maxmemory", "2mb")
    refused(3, "does not fit", "--maxmemory", "1mb", "--maxmemory-policy", "volatile-lru")
    for size, policy, least in ("8mb", "allkeys-lru", 4500), ("1mb", "allkeys-lru", 800), ("2mb", "volatile-lru", 1700):
        node, evicted = take_over_cache("--maxmemory", size, "--maxmemory-policy", policy)
        assert client().dbsize() == 4500 - evicted >= least
        assert policy_of(client()) == policy
        assert policy == "allkeys-lru" or client().exists(*lasting) == 1500
        stop(node)


# test: NEEDS("namespaces")
def a_takeover_drops_a_key_that_is_larger_than_its_cache_as_a_whole():
    server, cache = start_redis(), client(db=1)
    flood(client(), 1000)
    assert cache.rpush("list", *[VALUE] * 3000, "end") and cache.set("text", VALUE * 3000 + "end")
    assert all(cache.xadd("stream", {"field": VALUE * 100}) for _ in range(30)) and cache.xgroup_create("stream", "g")
    assert all(cache.expire(key, 9999) for key in cache.keys()) and cache.sadd("tag", "list")
    stop_redis(server)
    refused(3, "raise the size of the cache", "--cache-databases", "1=1mb:noeviction")
    node, evicted = take_over_cache("--maxmemory", "4mb", "--cache-databases", "1=1mb:volatile-lru")
    assert evicted == 3 and client().dbsize() == 1000 and cache.keys() == ["tag"], cache.keys()
    stop(node)


if __name__ == "__main__":
    main(globals())
