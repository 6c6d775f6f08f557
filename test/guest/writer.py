"""A client that writes numbered keys, and counts those that were acknowledged."""
import contextlib
import itertools
import os
import threading
from collections.abc import Iterator

import redis
from control_plane import in_background, wait_for

VALUE = b'v' * 500


class Writer:
    def __init__(self, addresses: list[tuple[str, int]], prefix: str = '', **options: object) -> None:
        self.clients = itertools.cycle([redis.Redis(*each, socket_timeout=10, retry=None, **options)
                                        for each in addresses])
        self.prefix = prefix or os.urandom(4).hex()
        self.count = 0  # all keys below this number were acknowledged

    def write(self) -> bool:
        next(self.clients).set(f'{self.prefix}:{self.count}', VALUE)
        self.count += 1
        return True

    def await_writes(self) -> None:
        aim = self.count + 50
        wait_for('further writes', lambda: self.count >= aim)

    def check(self) -> None:
        for first in range(0, self.count, 1000):
            keys = [f'{self.prefix}:{number}' for number in range(first, min(first + 1000, self.count))]
            values = wait_for('the keys', lambda: next(self.clients).mget(keys))
            lost = [key for key, value in zip(keys, values) if value != VALUE]
            assert not lost, f'lost of {self.count} writes: {lost}'

    @contextlib.contextmanager
    def running(self) -> Iterator['Writer']:
        """Writes before, during and after the block, and then checks all keys."""
        ended = threading.Event()

        def write() -> None:
            while not ended.wait(0.02):
                with contextlib.suppress(redis.RedisError):
                    self.write()

        thread = in_background(write)
        try:
            self.await_writes()
            yield self
            self.await_writes()
        finally:
            ended.set()
            thread.join()
        self.check()
