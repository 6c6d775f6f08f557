"""Runs a list of jobs side by side, each with a deadline.

Order:   jobs begin in the order of the list, as far as their needs allow. Two run at a time, because tests with
         processes wait more than they compute. Background jobs fill the gaps.
Verdict: a job also fails if it has skipped a test, or has found none.
Output:  a job's output is shown when the job has ended. A table follows at the end, then the dearest tests, and then
         the reasons of failures, because a reader may get only the last lines."""
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from enum import Enum
from pathlib import Path

import deadline

FOREGROUND_MAX, RUNNING_MAX = 2, 3
DEAREST_SHOWN = 10
SKIPS = Path(__file__).parent.parent / "skips"


class State(Enum):
    WAITING = "NOT RUN"  # at the end: a job that it needs has failed
    RUNNING = "running"
    PASSED = "passed"
    FAILED = "FAILED"
    TIMED_OUT = "TIMED OUT"


@dataclass
class Job:
    name: str
    command: str                 # for sh
    needs: tuple[str, ...] = ()  # the jobs that must have passed
    is_background: bool = False  # runs under nice, so it must have no tests that count time
    deadline_s: int = 1800       # split a job that comes near it
    is_exclusive: bool = False   # no other job runs beside it
    inputs: tuple[str, ...] = () # patterns of the files on which its result depends, for records.py
    is_static: bool = False      # it runs no test, so the files that tests name are no inputs

    state: State = field(default=State.WAITING, init=False)
    began: float = field(default=0, init=False)
    took_s: float = field(default=0, init=False)
    cpu_s: float = field(default=0, init=False)
    output: str = field(default="", init=False)


def with_needs(jobs: list[Job], helpers: list[Job]) -> list[Job]:
    """Returns the jobs behind new copies of the helpers that they need. A helper's needs must come before it."""
    for helper in reversed(helpers):
        if any(helper.name in job.needs for job in jobs):
            jobs = [replace(helper), *jobs]
    return jobs


class Runner:
    def __init__(self, jobs: list[Job], logs: Path, on_pass: Callable[[Job], None] = lambda job: None) -> None:
        self.jobs = {job.name: job for job in jobs}
        assert len(self.jobs) == len(jobs), "two jobs have the same name"
        self.logs = logs
        self.on_pass = on_pass
        self.running: dict[int, Job] = {}  # by the id of the process

    def run(self) -> bool:
        """Returns whether all jobs have passed."""
        began = time.monotonic()
        shutil.rmtree(self.logs, ignore_errors=True)
        self.logs.mkdir(parents=True)
        self.begin_some()
        while self.running:
            self.await_one()
            self.begin_some()
        return self.report(time.monotonic() - began)

    # ---- Running ----

    def log_of(self, job: Job) -> Path:
        return self.logs / f"{job.name}.log"

    def can_begin(self, job: Job) -> bool:
        others = self.running.values()
        return (all(self.jobs[name].state is State.PASSED for name in job.needs)
                and not any(job.is_exclusive or other.is_exclusive for other in others)
                and len(others) < RUNNING_MAX
                and (job.is_background or sum(not other.is_background for other in others) < FOREGROUND_MAX))

    def begin_some(self) -> None:
        for job in self.jobs.values():
            if job.state is State.WAITING and self.can_begin(job):
                self.begin(job)

    def begin(self, job: Job) -> None:
        words = [sys.executable, "-B", deadline.__file__, str(job.deadline_s),
                 *(["nice"] if job.is_background else []), "sh", "-c", job.command]
        files = [(os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
                 (os.POSIX_SPAWN_OPEN, 1, self.log_of(job), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o666),
                 (os.POSIX_SPAWN_DUP2, 1, 2)]
        job.state, job.began = State.RUNNING, time.monotonic()
        environment = os.environ | {"COSTS": f"{self.logs.absolute()}/{job.name}.costs"}  # see marks.h
        self.running[os.posix_spawn(words[0], words, environment, file_actions=files)] = job

    def await_one(self) -> None:
        process, status, usage = os.wait4(-1, 0)
        job = self.running.pop(process)
        job.took_s, job.cpu_s = time.monotonic() - job.began, usage.ru_utime + usage.ru_stime
        job.output = re.sub(r"\x1b\[[0-9;]*m", "", self.log_of(job).read_text(errors="replace"))
        job.state = {0: State.PASSED, deadline.TIMED_OUT: State.TIMED_OUT}.get(os.waitstatus_to_exitcode(status),
                                                                               State.FAILED)
        if job.state is State.PASSED and "[SKIP] " in job.output:
            job.state = State.FAILED
        if job.state is State.PASSED and set(re.findall(r"Synthesis:.*Passing: (\d+)", job.output)) == {"0"}:
            job.state = State.FAILED
            job.output += "The filter matches no test\n"
        self.show(job)
        if job.state is State.PASSED:
            self.on_pass(job)

    # ---- Reporting ----

    def show(self, job: Job) -> None:
        print(f"\n==== {job.name}: {job.command}\n{job.output}==== {job.name} {job.state.value}", flush=True)

    def count(self, result: str) -> int:
        return sum(int(number) for job in self.jobs.values()
                   for number in re.findall(rf"Synthesis:.*{result}: (\d+)", job.output))

    def count_quick(self, pattern: str) -> int:
        """Returns a number from the last line of `make test`, which prints no line with "Synthesis"."""
        return sum(int(number) for job in self.jobs.values() for number in re.findall(pattern, job.output))

    def costs(self) -> list[tuple[float, str, str]]:
        """Returns the seconds, the name and the job of each test that has ended, the dearest first."""
        return sorted(((float(seconds), name, path.stem) for path in self.logs.glob("*.costs")
                       for seconds, name in re.findall(r"(\S+) (\S+)\n", path.read_text())), reverse=True)

    def report(self, took_s: float) -> bool:
        jobs = self.jobs.values()
        failed = [job for job in jobs if job.state is not State.PASSED]
        print(f"\n{'job':40} {'seconds':>8} {'of cpu':>8}")
        for job in jobs:
            print(f"{job.name:40} {job.took_s:8.0f} {job.cpu_s:8.0f}  {job.state.value}")
        print(f"{'all together':40} {took_s:8.0f} {sum(job.cpu_s for job in jobs):8.0f}\n")
        print(subprocess.check_output([SKIPS, *self.logs.glob("*.log")], text=True, errors="replace"), end="")
        if dearest := self.costs()[:DEAREST_SHOWN]:
            print("The dearest tests, in seconds of processor time:")
            print(*(f"{seconds:8.1f}  {name} ({job_name})" for seconds, name, job_name in dearest), sep="\n")
        for job in failed:
            if job.output:
                print(f"==== why {job.name} failed\n{reason_of(job)}")
        print(f"Failed jobs: {', '.join(job.name for job in failed) or 'none'}")
        passed = self.count("Passing") + self.count_quick(r"(\d+) tests passed")
        failing = self.count("Failing") + self.count("Crashing") + self.count_quick(r"tests passed, (\d+) failed")
        print(f"{passed} passed, {failing} failed", flush=True)
        return not failed


def reason_of(job: Job) -> str:
    """Returns each failed test with the end of its message, and the first lines of other errors."""
    output = re.sub(r"^\[----\][ ^~]*\n", "", job.output, flags=re.MULTILINE)
    found = re.findall(r"^(?:\[----\].*\n){0,5}\[FAIL\].*\n|^.*(?:FAIL|Sanitizer|error:).*\n(?:[^[].*\n){0,2}", output,
                       re.MULTILINE)
    text = "".join(found) if found and job.state is State.FAILED else job.output
    return "\n".join(line[:300] for line in text.splitlines()[-30:])
