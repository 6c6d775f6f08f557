"""ci.py - the jobs of .ci/run, which are the same for every change. Must run in the top folder."""
import sys
from dataclasses import replace
from pathlib import Path

from common import (CI, CLIENTS, COSTLY_SUITES, PYTHON, RELEASES, SANITIZERS, all_but, background, build, only, prepare,
                    records_of, test)
from runner import Job, Runner

LOGS = Path(".build/jobs/ci")
DEADLINE_S = 3300  # of each job. Those under nice get little time until the others have ended
SANITIZED_SUITES = ["blocking", "elections", "failovers", "scripts"]  # with processes
# make test-release runs the marked tests of these suites.
COSTLY_SIMULATIONS = "drain embedding naive_loop priorities round_trips stall_mixes stalls swarm why".split()


def usual_tests() -> list[Job]:
    """Returns `make test`, and the jobs with all marked tests outside COSTLY_SUITES, longest first."""
    quick, others = test("plain", "test", "test"), all_but(COSTLY_SUITES)
    jobs = [replace(quick, command=f"{PYTHON} test/jobs/as_in_docker.py {quick.command}"),
            test("plain", "cluster", f"MARKS='slow needs' run-cluster CLUSTER_JOBS=5 {others}", RELEASES.name),
            test("plain", "marked", "MARKS='slow needs' test-alerts test-threads run-unit_sim run-scenarios "
                 f"{all_but(COSTLY_SIMULATIONS)} sim FIRST_SEED=10 SEEDS=20"),
            replace(test("plain", "timed", f"MARKS=timed test-unit run-scenarios run-cluster {others}", RELEASES.name),
                    is_exclusive=True)]
    costs = " ".join(f"{LOGS}/{job.name}.costs" for job in jobs)
    return [*jobs, Job("tiers", f"{PYTHON} test/jobs/tiers.py .build/gcc-plain {costs}", tuple(j.name for j in jobs))]


def all_jobs() -> list[Job]:
    return [
        replace(build("plain", "tests cluster-setup"), is_background=False),
        CLIENTS,
        replace(RELEASES, is_background=False),
        *(build(variant, "cluster-programs") for variant in SANITIZERS),
        *usual_tests(),
        *(test(variant, f"{variant}-cluster", f"run-cluster {only(SANITIZED_SUITES)}") for variant in SANITIZERS),
        test("plain", "promises", "run-promises LAST_RELEASE_TESTS='@(release|examples)/v[0-9]*'", RELEASES.name),
        background("lint", "make lint B=.build/lint"),  # it generates headers, which the build would also write
        background("planted-faults-apply", "test/sim/mutants/run --dry-run"),
        background("model-fits", f"{PYTHON} test/model/check.py --dry-run"),
    ]


def main() -> int:
    prepare()
    print("Left to make test-release:\n"
          f"- the marked tests of these suites: {' '.join(COSTLY_SUITES + COSTLY_SIMULATIONS)}\n"
          f"- with sanitizers, all suites but these: {' '.join(SANITIZED_SUITES)}\n"
          "- workers, chaos, the chart, fuzzing, the package, clang, more seeds, the model, and the search for planted "
          "faults")
    records = records_of([CI])
    records.forget(CI)
    if not Runner([replace(job, deadline_s=DEADLINE_S) for job in all_jobs()], LOGS).run():
        return 1
    records.add(CI)
    return 0


if __name__ == "__main__":
    sys.exit(main())
