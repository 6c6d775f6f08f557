"""worker.py LIBRARY PORT WITNESS - takes a lock or counts with a Python library, as ../libraries_test.c describes."""

import os
import random
import select
import sys
import time

import redis

LEASE_SECONDS = 3
TRUSTED_SECONDS = 2

library, port, witness = sys.argv[1:]
url = f"rediss://:{os.environ['REDISCLI_AUTH']}@127.0.0.1:{port}/0"  # for all connections
client = redis.Redis.from_url(url)


def append(token):
    with open(witness, "a") as file:
        file.write(f"{token}\n")


def hold(began, work):
    token = client.incr("token")
    append(token)
    work()
    append(token)
    if time.monotonic() - began < TRUSTED_SECONDS:
        print("got", token, flush=True)


# Each of the next functions prepares a library, and returns a function for one attempt.


def redis_py():
    def attempt(began):
        with client.lock("lock", timeout=LEASE_SECONDS, blocking_timeout=0) as lock:
            hold(began, lambda: lock.extend(0.1) and lock.reacquire())

    return attempt


def dogpile():
    """The cached value is always out of date, so each attempt that gets the lock makes a new one."""
    from dogpile.cache import make_region

    arguments = {"url": url, "distributed_lock": True, "lock_timeout": LEASE_SECONDS}
    region = make_region().configure("dogpile.cache.redis", expiration_time=0, arguments=arguments)
    return lambda began: region.get_or_create("page", lambda: hold(began, client.dbsize))


def tooz():
    """After each turn with the lock, the worker makes a group, joins it, and removes it again."""
    from tooz import ToozError, coordination

    address = url.replace("rediss", "redis") + f"?ssl=true&lock_timeout={LEASE_SECONDS}&membership_timeout=3600"
    coordinator = coordination.get_coordinator(address, port.encode())
    coordinator.start()

    def visit_group():
        group = os.urandom(8).hex().encode()
        coordinator.create_group(group).get(None)
        coordinator.join_group(group).get(None)
        assert coordinator.get_members(group).get(None) == {port.encode()}
        coordinator.leave_group(group).get(None)
        coordinator.delete_group(group).get(None)

    def attempt(began):
        try:
            with coordinator.get_lock(b"lock")(blocking=False):
                hold(began, client.dbsize)
            visit_group()
        except coordination.LockAcquireFailed:
            pass
        except ToozError as error:
            raise error.cause or error

    return attempt


def django_redis():
    from django.conf import settings
    from django.core.cache import cache

    settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}})

    def attempt(_):
        cache.add("hits", 0, timeout=None)
        print("got", cache.incr("hits"), flush=True)

    return attempt


attempt = {"redis": redis_py, "dogpile": dogpile, "tooz": tooz, "django_redis": django_redis}[library]()
while not select.select([sys.stdin], [], [], random.uniform(0, 0.004))[0]:
    try:
        attempt(time.monotonic())
    except redis.exceptions.LockError:  # the other worker has the lock, or it has expired
        pass
