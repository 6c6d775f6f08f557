"""Finds the files that belong to a suite of tests, and how recently they have changed. Must run in the top folder."""
import re
import subprocess
from fnmatch import fnmatchcase
from pathlib import Path

# The code that a file of tests with processes is about, unless both have the same name.
SUBJECTS = {
    "client_table": ["conf/manual/client-libraries.md"],
    "crowd": ["src/net/clients.*"],
    "embedded": ["src/library/*"],
    "first_pages": ["conf/manual/install.md", "conf/manual/members.md", "conf/manual/security.md"],
    "half_broken": ["src/raft/heartbeat.*", "src/raft/succession.*", "src/raft/progress.*"],
    "http": ["src/admin/*"],
    "examples": ["include/*", "src/library/*", "conf/install.mk"],
    "installed": ["include/*", "src/library/*", "conf/install.mk"],
    "long_log": ["src/storage/log_reader.*", "src/*/raft_log.*"],
    "moving": ["src/move/*", "src/rdb/*"],
    "network": ["src/mail/*"],
    "pages": ["README.md", "conf/manual/outbox-and-timers.md"],
    "release": ["src/store/feature.h", "src/*/configuration.*", "src/mail/hello.*", "src/storage/identity.*"],
    "sharding": ["conf/manual/production.md", "conf/haproxy.cfg"],
    "slips": ["src/tool/*"],
    "snapshots": ["src/*/snapshot*", "src/*/compaction.*", "src/raft/machine/install.*"],
    "soak": ["test/soak/*"],
    "strangers": ["src/mail/*"],
    "tool": ["src/tool/*"],
    "tool_elsewhere": ["src/tool/*"],
    "users": ["src/redis/users/*"],
}


def git(*words: str) -> str:
    return subprocess.run(["git", *words], check=True, capture_output=True, text=True).stdout


def ages_since(commit: str) -> dict[str, int]:
    """Returns the files that differ from a commit. A file's age is 0 if its change is not committed, 1 if the newest
    commit has changed it, and so on. Raises CalledProcessError if the history lacks the commit."""
    untracked = git("ls-files", "--others", "--exclude-standard")
    log = git("log", "--format=%x00", "--name-only", "--cc", f"{commit}..HEAD")
    differing = set((untracked + git("diff", "--name-only", commit, "--")).splitlines())
    ages: dict[str, int] = {}
    for age, paths in enumerate((untracked + git("diff", "--name-only", "HEAD", "--") + log).split("\0")):
        for path in differing.intersection(paths.splitlines()):
            ages.setdefault(path, age)
    return ages


def age_of(patterns: list[str], ages: dict[str, int]) -> int | None:
    """Returns the age of the newest change to these files, or None. A star also matches slashes."""
    return min((age for path, age in ages.items() if any(fnmatchcase(path, each) for each in patterns)), default=None)


def subject_of(test: Path) -> str:
    return test.stem.removesuffix("_test")


def suites_in(test: Path) -> list[str]:
    return sorted(set(re.findall(r"^ *Test(?:Suite)?\((\w+),", test.read_text(errors="replace"), re.MULTILINE)))


def own_files(test: Path) -> list[str]:
    """Returns patterns for a file of tests, the scripts and data that it names, and the module of the same name."""
    named = [path + "*" for path in re.findall(r'"(test/[\w./-]+)', test.read_text(errors="replace"))]
    subjects = SUBJECTS.get(subject_of(test), []) if test.parts[1] == "cluster" else []
    return [str(test), f"src/*/{subject_of(test)}.*", *named, *subjects]
