"""merging.py TEST - tests of mailraft undo --merge. It is run as lone.py is."""
from concurrent.futures import ThreadPoolExecutor

from lib.daemon import main
from lib.nodes import configure, flood, member, run_nodes
from lib.tool import tool
from processes import wait_for

JOBS = [f"{n:0100}" for n in range(4000)]  # several batches, and too large for one RESTORE


def start(count=1, **settings):
    configure(count, history_ms=86400000, **{"max_memory_bytes": "16mb"} | settings)
    run_nodes(*range(1, count + 1))
    return member(1)


def flush(user):
    """Returns a function that undoes the flush."""
    user.flushall()
    index = str(tool("undo", "--config", "1.json")["flushes"][-1]["index"])
    return lambda *words, id=1, status=0: tool("undo", index, "--yes", "--config", f"{id}.json", *words, status=status)


def old_elements_join_the_new_ones_of_the_same_type():
    user = start()
    for name in "list", "emptied", "missing", "retyped", "bull:jobs:wait", "bull:jobs:active":
        assert user.rpush(name, "a", "", "a") and user.expire(name, 9000)
    assert user.sadd("set", "old") and user.zadd("zset", {"old": "-inf", "both": 1}) and user.hset("hash", "old", 1)
    undo = flush(user)
    assert all(user.rpush(name, "new") for name in ("list", "emptied", "bull:jobs:wait")) and user.lpop("emptied")
    assert user.sadd("set", "new") and user.zadd("zset", {"both": 2}) and user.hset("hash", "new", 1)
    assert user.sadd("retyped", "new") and user.incr("bull:jobs:id")
    undo("--merge", "--replace", status=2)
    result = undo("--merge", status=3)
    assert (result["plan"]["merged"], result["restored"], result["kept"]) == (4, 5, 4), result
    assert "BullMQ" in result["warnings"][0] and undo("--merge", "--keep")["restored"] == 0
    assert user.lrange("list", 0, -1) == ["new", "a", "", "a"] and user.ttl("list") == -1
    assert all(user.lrange(name, 0, -1) == ["a", "", "a"] and user.ttl(name) > 0 for name in ("emptied", "missing"))
    assert user.zrange("zset", 0, -1, withscores=True) == [("old", float("-inf")), ("both", 2)]
    assert user.smembers("set") == {"old", "new"} and user.smembers("retyped") == {"new"}
    assert user.hkeys("hash") == user.lrange("bull:jobs:wait", 0, -1) == ["new"]


def other_nodes_finish_an_interrupted_merge_and_add_nothing_twice():
    user = start(3)
    for add, take in (user.rpush, user.lpop), (user.sadd, user.spop):
        add("queue", *JOBS)
        undo = flush(user)
        add("queue", "new")
        user.config_set("maxmemory", user.info()["used_memory"] + 200_000)
        assert "OOM" in undo("--merge", status=1)["error"]
        taken = take("queue", 9000)
        assert 1 < len(taken) < len(JOBS)
        user.config_set("maxmemory", 0)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda id, undo=undo: undo("--merge", id=id), (2, 3)))
        assert sorted(taken + take("queue", 9000)) == [*JOBS, "new"]
    user.config_set("maxmemory", "1mb", "maxmemory-policy", "allkeys-lru")
    flood(user)
    assert undo("--merge")["plan"]["restored"] == 1 and not user.exists("queue")


def the_keys_of_a_plain_undo_are_skipped():
    user = start()
    assert user.rpush("small", "a", "b") and user.rpush("large", *JOBS) and user.rpush("live", "old")
    undo = flush(user)
    user.rpush("live", "new")
    undo("--keep")
    assert sorted(user.keys()) == ["large", "live", "small"] and user.lpop("small", 2) and user.lpop("large")
    assert undo("--merge")["plan"]["restored"] == 2
    assert [user.llen(name) for name in ("small", "large", "live")] == [0, len(JOBS) - 1, 2]


def the_user_decides_if_the_history_may_hide_a_plain_undo():
    user = start(history_bytes="8mb", log_keep_bytes="1mb", snapshot_log_bytes="1mb")
    user.rpush("queue", "first")
    undo_first = flush(user)
    user.rpush("queue", "second")
    undo_second = flush(user)
    undo_first()
    undo_second("--merge")  # the restored value was not that of this flush
    undo = flush(user)
    assert undo_second("--merge", "--keep", "--match", "q*", status=3)["plan"]["doubtful"] == 1
    assert undo_first("--merge")["plan"]["restored"] == 1
    user.rpush("queue", "third")
    wait_for("a gap", lambda: all(user.set("hot", "v" * 100_000) for _ in range(100)) and
             undo("--keep")["plan"]["has_gap"])
    assert undo("--merge", "--keep", status=3)["plan"]["doubtful"] == 1
    undo("--merge", "--match", "*")
    undo("--merge")
    assert user.lrange("queue", 0, -1) == ["third", "first", "second"]


def a_job_is_back_before_its_id():
    user = start()
    for n in range(50):
        assert user.hset(f"job:{n}", "data", n) and user.rpush(f"queue:{n}", n)
    undo, events = flush(user), user.pubsub()
    user.config_set("notify-keyspace-events", "En")
    events.subscribe("__keyevent@0__:new")
    messages = events.listen()
    next(messages)
    undo()
    assert [next(messages)["data"].split(":")[0] for _ in range(100)] == ["job"] * 50 + ["queue"] * 50


if __name__ == "__main__":
    main(globals())
