"""Finds the files that belong to a suite of tests, and how recently they have changed. Must run in the top folder."""
import re
import subprocess
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

BASELINES = Path("test/jobs/all-passed")
LINT_RULES = {".clang-format", ".clang-tidy", "test/eslint.json", "test/lint"}

# The code that a file of tests with processes is about, unless both have the same name.
SUBJECTS = {
    "client_table": ["conf/manual/client-libraries.md"],
    "crowd": ["src/net/clients.*"],
    "embedded": ["src/library/*"],
    "first_pages": ["conf/manual/install.md", "conf/manual/members.md", "conf/manual/security.md"],
    "half_broken": ["src/raft/heartbeat.*", "src/raft/succession.*", "src/raft/progress.*"],
    "http": ["src/admin/*"],
    "examples": ["include/*", "src/library/*", "conf/install.mk"],
    "installed": ["include/*", "src/library/*", "conf/install.mk", "src/embedding.md"],
    "long_log": ["src/storage/log_reader.*", "src/*/raft_log.*"],
    "moving": ["src/move/*", "src/rdb/*"],
    "network": ["src/mail/*"],
    "pages": ["README.md", "conf/manual/tutorial.md", "conf/manual/tool.md", "conf/manual/outbox-and-timers.md"],
    "proxies": ["src/mail/arrivals.*", "src/mail/refusals.*", "src/raft/peers.*"],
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


def baseline(name: str) -> str:
    """Returns the commit of "ci" or "release". Their file says what these mean."""
    return re.findall(rf"^{name} (\w+)$", BASELINES.read_text(), re.MULTILINE)[0]


def files_to_lint(changed: set[str], commit: str) -> list[str]:
    """Returns the files whose verdict may differ from that at the commit. An empty list stands for all files.

    The files that are type-checked are always among them. A header counts for its .c file, too."""
    if changed & LINT_RULES:
        return []
    unlisted = re.findall(r"^-(\w.*)", git("diff", commit, "--", "test/unlinted"), re.MULTILINE)
    sources = [path.removesuffix(".h") + ".c" for path in changed if path.endswith(".h")]
    files = {*changed, *unlisted, *sources, *map(str, Path("src").glob("**/*.js"))}
    return sorted(path for path in files if Path(path).is_file() and "/corpus/" not in path)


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


@cache
def suites_in(test: Path) -> list[str]:
    return sorted(set(re.findall(r"^ *Test(?:Suite)?\((\w+),", test.read_text(errors="replace"), re.MULTILINE)))


def own_files(test: Path) -> list[str]:
    """Returns patterns for a file of tests, the scripts and data that it names, and the module of the same name."""
    named = [path + "*" for path in re.findall(r'"(test/[\w./-]+)', test.read_text(errors="replace"))]
    subjects = SUBJECTS.get(subject_of(test), []) if test.parts[1] == "cluster" else []
    return [str(test), f"src/*/{subject_of(test)}.*", *named, *subjects]
