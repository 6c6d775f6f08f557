"""Turns the benchmark's measurements into a page of Markdown and a plot."""
import math
import os
import re
import tempfile
import textwrap
import time
from collections import namedtuple
from statistics import median, quantiles

from loads import VALUE_BYTES
from servers import DELAY_MS

OURS, REDIS = 'mailraft', 'Redis + 2 replicas'
REDIS_WAITING = 'Redis + `WAITAOF`'
SIDES = REDIS_ALONE, VALKEY, VALKEY_ALONE, ETCD = 'Redis alone', 'Valkey + 2 replicas', 'Valkey alone', 'etcd'
SIDE_EVERY = 4  # the SIDES take part in only one of this many rounds
POLLS_US = (0, 50, 150)
LARGE_VALUE_BYTES = 100
RATE_HEADING, P99_HEADING = 'Requests per second', 'p99 latency in ms'
# The columns of the first table, each with its part and the server to compare with. The plot has the first five.
COLUMNS = {'Loopback': ('fast', REDIS), 'Distant nodes': ('far', REDIS),
           'Three zones': ('zones', REDIS), 'Three zones, WAITAOF': ('zones', REDIS_WAITING),
           '10M keys, in a snapshot': ('snapshots', REDIS), '10M keys': ('large', REDIS),
           'Slow disk': ('slow', REDIS)}
PLOTTED = dict(list(COLUMNS.items())[:5])

# table[row][server][round] is a turn. in_snapshots is a second part with the same servers.
Part = namedtuple('Part', 'table rounds keys repeated in_snapshots', defaults=(0, None))


def polling_name(us):
    return f'`busy_poll_us` {us}'


def describe_machine(folder):
    with open('/proc/cpuinfo') as file:
        model = re.search(r'model name\s*: (.*)', file.read())
    times = []
    os.sync()  # otherwise the files of the build are still on their way to the disk
    with tempfile.TemporaryFile(dir=folder) as file:
        for _ in range(200):
            began = time.perf_counter()
            os.pwrite(file.fileno(), os.urandom(512), 0)
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - began)
    return (f'{os.cpu_count()} cores ({model[1] if model else "unknown processor"}) under Linux '
            f'{re.match(r"[0-9]+[.][0-9]+", os.uname().release)[0]}. The disk writes and syncs a sector in a median of '
            f'{median(times) * 1000:.2f} ms')


# ---- Cells. Each is empty if the server was not measured. ----

def cell(field, form):
    return lambda turns, name: format(median(getattr(turn, field) for turn in turns[name].values()), form) \
        if name in turns else ''


rate, p99, cpu = cell('per_second', ',.0f'), cell('p99_ms', '.1f'), cell('cpu_seconds', '.1f')


def quartiles(turns, name):
    ratios = [turns[OURS][number].per_second / turn.per_second for number, turn in turns[name].items()]
    return quantiles(ratios, method='inclusive') if len(ratios) > 1 else ratios * 3


def ratio_and_range(turns, name):
    return '**{1:.2f}** ({0:.2f} to {2:.2f})'.format(*quartiles(turns, name)) if turns and name in turns else ''


# ---- The page ----

def table(head, rows):
    lines = ['| ' + ' | '.join(cells) + ' |' for cells in (head, *rows)]
    return '\n'.join([lines[0], '|---' * len(head) + '|', *lines[1:]])


def by_server(part, corner, names, figure):
    return table([corner, *names], ([row, *(figure(turns, name) for name in names)]
                                    for row, turns in part.table.items()))


def disk_tables(part):
    return [by_server(part, RATE_HEADING, (OURS, REDIS, *SIDES), rate),
            by_server(part, P99_HEADING, (OURS, REDIS, *SIDES), p99)]


def pair_table(part):
    return table(['Load', f'{RATE_HEADING}: {OURS}', REDIS, f'{P99_HEADING}: {OURS}', REDIS],
                 ([row, rate(turns, OURS), rate(turns, REDIS), p99(turns, OURS), p99(turns, REDIS)]
                  for row, turns in part.table.items()))


def wrap(block):
    if block.startswith(('|', '!')):
        return block
    return '\n'.join(textwrap.fill(line, 120, subsequent_indent='  ' if line.startswith('- ') else '',
                                   break_on_hyphens=False, break_long_words=False) for line in block.split('\n'))


def markdown(parts, machine, versions, missing, relay_ms, quick):
    repeated, zones = sum(part.repeated for part in parts.values()), parts['zones']
    fast, slow, far, large, polling = (parts[name] for name in ('fast', 'slow', 'far', 'large', 'polling'))
    pollers = (*map(polling_name, POLLS_US), REDIS)
    blocks = [
        '# Comparison with Redis, Valkey and etcd',
        quick and '**This was a quick run, with short turns and few keys. Its figures are not exact.**',
        "The plot and the first table show mailraft's throughput divided by that of a Redis primary with two replicas, "
        'where all three sync every write. mailraft is faster where the ratio is above 1. Half of the rounds had a '
        'ratio within the range in parentheses. A standalone Redis, which does a third of the work, is listed '
        '[further down](#loopback) as an upper bound for writes.',
        '![The ratios in the next table](peers.svg)',
        table([f'Throughput: mailraft / {REDIS}', *COLUMNS],
              ([row, *(ratio_and_range(parts[part].table.get(row), name) for part, name in COLUMNS.values())]
               for row in fast.table)),
        '## Method',
        '`make bench PEERS=1` generates this page and its plot, so do not edit them. See the [index](README.md) for '
        'the other benchmarks.',
        f'All servers and their clients share {machine}. The servers are '
        + ', '.join(f'{name} {version}' for name, version in versions.items() if version) + '.'
        + (f' Not installed, and so not measured: {", ".join(missing)}.' if missing else ''),
        '- **mailraft** has three nodes with the default settings. It acknowledges a write when a majority has it on '
        'disk, and a read sees every write that was acknowledged before the read began. In the rows marked "by lease", '
        'the nodes have `"reads": "lease"`.\n'
        '- **Redis** and **Valkey** have `appendfsync always` and the default rewrites of the append-only file, and '
        'save no other snapshots. The primary does not wait for its replicas, so a failover can lose writes.\n'
        '- **etcd** has three nodes with the default settings, and gives the same guarantees as mailraft.',
        f'The dataset has {fast.keys:,} keys of 16 bytes with values of {VALUE_BYTES} bytes. Unless stated otherwise, '
        '`redis-benchmark` generates the load, and its clients connect to the leader or primary. They wait for each '
        'reply, except in the rows marked "16 at once", which use pipelines of 16 requests. For etcd, `h2load` sends '
        'what a gRPC client would send, but uses only one key. BullMQ has 20 clients that add jobs, and 2 workers with '
        'a concurrency of 20 each. A job is timed from when it is added until it is completed. The calls through '
        'ioredis use 10,000 keys, and are 80% `GET`, 10% `MULTI` with two writes, and 10% scripts. In the row "with '
        'idle workers", each node also has a subscriber and a client that waits in `BRPOP`. Redis\'s workers all wait '
        'on its primary.',
        'The servers take short turns, in an order that rotates with each round. A turn begins only after the previous '
        "turn's replication, snapshots and rewrites have finished. With 100,000 keys, a turn of pipelined `SET`s is "
        'long enough to include snapshots and rewrites. Each figure is the median of the rounds. Ratios are computed '
        'within each round, so they may differ from the quotient of two rates. An empty cell was not measured.'
        + (f' Turns that were repeated because a request failed: {repeated}.' if repeated else ''),
        '## Loopback',
        f'Rounds: {fast.rounds}, of which Valkey, etcd and the standalone Redis take part in '
        f'{math.ceil(fast.rounds / SIDE_EVERY)}.',
        *disk_tables(fast),
        '## Slow disk',
        'A preloaded library adds 1 ms to each `fsync` and `fdatasync` of every server. Reads are omitted, because '
        f'they do not wait for the disk. Rounds: {slow.rounds}.',
        pair_table(slow),
        '## A network between the nodes',
        f'`mailraft-relay` delays all traffic between the nodes, and between Redis and its replicas, by {DELAY_MS} ms '
        f'in each direction. Including its own overhead, it adds a measured **{relay_ms:.2f} ms** to an idle round '
        'trip. The relay shares the same cores. Clients are not delayed, and the disk is fast. mailraft waits for a '
        'round trip in every write and in every read without a lease, whereas Redis never does. '
        f'Rounds: {far.rounds}.',
        pair_table(far),
        '## Three zones',
        'The network delay is the same, but each zone has a third of the clients, and each client sends an equal share '
        'of the requests. The rate covers the first 95% of the requests, so the slower zones determine it. '
        "mailraft's clients connect to the node in their own zone. Redis's clients connect to the primary, two thirds "
        "of them through the relay, so the relay's CPU time counts against Redis. In the last column, they add "
        "`WAITAOF 1 1 0` to each write or pipeline of writes. That is the closest that Redis comes to mailraft's "
        'guarantee, although a failover may still lose such a write. `zone_load.c` generates the load, except for '
        f'BullMQ, which has one worker in each zone and sends no `WAITAOF`. Rounds: {zones.rounds}.',
        by_server(zones, RATE_HEADING, (OURS, REDIS, REDIS_WAITING), rate),
        by_server(zones, P99_HEADING, (OURS, REDIS, REDIS_WAITING), p99),
        '## Ten million keys',
        f'The servers run on loopback, and hold {large.keys:,} keys with values of {LARGE_VALUE_BYTES} bytes. At this '
        'size, few turns overlap a snapshot or a rewrite. [A separate benchmark](keys.md) runs long enough to include '
        f'them. Rounds: {large.rounds}.',
        pair_table(large),
        'In the next table, and in the plot, all three nodes are writing a snapshot or a rewrite when a turn begins. A '
        'snapshot outlasts several turns, so each server runs all loads before the other one does. '
        f'Rounds: {parts["snapshots"].rounds}.',
        pair_table(parts['snapshots']),
        '## Other commands and nodes',
        'These loads run on loopback. Redis gets all writes on its primary, and its replicas may return stale '
        f'data. Rounds: {parts["others"].rounds}.',
        pair_table(parts['others']),
        '## Polling',
        '`busy_poll_us` sets how long a mailraft thread polls before it sleeps. Polling uses CPU time, but avoids the '
        f'latency of waking the thread. The disk is fast. Rounds: {polling.rounds}.',
        by_server(polling, RATE_HEADING, pollers, rate),
        by_server(polling, 'CPU seconds per 100,000 requests, all nodes', pollers, cpu)]
    return '\n\n'.join(wrap(block) for block in blocks if block) + '\n'


# ---- The plot ----

def plot(parts, version, quick):
    """Returns SVG. It has its own background, so that it can be read on light and dark pages."""
    left, panel, top, row_height = 260, 180, 56, 22
    rows = list(parts['fast'].table)
    ratios = {heading: {row: quartiles(turns, name)[1] for row, turns in parts[part].table.items() if name in turns}
              for heading, (part, name) in PLOTTED.items()}
    unit = (panel - 60) / max(1, *(value for each in ratios.values() for value in each.values()))
    bottom = top + row_height * len(rows)
    title = f'Requests per second: mailraft / Redis {version} with two replicas' + (' (quick run)' if quick else '')

    def text(x, y, words, more=''):
        return f'<text x="{x:.0f}" y="{y}"{more}>{words}</text>'

    shapes = ['<rect width="100%" height="100%" rx="6" fill="#fff"/>', text(12, 22, title, ' font-weight="bold"')]
    shapes += [text(left - 14, top + row_height * number + 15, row.replace('`', ''), ' text-anchor="end"')
               for number, row in enumerate(rows)]
    for column, heading in enumerate(PLOTTED):
        x = left + panel * column
        for number, row in enumerate(rows):
            y, value = top + row_height * number, ratios[heading].get(row)
            shapes.append(text(x, y + 15, f'{value:.2f}' if value else 'not measured'))
            if value:
                shapes.append(f'<rect x="{x + 34}" y="{y + 4}" width="{unit * value:.0f}" height="13" fill="#89a"/>')
        shapes += [text(x, top - 10, heading, ' font-weight="bold"'),
                   f'<path d="M{x + 34 + unit:.0f} {top}V{bottom}" stroke="#000" stroke-dasharray="4 3"/>',
                   text(x + 34 + unit, bottom + 14, 'Redis', ' text-anchor="middle"')]
    return '\n'.join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{left + panel * len(PLOTTED)}" '
                      f'height="{bottom + 24}" font-family="sans-serif" font-size="12" role="img">',
                      f'<title>{title}</title>', *shapes, '</svg>\n'])
