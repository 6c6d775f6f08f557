"""What the jobs of CI and of a release share. Must run in the top folder."""
import os
import signal
import subprocess
from functools import cache

from records import EVERYTHING, Records
from runner import Job

VARIANTS = {"plain": "WERROR=1", "address": "WERROR=1 SANITIZE=address,undefined", "thread": "WERROR=1 SANITIZE=thread"}
SANITIZERS = ["address", "thread"]
# Of these suites with processes, CI runs only the quick tests. make test-release runs the others.
COSTLY_SUITES = """abandoned borders budgets client_table configs confined copies crowd embedded eviction examples
    first_pages frozen half_broken healing installed invalidations kept_jobs large_memory learners libraries long_log
    long_work memory_limits merging moving network pages proxies real_clients recipes redis_server release
    release_data replies service sharding slips small_cluster snapshots soak status_page strangers tool_elsewhere top
    verifying volumes zones""".split()
ALL_CORES = f"-j{len(os.sched_getaffinity(0))}"
PYTHON = "/usr/bin/python3 -B"


def prepare() -> None:
    """Sets the environment of all jobs."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # the jobs end with this process
    # Each job has its own settings. Inherited ones could make it test less.
    for inherited in """MAKEFLAGS MAKELEVEL MAKEOVERRIDES MFLAGS PART CC SANITIZE WERROR FILES FILTER SEED TARGET
                        RELEASE ROUNDS MARKS LIST STALL HASTY FAULTS APPLY AGAIN TSAN_OPTIONS""".split():
        os.environ.pop(inherited, None)
    os.environ["FORBID_SKIPS"] = "1"  # see test/run


@cache
def variable(name: str, variant: str = "plain") -> list[str]:
    """Returns the words in a variable of the Makefile."""
    words = ["make", "-s", "SANITIZE=", *VARIANTS[variant].split(), f"print-{name}"]
    return subprocess.check_output(words, text=True).split()


def records_of(jobs: list[Job]) -> Records:
    return Records(jobs, variable("CI_PACKAGES"))


def background(name: str, command: str) -> Job:
    return Job(name, command, is_background=True)


def build(variant: str, targets: str) -> Job:
    return background(f"build-{variant}", f"make -s {ALL_CORES} {VARIANTS[variant]} {targets}")


def test(variant: str, name: str, arguments: str, *needs: str) -> Job:
    """Returns a job that runs programs of a variant. Several such jobs run at a time, so they must build nothing."""
    return Job(name, f"make -s {VARIANTS[variant]} {arguments}", (f"build-{variant}", CLIENTS.name, *needs))


def only(suites: list[str]) -> str:
    return f"FILTER='{suites[0]}/*'" if len(suites) == 1 else f"FILTER='@({'|'.join(suites)})/*'"


def all_but(suites: list[str]) -> str:
    return f"FILTER='!({'|'.join(suites)})/*'"


def chaos(variant: str) -> Job:
    return test(variant, f"chaos-{variant}", f"test-chaos TEST_CHAOS_TLS={int(variant in SANITIZERS)}")


CLIENTS = Job("clients", "test/cluster/clients/install .build/clients")
RELEASES = background("build-releases", "make release-program")
CI = Job("ci", ".ci/run", inputs=(EVERYTHING,), deadline_s=5400)
