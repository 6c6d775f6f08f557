"""kill.py [COUNT COUNT] - runs in the guest, before and after the host kills it.

Without counts, starts the service and compose.yaml, writes to both for ever, and prints how many writes each has
acknowledged. With the counts, expects that both have started at boot, and have these writes.
"""
import os
import sys
from pathlib import Path

import engine
import service
from control_plane import wait_for
from main import prepare
from writer import Writer

FOLDER = Path('/root')
UNSYNCED = FOLDER / 'unsynced'  # gets a byte for each write. The kill must lose some, or it would prove nothing


def writers() -> list[Writer]:
    return [service.writer('kill'), engine.compose_writer(FOLDER, 'kill')]


def write() -> None:
    prepare('image')
    service.install()
    engine.compose_up(FOLDER)
    clients = writers()
    with UNSYNCED.open('wb', buffering=0) as unsynced:
        os.sync()
        Path('/proc/sys/vm/dirty_writeback_centisecs').write_text('0')  # from now on, only syncs write
        while True:
            unsynced.write(b'x')
            for client in clients:
                wait_for('a write', client.write)
                print('acknowledged', *[each.count for each in clients])


def check(counts: list[int]) -> None:
    assert UNSYNCED.read_bytes().count(b'x') < max(counts), 'the page cache has outlived the kill'
    for client, count in zip(writers(), counts, strict=True):
        client.count = count
        client.check()
        wait_for('a write', client.write)


if sys.argv[1:]:
    check([int(each) for each in sys.argv[1:]])
else:
    write()
