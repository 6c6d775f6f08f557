"""strains.py TEST - tests `mailraft status` while clients keep writes from working. It is run as lone.py is."""
import contextlib
import itertools
import json
import time

import redis
from lib.daemon import main
from lib.nodes import configure, follower, leader, member, run_nodes, url
from lib.tool import tool
from processes import wait_for


def status(*options, exit_status=None):
    return tool("status", "--url", url(1), *options, status=exit_status)


def check_strain(words):
    """The finding needs attention, but delays no rolling restart."""
    wait_for(words, lambda: words in status()["headline"])
    began = time.monotonic()
    assert words in status("--wait", "60", exit_status=3)["headline"]
    assert words in " ".join(status("--wait", "60", "--voters", exit_status=0)["details"])
    assert time.monotonic() - began < 50


def fill(user):
    with contextlib.suppress(redis.ResponseError):
        for key in itertools.count():
            user.set(key, "v" * 20000)


def a_full_budget_needs_attention_and_a_cache_that_evicts_does_not():
    configure(3, max_memory_bytes="16mb")
    run_nodes(1, 2, 3)
    member(1).config_set("cache-databases", "1=1mb 2=1mb:noeviction 3=1mb:volatile-lru")
    for key in range(200):
        member(1, db=1).set(key, "v" * 20000)
        member(1, db=3).set(key, "v" * 20000, ex=600)
    assert status("--wait", "30", exit_status=0)["headline"] == "All is well"
    for database in 2, 3:
        fill(member(2, db=database))
        check_strain(f"Database {database} has at most 10% of its budget left, and its keys cannot be evicted")
        member(1, db=database).flushdb()
        status("--wait", "30", exit_status=0)
    fill(member(2))
    report = json.dumps(status("--wait", "60", "--voters", exit_status=0))
    assert "90% of its memory limit" in report and "cannot be evicted" not in report
    assert "Database 2 has at most 10% of its budget left, because other databases need the memory" in report


def a_running_script_is_reported_with_its_client():
    configure(3, script_timeout_ms=60000, client_timeout_ms=60000)
    run_nodes(1, 2, 3)
    status("--wait", "30", exit_status=0)
    for id in follower(), leader():
        user = member(id, client_name="secret-name", single_connection_client=True)
        client_id = user.client_id()
        user.connection.send_command("EVAL", "while true do end", 0)
        check_strain(f"A script of client {client_id} on node {id} has held up all other commands")
        assert "secret-name" not in member(id).execute_command("RAFT", "SURVEY")
        member(id).script_kill()
    wait_for("the end of the report", lambda: status()["headline"] == "All is well")


if __name__ == "__main__":
    main(globals())
