"""quick.py BUILD_FOLDER SEEDS - runs the quick tests (marks.h) for `make test`, which builds and names the programs.

Shows the progress, each failed test with the command that repeats it, and one last line. The whole output of each
program is in BUILD_FOLDER/quick. A skipped test counts as failed. STALL=1 freezes all nodes again and again."""
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import threading
from pathlib import Path

import stall
from runner import Job, Runner, State

BUILD, SEEDS = Path(sys.argv[1]), sys.argv[2]
CORES = len(os.sched_getaffinity(0))
JOBS = {"cluster": 16, "scenarios": CORES, "unit_sim": CORES, "unit": 2 * CORES}  # the first and the last mostly wait
DEADLINE_S = 4 * 3600  # ample for the slowest machine, because each test has a deadline of its own
TMPFS, TMPFS_BYTES = "/dev/shm", 2 << 30
SETTINGS = "".join(f" {name}={os.environ[name]}" for name in ("CC", "SANITIZE", "STALL") if os.environ.get(name))
FILTER = ["--filter", os.environ["FILTER"]] if os.environ.get("FILTER") else []
IS_TERMINAL = sys.stdout.isatty()


def say(text: str, end: str = "\n") -> None:
    print("\r\033[K" * IS_TERMINAL + text + end, end="", flush=True)


def count_tests(program: str, marks: str) -> int:
    listing = subprocess.check_output([BUILD / program, *FILTER], env=os.environ | {"LIST": "1", "MARKS": marks},
                                      stderr=subprocess.DEVNULL)
    return len(listing.splitlines())


def choose_temporary_folder() -> None:
    """Takes a tmpfs, whose syncs never wait. That of Docker is too small, and runs no programs."""
    if os.access(TMPFS, os.W_OK | os.X_OK) and shutil.disk_usage(TMPFS).free >= TMPFS_BYTES:
        if not os.statvfs(TMPFS).f_flag & os.ST_NOEXEC:
            os.environ["TMPDIR"] = TMPFS


def job_of(program: str, *arguments: str) -> Job:
    words = ["env", "MARKS=quick", "test/run", program, os.devnull, str(BUILD / program), *arguments]
    return Job(program, shlex.join(words), deadline_s=DEADLINE_S)


class Quick(Runner):
    def __init__(self, counts: dict[str, int]) -> None:
        """counts: how many tests each program has."""
        jobs = [job_of(program, f"-j{JOBS[program]}", *FILTER) for program, count in counts.items() if count > 0]
        seeds = [] if FILTER else [job_of("sim", "--seeds", SEEDS, "--first-seed", os.environ["FIRST_SEED"])]
        super().__init__(jobs + seeds, BUILD / "quick")
        self.total, self.failures, self.ended = sum(counts.values()), 0, threading.Event()

    def show_progress(self) -> None:
        while not self.ended.wait(0.5 if IS_TERMINAL else 15):
            say(f"{len(self.costs())} of {self.total} tests have run", "" if IS_TERMINAL else "\n")

    def fail(self, name: str, text: str, repeat: str) -> None:
        self.failures += 1
        say(f"\nFAILED: {name}\n{text.rstrip()}\nTo repeat it: {repeat}{SETTINGS}\n")

    def show(self, job: Job) -> None:
        before, messages = self.failures, ""
        for line in job.output.splitlines(keepends=True):
            if line.startswith("[----]"):
                messages += line
            elif verdict := re.search(r"\[(?:FAIL|SKIP)\] (\w+)::(\w+)", line):
                name = "/".join(verdict.groups())
                self.fail(name, messages + line, f"make test FILTER={name}")
                messages = ""
            elif seed := re.match(r"seed (\d+) failed", line):
                self.fail(f"seed {seed[1]}", line, f"make sim SEED={seed[1]}")
        if job.state is not State.PASSED and self.failures == before:
            self.fail(job.name, f"See {self.log_of(job)}", "make test")

    def report(self, took_s: float) -> bool:
        self.ended.set()
        passed, marked = self.count("Passing"), sum(count_tests(program, "slow timed needs") for program in JOBS)
        if passed != self.total and not self.failures:
            self.fail("make test", f"Only {passed} of {self.total} tests have run", "make test")
        if not FILTER:
            say("Left out: the comparisons with Redis 7.4, which need micromamba. make test-unit runs them.")
        say(f"{passed} tests passed, {self.failures} failed, in {took_s:.0f} s. " +
            (f"All output is in {self.logs}" if self.failures else f"make test-all also runs {marked} marked tests."))
        return not self.failures


def main() -> int:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # the jobs end with this process
    choose_temporary_folder()
    runner = Quick({program: count_tests(program, "quick") for program in JOBS})
    if runner.total == 0:
        sys.exit("No quick test matches the filter. test/README.md says how to run a marked one.")
    threading.Thread(target=runner.show_progress, daemon=True).start()
    with stall.freezing_nodes(os.environ.get("STALL") == "1"):
        has_passed = runner.run()
    if outer := os.environ.get("COSTS"):  # a job of CI
        Path(outer).write_text("".join(f"{seconds} {name}\n" for seconds, name, _ in runner.costs()))
    return 0 if has_passed else 1


sys.exit(main())
