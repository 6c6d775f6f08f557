"""tutorial.py TEST - follows tutorial.md in one shell, and checks the output that it shows. It is run as lone.py is."""
import itertools
import os
import re
import shutil
import subprocess
import urllib.request
from pathlib import Path

from lib.daemon import MAILRAFT, MAILRAFTD, listens, main
from lib.manual import blocks, prose, shows
from processes import spawn, wait_for

PAGE = "tutorial.md"
BUILDING = re.compile(r"sudo apt-get|make ")
ONLY_LOOKING = re.compile(r"(cli DBSIZE|mailraft (status|why) .*)\n")  # may be repeated until the output fits


class Terminal:
    def __init__(self):
        Path("bin").mkdir()
        Path("bin/mailraft").symlink_to(MAILRAFT)
        Path("bin/mailraftd").symlink_to(MAILRAFTD)
        Path("bin/redis-cli").write_text(f'#!/bin/sh\nexec {shutil.which("redis-cli")} --no-raw "$@"\n')  # as on a tty
        Path("bin/redis-cli").chmod(0o755)
        self.home, self.numbers = Path.cwd(), itertools.count()
        self.shell = spawn("bash", stdin=subprocess.PIPE, env=os.environ | {"HOME": str(self.home)})

    def type(self, commands):
        """Runs the commands, and returns what they print."""
        output = self.home / f"output{next(self.numbers)}"
        self.shell.stdin.write(f"{{\n{commands}}} >{output} 2>&1 </dev/null; touch {output}.done\n".encode())
        self.shell.stdin.flush()
        wait_for(commands, Path(f"{output}.done").exists)
        return re.sub(r"bash: .* Killed .*\n", "", output.read_text()).replace(str(self.home), "/home/you")

    def expect(self, commands, sample):
        """Returns the output, which must fit the sample."""
        outputs = [self.type(commands)]

        def fits_or_repeat():
            return shows(outputs[-1], sample) or outputs.append(self.type(commands))

        if ONLY_LOOKING.fullmatch(commands):
            wait_for(lambda: f"the sample output of {commands}instead of:\n{outputs[-1]}", fits_or_repeat)
        assert shows(outputs[-1], sample), f"{commands}printed:\n{outputs[-1]}"
        return outputs[-1]


# test: IS_SLOW
def each_step_of_the_tutorial_prints_what_it_shows():
    terminal, screen, index = Terminal(), "", None
    steps = blocks(PAGE)
    for (language, commands), following in zip(steps, [*steps[1:], None]):
        if language != "sh" or BUILDING.match(commands):
            continue
        commands = commands.replace("INDEX", str(index))
        if "mailraft why" in commands:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                    re.search("<(http://.*?)>", prose(PAGE))[1]) as page:
                assert b"Timeline" in page.read()
        sample = following.code if following is not None and following.language == "text" else ""
        output = terminal.expect(commands, sample)
        screen += output
        index = next(iter(re.findall(r"run: mailraft undo (\d+)", output)), index)

    written, after = re.search(r"(\d+) writes were acknowledged((?s:.*))", screen).groups()
    assert re.findall(r"\(integer\) (\d+)", after) == [written, "0", written, written], screen
    wait_for("the end of all nodes", lambda: not any(listens("127.0.0.1", port) for port in (7001, 7002, 7003, 7100)))
    assert not Path("mailraft-tutorial").exists()


if __name__ == "__main__":
    main(globals())
