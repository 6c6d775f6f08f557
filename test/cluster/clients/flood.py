"""flood.py LIBRARY PORT - floods database 1 through Django's cache until its input ends (../others/libraries_test.c).

After each batch it prints "stored N" with the bytes of all values so far. Any error ends it."""

import itertools
import os
import select
import sys

from django.conf import settings
from django.core.cache import cache

PAGE_BYTES = 4000
BATCH_PAGES = 50

library, port = sys.argv[1:]
settings.configure(CACHES={"default": {"BACKEND": f"{library}.cache.RedisCache",
                                       "LOCATION": f"redis://127.0.0.1:{port}/1"}})
for batch in itertools.count(1):
    pages = {f"page:{batch}:{i}": os.urandom(PAGE_BYTES) for i in range(BATCH_PAGES)}
    cache.set_many(pages, timeout=3600 if batch % 2 else None)
    assert all(pages[name] == page for name, page in cache.get_many(pages).items())
    print("stored", batch * BATCH_PAGES * PAGE_BYTES, flush=True)
    if select.select([sys.stdin], [], [], 0)[0]:
        break
