"""release.py run | again | status [NAME...] - the parts of `make test-release`. Must run in the top folder.

A part is a job with inputs. `run` leaves out the parts that have passed with the present inputs (records.py), and
`again` does not. A NAME is a group, a part, or the first words of several parts. Default: all parts.

The thread sanitizer gets only the tests with real threads: the simulator has one thread, so it could find no race
there."""
import re
import sys
import zlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cache
from pathlib import Path

from common import (CI, CLIENTS, COSTLY_SUITES, RELEASES, SANITIZERS, VARIANTS, background, build, chaos, only,
                    prepare, records_of, test, variable)
from records import EVERYTHING
from runner import Job, Runner, with_needs

LOGS = Path(".build/jobs")
FAULT_PARTS, SEED_PARTS, SEEDS = 8, 4, 500
ALPHABET = "a-d", "e-l", "m-r", "s-z"  # the suites of a program are split by their first letters
UNTIMED = "MARKS='quick slow needs'"
# These suites have parts of their own, which run alone. Two need the whole machine, and the last may read any page.
OWN_PARTS = {"memory": ["large_memory"], "quiet": ["client_table", "kept_jobs"],
             "pages": ["first_pages", "pages", "recipes"]}

# The inputs. records.py adds the scripts and the pages that the tests name.
CODE = ("Makefile", "bin/", "include/", "src/", "conf/*.mk", "test/*.mk", "test/*/*.mk", "test/*.[ch]", "test/run",
        "test/skips", "test/stubs", "test/tsan-suppressions", "test/jobs/deadline.py", "test/jobs/runner.py")
SIMULATOR = (*CODE, "test/sim/*.[ch]", "test/sim/*/*.[ch]")
NODES = (*CODE, "conf/", "test/cluster/lib/*.[ch]", "test/cluster/programs/", "test/cluster/unpack-tools",
         "test/cluster/clients/install", "test/cluster/clients/*.txt", "test/cluster/clients/*.json")
CLUSTER = (*NODES, "test/cluster/releases/")
PROGRAMS = {"cluster": ("CLUSTER_TESTS", CLUSTER),
            "unit": ("UNIT_TESTS", (*CODE, "conf/", "test/unit/lib/", "test/unit/*/*.h",
                                    "test/cluster/clients/redis-7.4.txt")),
            "unit_sim": ("UNIT_SIM_TESTS", (*SIMULATOR, "test/unit/lib/", "test/unit/*/*.h")),
            "scenarios": ("SCENARIOS", (*SIMULATOR, "test/unit/lib/", "test/scenarios/*.h"))}

# Some checks test the last commit, but a record describes the working tree. So both must be equal.
IF_COMMITTED = """test -z "$(git status --porcelain)" || { echo 'error: first commit your changes'; exit 1; }; """
HELPERS = [CLIENTS, build("plain", "tests cluster-setup"), RELEASES, build("address", "tests"),
           build("thread", "tests-with-threads"), background("build-dist", IF_COMMITTED + "make dist"),
           background("build-guest", "make guest-root")]


@cache
def suites_in(test: Path) -> list[str]:
    return sorted(set(re.findall(r"^ *Test(?:Suite)?\((\w+),", test.read_text(errors="replace"), re.MULTILINE)))


def has_timed_test(test: Path) -> bool:
    text = test.read_text()
    scripts = [Path("test", path).read_text() for path in re.findall(r'#include "stubs/(.*)"', text)]
    return any("IS_TIMED" in each for each in [text, *scripts])


def part(job: Job, *inputs: str, **options: object) -> Job:
    return replace(job, inputs=inputs, **options)


def suites_part(variant: str, program: str, name: str, is_chosen: Callable[[str], bool], settings: str = "",
                **options: object) -> Iterator[Job]:
    """Yields a part with the chosen suites of a test program, if there are any."""
    list_name, inputs = PROGRAMS[program]
    files = {file: suites_in(Path(file)) for file in variable(list_name, variant)}
    if suites := sorted({suite for some in files.values() for suite in some if is_chosen(suite)}):
        own = [file for file, some in files.items() if not some or set(some) & set(suites)]
        own += ["test/soak/"] if "soak" in suites else []
        needs = [RELEASES.name] if program == "cluster" else []
        job = test(variant, name, f"run-{program} {settings} {only(suites)}", *needs)
        yield part(job, *inputs, *own, **options)


def timed_part(variant: str, program: str, name: str, is_chosen: Callable[[str], bool]) -> Iterator[Job]:
    files = [file for file in map(Path, variable(PROGRAMS[program][0], variant)) if has_timed_test(file)]
    timed = {suite for file in files for suite in suites_in(file)}
    yield from suites_part(variant, program, f"{name}-timed", lambda suite: suite in timed and is_chosen(suite),
                           "MARKS=timed", is_exclusive=True)


def by_letters(variant: str, program: str, name: str, is_chosen: Callable[[str], bool], settings: str = "",
               **options: object) -> Iterator[Job]:
    for letters in ALPHABET:
        yield from suites_part(variant, program, f"{name}-{letters}",
                               lambda suite: letters[0] <= suite[0] <= letters[-1] and is_chosen(suite), settings,
                               **options)


def cluster_parts(variant: str) -> Iterator[Job]:
    """Yields all tests with processes. Of the plain build, it leaves out those that CI runs."""
    special = {suite for suites in OWN_PARTS.values() for suite in suites}
    prefix = "slow" if variant == "plain" else variant

    def is_usual(suite: str) -> bool:
        return suite not in special and (variant in SANITIZERS or suite in COSTLY_SUITES)

    yield from by_letters(variant, "cluster", prefix, is_usual, f"{UNTIMED} CLUSTER_JOBS=3")
    for name, suites in OWN_PARTS.items():
        yield from suites_part(variant, "cluster", f"{prefix}-{name}", suites.__contains__, is_exclusive=True)
    yield from timed_part(variant, "cluster", prefix, is_usual)
    yield from suites_part(variant, "cluster", f"verify-{variant}", "verifying".__eq__,
                           "FAULTS=100 MARKS=slow CLUSTER_JOBS=1")


def processes() -> Iterator[Job]:
    yield part(test("plain", "soak", "soak"), *NODES, "test/soak/", deadline_s=2700)
    for variant in reversed(VARIANTS):
        yield from cluster_parts(variant)
        yield part(chaos(variant), *NODES, *SIMULATOR, "test/chaos/")
    # Two programs that never wait, each in a session of its own as the tests are, and many tests at a time.
    load = "for each in 1 2; do setsid sh -c 'while :; do :; done' & done; "
    for job in by_letters("plain", "cluster", "loaded", lambda suite: suite not in COSTLY_SUITES,
                          f"{UNTIMED} CLUSTER_JOBS=8", is_exclusive=True):
        yield replace(job, command=load + job.command)
    yield part(test("plain", "file-systems", "test-file-systems", RELEASES.name), *CLUSTER,
               "test/cluster/file_systems.py", is_exclusive=True)
    yield part(test("plain", "laravel", "test-laravel"), *CLUSTER, "test/cluster/level_10.py")
    for name in variable("WORKER_TESTS"):
        yield part(test("plain", f"workers-{name}", f"test-workers FILTER={name}"), *CLUSTER, "test/cluster/workers.py",
                   is_exclusive=True)


def logic() -> Iterator[Job]:
    yield part(background("lint-clang", "make -s CC=clang-22 CFLAGS=-O0 WERROR=1 tests"), *CODE, "test/*/*.[ch]",
               "test/*/*/*.[ch]", is_static=True)
    yield part(Job("model", "make test-model"), *CODE, "test/model/", "test/sim/mutants/")
    yield part(test("plain", "fuzz", "fuzz-corpus"), *CODE, "test/fuzz/")
    patches = sorted(Path("test/sim/mutants").glob("*.patch"))
    for i in range(FAULT_PARTS):  # by a hash, so that a new fault moves no other to another part
        share = [patch for patch in patches if zlib.crc32(patch.stem.encode()) % FAULT_PARTS == i]
        job = test("plain", f"faults-{i + 1}", f"sim-mutants MUTANTS='{' '.join(patch.stem for patch in share)}'")
        yield part(job, *SIMULATOR, "test/scenarios/", "test/unit/lib/", "test/sim/mutants/run", *map(str, share))
    yield part(test("plain", "seeds-0", "sim SEEDS=150 FIRST_SEED=30"), *SIMULATOR)
    for i in range(SEED_PARTS):
        yield part(test("plain", f"seeds-{i + 1}", f"sim SEEDS={SEEDS} FIRST_SEED={1000 + i * SEEDS}"), *SIMULATOR)
    yield part(test("address", "seeds-address", "sim SEEDS=60 FIRST_SEED=400"), *SIMULATOR)
    yield from suites_part("address", "scenarios", "scenarios-address", lambda _: True)
    yield from suites_part("address", "unit_sim", "unit-address-sim", lambda _: True)
    project = {suite for file in Path("test/unit/project").glob("*.c") for suite in suites_in(file)}
    for variant in SANITIZERS:
        name = f"unit-{variant}"
        yield from suites_part(variant, "unit", f"{name}-modules", lambda suite: suite not in project, UNTIMED)
        yield from timed_part(variant, "unit", name, lambda suite: suite not in project)
        yield part(test(variant, f"{name}-project", f"run-unit {only(sorted(project))}"), EVERYTHING)


def delivery() -> Iterator[Job]:
    """The packages and the image hold the pages, so each page is an input."""
    shipped = (*CODE, "conf/", "LICENSE", "*.md", "*/*.md", "*/*/*.md", "test/known_faults.tsv", "test/bench/*.svg")
    guests = {"service": "^service::", "kill": "^guest::", "kubelet": "^kubelet::", "image-1": "^image::a_[a-l]",
              "image-2": "^image::(?!a_[a-l]|each_kind_of_setup)[a-m]", "image-3": "^image::[^a-m]"}
    for name, pattern in guests.items():
        yield part(Job(f"guest-{name}", f"make run-guest FILTER='{pattern}'", ("build-guest",)), *shipped,
                   "test/guest/", "test/chart/", "test/cluster/clients/kubernetes.txt", is_exclusive=True)
    for name in "twice", "source":
        yield part(Job(f"dist-{name}", f"make run-dist STEPS={name}", ("build-dist",)), EVERYTHING)
    yield part(Job("archive", "make test-archive FROM=.build/dist", ("build-dist",)), *shipped, "test/archive",
               "test/cluster/lib/await.sh")
    yield part(Job("packaging-deb", "make test-package FROM=.build/dist", ("build-dist",)), *shipped, "test/package")
    yield part(test("plain", "packaging-chart", "test-chart QUICK=1"), *shipped, *NODES, "test/chart/",
               "test/cluster/releases/")
    yield part(Job("new-user", IF_COMMITTED + "make test-new-user SUITE=trixie"), EVERYTHING)


def list_groups() -> dict[str, list[Job]]:
    return {"ci": [CI], **{group.__name__: list(group()) for group in (processes, logic, delivery)}}


def choose(groups: dict[str, list[Job]], names: list[str]) -> dict[str, list[Job]]:
    def has(name: str, group: str, job: Job) -> bool:
        return name == group or f"{job.name}-".startswith(f"{name}-")

    for name in names:
        if not any(has(name, group, job) for group, jobs in groups.items() for job in jobs):
            sys.exit(f"unknown part {name}; make release-status lists the parts")
    return {group: [job for job in jobs if not names or any(has(name, group, job) for name in names)]
            for group, jobs in groups.items()}


def show(groups: dict[str, list[Job]]) -> bool:
    """Prints which parts have passed for this tree, and returns whether all have."""
    parts = [job for jobs in groups.values() for job in jobs]
    records = records_of(parts)
    print()
    for group, jobs in groups.items():
        for word, has_passed in ("passed", True), ("to do", False):
            if names := [job.name for job in jobs if records.has_passed(job) == has_passed]:
                print(f"{group}, {word}: {' '.join(names)}")
    count = sum(map(records.has_passed, parts))
    print(f"{count} of {len(parts)} parts have passed for this tree")
    return count == len(parts)


def run_group(group: str, parts: list[Job], is_repeated: bool) -> None:
    records = records_of(parts)
    for job in parts if is_repeated else []:
        records.forget(job)
    if wanted := [job for job in parts if not records.has_passed(job)]:
        print(f"\n######## {group}: {' '.join(job.name for job in wanted)}", flush=True)
        Runner(with_needs(wanted, HELPERS), LOGS / f"release-{group}",
               on_pass=lambda job: records.add(job) if job.inputs else None).run()


def main(action: str, names: list[str]) -> int:
    prepare()
    groups = choose(list_groups(), names)
    if action != "status":
        for group, parts in groups.items():
            run_group(group, parts, action == "again")
    return 0 if show(groups) else 1


if __name__ == "__main__":
    if sys.argv[1:2] not in (["run"], ["again"], ["status"]):
        sys.exit("usage: release.py run | again | status [NAME...]")
    sys.exit(main(sys.argv[1], sys.argv[2:]))
