"""Reads the manual for the tests that run it. `block` in this directory does the same for shell scripts.

A page is a file name in conf/manual, or an absolute path. Code blocks may be fenced or indented."""
import re
import shlex
import textwrap
from pathlib import Path
from typing import NamedTuple

MANUAL = Path(__file__).resolve().parents[3] / "conf/manual"
# A fence comes first, because one in a nested list would also pass for the start of an indented block.
BLOCK = re.compile(r"^ *```(?P<language>.*)\n(?P<fenced>(?:.*\n)*?) *```$|(?<=\n\n)(?P<indented>(?:    .*\n)+)", re.M)


class Block(NamedTuple):
    language: str  # empty for an indented block
    code: str      # without the indentation that all its lines share


def blocks(page):
    return [Block(found["language"] or "", textwrap.dedent(found["fenced"] or found["indented"] or ""))
            for found in BLOCK.finditer((MANUAL / page).read_text())]


def block(page, text):
    """Returns the first block that contains the text. Of a console block, it returns only the commands."""
    for language, code in blocks(page):
        if language == "console":
            code = "".join(re.findall(r"^\$ ((?:.*\\\n)*.*\n)", code, re.M))
        if text in "\n" + code:
            return code
    raise AssertionError(f"{page} has no code block with {text!r}")


def command(page, text):
    """Returns the first command in a code block that contains the text, with its continuation lines joined."""
    return next(line for line in block(page, text).replace("\\\n", " ").splitlines() if text in line)


def example_command_rules():
    """Returns the rules for commands that users.md gives its example user."""
    return [word for word in shlex.split(command("users.md", "ACL SETUSER shop"))[3:] if word[0] in "+-"]


def prose(page):
    """Returns the page without its code blocks, so that their contents cannot pass for headings or tables."""
    return BLOCK.sub("", (MANUAL / page).read_text())


def quoted(page, text):
    """Returns the first inline code that begins with the text."""
    found = re.search(f"`({re.escape(text)}[^`]*)`", prose(page))
    assert found, f"{page} does not quote {text!r}"
    return found[1]


def shape(line):
    """Replaces the ids, times and numbers that differ between runs. A 0 or 1 stays if it counts or names something."""
    line = re.sub(r"\b[0-9a-f]{32}\b|\d{4}-\d\d-\d\d\S*|\d(?= is the leader)", "N", " ".join(line.split()))
    line = re.sub(r"\b[KMGT]iB\b", "B", line)
    return re.sub(r"((?:\(integer\) |kept=|[Nn]ode |tolerate |^)[01]\b)|\d[\d.]*", lambda found: found[1] or "N", line)


def shows(output, sample):
    """Returns whether the output has exactly the lines of the sample, in which "..." stands for any lines."""
    def lines(text):
        return [shape(line) for line in text.splitlines()]

    pattern = "".join(r"(.*\n)*" if line == "..." else re.escape(line) + "\n" for line in lines(sample))
    return re.fullmatch(pattern, "".join(line + "\n" for line in lines(output))) is not None
