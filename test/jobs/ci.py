"""ci.py - the jobs of .ci/run. Must run in the top folder."""
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import changes
from common import (CI, CLIENTS, COSTLY_SUITES, LINT, PYTHON, RELEASES, SANITIZERS, VARIANTS, all_but, background,
                    build, chaos, only, prepare, records_of, test, variable)
from runner import Job, Runner

LOGS = Path(".build/jobs/ci")
CHANGED_BUDGET_S = 250                 # for the optional suites whose files have changed
# The processor time of the suites that far exceed the usual estimate.
LONG_SUITES_S = {"large_memory": 750, "configs": 170}
DEADLINE_S = 3300                      # of each job. Those under nice get little time until the others have ended
ALWAYS_SANITIZED = ["blocking", "elections", "failovers", "scripts"]  # suites with processes
LONGEST_SUITES = ["memory_limits"]     # these get an early job of their own, so that CI does not wait for them


def usual_tests() -> list[Job]:
    """Returns `make test`, and the jobs with all marked tests outside COSTLY_SUITES, longest first."""
    def cluster(chosen: str, jobs: int) -> str:
        return f"MARKS='slow needs' run-cluster CLUSTER_JOBS={jobs} {chosen}"

    quick = test("plain", "test", "test")
    jobs = [replace(quick, command=f"{PYTHON} test/jobs/as_in_docker.py {quick.command}"),
            test("plain", "cluster", cluster(all_but(COSTLY_SUITES + LONGEST_SUITES), 5), "build-releases"),
            test("plain", "cluster-longest", cluster(only(LONGEST_SUITES), 3), "build-releases"),
            test("plain", "marked", "MARKS='slow needs' test-alerts test-unit test-sim FIRST_SEED=10 TEST_SEEDS=20"),
            replace(test("plain", "timed", f"MARKS=timed test-unit run-scenarios run-cluster {all_but(COSTLY_SUITES)}",
                         "build-releases"), is_exclusive=True)]
    costs = " ".join(f"{LOGS}/{job.name}.costs" for job in jobs)
    return [*jobs, Job("tiers", f"{PYTHON} test/jobs/tiers.py .build/gcc-plain {costs}", tuple(j.name for j in jobs))]


def checks_of_changed_files() -> Iterator[Job]:
    """Yields the linters and the fuzzer for all that has changed since they last passed. They have no budget."""
    commit = changes.baseline("ci")
    changed = set(changes.ages_since(commit))
    files = changes.files_to_lint(changed, commit)
    yield background("lint", f"{LINT} FILES='{' '.join(files)}'")
    fuzzed = [re.fullmatch(r"test/fuzz/(?:corpus/(\w+)/.*|(\w+)_fuzz\.c|(\w+)\.dict|.*)", path) for path in changed]
    if targets := {match[1] or match[2] or match[3] for match in fuzzed if match}:
        # None stands for a file that all targets share.
        chosen = [name for name in variable("FUZZ_TARGETS") if name in targets or None in targets]
        yield test("plain", "fuzz", f"fuzz-corpus TARGET='{' '.join(chosen)}'")


def optional_jobs() -> Iterator[tuple[Job, int, list[str]]]:
    """Yields each job that runs only after a change, with its estimate and its files."""
    def building(job: Job, variant: str) -> Job:  # it builds its own program first
        return replace(job, lock=variant)

    for variant in VARIANTS:
        for file in map(Path, variable("CLUSTER_TESTS", variant)):
            for suite in changes.suites_in(file):
                is_costly = suite in COSTLY_SUITES
                if is_costly or (variant in SANITIZERS and suite not in ALWAYS_SANITIZED):
                    yield (test(variant, f"{variant}-cluster-{suite}", f"run-cluster {only([suite])}", RELEASES.name),
                           LONG_SUITES_S.get(suite, 150 if is_costly else 50), changes.own_files(file))
        yield building(chaos(variant), variant), 50, ["test/chaos/*"]
    for variant, program, files in [("address", "unit", "UNIT_TESTS"), ("address", "unit_sim", "UNIT_SIM_TESTS"),
                                    ("address", "scenarios", "SCENARIOS"), ("thread", "unit", "UNIT_TESTS")]:
        for file in map(Path, variable(files, variant)):
            name = "-".join([variant, *file.parent.parts[1:], changes.subject_of(file)])
            if file.parent.name != "project" and (suites := changes.suites_in(file)):  # those test pages and scripts
                job = test(variant, name, f"run-{program} {only(suites)}")
                yield building(job, variant), 80, changes.own_files(file)
    yield building(test("address", "address-seeds", "sim SEEDS=10 FIRST_SEED=400"), "address"), 100, ["test/sim/*.[ch]"]
    yield test("plain", "chart", "test-chart QUICK=1"), 100, ["conf/chart/*", "conf/Dockerfile*", "conf/compose.yaml",
                                                              "conf/entrypoint.sh", "test/chart/*"]
    yield background("deb", "make deb"), 150, ["conf/debian/*", "conf/install.mk", "bin/manual.awk"]


def changed_jobs() -> list[Job]:
    """Returns the optional jobs whose files have changed: the newest change first, and then the cheapest job."""
    ages = changes.ages_since(changes.baseline("release"))
    aged = [(age, replace(job, estimate_s=estimate_s)) for job, estimate_s, files in optional_jobs()
            if (age := changes.age_of(files, ages)) is not None]
    return [job for _, job in sorted(aged, key=lambda pair: (pair[0], pair[1].estimate_s))]


def all_jobs() -> list[Job]:
    return [
        replace(build("plain", "tests cluster-setup"), is_background=False),
        CLIENTS,
        replace(RELEASES, is_background=False),
        *(build(variant, "cluster-programs") for variant in SANITIZERS),
        *usual_tests(),
        *(test(variant, f"{variant}-cluster", f"run-cluster {only(ALWAYS_SANITIZED)}") for variant in SANITIZERS),
        # The job "cluster" runs the release's tests in the other suites.
        test("plain", "promises", f"run-promises LAST_RELEASE_TESTS='@({'|'.join(COSTLY_SUITES)})/v[0-9]*'",
             RELEASES.name),
        *checks_of_changed_files(),
        background("planted-faults-apply", "test/sim/mutants/run --dry-run"),
        background("model-fits", f"{PYTHON} test/model/check.py --dry-run"),
        *changed_jobs(),
        replace(test("plain", "workers", "test-workers ROUNDS=1 FILTER='restarts lone'"), is_exclusive=True),
    ]


def main() -> int:
    prepare()
    try:
        jobs = [replace(job, deadline_s=DEADLINE_S) for job in all_jobs()]
    except subprocess.CalledProcessError as error:
        sys.exit(f"Couldn't list the jobs. They need the whole git history.\n{error.stderr}")
    print("Left to make test-release, unless a job below has them:\n"
          f"- the marked tests of these suites: {' '.join(COSTLY_SUITES)}\n"
          f"- with sanitizers, all suites but these: {' '.join(ALWAYS_SANITIZED)}\n"
          "- chaos, the chart, fuzzing, the package, clang, more seeds, the model, and the search for planted faults")
    records = records_of([CI])
    records.forget(CI)
    if not Runner(jobs, LOGS, CHANGED_BUDGET_S).run():
        return 1
    records.add(CI)
    return 0


if __name__ == "__main__":
    sys.exit(main())
