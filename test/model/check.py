"""Searches all states of raft.m within several bounds, and then searches it with each planted fault."""
import argparse
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

MODEL = Path("test/model/raft.m").read_text()
FOLDER = Path(".build/model")
JOBS, JOB_BYTES = 2, 4_000_000_000
RUMUR = "rumur --threads 1 --deadlock-detection off --symmetry-reduction off --value-type int32_t --colour off"
# The search is three times as fast if each access to the packed state is inlined.
GCC = ("gcc -std=c11 -pthread -O3 -DNDEBUG -fwhole-program --param max-inline-insns-auto=400 "
       "--param inline-unit-growth=1000 --param large-function-growth=1000")
COMPLETE, SINGLE = "every leader has all committed entries", "a term has one leader"


class Bounds(NamedTuple):
    """The constants of the model."""
    terms: int
    proposals: int
    damages: int = 0
    empty_folders: int = 0
    voters: int = 3
    changes: int = 0
    vouches: int = 0
    lost_marks: int = 0


class Fault(NamedTuple):
    """Replaces a piece of the model, after which a property must fail."""
    bounds: Bounds
    old: str
    new: str
    breaks: str = COMPLETE


SEARCHES = {
    "damage": Bounds(2, 2, damages=2),
    "damage-in-three-terms": Bounds(3, 1, damages=1),
    "damage-on-all-nodes": Bounds(1, 2, damages=3),
    "lost-mark": Bounds(2, 1, damages=1, lost_marks=1),
    "two-lost-marks": Bounds(1, 1, damages=2, lost_marks=1),
    "lost-mark-and-changes": Bounds(1, 3, damages=1, voters=2, changes=1, lost_marks=1),
    "lost-folder": Bounds(2, 4, empty_folders=1),
    "lost-folder-in-three-terms": Bounds(3, 2, empty_folders=1),
    "two-lost-folders": Bounds(1, 4, empty_folders=2),
    "lost-folder-and-damage": Bounds(1, 3, damages=1, empty_folders=1),
    "two-voters": Bounds(2, 2, damages=1, voters=2, changes=1),
    "three-voters": Bounds(2, 2, damages=1, changes=1),
    "more-changes": Bounds(1, 3, damages=1, voters=2, changes=1),
    "lost-folder-and-changes": Bounds(1, 3, empty_folders=1, changes=1),
    "vouches": Bounds(3, 2, vouches=1),
    "vouches-and-damage": Bounds(2, 2, damages=1, vouches=1),
    "vouches-and-a-lost-folder": Bounds(2, 3, empty_folders=1, vouches=1),
    "vouches-and-changes": Bounds(1, 3, damages=1, changes=1, vouches=1),
}

# A fault stays within the bounds of a search. Otherwise its counterexample could be one of the true rules.
DAMAGE, PAIR, TRIO = SEARCHES["damage"], SEARCHES["more-changes"], SEARCHES["three-voters"]
MARKS, GROWTH = SEARCHES["lost-mark"], SEARCHES["lost-mark-and-changes"]
LOSS = SEARCHES["lost-folder"]._replace(proposals=3)
VOUCH, VOUCH_LOSS = SEARCHES["vouches"], SEARCHES["vouches-and-a-lost-folder"]
# A fault has the name of its patch in test/sim/mutants, if there is one.
FAULTS = {
    "debtor-stands": Fault(DAMAGE, "node[f].debt != 0 | !lists(node[f].log, f)", "!lists(node[f].log, f)"),
    "debt-ignored-in-votes": Fault(DAMAGE, " & !debt_objects(f, candidate)", ""),
    "debt-not-in-frames": Fault(DAMAGE, 'rule "lose the end"',
                                'rule "restart" begin n.debt := 0; end; rule "lose the end"'),
    "debt-short-by-one": Fault(DAMAGE, "theirs < later(", "theirs + 1 < later("),
    "unbounded-debt-ignored": Fault(DAMAGE, "return theirs <", "return node[f].debt % 10 != UNBOUNDED & theirs <"),
    "debt-ended-by-a-leader": Fault(DAMAGE, "if is_news then", "node[f].debt := 0; if is_news then"),
    "running-node-owes-too-little": Fault(DAMAGE, "later(n.debt, n.log)", "later(n.debt, entry_at(n.log, i))"),
    "second-hole-lowers-the-debt": Fault(DAMAGE, "later(n.debt, n.log)", "n.log"),
    "debt-bounded-by-an-old-heartbeat": Fault(DAMAGE, " & bound >= n.at_start", ""),
    "debt-bounded-below-a-later-hole": Fault(DAMAGE, " & bound >= n.given_up", ""),
    "restarted-leader-has-its-whole-term": Fault(DAMAGE, "node[leader].led := 0",
                                                 "node[leader].led := node[leader].log"),
    "missing-end-mark-ignored": Fault(MARKS, "n.doubt := 10 * term + UNBOUNDED;", ""),
    "doubt-ended-by-a-majority": Fault(MARKS, "if forall m: Member do n.has_answer[m] | !is_in_electorate(n.log, m) end",
                                       "if g != f"),
    "doubt-ended-by-one-round": Fault(MARKS, "if n.is_second_round & n.best <", "if n.best <"),
    "doubt-ignores-a-change-of-voters": Fault(GROWTH, "return c.votes[m] | c.announces;", "return c.votes[m];"),
    "rescue-replaces-entries": Fault(DAMAGE, " & previous(e) = n.log", ""),
    "one-of-three-has-all": Fault(DAMAGE, "voters(node[f].log) != 2 | ", ""),
    "one-of-two-ignores-an-announcement": Fault(PAIR, " | c.announces then", " then"),
    "one-of-two-trusts-an-open-change": Fault(TRIO, "return !c.announces", "return true"),
    "lost-folder-counts": Fault(LOSS, "member(f)) & lists(log, f)", "member(f))"),
    "vote-of-an-earlier-process": Fault(LOSS, "counts(node[candidate].log, f)", "exists hello: Folder do "
                                        "member(hello) = member(f) & counts(node[candidate].log, hello) end"),
    "empty-folder-votes": Fault(LOSS, " & !has_forgotten(f, candidate) &\n    counts(node[candidate].log, f)", "",
                                SINGLE),
    "outsider-wins": Fault(LOSS, "| !lists(node[f].log, f) then", "| node[f].log = 0 then", SINGLE),
    "folder-replaced-in-one-entry": Fault(LOSS, "? 0 : asking", "? asking : asking"),
    "two-changes-at-once": Fault(LOSS, " & is_settled(node[leader].log);", ";"),
    "change-before-no-op": Fault(LOSS, " & committed / 10 = term", ""),
    "vouch-before-sync": Fault(VOUCH, "match[leader] := later(match[leader], e);", ""),
    "vouch-before-no-op": Fault(VOUCH, " & committed >= 10 * term", ""),
    "vouch-survives-the-term": Fault(VOUCH, "      clear vouched;\n", ""),
    "vouched-commit-before-sync": Fault(VOUCH, "committed % 10 & has(node[f].log, e)", "committed % 10"),
    "vouch-of-a-lost-folder": Fault(VOUCH_LOSS, "      counts(node[leader].log, f) & (", "("),
}


def replace(text: str, old: str, new: str) -> str:
    if text.count(old) != 1:
        sys.exit(f"model: raft.m must have this text once: {old}")
    return text.replace(old, new)


def check_names() -> None:
    """Fails if the model names a function that the source lacks, or if a fault no longer fits."""
    source = "".join(path.read_text() for path in Path("src").rglob("*.c"))
    functions = set(re.findall(r"^\w[\w *]*?(\w+)\(", source, re.MULTILINE))
    if missing := set(re.findall(r"`(\w+)`", MODEL)) - functions:
        sys.exit(f"model: raft.m names unknown functions: {' '.join(sorted(missing))}")
    for fault in FAULTS.values():
        replace(MODEL, fault.old, fault.new)


def search(name: str, model: str, bounds: Bounds, deadline: float) -> str:
    """Returns the checker's output. That lacks its last lines if time or memory have run out."""
    assert bounds.terms + bounds.proposals < 9, "an index has one digit, and 9 is UNBOUNDED"
    for constant, value in bounds._asdict().items():
        model = replace(model, re.findall(rf"  {constant.upper()}: \d+;", model)[0], f"  {constant.upper()}: {value};")
    path = FOLDER / name
    path.with_suffix(".m").write_text(model)
    commands = (f"{RUMUR} -o {path}.c {path}.m && {GCC} -o {path} {path}.c && "
                f"prlimit --as={JOB_BYTES} {path}")
    with path.with_suffix(".log").open("w") as log:
        subprocess.run(["timeout", str(max(deadline - time.monotonic(), 0.001)), "sh", "-c", commands],
                       stdout=log, stderr=log)
    return path.with_suffix(".log").read_text()


def report(name: str, passes: bool, text: str) -> bool:
    print(f"{name:36} {text if passes else f'FAILED, see {FOLDER / name}.log'}", flush=True)
    return passes


def check_rules(name: str, deadline: float, reached: set[str]) -> bool:
    """Rumur counts each `cover` that is not hit as an error, but another search may hit it."""
    output = search(name, MODEL, SEARCHES[name], deadline)
    reached.update(re.findall(r'cover "(.*)" hit', output))
    errors = sum(map(int, re.findall(r"(\d+) error\(s\) found", output)))
    end = re.search(r"(\d+) states, \d+ rules fired in (\d+)s", output)
    if not end or "error trace" in output or errors != output.count("not hit"):
        return report(name, False, "")
    bounds = " ".join(f"{key}={value}" for key, value in SEARCHES[name]._asdict().items() if value)
    return report(name, True, f"holds in all {int(end[1]):,} states ({end[2]} s): {bounds}")


def check_fault(name: str, deadline: float) -> bool:
    fault = FAULTS[name]
    model = replace(MODEL, fault.old, fault.new)
    model = re.sub(rf'assert [^;]*"{SINGLE if fault.breaks == COMPLETE else COMPLETE}";', "", model)
    output = search(name, model, fault.bounds, deadline)
    steps = len(re.findall(r"^Rule .* fired", output, re.MULTILINE))
    return report(name, bool(re.search(f"Assertion failed: .*{fault.breaks}", output)),
                  f'breaks "{fault.breaks}" in {steps} steps')


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=600, help="searches that have not ended by then fail")
    parser.add_argument("--dry-run", action="store_true", help="only check the names of functions, and the faults")
    parser.add_argument("names", nargs="*", help="of searches and faults; default: all")
    options = parser.parse_args()
    if unknown := set(options.names) - {*SEARCHES, *FAULTS}:
        parser.error(f"unknown name {min(unknown)}; there are: {' '.join([*SEARCHES, *FAULTS])}")
    check_names()
    if options.dry_run:
        return 0
    FOLDER.mkdir(parents=True, exist_ok=True)
    deadline = time.monotonic() + options.seconds
    reached: set[str] = set()
    with ThreadPoolExecutor(JOBS) as pool:
        results = list(pool.map(lambda name: check_fault(name, deadline) if name in FAULTS else
                                check_rules(name, deadline, reached), options.names or [*SEARCHES, *FAULTS]))
    for goal in [] if options.names else re.findall(r'cover "(.*?)"', MODEL):
        print(f"{'reached' if goal in reached else 'FAILED to reach'}: {goal}")
        results.append(goal in reached)
    print(f"{sum(results)} passed, {results.count(False)} failed")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
