"""probing.py TEST - what applications find when they probe their Redis, for probing_test.c. It is run as lone.py is."""
import re
import shutil
import signal
from pathlib import Path

from lib.daemon import CLIENTS, MAILRAFTD, SOURCE, client, error_of, main, port_of, run, start, start_redis, stop
from lib.nodes import configure, follower, leader, member, run_nodes
from lib.tool import tool
from processes import end, kill, launch, nodes, wait_for

REDIS_PORT = 6390


def run_id(server):
    return str(server.info("server")["run_id"])


def a_standalone_node_has_a_new_run_id_at_each_start_and_scripts_see_it():
    node = start()
    first = run_id(client())
    seen = dict(line.split(":", 1) for line in client().eval("return redis.call('INFO')", 0).splitlines() if ":" in line)
    assert seen["run_id"] == first and seen["tcp_port"] == str(port_of(6379)) and seen["cluster_enabled"] == "0", seen
    stop(node)
    start()
    assert run_id(client()) != first


# test: IS_SLOW
def a_cluster_keeps_its_run_id_until_it_is_restored():
    configure(2)
    run_nodes(1, 2)
    first = run_id(member(1))
    assert run_id(member(2)) == first and first in member(follower()).eval("return redis.call('INFO', 'server')", 0)
    tool("backup", "backup.snap", "--config", "1.json")
    kill(1), kill(2)
    run_nodes(1, 2)
    assert run_id(member(2)) == first
    kill(1), kill(2)
    configure(2, present_as="replicas")
    run_nodes(1, 2)
    before = run_id(member(1))
    assert before != run_id(member(2))
    kill(1), kill(2)
    shutil.rmtree("data1"), shutil.rmtree("data2")
    assert run("--restore", "backup.snap", "1.json").returncode == 0
    launch(2, MAILRAFTD, "2.json")
    run_nodes(1)
    wait_for("the second member", lambda: member(1).execute_command("RAFT", "ADD", 2))
    assert run_id(member(1)) != before


def scripts_find_commands_and_tell_tables_apart():
    start()
    script = "redis.setresp(%d); local found = redis.call('COMMAND', 'INFO', 'UNLINK', 'nothing'); " \
             "return {found[1][1], found[2] and 1 or 0}"
    assert client().eval(script % 2, 0) == client().eval(script % 3, 0) == ["unlink", 0]
    names = client().eval("local a = {}; return {tostring(a), tostring({}), tostring(a), tostring(pairs)}", 0)
    assert names == ["table: 0x00000001", "table: 0x00000002", "table: 0x00000001", "function: 0x00000003"]


# test: NEEDS("Redis 7.4")
def config_treats_ignored_directives_as_redis_does():
    given = ["--hz", "20", "--repl-backlog-size", "2mb", "--slave-priority", "7", "--save", "",
             "--client-output-buffer-limit", "pubsub", "64mb", "16mb", "90", "--masterauth", "sesame"]
    start(*given)
    start_redis("--port", str(port_of(REDIS_PORT)), *given,
                program=str(CLIENTS / "redis-7.4/bin/redis-server"))
    ours, theirs = client(), client(REDIS_PORT)
    wait_for("Redis", theirs.ping)
    table = (SOURCE / "src/redis/configuring/directive_table.c").read_text()
    names = " ".join(re.findall(r'^    (?:IGNORED|FLAG|LIMIT)\("([^"]+)"', table, re.MULTILINE)).split()
    assert len(names) > 140
    for name in *names, "client-output-buffer-limit", "oom-score-adj":
        assert ours.config_get(name) == theirs.config_get(name), name
    for words in (["hz", "50", "stop-writes-on-bgsave-error", "NO"], ["hz", "1", "hz", "2"], ["hz", "many"],
                  ["hz", "3", "activerehashing", "maybe"], ["replica-priority", "9"], ["repl-backlog-size", "3mb"],
                  ["hz", "10%"], ["maxmemory-clients", "10%"],
                  ["hash-max-listpack-entries", "100", "hash-max-ziplist-entries", "100"],
                  ["client-output-buffer-limit", "replica 1gb 1gb 5"], ["client-output-buffer-limit", "pubsub 1"]):
        assert error_of(ours, "CONFIG", "SET", *words) == error_of(theirs, "CONFIG", "SET", *words), words
        assert ours.config_get(words[0]) == theirs.config_get(words[0]), words
    assert Path("out").read_text().count("Ignored a CONFIG SET name=client-output-buffer-limit") == 1
    everything = ours.execute_command("CONFIG", "GET", "*")
    assert len(set(everything[::2])) == len(everything[::2]) and "sesame" not in everything


def keeps_order(server, count, value):
    fields = [f"f{number * 37 % 1000}" for number in range(count)]
    server.delete("hash")
    server.hset("hash", mapping=dict.fromkeys(fields, value))
    assert server.hmget("hash", [*fields, "none"]) == [value] * count + [None]
    return server.hkeys("hash") == fields


def a_hash_keeps_its_order_up_to_512_fields_from_level_12():
    configure(1, feature_level_max=11)
    run_nodes(1)
    assert keeps_order(member(1), 128, "v") and not keeps_order(member(1), 129, "v")
    old = member(1).hkeys("hash")
    kill(1)
    configure(1)
    run_nodes(1)
    wait_for("the level", lambda: member(1).info("raft")["raft_feature_level"] == 12)
    assert member(1).hset("hash", old[0], "w") == 0 and member(1).hkeys("hash") == old
    assert not keeps_order(member(1), 513, "v") and not keeps_order(member(1), 300, "v" * 220)
    assert keeps_order(member(1), 512, "v" * 100)
    fields = member(1).hkeys("hash")
    member(1).save()
    kill(1)
    run_nodes(1)
    assert member(1).hkeys("hash") == fields and member(1).hdel("hash", *fields[::2]) == 256
    assert member(1).hkeys("hash") == fields[1::2]


def only_subscriptions_by_name_get_sentinels_events_on_the_client_port():
    configure(3)
    run_nodes(1, 2, 3)
    id = follower()
    subscriber = member(id).pubsub(ignore_subscribe_messages=True)
    subscriber.psubscribe("*")
    subscriber.subscribe("+switch-master")
    wait_for("the subscription", lambda: member(id).pubsub_numpat() == 1)
    end(nodes[leader()], signal.SIGTERM)
    messages = subscriber.listen()
    assert next(messages)["type"] == "message"
    member(id).publish("orders", "{}")
    assert next(each for each in messages if each["type"] == "pmessage")["channel"] == "orders"


def the_event_class_m_is_never_accepted_or_shown():
    start("--notify-keyspace-events", "Egm")
    assert "never sends keymiss" in Path("out").read_text()
    shown = client().config_get("notify-keyspace-events")
    assert shown == {"notify-keyspace-events": "gE"}, shown
    assert "keymiss" in error_of(client(), "CONFIG", "SET", "notify-keyspace-events", "Em")


def only_noeviction_in_the_config_wins_at_a_restart():
    for configured, changed, expected in ("noeviction", "allkeys-lru", "noeviction"), \
                                         ("allkeys-lfu", "noeviction", "noeviction"):
        for step in "change", "restart":
            node = start("--maxmemory", "16mb", "--maxmemory-policy", configured)
            if step == "change":
                client().config_set("maxmemory-policy", changed)
            else:
                assert client().config_get("maxmemory-policy") == {"maxmemory-policy": expected}
            stop(node)


def the_current_limit_is_saved_unless_that_would_start_evictions():
    configure(1, max_memory_bytes=8 << 20)
    run_nodes(1)
    member(1).config_set("maxmemory", 8 << 20)
    kill(1)
    configure(1, max_memory_bytes=None)
    run_nodes(1)
    member(1).set("key", 1)
    assert member(1).config_get("maxmemory") == {"maxmemory": str(8 << 20)}
    node = start("--maxmemory-policy", "allkeys-lru")
    client().config_set("maxmemory", client().config_get("maxmemory")["maxmemory"])
    stop(node)
    start("--maxmemory-policy", "allkeys-lru")
    client().set("key", 1)
    client().config_get("notify-keyspace-events")  # the node has asked for its saved settings by then
    assert "name=maxmemory " not in Path("out").read_text()


main(globals())
