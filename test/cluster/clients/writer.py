"""writer.py KEY CODE AFTER HOST PORT ADDRESS... - the writer for redis-py. See the program matrix."""

import sys
import time

import redis
import redis.backoff
import redis.cluster
import redis.retry

key, code, after, host, port, *addresses = sys.argv[1:]
known = {**vars(redis.backoff), **vars(redis.retry), **vars(redis), "ClusterNode": redis.cluster.ClusterNode}
known.update(host=host, port=int(port), nodes=[(address, int(port)) for address in addresses], name="test")
client = None
while True:
    began = time.time()
    try:
        client = client or eval(code, known)
        count = client.incr(key)
        print("wrote", began, time.time(), count, flush=True)
    except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
        print("failed", began, time.time(), repr(error), flush=True)
        if after == "replace":
            client = None
    time.sleep(0.05)
