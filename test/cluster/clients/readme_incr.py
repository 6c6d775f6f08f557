"""readme_incr.py PAGE PORT - runs the manual's lines for django-redis, and then calls incr() for each line of input.

For each call it prints "incr returned N", "incr raised at once: ERROR", or "incr raised after falling back". The last
means that django-redis has taken an error reply as a reason to try GET and SET. An empty PAGE means no lines."""

import sys
import traceback
from pathlib import Path

import redis
from django.conf import settings
from django.core.cache import cache

sys.path.append(str(Path(__file__).resolve().parents[1]))
from lib.manual import block


def has_fallen_back(error):
    """incr() begins with EVAL. So an error of any other command comes from the fallback."""
    return all(frame.name != "eval" for frame in traceback.extract_tb(error.__traceback__))


page, port = sys.argv[1:]
if page:
    exec(block(Path(page).resolve(), "EXCEPTION_CLASSES"), {})

url = f"redis://127.0.0.1:{port}/0"
settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}})
cache.set("hits", 0, timeout=None)
for _ in sys.stdin:
    try:
        print("incr returned", cache.incr("hits"), flush=True)
    except redis.RedisError as error:
        print("incr raised", "after falling back" if has_fallen_back(error) else f"at once: {error}", flush=True)
