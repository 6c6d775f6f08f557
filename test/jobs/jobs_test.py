"""jobs_test.py TEST - tests of the build and of the runner of jobs, for unit/project/jobs_test.c.

Each runs in an empty folder."""
import contextlib
import io
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest.mock
from pathlib import Path

import deadline
import records
import release
from runner import Job, Runner, State

SOURCE = Path.cwd()
sys.path.append(str(SOURCE / "test/cluster"))
from processes import wait_for

NOBODY = 65534
# Starts a process that has no parent, is in a session of its own, and ignores SIGTERM.
DAEMON = """setsid -f sh -c 'trap "" TERM; echo $$ >new; mv new pid; exec sleep 600'
            until test -e pid; do sleep 0.01; done"""


def run(*jobs):
    with contextlib.redirect_stdout(io.StringIO()) as output:
        return Runner(list(jobs), Path("logs")).run(), output.getvalue()


def shell(command):
    subprocess.run(["sh", "-ec", command], check=True)


def commit_files(files):
    """Writes these texts by their paths, and commits them."""
    for path, text in files.items():
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(text)
    shell("""export GIT_CONFIG_GLOBAL=/dev/null; git init -q; git add -A
             git -c user.name=test -c user.email=test@example.org commit -qm change""")


def daemon_lives():
    return Path("/proc", Path("pid").read_text().strip()).exists()


# test: IS_SLOW
def a_job_that_hangs_fails_by_name():
    passed, output = run(Job("stuck", "sleep 600", deadline_s=1), Job("fine", "true"))
    assert not passed and "==== stuck TIMED OUT" in output and "Failed jobs: stuck\n" in output, output


# test: IS_SLOW
def a_job_leaves_no_daemon_behind_however_it_ends():
    for end, state in (("exit 0", State.PASSED), ("kill -9 $$", State.FAILED),
                       ("kill -ALRM $PPID; sleep 600", State.TIMED_OUT)):
        job = Job("job", f"rm -f pid; {DAEMON}; {end}")
        run(job)
        assert job.state is state and not daemon_lives(), job


def a_job_ends_with_a_runner_that_is_killed():
    runner = subprocess.Popen(["sh", "-c", '"$@"; :', "-", sys.executable, "-B", deadline.__file__, "600",
                               "sh", "-c", f"{DAEMON}; sleep 600"])
    wait_for("the daemon", Path("pid").exists)
    assert daemon_lives()
    runner.kill()
    wait_for("its end", lambda: not daemon_lives())


# test: IS_SLOW
def a_job_whose_need_has_failed_counts_as_failed():
    passed, output = run(Job("tests", "touch ran", ("build",)), Job("build", "false"))
    assert not passed and not Path("ran").exists() and "Failed jobs: tests, build\n" in output, output


# test: IS_SLOW
def a_filter_that_matches_no_test_fails():
    assert not run(Job("tests", "echo '[====] Synthesis: Tested: 0 | Passing: 0'"))[0]
    passed, output = run(Job("tests", "echo '[====] Synthesis: Tested: 7 | Passing: 7'"))
    assert passed and output.endswith("\n7 passed, 0 failed\n"), output


# test: IS_SLOW
def the_last_lines_say_why_a_test_has_failed():
    Path("printed").write_text("[----] a.c:1: Assertion Failed\n" + "[----]   a frame\n" * 50 +
                               "[----]   KeyError: 7\n" + "[----]   \n" * 9 + "[FAIL] a::b\n" + "more\n" * 50)
    _, output = run(Job("tests", "cat printed; false"))
    assert "KeyError: 7\n[FAIL] a::b\n" in output[-100:], output


# test: IS_SLOW
def an_exclusive_job_runs_alone():
    first, alone = Job("first", "true"), Job("alone", "true", is_exclusive=True)
    assert run(first, alone)[0] and alone.began >= first.began + first.took_s
    alone, last = Job("alone", "true", is_exclusive=True), Job("last", "true")
    assert run(alone, last)[0] and last.began >= alone.began + alone.took_s


# test: IS_SLOW
def the_report_ends_with_the_ten_dearest_tests():
    _, output = run(Job("tests", 'for n in $(seq 11); do echo "$n.00 suite/test$n"; done >>"$COSTS"'))
    shown = re.findall(r"suite/test(\d+) \(tests\)", "".join(output.splitlines()[-12:]))
    assert shown == "11 10 9 8 7 6 5 4 3 2".split(), output


# ---- Records ----

def make_project():
    commit_files({
        "Makefile": "print-%:\n\t@true $(CFLAGS)\n", ".gitignore": ".build\n", "src/a.c": "", "src/a.h": "",
        "src/notes.md": "", "conf/manual/read.md": "", "conf/manual/unread.md": "", "test/cluster/other.py": "",
        "test/cluster/a_test.c": '/* See conf/manual/unread.md. */\n"test/cluster/a.py"',
        "test/cluster/a.py": "from lib.nodes import start", "test/cluster/lib/nodes.py": '"conf/manual/read.md"'})


def run_parts(is_repeated=False, **commands):
    """Runs parts as make test-release does, and returns the names of those that have begun."""
    parts = [Job(name, command, inputs=("Makefile", "src/", "test/cluster/a_test.c"))
             for name, command in commands.items()]
    with contextlib.redirect_stdout(io.StringIO()):
        release.run_group("group", parts, is_repeated)
    return [job.name for job in parts if job.state is not State.WAITING]


# test: IS_SLOW
def a_changed_source_header_test_page_or_flag_makes_a_record_invalid():
    def has_passed(command="true"):
        job = Job("part", command, inputs=("Makefile", "src/", "test/cluster/a_test.c"))
        return records.Records([job]).has_passed(job)

    make_project()
    assert not has_passed() and run_parts(part="true") and has_passed()
    for change in ("echo >>src/a.c", "echo >>src/a.h", "touch src/new.c", "rm src/a.h", "chmod +x src/a.c",
                   "echo >>test/cluster/a_test.c", "echo >>test/cluster/a.py", "echo >>test/cluster/lib/nodes.py",
                   "echo >>conf/manual/read.md", "echo >>Makefile"):
        shell(change)
        assert not has_passed(), change
        shell("git checkout -q .; git clean -qf")
        assert has_passed(), change
    shell("echo | tee conf/manual/unread.md src/notes.md test/cluster/other.py")
    assert has_passed() and not has_passed("true WERROR=1")
    for name in "CFLAGS", "ASAN_OPTIONS":
        with unittest.mock.patch.dict(os.environ, {name: "another"}):
            assert not has_passed(), name


# test: IS_SLOW
def a_second_call_runs_all_parts_but_those_that_have_passed():
    parts = {"passes": "true", "fails": "false", "skips": "echo '[SKIP] a::b: skipped: no root'",
             "interrupted": "kill -INT $PPID; sleep 600", "empty": "echo 'Synthesis: Passing: 0'"}
    make_project()
    assert run_parts(**parts) == list(parts)
    assert run_parts(**parts) == list(parts)[1:]


# test: IS_SLOW
def a_pass_is_no_record_if_an_input_has_changed_meanwhile_or_a_repetition_fails():
    make_project()
    assert run_parts(part="touch src/a.c") and run_parts(part="touch src/a.c")
    fails_later = "mkdir .build/once"
    assert run_parts(part=fails_later) and not run_parts(part=fails_later)
    assert run_parts(is_repeated=True, part=fails_later) and run_parts(part=fails_later)


# test: NEEDS("a clone")
def the_parts_of_a_release_have_all_suites_and_the_files_that_they_read():
    os.chdir(SOURCE)
    parts, tree = [job for jobs in release.list_groups().values() for job in jobs], records.list_tree()
    inputs = {job.name: set(records.inputs_of(job, tree)) for job in parts}
    for path, reader, other in [("test/cluster/moving_live.py", "slow-m-r", "slow-a-d"),
                                ("test/cluster/clients/writer.go", "slow-quiet", "slow-s-z"),
                                ("test/cluster/lock_test.c", "thread-timed", "thread-a-d"),
                                ("test/cluster/lib/applications.py", "workers-lone", "soak"),
                                ("test/unit/base/pile_test.c", "unit-thread-modules", "seeds-1"),
                                ("conf/manual/zones.md", "address-s-z", "address-a-d"),
                                ("conf/manual/members.md", "slow-pages", "faults-1")]:
        assert path in inputs[reader] and path not in inputs[other], path
    assert all({"Makefile", "src/base/pile.c", "src/base/pile.h", "test/check.h"} <= each for each in inputs.values())
    for name, paths in inputs.items():  # a test may also name a file outside the folders that records.py searches
        for path in [path for path in paths if re.fullmatch(r"test/cluster/.*_test\.c", path) and "lint" not in name]:
            assert paths >= set(re.findall(r'"(test/[\w./-]+)"', Path(path).read_text())) & set(tree), (name, path)
    unread = set(filter(records.SCRIPTS.fullmatch, tree)).difference(
        *(inputs[job.name] for job in parts if not job.is_static and job.inputs != (records.EVERYTHING,)))
    assert unread == {"test/cluster/alerts_test.yml"}, unread  # only CI reads that one
    for variant, prefixes in ("plain", ("slow", "loaded")), ("address", "address"), ("thread", "thread"):
        named = set(re.findall(r"\w+", " ".join(job.command for job in parts if job.name.startswith(prefixes))))
        for file in release.variable("CLUSTER_TESTS", variant):
            assert named.issuperset(release.suites_in(Path(file))), (variant, file)


# ---- The build ----

def a_function_that_its_script_never_uses_gets_a_stub():
    def stubs_of(text):
        Path("script").write_text(text)
        done = subprocess.run([SOURCE / "test/stubs", "script"], capture_output=True, text=True)
        return done.stdout.splitlines()[2:] if done.returncode == 0 else None

    assert stubs_of("def helper():\n  pass\ndef forgotten():\n  helper()\n# forgotten\nin_bash() {\n}\n"
                    "# test: IS_SLOW\ndef slow():\n  pass\n# test as BIG: 3, x\ndef big():\n  slow()\n"
                    "# test elsewhere\ndef other():\n  pass\ndef takes(argument):\n  pass\n") == [
        "SCRIPTED(forgotten)", "SCRIPTED(in_bash)", "SCRIPTED(slow, IS_SLOW)", "BIG(big, 3, x)"]
    assert stubs_of("# test: IS_SLOW\n\ndef apart():\n") is None and stubs_of("# test as lower\ndef a():\n") is None


def make_object(*words):
    return subprocess.run(["make", "-f", SOURCE / "Makefile", ".build/gcc-plain/a.o", *words],
                          env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)


# test: IS_SLOW
def werror_compiles_only_what_it_has_not_seen():
    def make(*words):
        result = make_object("V=1", *words)
        return "failed" if result.returncode != 0 else "compiled" if "a.c" in result.stdout else "kept"

    Path("a.c").write_text("static int unused;\n")
    assert [make(), make("WERROR=1"), make("WERROR=1")] == ["compiled", "failed", "failed"]
    Path("a.c").write_text("int used;\n")
    assert [make("WERROR=1"), make(), make("WERROR=1")] == ["compiled", "kept", "kept"]


# test: IS_SLOW
def a_build_prints_one_line_for_a_file_and_whole_warnings():
    Path("a.c").write_text("static int unused;\n")
    brief, verbose, silent = make_object(), make_object("-B", "V=1"), make_object("-B", "-s")
    assert brief.stdout == "  CC  a.o\n" and " -Wall " in verbose.stdout and silent.stdout == ""
    assert "static int unused;" in brief.stderr and brief.stderr == verbose.stderr == silent.stderr


# test: IS_SLOW
def no_package_can_ask_a_question_under_sudo():
    for name, text in ("sudo", 'exec env -i PATH="$PATH" "$@"'), ("apt-get", 'echo "$DEBIAN_FRONTEND $*" >&2'):
        Path(name).write_text(f"#!/bin/sh\n{text}\n")
    shutil.copy(SOURCE / "bin/install-packages", ".")
    shell("chmod -R 755 .")
    said = subprocess.run(["./install-packages", "a-missing-package"], env={"PATH": ".:/usr/bin:/bin"}, check=True,
                          user=NOBODY if os.geteuid() == 0 else None, capture_output=True, text=True).stderr
    assert {"noninteractive", "Dpkg::Options::=--force-confold", "install"} <= set(said.splitlines()[-1].split()), said


if __name__ == "__main__":
    for name in [name for name in os.environ if name.startswith("GIT_")]:  # in a hook, they name the real repository
        del os.environ[name]
    with tempfile.TemporaryDirectory(prefix="mailraft-test-") as folder:
        os.chdir(folder)
        globals()[sys.argv[1]]()
