"""What the tests of the chart and of the image share: their list, the operator's shell, and the manual's commands."""
import re
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from control_plane import TOP, WAIT_S

sys.path.append(str(Path(__file__).resolve().parents[1] / 'cluster'))
from lib import manual
from processes import failures

SOURCE = Path.cwd()
HOME = TOP / 'home'
# The API server cannot reach the played kubelet, so `kubectl exec` and `logs` use the files that it has left.
KUBECTL = f'''[ ! -d {TOP}/exec ] || kubectl() {{
    [ "$1" != logs ] || {{ cat {TOP}/"${{2#job/}}"[-.]*log; return; }}
    [ "$1" = exec ] || {{ command kubectl "$@"; return; }}
    [ "$2" != -it ] || shift
    sh {TOP}/exec/"$2" "${{@:4}}"
}}'''


class Test(NamedTuple):
    function: Callable[[], None]
    is_quick: bool
    needs: str  # "helm", "image" (namespaces and the played Docker), or "cluster" (the control plane, too)


tests: list[Test] = []


class Skipped(Exception):
    """The test cannot run here. The argument says why."""


def test(quick: bool = False, needs: str = 'cluster') -> Callable[[Callable[[], None]], None]:
    return lambda function: tests.append(Test(function, quick, needs))


def run_all(chosen: list[Test], pattern: str, prepare: Callable[[str], None],
            reports: dict[str, Callable[[], None]]) -> int:
    """Runs the tests whose names match, until one fails. Returns the exit status.

    prepare() gets what the next test needs. After a failure, the report for that need prints the state.
    """
    passed = 0
    for function, _, needs in chosen:
        name = f'{"chart" if needs in ("helm", "cluster") else needs}::{function.__name__}'
        if not re.search(pattern, name):
            continue
        began = time.monotonic()
        try:
            prepare(needs)
            function()
            assert not failures, failures
        except Skipped as reason:
            print(f'[SKIP] {name}: skipped: {reason}')
            continue
        except Exception:
            reports[needs]()
            print(f'[FAIL] {name}\n{traceback.format_exc()}[====] Synthesis: Passing: {passed} | Failing: 1')
            return 1
        passed += 1
        print(f'[PASS] {name} ({time.monotonic() - began:.0f} s)')
    print(f'[====] Synthesis: Passing: {passed} | Failing: 0')
    return 0


def attempt(lines: str, folder: Path | str = HOME) -> tuple[bool, str]:
    done = subprocess.run(['bash', '-eo', 'pipefail', '-c', f'{KUBECTL}\n{lines}'], cwd=folder, text=True,
                          stdin=subprocess.DEVNULL, capture_output=True, timeout=WAIT_S)
    return done.returncode == 0, done.stdout + done.stderr


def do(lines: str, folder: Path | str = HOME) -> str:
    succeeds, output = attempt(lines, folder)
    assert succeeds, f'{lines}\n{output}'
    return output


def is_refused(lines: str, reason: str, folder: Path | str = HOME) -> None:
    succeeds, output = attempt(lines, folder)
    assert not succeeds and reason in output, f'{lines}\nshould be refused with: {reason}\n{output}'


def block(text: str, page: str = 'kubernetes') -> list[str]:
    """Returns the commands of the page's first block of code with this text."""
    return re.split(r'\n+(?![ \n])', manual.block(f'{page}.md', text).strip())


def quoted(text: str, page: str = 'kubernetes') -> str:
    """Returns the page's first code within a sentence that begins with this text."""
    return manual.quoted(f'{page}.md', text)
