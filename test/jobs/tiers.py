"""tiers.py BUILD_FOLDER COSTS... - prints what each test has cost, and fails if a suite has no quick test (marks.h)."""
import os
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

PROGRAMS = "unit", "unit_sim", "scenarios", "cluster"

# The suites that may lack a quick test, although some of their tests need nothing special.
REASONS = {
    "borders": "its subject is the largest sizes",
    "crowd": "its subject is thousands of clients",
    "embedding": "it runs many seeds, and the suite embedded is quick",
    "large_memory": "its subject is a whole gibibyte",
    "long_log": "its subject is a log of millions of entries",
    "long_work": "its subject is scripts that run for seconds, and the scenarios of the same name are quick",
    "network": "it waits for TCP and name servers, and the unit tests of mail/ are quick",
    "pages": "it runs whole recipes of the manual, with their ports",
    "partitions": "it counts election timeouts, and the scenarios of elections are quick",
    "power": "it cuts the power at each call, and the suite recovery is quick",
    "slips": "it runs many programs for each slip, and the suite tool is quick",
    "strangers": "it tries each command at each stage, and the suite users is quick",
    "why": "it blames a pause if there is one, and the scenarios of the same name are quick",
}


def marks_by_suite(program: Path) -> dict[str, set[str]]:
    listing = subprocess.run([program], env=os.environ | {"LIST": "1", "MARKS": ""}, check=True, capture_output=True,
                             text=True).stdout
    marks = defaultdict(set)
    for name, mark, *_ in map(str.split, listing.splitlines()):
        marks[name.split("/")[0]].add(mark)
    return marks


def main(folder: Path, costs: list[Path]) -> int:
    print("Seconds of processor time, for each test of the plain build:")
    lines = [line for path in costs for line in path.read_text().splitlines()]
    print(*sorted(lines, key=lambda line: float(line.split()[0])), sep="\n")
    lacking = [f"{suite} of {program}" for program in PROGRAMS
               for suite, marks in marks_by_suite(folder / program).items()
               if "quick" not in marks and marks != {"needs"} and suite not in REASONS]
    for suite in lacking:
        print(f"error: the suite {suite} has no quick test. Add one, or give the reason in test/jobs/tiers.py")
    return 1 if lacking else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), list(map(Path, sys.argv[2:]))))
