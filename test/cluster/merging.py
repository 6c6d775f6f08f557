"""merging.py TEST - tests of mailraft undo --merge. It is run as lone.py is."""
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.daemon import MAILRAFT, main
from lib.nodes import configure, flood, member, run_nodes
from lib.tool import recipe_for_queues, tool
from processes import WAIT_S, spawn, wait_for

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


def a_key_that_was_deleted_while_it_was_absent_stays_deleted():
    user = start()
    deleted = "del", "unlink", "getdel", "in a transaction"
    assert user.mset(dict.fromkeys((*deleted, "other database", "untouched"), "old")) and user.rpush("queue", "job")
    undo = flush(user)
    assert not user.delete("del", "queue", "never there") and not user.unlink("unlink") and not user.getdel("getdel")
    assert user.pipeline().delete("in a transaction").incr("count").execute() == [0, 1]
    assert not member(1, db=1).delete("other database")
    result = undo("--merge", "--queue", "queue", "--keep")
    assert {each["key"] for each in result["changed"] if each["change"] == "deleted since"} == {*deleted}, result
    assert user.exists("other database", "untouched", "queue") == 3 and not user.exists(*deleted)
    undo("--replace", "--match", "del")
    assert user.get("del") == "old"


# test: IS_SLOW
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


# test: IS_SLOW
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


def small_missing_sets_get_no_marks_and_come_back_once():
    user = start()
    assert all(user.sadd(f"set:{n}", "old") for n in range(50)) and user.zadd("large", dict.fromkeys(JOBS, 1))
    assert user.rpush("list", "old")
    undo = flush(user)
    assert undo("--merge")["restored"] == 52 and user.zcard("large") == len(JOBS)
    progress, = user.keys("mailraft-move:*")
    assert set(user.hkeys(progress)) == {"list", "large", progress}
    assert user.spop("set:1") and user.zpopmin("large") and user.lpop("list")
    assert undo("--merge")["restored"] == 0 and not user.exists("set:1", "list")


def a_merge_needs_only_the_rights_that_the_manual_names():
    user = start()
    Path("password").write_text("sesame")
    for rule in "+restore", "-restore":
        user.execute_command("ACL", "SETUSER", "app", "on", ">sesame", "~app:*", "~mailraft-move:undo:*", "+@all", rule)
        assert user.sadd("app:set", "old") and user.zadd("app:large", dict.fromkeys(JOBS, 1))
        assert flush(user)("--merge", "--match", "app:*", "--user", "app", "--password-file", "password")["kept"] == 0
        assert user.delete("app:set") and user.zcard("app:large") == len(JOBS) and user.delete("app:large")


def a_set_that_a_producer_makes_during_the_merge_is_merged():
    user = start()
    assert user.sadd("set", "old") and user.zadd("large", dict.fromkeys(JOBS, 1)) and user.sadd("unnamed", "old")
    user.flushall()
    index = str(tool("undo", "--config", "1.json")["flushes"][-1]["index"])
    terminal, its_end = os.openpty()
    undo = spawn(MAILRAFT, "undo", index, "--merge", "--keep", "--queue", "set", "--queue", "large", "--config",
                 "1.json", stdin=its_end, log="out")
    wait_for("the question", lambda: "[y/N]" in Path("out").read_text())
    assert user.sadd("set", "new") and user.zadd("large", {"new": 2}) and user.sadd("unnamed", "new")
    os.write(terminal, b"y\n")
    assert undo.wait(WAIT_S) == 0 and "restored=2 kept=1" in Path("out").read_text(), Path("out").read_text()
    assert user.smembers("set") == {"old", "new"} and user.zcard("large") == len(JOBS) + 1
    assert user.smembers("unnamed") == {"new"} and len(user.keys("mailraft-move:*")) == 1


def make_gap(user):
    index = user.info("raft")["raft_commit_index"]
    wait_for("a gap", lambda: all(user.set("hot", "v" * 100_000) for _ in range(100)) and
             tool("undo", "--config", "1.json", status=None)["spans"][-1]["begins"]["index"] > index)


# test: IS_SLOW
def a_gap_behind_the_beginning_of_a_merge_makes_a_missing_set_doubtful():
    user = start(history_bytes="8mb", log_keep_bytes="1mb", snapshot_log_bytes="1mb")
    assert user.sadd("first", "job") and user.sadd("second", "job") and user.rpush("list", "job")
    undo = flush(user)
    make_gap(user)
    assert undo("--merge", "--match", "f*")["restored"] == 1 and user.spop("first")
    make_gap(user)
    result = undo("--merge", status=3)
    assert (result["plan"]["doubtful"], result["restored"]) == (3, 0) and not user.exists("first", "second"), result
    assert undo("--merge", "--match", "second")["restored"] == 1


def a_merge_with_nothing_to_add_still_leaves_its_record():
    user = start()
    user.rpush("queue", "job")
    undo = flush(user)
    assert undo()["restored"] == 1 and user.keys() == ["queue"]
    assert user.config_set("maxmemory", 1) and "could not be recorded" in str(undo("--merge")["warnings"])
    assert user.config_set("maxmemory", 0)
    assert undo("--merge")["restored"] == 0 and len(user.keys("mailraft-move:undo:*")) == 1


def the_manuals_recipe_merges_only_queues():
    user = start()
    lists = "queue:default", "celery", "celery\x06\x163", "rq:queue:default"
    sorted_sets = "schedule", "retry", "dead", "rq:scheduled:default"

    def fill(element):
        assert all(user.rpush(name, element) for name in (*lists, "semaphore"))
        assert all(user.zadd(name, {element: 1}) for name in (*sorted_sets, "scores"))

    fill("old")
    user.sadd("untouched", "old")
    undo = flush(user)
    fill("new")
    assert "needs --merge" in undo("--queue", "celery", status=2)["error"]
    for _ in range(2):
        undo(*recipe_for_queues())
    assert all(user.lrange(name, 0, -1) == ["new", "old"] for name in lists)
    assert all(user.zcard(name) == 2 for name in sorted_sets)
    assert user.llen("semaphore") == user.zcard("scores") == user.scard("untouched") == 1


def a_second_run_that_names_a_forgotten_queue_adds_nothing_twice():
    user = start()
    Path("password").write_text("sesame")
    for rule in "+restore", "-restore":
        user.execute_command("ACL", "SETUSER", "app", "on", ">sesame", "~*", "+@all", rule)
        merge = "--merge", "--keep", "--user", "app", "--password-file", "password"
        assert user.rpush("quiet", "old") and user.rpush("large", *JOBS) and user.rpush("busy", "old")
        undo = flush(user)
        user.rpush("busy", "new")
        assert undo(*merge, "--queue", "other")["restored"] == 2 and user.lrange("busy", 0, -1) == ["new"]
        progress, = user.keys("mailraft-move:*")
        assert user.hkeys(progress) == [progress], "marks for all lists could fill the node"
        assert user.lpop("quiet") and user.lpop("large")
        assert undo(*merge, "--queue", "quiet", "--queue", "large", "--queue", "busy")["restored"] == 1
        assert [user.llen(name) for name in ("quiet", "large", "busy")] == [0, len(JOBS) - 1, 2]
        user.delete(*user.keys())


# test: IS_SLOW
def after_a_gap_no_queue_comes_back_twice_whether_it_is_named_or_not():
    user = start(history_bytes="8mb", log_keep_bytes="1mb", snapshot_log_bytes="1mb")
    other = member(1, db=1)
    assert user.rpush("named", "job") and user.rpush("unnamed", "job") and other.rpush("elsewhere", "job")
    undo = flush(user)
    make_gap(user)
    result = undo("--merge", "--queue", "named")
    assert result["restored"] == 3 and "will be added twice" in str(result["warnings"]), result
    assert user.lpop("named") and user.lpop("unnamed") and other.lpop("elsewhere")
    make_gap(user)
    for queue in "named", "unnamed", "elsewhere", "*":
        result = undo("--merge", "--queue", queue, status=3)
        assert (result["plan"]["doubtful"], result["restored"]) == (2, 0) and "added twice" not in str(result), result
    assert "use --merge again" in undo(status=1)["error"] and not user.exists("named", "unnamed")
    assert undo("--replace", "--match", "named")["restored"] == 1


# test: IS_SLOW
def a_half_merged_queue_is_not_restored_whole_by_a_run_that_does_not_name_it():
    user = start(history_bytes="8mb", log_keep_bytes="1mb", snapshot_log_bytes="1mb")
    user.rpush("queue", *JOBS)
    undo = flush(user)
    user.config_set("maxmemory", user.info()["used_memory"] + 200_000)
    assert "OOM" in undo("--merge", "--queue", "queue", status=1)["error"]
    assert user.config_set("maxmemory", 0) and undo("--merge", "--keep", "--queue", "other")["restored"] == 0
    make_gap(user)
    taken = user.lpop("queue", 9000)
    assert 0 < len(taken) < len(JOBS)
    make_gap(user)  # it hides the pop, so the queue now counts as missing
    undo("--merge", "--queue", "other")
    assert taken + user.lpop("queue", 9000) == JOBS


def a_full_node_leaves_no_truncated_key_that_a_second_run_would_keep():
    user = start()
    for fill, size in ((lambda: user.rpush("large", *JOBS), user.llen), (lambda: user.sadd("large", *JOBS), user.scard),
                       (lambda: user.set("large", "".join(JOBS)), user.strlen)):
        assert fill()
        whole, undo = size("large"), flush(user)
        user.config_set("maxmemory", user.info()["used_memory"] + 200_000)
        assert "OOM" in undo("--merge", "--queue", "other", status=1)["error"]
        assert not user.exists("large") and not user.keys("mailraft-move:part:*")
        assert user.config_set("maxmemory", 0) and undo("--merge", "--queue", "large")["restored"] == 1
        assert size("large") == whole and user.delete(*user.keys())


def hashes_with_expiring_fields_return_whole_and_share_their_commits():
    user, count = start(), 3000
    with user.pipeline(transaction=False) as pipeline:
        for n in range(count):
            pipeline.hset(f"h{n}", mapping={"a": "x" * 100, "b": 2, "c": 3})
            pipeline.execute_command("HEXPIRE", f"h{n}", 9999, "FIELDS", 2, "a", "b")
        pipeline.execute()
    whole, undo = user.info()["used_memory"], flush(user)
    user.config_set("maxmemory", (user.info()["used_memory"] + whole) // 2)
    assert "OOM" in undo(status=1)["error"]
    assert 0 < user.dbsize() < count and not user.keys("mailraft-move:part:*"), user.dbsize()
    assert user.config_set("maxmemory", whole + 300_000)  # keys under temporary names need little memory
    reads = user.info("stats")["total_reads_processed"]
    undo()
    assert user.info("stats")["total_reads_processed"] - reads < count / 5  # each wait for replies ends a read
    assert user.dbsize() == count
    for n in range(count):
        a, b, c = user.execute_command("HTTL", f"h{n}", "FIELDS", 3, "a", "b", "c")
        assert a > 0 and b > 0 and c == -1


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
