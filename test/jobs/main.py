"""main.py ci | release [PART...] - the jobs of .ci/run, and those of `make test-release`. Must run in the top folder.

The thread sanitizer gets only the tests with real threads: the simulator has one thread, so it could find no race
there."""
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import changes
from runner import Job, Runner

LOGS = Path(".build/jobs")
ALL_PASSED = Path("test/jobs/all-passed")  # each suite has passed at this commit or a later one
CHANGED_BUDGET_S = 500                     # for the suites whose files have changed since
LONG_SUITES_S = {"large_memory": 750}      # processor time of the suites that far exceed the usual estimate
CI_DEADLINE_S = 3300                       # of each job. Those under nice get little time until the others have ended
VARIANTS = {"plain": "WERROR=1", "address": "WERROR=1 SANITIZE=address,undefined", "thread": "WERROR=1 SANITIZE=thread"}
SANITIZERS = ["address", "thread"]
ALWAYS_SANITIZED = ["blocking", "elections", "failovers", "scripts"]  # suites with processes
# CI runs the marked tests of these suites with processes only if their files have changed. It always runs the quick
# tests, and the marked tests of other suites.
COSTLY_SUITES = """borders client_table crowd examples first_pages half_broken healing installed kept_jobs large_memory
    libraries long_log moving network real_clients recipes release release_data sharding slips small_cluster snapshots
    soak status_page strangers tool_elsewhere""".split()
PLAIN = ".build/gcc-plain"
COSTS = f"{PLAIN}/quick/marked-costs"  # tests append to it, and `make test` removes it first
FAULT_PARTS = 2
ALL_CORES = f"-j{len(os.sched_getaffinity(0))}"


# ---- Kinds of jobs ----

def background(name: str, command: str, needs: str = "packages") -> Job:
    return Job(name, command, (needs,), is_background=True)


def build(variant: str, targets: str) -> Job:
    return background(f"build-{variant}", f"make -s {ALL_CORES} {VARIANTS[variant]} {targets}")


def test(variant: str, name: str, arguments: str, *needs: str) -> Job:
    return Job(f"{variant}-{name}", f"make -s {VARIANTS[variant]} {arguments}", (f"build-{variant}", "clients", *needs),
               lock=variant)


def only(suites: list[str]) -> str:
    return f"FILTER='{suites[0]}/*'" if len(suites) == 1 else f"FILTER='@({'|'.join(suites)})/*'"


def all_but(suites: list[str]) -> str:
    return f"FILTER='!({'|'.join(suites)})/*'"


def variable(name: str, variant: str = "plain") -> list[str]:
    """Returns the words in a variable of the Makefile."""
    return subprocess.check_output(["make", "-s", *VARIANTS[variant].split(), f"print-{name}"], text=True).split()


def chaos(variant: str) -> Job:
    return test(variant, "chaos", f"test-chaos TEST_CHAOS_TLS={int(variant in SANITIZERS)}")


def usual_tests() -> list[Job]:
    """Returns `make test`, and the jobs with all marked tests outside COSTLY_SUITES."""
    def marked(name: str, marks: str, arguments: str) -> Job:
        return test("plain", name, f"MARKS='{marks}' COSTS=\"$PWD/{COSTS}\" {arguments}", "build-releases",
                    "plain-test")

    cluster = f"test-cluster CLUSTER_JOBS=6 {all_but(COSTLY_SUITES)}"
    quick = test("plain", "test", "test")
    jobs = [replace(quick, command=f"/usr/bin/python3 -B test/jobs/as_in_docker.py {quick.command}"),
            marked("marked", "slow needs", "test-alerts test-unit test-sim FIRST_SEED=10 TEST_SEEDS=20"),
            marked("marked-cluster", "slow needs", cluster),
            replace(marked("timed", "timed", f"test-unit run-scenarios {cluster}"), is_exclusive=True)]
    tiers = f"/usr/bin/python3 -B test/jobs/tiers.py {PLAIN} {PLAIN}/quick/costs {COSTS}"
    return [*jobs, Job("tiers", tiers, tuple(job.name for job in jobs))]


SETUP = [Job("packages", "make packages"), Job("clients", "test/cluster/clients/install .build/clients", ("packages",))]
RELEASES = background("build-releases", "make release-program")
LINT = background("lint", "make lint", "build-plain")
DEB = background("deb", "make deb")
FUZZ = test("plain", "fuzz", "fuzz-corpus")


# ---- Each change ----

def optional_jobs() -> Iterator[tuple[Job, int, list[str]]]:
    """Yields each job that runs only after a change, with its estimate and its files."""
    slow = COSTLY_SUITES
    for variant in VARIANTS:
        for file in map(Path, variable("CLUSTER_TESTS", variant)):
            for suite in changes.suites_in(file):
                if suite in slow or (variant in SANITIZERS and suite not in ALWAYS_SANITIZED):
                    yield (test(variant, f"cluster-{suite}", f"test-cluster {only([suite])}", "build-releases"),
                           LONG_SUITES_S.get(suite, 150 if suite in slow else 50), changes.own_files(file))
        yield chaos(variant), 50, ["test/chaos/*"]
    for variant, program, files in [("address", "unit", "UNIT_TESTS"), ("address", "unit_sim", "UNIT_SIM_TESTS"),
                                    ("address", "scenarios", "SCENARIOS"), ("thread", "unit", "UNIT_TESTS")]:
        for file in map(Path, variable(files, variant)):
            name = "-".join([*file.parent.parts[1:], changes.subject_of(file)])
            if file.parent.name != "project" and (suites := changes.suites_in(file)):  # those test pages and scripts
                yield test(variant, name, f"run-{program} {only(suites)}"), 80, changes.own_files(file)
    yield test("address", "seeds", "sim SEEDS=10 FIRST_SEED=400"), 100, ["test/sim/*.[ch]"]
    yield test("plain", "chart", "test-chart QUICK=1"), 100, ["conf/chart/*", "conf/Dockerfile*", "conf/compose.yaml",
                                                              "conf/entrypoint.sh", "test/chart/*"]
    yield DEB, 150, ["conf/debian/*", "conf/install.mk", "bin/manual.awk"]
    yield FUZZ, 280, ["test/fuzz/*"]


def changed_jobs() -> list[Job]:
    """Returns the optional jobs whose files have changed: the newest change first, and then the cheapest job."""
    commit = ALL_PASSED.read_text().strip()
    try:
        ages = changes.ages_since(commit)
    except subprocess.CalledProcessError as error:
        sys.exit(f"Couldn't list the changes since {commit}. This needs the whole git history.\n{error.stderr}")
    aged = [(age, replace(job, estimate_s=estimate_s)) for job, estimate_s, files in optional_jobs()
            if (age := changes.age_of(files, ages)) is not None]
    return [job for _, job in sorted(aged, key=lambda pair: (pair[0], pair[1].estimate_s))]


def run_ci() -> bool:
    jobs = [
        *SETUP,
        background("planted-faults-apply", "test/sim/mutants/run --dry-run"),
        background("model-fits", "/usr/bin/python3 -B test/model/check.py --dry-run"),
        replace(build("plain", "tests"), is_background=False),  # the longest chain of jobs begins here
        RELEASES,
        *usual_tests(),
        test("plain", "promises", "test-promises", "build-releases"),
        *(test(variant, "cluster", f"test-cluster {only(ALWAYS_SANITIZED)}") for variant in SANITIZERS),
        *(build(variant, "cluster-programs") for variant in SANITIZERS),
        LINT,
        *changed_jobs(),
        replace(test("plain", "workers", "test-workers ROUNDS=1 FILTER='restarts lone'"), is_exclusive=True),
    ]
    if not Runner([replace(job, deadline_s=CI_DEADLINE_S) for job in jobs], LOGS / "ci", CHANGED_BUDGET_S).run():
        return False
    print("\nLeft to make test-release, unless the table has them:\n"
          f"- the marked tests of these suites: {' '.join(COSTLY_SUITES)}\n"
          f"- with sanitizers, all suites but these: {' '.join(ALWAYS_SANITIZED)}\n"
          "- chaos, the chart, fuzzing, the package, clang, more seeds, the model, and the search for planted faults")
    return True


# ---- A release ----

def release_parts() -> dict[str, list[Job]]:
    slow = COSTLY_SUITES
    parts = {
        "plain": [build("plain", "tests"), RELEASES, *usual_tests()],
        "slow": [build("plain", "cluster-programs library"), RELEASES,
                 test("plain", "cluster", f"test-cluster {only(sorted(set(slow) - {'large_memory'}))}",
                      "build-releases")],
        "memory": [build("plain", "cluster-programs library"),
                   test("plain", "cluster", f"test-cluster {only(['large_memory'])}")],
        "packaging": [build("plain", "programs"), test("plain", "chart", "test-chart QUICK=1"), DEB],
        "archive": [background("archive", "make test-archive")],
        "dist": [background("dist", "make test-dist")],
        "new-user": [Job("new-user", "make test-new-user SUITE=trixie", ("packages",), deadline_s=2400)],
        "guest": [Job("guest", "make test-guest", ("packages",), deadline_s=6000)],
        "lint": [background("lint", "make lint"),
                 background("build-clang", "make -s CC=clang CFLAGS=-O0 WERROR=1 tests")],
        "thread": [build("thread", "tests-with-threads"), RELEASES, test("thread", "unit", "test-threads"),
                   test("thread", "cluster", f"test-cluster {all_but(slow)}", "build-releases")],
        "thread-slow": [build("thread", "cluster-programs"), RELEASES,
                        test("thread", "cluster", f"test-cluster {only(slow)}", "build-releases")],
        "address": [build("address", "cluster-programs"), RELEASES,
                    test("address", "cluster", "test-cluster", "build-releases")],
        "address-unit": [build("address", "tests"), test("address", "unit", "test-unit")],
        "address-sim": [build("address", "tests"), test("address", "sim", "test-sim TEST_SEEDS=60 FIRST_SEED=400")],
        "chaos": [job for variant in VARIANTS for job in (build(variant, "programs"), chaos(variant))],
        "fuzz": [build("plain", "fuzz-programs"), FUZZ],
        "model": [Job("model", "make test-model", ("packages",))],
        "seeds": [build("plain", "sim-programs"), test("plain", "seeds", "sim SEEDS=150 FIRST_SEED=30"),
                  test("plain", "more-seeds", "sim SEEDS=2000 FIRST_SEED=1000")],
    }
    for name in variable("WORKER_TESTS"):
        parts[f"workers-{name}"] = [build("plain", "programs"), test("plain", "workers", f"test-workers FILTER={name}")]
    faults = sorted(patch.stem for patch in Path("test/sim/mutants").glob("*.patch"))
    for i in range(FAULT_PARTS):
        share = " ".join(faults[i::FAULT_PARTS])
        parts[f"faults-{i + 1}"] = [build("plain", "sim-programs"),
                                    test("plain", "faults", f"sim-mutants MUTANTS='{share}'")]
    return parts


def run_release(names: list[str]) -> bool:
    parts = release_parts()
    if unknown := [name for name in names if name not in parts]:
        sys.exit(f"unknown part {unknown[0]}; the parts are: {' '.join(parts)}")
    failed = []
    for name in names or parts:
        print(f"\n######## PART={name}", flush=True)
        if not Runner([replace(job) for job in SETUP + parts[name]], LOGS / name).run():
            failed.append(name)
    print(f"\nFailed parts: {', '.join(failed) or 'none'}")
    return not failed


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # the jobs end with this process
    # Each job has its own settings. Inherited ones could make it test less.
    for inherited in ("MAKEFLAGS", "MAKELEVEL", "CC", "SANITIZE", "WERROR", "FILES", "FILTER", "SEED", "TARGET",
                      "RELEASE", "ROUNDS", "MARKS", "LIST", "STALL", "HASTY"):
        os.environ.pop(inherited, None)
    os.environ["FORBID_SKIPS"] = "1"  # see test/run
    match sys.argv[1:]:
        case ["ci"]:
            sys.exit(not run_ci())
        case ["release", *chosen]:
            sys.exit(not run_release(chosen))
    sys.exit("usage: main.py ci | release [PART...]")
