"""downtime.py TEST - tests that keys expire while a node is down. It is run as lone.py is."""
import subprocess
import time
from pathlib import Path

from lib.daemon import MAILRAFT, client, main, start, stop
from processes import WAIT_S, wait_for


def tool(*words):
    return subprocess.run([MAILRAFT, *words], capture_output=True, text=True, timeout=WAIT_S, check=True).stdout


def keys_expire_through_a_stop_and_a_restore_unless_that_is_turned_off():
    node, date = start(), int(time.time()) + 10
    assert client().set("token", "valid", exat=date) and client().set("later", "valid", exat=date + 1000)
    tool("backup", "saved")
    stop(node)
    wait_for("the date", lambda: time.time() > date)
    for folder in "restored", "frozen":
        Path(folder).mkdir()
        printed = tool("restore", "saved", "--dir", folder)
        assert "s old. Keys that have expired since then" in printed and "--count-downtime no" in printed, printed
    for folder in ".", "restored":
        node = start("--dir", folder)
        assert client().get("token") is None and client().expiretime("later") == date + 1000
        assert "Counted the downtime leap_ms=" in Path("out").read_text()
        stop(node)
    start("--dir", "frozen", "--count-downtime", "no")
    assert client().expiretime("later") > date + 1000


if __name__ == "__main__":
    main(globals())
