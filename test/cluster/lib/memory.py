"""Fills a node, and reads how much memory it takes."""


MIB = 1 << 20


def bytes_of(pid, field, file="status"):
    return next(int(line.split()[1]) << 10 for line in open(f"/proc/{pid}/{file}") if line.startswith(field))


def fill(user, count, size):
    per_batch = max(1, MIB // size)
    for first in range(0, count, per_batch):
        user.mset(dict.fromkeys(range(first, first + per_batch), "v" * size))
