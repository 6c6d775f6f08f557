"""freeze.py all_of_a_release - archives data that a released program writes, for frozen.py. Run it with
`make freeze RELEASE=COMMIT`. Each function leaves a directory of its own name, as after a crash."""
import contextlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import examples
import redis
from lib.daemon import MAILRAFT, MAILRAFTD, REDIS_7, SOURCE, client, main, start_redis, stop_redis
from lib.nodes import member
from processes import end, kill, launch, spawn, wait_for

RELEASE = Path(MAILRAFTD).parent
LEVEL = int(re.search(rf"{RELEASE.name} \| [\d.]+ \| 1 to (\d+)", (SOURCE / "src/contributing.md").read_text())[1])


def await_level(user):
    wait_for("the release's level", lambda: user.info("raft")["raft_feature_level"] == LEVEL)


def fill(user):
    """Leaves one element in a snapshot, and one only in the log."""
    await_level(user)
    assert user.rpush("list", "saved") and user.save() and user.rpush("list", "logged")


def configure(count, **settings):
    ids = range(1, count + 1)
    members = [{"id": id, "peer": f"127.0.0.1:{7100 + id}", "client": f"127.0.0.1:{7000 + id}"} for id in ids]
    for id in ids:
        Path(f"{id}.json").write_text(json.dumps({
            "id": id, "data_dir": f"data{id}", "election_timeout_ms": {"min": 500, "max": 900},
            "segment_bytes": 65536, "cluster": {"name": "frozen", "members": members}} | settings))


def waiting():
    """Each node has a subscriber and a blocked client."""
    configure(3)
    for id in 1, 2, 3:
        launch(id, MAILRAFTD, f"{id}.json")
    await_level(member(1))
    connections = [redis.Connection("127.0.0.1", 7000 + id) for id in (1, 2, 3) * 2]

    def wait_at(*ids):
        for id in ids:
            wait_for("the node", member(id).ping)
            connections[id - 1].send_command("SUBSCRIBE", "news")
            connections[id + 2].send_command("BLPOP", "jobs", 0)
            wait_for("the clients", lambda id=id: member(id).info("clients")["blocked_clients"] == 1 and
                     member(1).pubsub_numsub("news") == [("news", id)])

    wait_at(1, 2)
    fill(member(1))
    wait_at(3)
    assert member(1).set("last", "acknowledged")
    wait_for("all logs", lambda: len({member(id).info("raft")["raft_applied_index"] for id in (1, 2, 3)}) == 1)
    kill(1, 2, 3)


def fill_with_user(node, user):
    fill(user)
    user.execute_command("ACL", "SETUSER", "shop", "on", ">k3", "~l*", "+@read")
    end(node)


def standalone():
    """The node has imported the dump that stays in its directory."""
    server = start_redis(program=f"../{REDIS_7}")
    client().set("dumped", "yes")
    stop_redis(server)
    fill_with_user(spawn(MAILRAFTD, log="log"), client())


def settings():
    """Some of the saved settings come from the config, and the others from CONFIG SET."""
    node = spawn(MAILRAFTD, "--maxmemory", "100mb", "--redeliver-pops", "jobs", "--script-errors", "keep",
                 "--cache-databases", "1=2mb", log="log")
    await_level(client())
    wait_for("the config", lambda: client().config_get("redeliver-pops", "script-errors") == {
        "redeliver-pops": "jobs", "script-errors": "keep"})
    client().execute_command("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "script-errors", "undo")
    end(node)


def held():
    """A node at the level before the release's own has saved settings."""
    node = spawn(MAILRAFTD, "--feature-level-max", str(LEVEL - 1), "--maxmemory", "100mb", log="log")
    wait_for("the node", lambda: client().rpush("list", "held"))
    client().execute_command("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "script-errors", "undo")
    end(node)


def unborn():
    """A CONFIG SET waits for the first election. Its node knows no level yet, so it uses the oldest operation."""
    configure(2, requirepass="sesame", trusted_network=True, client_timeout_ms=20000)
    launch(1, MAILRAFTD, "1.json")
    wait_for("the outage", lambda: "No leader answers" in Path("log1").read_text())
    connection = redis.Connection("127.0.0.1", 7001, password="sesame")
    connection.send_command("CONFIG", "SET", "redeliver-pops", "jobs", "notify-keyspace-events", "Kl")
    launch(2, MAILRAFTD, "2.json")
    assert connection.read_response() == b"OK"
    await_level(member(2, password="sesame"))
    kill(1, 2)


def init():
    subprocess.run([MAILRAFT, "init", "127.0.0.1", "--dir", "."], check=True, stdout=subprocess.DEVNULL)
    fill_with_user(spawn(MAILRAFTD, "node1/mailraft.json", log="log"),
                   client(ssl=True, ssl_ca_certs="client/ca.crt", password=Path("client/password").read_text().strip()))


def library():
    """The release's own example kv.c has made a backup, and has then changed every key."""
    examples.build_with(RELEASE / "library", RELEASE / "library/examples/kv.c", "../kv")
    examples.configure(segment_bytes=65536)
    examples.start("../kv", 1, 2, 3, library=RELEASE / "library")
    assert [examples.ask(id, "get key0") for id in (1, 2, 3)] == [["key0 = (none)"]] * 3
    examples.set_all(1, "saved")
    assert examples.ask(2, "backup backup") == ["saved"]
    examples.set_all(3, "later")
    kill(1, 2, 3)


def all_of_a_release():
    kinds = [waiting, *([standalone, init] if Path(MAILRAFT).exists() else []), *([settings] if LEVEL >= 10 else []),
             *([held, unborn] if LEVEL >= 11 else []),
             *([library] if (RELEASE / "library/examples/kv.c").exists() else [])]
    for kind in kinds:
        os.mkdir(kind.__name__)
        with contextlib.chdir(kind.__name__):
            kind()
            for log in Path().glob("log*"):
                log.unlink()
    subprocess.run("find . -type f -size +32k -exec fallocate --dig-holes {} ;".split(), check=True)
    archive = SOURCE / f"test/cluster/releases/{RELEASE.name}-crashed.tar.xz"
    subprocess.run(["tar", "-cSJf", archive, "--owner=0", "--group=0", *(kind.__name__ for kind in kinds)], check=True)
    print(archive.relative_to(SOURCE), file=sys.stderr)


main(globals())
