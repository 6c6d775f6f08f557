"""examples.py TEST - tests of programs that use the installed library. It is run as lone.py is."""
import json
import os
import shutil
import subprocess
from pathlib import Path

from lib.daemon import SOURCE, main, run
from processes import WAIT_S, kill, launch, nodes, wait_for

PREFIX = SOURCE / os.environ["MAILRAFT_PREFIX"]
KEYS = 900


def configure(**settings):
    members = [{"id": id, "peer": f"127.0.0.1:{7100 + id}"} for id in (1, 2, 3)]
    for id in 1, 2, 3:
        Path(f"{id}.json").write_text(json.dumps({
            "id": id, "data_dir": f"data{id}", "election_timeout_ms": {"min": 500, "max": 900}, "busy_poll_us": 0,
            "disk_stall_ms": 60000, "cluster": {"name": "example", "members": members}} | settings))


def linked(folder):
    return os.environ | {"LD_LIBRARY_PATH": str(folder)}


def start(program, *ids, library=PREFIX / "lib"):
    for id in ids:
        launch(id, program, f"{id}.json", stdin=subprocess.PIPE, bufsize=0, env=linked(library))


def stop(*ids):
    for id in ids:
        nodes[id].stdin.close()
        assert nodes.pop(id).wait(WAIT_S) == 0, lines(id)


def lines(id):
    return Path(f"log{id}").read_text().split("\n")[:-1]


def ask(id, *commands, meanwhile=lambda: None):
    """Types commands, and returns a line for each."""
    before = len(lines(id))
    nodes[id].stdin.write("".join(f"{command}\n" for command in commands).encode())
    meanwhile()
    wait_for(lambda: f"answers behind {lines(id)[-3:]}", lambda: len(lines(id)) >= before + len(commands))
    return lines(id)[before:]


# ---- The key-value store ----

def set_all(id, value, **options):
    """Writes each key three times, so that a wrong order would show."""
    commands = [f"set key{number} {each}" for each in ("stale", "old", value) for number in range(KEYS)]
    answers = ask(id, *commands, **options)
    assert all(answer.endswith(": done") for answer in answers), set(answer.split(":")[1] for answer in answers)


def assert_all(id, value):
    assert ask(id, *(f"get key{number}" for number in range(KEYS))) == [f"key{n} = {value}" for n in range(KEYS)]


def recover(id, *words, status=0):
    done = subprocess.run(["./kv", f"{id}.json", *words], env=linked(PREFIX / "lib"), capture_output=True, text=True,
                          timeout=WAIT_S)
    assert done.returncode == status, done
    return done.stderr


def regrow(first):
    others = sorted({1, 2, 3} - {first})
    for id in others:
        shutil.rmtree(f"data{id}")
    start("./kv", first, *others)
    for id in others:
        wait_for("a new member", lambda id=id: ask(first, f"add {id}") == ["added"])


def the_store_lasts_through_a_failover_a_restart_a_lost_majority_and_a_restore():
    shutil.copy(PREFIX / "share/doc/mailraft/src/library/examples/kv.c", ".")
    assert len(Path("kv.c").read_text().splitlines()) <= 200
    subprocess.run("cc -Wall -Wextra -Wpedantic -Werror -o kv kv.c $(pkg-config --cflags --libs mailraft)", shell=True,
                   check=True, env=os.environ | {"PKG_CONFIG_LIBDIR": str(PREFIX / "lib/pkgconfig")})
    configure()
    start("./kv", 1, 2, 3)
    assert [ask(id, "get key0") for id in nodes] == [["key0 = (none)"]] * 3
    for victim in 1, 2, 3, 1:  # one of them leads at its turn, because a follower's death moves no lead
        writer = victim % 3 + 1
        set_all(writer, f"turn{victim}", meanwhile=lambda victim=victim: kill(victim))
        start("./kv", victim)
        assert_all(victim, f"turn{victim}")
    assert ask(2, "backup the backup") == ["saved"]
    set_all(3, "later")

    kill(1, 2, 3)
    start("./kv", 1, 2, 3)
    assert_all(2, "later")

    kill(1, 2, 3)
    recover(2, "--force-new-cluster")
    regrow(2)
    assert_all(3, "later")
    kill(2)
    set_all(1, "recovered")

    kill(1, 3)
    assert "has data" in recover(1, "--restore", "the backup", status=1)
    shutil.rmtree("data1")
    recover(1, "--restore", "the backup")
    regrow(1)
    assert_all(3, "turn1")
    stop(1, 2, 3)


# ---- An earlier release ----

def library_of(commit):
    return (SOURCE / os.environ[f"MAILRAFTD_{commit}"]).parent / "library"


def build_with(released, source, program="counter"):
    subprocess.run(["cc", "-o", program, source, f"-I{released}/include", released / "libmailraft.so.0"], check=True)


def assert_mailraftd_refuses(*options):
    refusal = run(*options, "1.json")
    assert refusal.returncode == 3 and "another state machine" in refusal.stderr, refusal


def upgrade_the_counter(released):
    build_with(released, released / "examples/counter.c")
    subprocess.run(["cc", "-Wall", "-Wextra", "-Werror", "-fsyntax-only", f"-I{PREFIX}/include",
                    *(released / "examples").iterdir()], check=True)
    configure()
    start("./counter", 1, 2, 3, library=released)
    assert ask(1, "5")[0].startswith("sum 5 ")
    assert all(ask(id, "get")[0].startswith("sum 5 ") for id in nodes)
    stop(1)
    assert_mailraftd_refuses("--force-new-cluster", "--yes")
    assert_mailraftd_refuses()
    start("./counter", 1, library=released)
    for id in 1, 2, 3:
        stop(id)
        start("./counter", id)
        assert ask(id, "1")[0].startswith(f"sum {5 + id} ")
        assert str(PREFIX / "lib") in Path(f"/proc/{nodes[id].pid}/maps").read_text()
    kill(1)
    assert ask(2, "get")[0].startswith("sum 8 ")
    stop(2, 3)

    for id in 1, 2, 3:  # at one of mailraftd's levels, only the commands show whose log it is
        shutil.rmtree(f"data{id}")
    source = (released / "examples/counter.c").read_text()
    Path("high.c").write_text(source.replace("options.machine =", "options.feature_level = 6, options.machine ="))
    build_with(released, "high.c")
    start("./counter", 1, 2, 3, library=released)
    assert ask(1, "5")[0].startswith("sum 5 ")
    stop(1, 2, 3)
    assert_mailraftd_refuses("--force-new-cluster", "--yes")


def v1_4_has_built_a_program_that_runs_with_this_library():
    upgrade_the_counter(library_of("98b29ba7"))


def go_back_and_restore(released):
    build_with(released, released / "examples/kv.c", "kv")
    configure()
    start("./kv", 1, 2, 3, library=released)
    assert [ask(id, "get key0") for id in nodes] == [["key0 = (none)"]] * 3
    set_all(1, "saved")
    assert ask(2, "backup the backup") == ["saved"]
    for library in PREFIX / "lib", released:
        for id in 1, 2, 3:
            stop(id)
            start("./kv", id, library=library)
            set_all(id % 3 + 1, f"turn{id}")
            assert_all(id, f"turn{id}")

    kill(1, 2, 3)
    configure()
    shutil.rmtree("data1")
    recover(1, "--restore", "the backup")
    regrow(1)
    assert_all(3, "saved")
    stop(1, 2, 3)


def v1_4_comes_back_without_a_setting_and_its_backup_is_restored():
    go_back_and_restore(library_of("98b29ba7"))


if __name__ == "__main__":
    main(globals())
