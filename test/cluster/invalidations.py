"""invalidations.py TEST - tests CLIENT TRACKING, also beside a real Redis. It is run as lone.py is."""
import os
import random

from lib.daemon import CLIENTS, main, port_of, start_redis
from lib.nodes import configure, follower, leader, run_nodes
from lib.talker import Talker

STEPS = 400
KEYS = {"S": ["a:s", "a:t", "b:s"], "L": ["a:l", "b:l"], "H": ["b:h"], "E": ["a:e", "c:e"], "Z": ["a:z", "c:z"],
        "X": ["b:x"], "P": ["a:p", "c:p"]}
ALL_KEYS = [key for keys in KEYS.values() for key in keys]

# A word of one capital is a key of that type, K is any key, and N is a digit.
READS = ["GET S", "GET K", "MGET S S", "EXISTS K K", "TTL K", "TYPE K", "STRLEN S", "LRANGE L 0 -1", "LLEN L", "HGET H N",
         "HGETALL H", "SUNION E E", "SCARD E", "ZSCORE Z N", "ZRANGE Z 0 -1", "XLEN X", "DBSIZE", "TOUCH K"]
WRITES = ["SET S N", "SET S N NX", "SET S N XX GET", "MSET S N S N", "MSETNX S N S N", "INCR S", "APPEND S N", "GETDEL S",
          "GETEX S", "GETEX S PERSIST", "GETSET S N", "SETRANGE S N N", "SETBIT S N 1", "DEL K K", "UNLINK K",
          "EXPIRE K 9999", "EXPIRE K 0", "PERSIST K", "RENAME S S", "RENAMENX L L", "COPY S S REPLACE", "LPUSH L N",
          "LPUSHX L N", "RPOP L", "LMOVE L L LEFT RIGHT", "LREM L 0 N", "LTRIM L 0 N", "LSET L 0 N", "LMPOP 2 L L LEFT",
          "SORT L STORE L", "HSET H N N", "HDEL H N", "HSETNX H N N", "HINCRBY H N 1", "SADD E N", "SREM E N",
          "SMOVE E E N", "SINTERSTORE E E E", "ZADD Z N N", "ZADD Z XX N N", "ZREM Z N", "ZPOPMIN Z", "ZINCRBY Z 1 N",
          "ZUNIONSTORE Z 2 Z Z", "ZREMRANGEBYSCORE Z N N", "XADD X * N N", "XTRIM X MAXLEN N", "PFADD P N", "PFMERGE P P",
          "INCR L"]
SCRIPT = "for _, line in ipairs(ARGV) do local words = {} for word in line:gmatch('%S+') do words[#words + 1] = word " \
         "end redis.pcall(unpack(words)) end"


def draw_plain(chance):
    choices = {**KEYS, "K": ALL_KEYS, "N": "0123"}
    return [chance.choice(choices.get(word, [word])) for word in chance.choice(chance.choice([READS, WRITES])).split()]


def draw_call(chance, mode):
    """Returns the commands of a plain call, a script or a transaction."""
    def script():
        lines = [" ".join(draw_plain(chance)) for _ in range(chance.randint(1, 4))]
        return ["EVAL", SCRIPT, "1", chance.choice(ALL_KEYS), *lines]

    def command():  # with BCAST, Redis takes the writes of a client's own script for those of another client
        return script() if mode != "BCAST NOLOOP" and chance.random() < 0.25 else draw_plain(chance)

    if chance.random() < 0.02:
        flush = chance.choice(["FLUSHDB", "FLUSHALL", "FLUSHDB ASYNC"]).split()
        return chance.choice([[flush], [["MULTI"], draw_plain(chance), flush, draw_plain(chance), ["EXEC"]]])
    mark = [["CLIENT", "CACHING", "YES" if mode == "OPTIN" else "NO"]] if "OPT" in mode and chance.random() < 0.5 else []
    if chance.random() < 0.2:
        return [*mark, ["MULTI"], *(command() for _ in range(chance.randint(1, 4))), ["EXEC"]]
    return [*mark, command()]


def play(port, mode, seed):
    """Yields each step with what the tracker has heard until the answer to a PING behind it."""
    chance, tracker, other = random.Random(seed), Talker(port), Talker(port)
    other.ask(["FLUSHALL"])
    tracker.ask(["CLIENT", "TRACKING", "ON", *mode.split()])
    for _ in range(STEPS):
        if chance.random() < 0.4:
            step = draw_call(chance, "")
            other.ask(*step)
            yield "other", step, tracker.ask(["PING"])
        elif "BCAST" in mode:  # Redis tells of prefixes only when it has read all that has come
            step = draw_call(chance, mode)
            yield "tracker", step, tracker.ask(*step) + tracker.ask(["PING"])
        elif mode == "NOLOOP":  # Redis forgets the keys that the client has written, and mailraft does not
            step = [*draw_call(chance, mode), ["EXISTS", *ALL_KEYS], ["PING"]]
            yield "tracker", step, tracker.ask(*step)
        else:
            step = [words for _ in range(chance.randint(1, 4)) for words in draw_call(chance, mode)] + [["PING"]]
            yield "tracker", step, tracker.ask(*step)


# test as BESIDE_REDIS_8
def are_those_of_redis_in_every_mode_and_at_every_node():
    seed = int(os.environ.get("SEED", 1))
    start_redis("--save", "", program=CLIENTS / "redis/bin/redis-server")
    configure(3)
    run_nodes(1, 2, 3)
    for mode in "", "OPTIN", "OPTOUT", "NOLOOP", "BCAST", "BCAST PREFIX b: PREFIX a:", "BCAST NOLOOP":
        for port in 7000 + leader(), 7000 + follower():
            seed += 1
            pushes = 0
            for (who, step, real), (_, _, ours) in zip(play(6379, mode, seed), play(port, mode, seed)):
                assert ours == real, f"mode {mode!r}, seed {seed}: {who} sends {step}\nRedis: {real}\nours:  {ours}"
                pushes += len(real) - real.count(".")
            assert pushes > STEPS / 10


def name_the_keys_that_each_mode_tracks():
    configure(3)
    run_nodes(1, 2, 3)
    writer = Talker(port_of(7000 + leader()))
    for mode, expected in ("", [b"a:read"]), ("BCAST PREFIX b:", [b"b:unread"]), ("OPTIN", []):
        tracker = Talker(port_of(7000 + follower()))
        tracker.ask(["CLIENT", "TRACKING", "ON", *mode.split()], ["GET", "a:read"])
        writer.ask(["MSET", "a:read", "1", "b:unread", "1"])
        assert tracker.ask(["DBSIZE"], ["PING"]) == [expected] * bool(expected) + [".", "."], mode


if __name__ == "__main__":
    main(globals())
