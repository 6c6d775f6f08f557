"""Runs a producer and workers of each library for job queues (clients/jobs.*), and counts their jobs.

They get the arguments that others/libraries_test.c describes, with "restart" as NODES. The producer then reads
lines "N KIND". A "plain" job is due at once, and a "scheduled" job shortly. A "retried" job prints "raised N" and fails
at its first attempt, and the library repeats it after a short delay. The producer prints "sent N" if its library has
acknowledged a job, and "failed N" otherwise. Celery's worker prints "received N" as soon as it has a job. $CONNECT has
the manual's lines, if any."""
import os
import subprocess
import threading
from collections import Counter
from pathlib import Path

from lib.daemon import CLIENTS, SOURCE
from lib.manual import block
from processes import poll, spawn

PYTHON = CLIENTS / "python/bin/python3"
DEBIAN_PYTHON = "/usr/bin/python3"  # has older versions of Celery, RQ and redis-py
PROGRAMS = {"Sidekiq": ("/usr/bin/ruby", "jobs.rb"), "Celery": (PYTHON, "jobs.py"), "RQ": (PYTHON, "jobs.py"),
            "BullMQ": ("node", "jobs.js")}
WORKERS = 2     # processes of each library
AHEAD = 20      # a busy producer is at most this many jobs ahead of the workers
PAUSE_S = 0.01  # before each job
PATIENCE_S = 90
PLAIN = ("plain",)
ALL_KINDS = "plain", "scheduled", "plain", "retried", "plain"


def lines_for(name):
    texts = {"Sidekiq": "Sidekiq.configure_server", "Celery": "from celery import", "RQ": "from rq import",
             "BullMQ": "enableTLSForSentinelMode"}
    return block("job-queues.md", texts[name])


class Application:
    def __init__(self, name, lines, folder, kinds, with_debian):
        self.name, self.lines, self.folder, self.kinds, self.with_debian = name, lines, folder, kinds, with_debian
        self.ordered = 0
        self.newest = [0] * WORKERS  # the highest job that each worker has done
        self.seen = {event: Counter() for event in ("sent", "failed", "received", "raised", "done")}
        self.is_busy = False
        self.ahead = AHEAD
        self.workers = [self.start("worker", i) for i in range(WORKERS)]
        self.producer = self.start("producer", 0)

    def start(self, role, i):
        """The lower priority keeps the applications from starving the nodes, which would have machines of their own."""
        program, script = PROGRAMS[self.name]
        if self.with_debian and program == PYTHON and i == 1:
            program = DEBIAN_PYTHON
        with open(f"{self.name}-{role}{i}.log", "w") as log:
            process = spawn("nice", program, SOURCE / "test/cluster/clients" / script, self.name.lower(), "6379", role,
                            "restart", cwd=self.folder, env=os.environ | {"CONNECT": self.lines, "CLIENTS": CLIENTS},
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        threading.Thread(target=self.listen, args=(process, i), daemon=True).start()
        return process

    def listen(self, process, i):
        for line in process.stdout:
            event, _, number = line.partition(" ")
            if event in self.seen:
                self.seen[event][int(number)] += 1
            if event == "done":
                self.newest[i] = max(self.newest[i], int(number))

    def is_sending(self):
        return len(self.seen["sent"]) + len(self.seen["failed"]) < self.ordered

    def backlog(self):
        return sum(number in self.seen["sent"] for number in range(max(self.newest) + 1, self.ordered + 1))

    def order(self):
        """Gives the producer its next job, if that is due."""
        if self.is_busy and not self.is_sending() and self.backlog() < self.ahead and self.producer.poll() is None:
            self.ordered += 1
            print(self.ordered, self.kinds[self.ordered % len(self.kinds)], file=self.producer.stdin, flush=True)

    def lost(self):
        return set(self.seen["sent"]) - set(self.seen["done"])

    def dropped(self):
        return self.lost() & set(self.seen["received"])

    def repeated(self):
        return [number for number, times in dict(self.seen["done"]).items() if times > 1]

    def exits(self):
        return sum(worker.poll() is not None for worker in self.workers)

    def __str__(self):
        return (f"{self.name:8} {len(self.seen['sent']):6} jobs, {len(self.lost())} lost ({len(self.dropped())} by a "
                f"worker), {len(self.repeated())} repeated, {len(self.seen['raised'])} retried, "
                f"{len(self.seen['failed'])} not acknowledged, {self.exits()} of {WORKERS} workers exited")


class Applications(list):
    """All libraries at once.

    folder: has the files for the manual's lines; None: they connect to 127.0.0.1:6379.
    kinds: the producers send these kinds of jobs in turn.
    with_debian: the second workers of Celery and RQ run Debian's versions."""

    def __init__(self, folder=None, kinds=PLAIN, with_debian=False):
        super().__init__(Application(name, lines_for(name) if folder else "", folder, kinds, with_debian)
                         for name in PROGRAMS)
        self.ordering = threading.Lock()
        threading.Thread(target=self.produce, daemon=True).start()

    def produce(self):
        while not threading.Event().wait(PAUSE_S):
            with self.ordering:
                for each in self:
                    each.order()

    def __str__(self):
        return "\n".join(map(str, self))

    def await_all(self, what, holds):
        poll(lambda: all(map(holds, self)) or any(each.exits() for each in self), PATIENCE_S)
        assert not any(each.exits() for each in self), f"a worker has exited; see {Path.cwd()}\n{self}"
        behind = ", ".join(each.name for each in self if not holds(each))
        assert not behind, f"{behind} {what}; see {Path.cwd()}\n{self}"

    def make_busy(self, but=None):
        """Waits until every worker has done a new job, so that a worker that hangs fails the test. but: a library."""
        before = {each: each.ordered for each in self}
        for each in self:
            each.is_busy = True
        self.await_all("must take jobs", lambda each: each.name == but or min(each.newest) > before[each])

    def pause_producers(self):
        with self.ordering:
            for each in self:
                each.is_busy = False
        self.await_all("must send its job", lambda each: not each.is_sending())

    def make_idle(self):
        self.pause_producers()
        self.await_all("must catch up", lambda each: each.backlog() == 0)

    def await_all_jobs(self):
        self.make_idle()
        self.await_all("must lose no job", lambda each: not each.lost())

    def await_delivery(self):
        self.make_idle()
        self.await_all("must receive each job", lambda each: each.lost() == each.dropped())
