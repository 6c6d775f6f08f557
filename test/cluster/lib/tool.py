"""Runs the tool, and the clusters that its init makes."""
import json
import shlex
import subprocess
from pathlib import Path

from lib.daemon import MAILRAFT, MAILRAFTD, start
from lib.manual import command
from processes import WAIT_S, launch, wait_for


def tool(*words, status=0):
    """Returns the result of --json."""
    done = subprocess.run([MAILRAFT, "--json", *words], capture_output=True, timeout=WAIT_S)
    result = json.loads((done.stdout or done.stderr).splitlines()[-1])
    assert done.returncode == result["exit_status"] and status in (None, done.returncode), done
    return result


def recipe_for_queues():
    """Returns the options of the manual's command that undoes a flush of job queues."""
    return shlex.split(command("history.md", "mailraft undo 4711 --merge"))[3:]


def start_alone(*words):
    node = start(*words)
    wait_for("the first election", lambda: "The cluster is born" in Path("out").read_text())
    return node


def config(id):
    return "--config", f"my cluster/node{id}/mailraft.json"


def init(*words):
    """Returns the ids of the new nodes."""
    made = tool("init", "--dir", "my cluster", *words)
    for node in made["nodes"]:
        path = Path(config(node["id"])[1])
        patient = {"election_timeout_ms": {"min": 1500, "max": 2500}, "disk_stall_ms": 60000, "busy_poll_us": 0}
        path.write_text(json.dumps(json.loads(path.read_text()) | patient))
    return [node["id"] for node in made["nodes"]]


def run_nodes(*ids, command=(MAILRAFTD,)):
    for id in ids:
        launch(id, *command, config(id)[1])
