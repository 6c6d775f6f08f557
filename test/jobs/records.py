"""Finds the inputs of a job, and remembers with which inputs it has passed. Must run in the top folder.

A record is an empty file in .build/passed. Its name is the job's name and a hash of:
- the job's command;
- the variables of the environment that a makefile or a sanitizer reads;
- the versions of gcc and of the packages that the caller names;
- the name, the mode and the content of each input.
So the records of several trees and machines can share one folder."""
import hashlib
import os
import re
import subprocess
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from runner import Job

FOLDER = Path(".build/passed")
EVERYTHING = ""  # the pattern for all files
# These files are inputs only of the jobs that name them, directly or through another such file.
SCRIPTS = re.compile(r"test/cluster/(others/|lib/|clients/)?[^/]*(?<!\.[ch])")
TESTS = re.compile(r"test/.*\.(c|h|py)")
COMPUTED_PAGE = re.compile(r"(\$\w+|%s|[}*])\.md\b")  # as in "$1.md", which may be any page
COMMENT = re.compile(r'^ *(/\* .*?\*/|# [^\n]*)|\A(#![^\n]*\n)?""".*?"""', re.MULTILINE | re.DOTALL)  # on own lines
ANY_PAGE = "*.md"
Stamp = tuple[int, int]  # changes with each write to a file


def stamp_of(path: str) -> Stamp:
    status = os.stat(path)
    return status.st_ino, status.st_ctime_ns


def list_tree() -> list[str]:
    listing = subprocess.check_output("git ls-files -z --cached --others --exclude-standard".split(), text=True)
    return sorted(set(filter(os.path.isfile, listing.split("\0"))))


def regex_of(pattern: str) -> str:
    """A pattern is EVERYTHING, a path as in the shell, or a folder with a slash at its end. A folder stands for all
    files below it, except pages."""
    path = re.escape(pattern).replace(r"\*", "[^/]*").replace(r"\[", "[").replace(r"\]", "]")
    return ".*" if pattern == EVERYTHING else path + r".*(?<!\.md)" if pattern.endswith("/") else path


@cache
def names_in(path: str, _stamp: Stamp) -> set[str]:
    """Returns the names of the files that a test imports, or has after a slash or a quote."""
    text = COMMENT.sub("", Path(path).read_text(errors="replace"))
    names = set(re.findall(r"""["'/]([\w.-]*\w)""", text))
    for imported in re.findall(r"^ *(?:from|import) (.*)", text, re.MULTILINE):
        names.update(f"{word}.py" for word in re.findall(r"\w+", imported))
    return names | {ANY_PAGE} if COMPUTED_PAGE.search(text) else names


def inputs_of(job: Job, tree: list[str]) -> list[str]:
    """Returns the files that match job.inputs, and the scripts and pages that its tests name."""
    found = set(filter(re.compile("|".join(map(regex_of, job.inputs))).fullmatch, tree))
    scripts = set(filter(SCRIPTS.fullmatch, tree))
    names: set[str] = set()
    unread = {path for path in found if TESTS.fullmatch(path) and not job.is_static}
    while unread:
        names.update(*(names_in(path, stamp_of(path)) for path in unread))
        found |= (unread := {path for path in scripts if os.path.basename(path) in names})
        scripts -= unread
    pages = {path for path in tree if path.endswith(".md") and names & {os.path.basename(path), ANY_PAGE}}
    return sorted(found | pages)


def describe_machine(packages: Iterable[str]) -> str:
    makefiles = "".join(path.read_text() for path in [Path("Makefile"), *Path().glob("[ct]*/**/*.mk")])
    read = set(re.findall(r"\$[({](\w+)", makefiles))
    variables = sorted(item for item in os.environ.items() if item[0] in read or item[0].endswith("SAN_OPTIONS"))
    return f"{variables}\n" + subprocess.getoutput(f"gcc --version; dpkg-query --show libc6 {' '.join(packages)}")


@cache
def digest_of(path: str, _stamp: Stamp) -> str:
    return f"{os.access(path, os.X_OK)} {hashlib.sha256(Path(path).read_bytes()).hexdigest()}"


class Records:
    """The records for the tree as it is when this object is made."""

    def __init__(self, jobs: list[Job], packages: Iterable[str] = ()) -> None:
        tree, machine = list_tree(), describe_machine(packages)
        self.stamps = {job.name: self.stamp_inputs(job, tree) for job in jobs}
        self.paths = {}
        for job in jobs:
            files = [(path, digest_of(path, stamp)) for path, stamp in self.stamps[job.name].items()]
            key = hashlib.sha256(repr((job.command, machine, files)).encode()).hexdigest()
            self.paths[job.name] = FOLDER / f"{job.name}.{key}"

    @staticmethod
    def stamp_inputs(job: Job, tree: list[str]) -> dict[str, Stamp]:
        return {path: stamp_of(path) for path in inputs_of(job, tree)}

    def has_passed(self, job: Job) -> bool:
        return self.paths[job.name].exists()

    def forget(self, job: Job) -> None:
        self.paths[job.name].unlink(missing_ok=True)

    def add(self, job: Job) -> None:
        """Records a pass, unless an input was touched meanwhile. Then nobody knows which version has passed."""
        if self.stamp_inputs(job, list_tree()) != self.stamps[job.name]:
            print(f"{job.name} is not recorded, because its inputs have changed while it ran", flush=True)
            return
        FOLDER.mkdir(parents=True, exist_ok=True)
        self.paths[job.name].touch()
