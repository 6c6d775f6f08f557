"""operators.py TEST - does what operators and backup jobs do, in seeded sequences, to a standalone node and to Redis 7.4.

Each step happens in two directories. The *reference* always runs Redis. The *subject* runs mailraft or Redis, and
switches between them. Each write gives the dataset a new version, so the data shows how old it is. It is run as lone.py
is. SEEDS=FIRST:END chooses other sequences."""
import os
import random
import re
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from lib.daemon import CLIENTS, MAILRAFTD, MOVER, client, main, port_of
from lib.manual import block
from processes import WAIT_S, end, spawn, wait_for

REDIS, REDIS_CLI = (str(CLIENTS / "redis-7.4/bin" / name) for name in ("redis-server", "redis-cli"))
APPEND_DIR = "appendonlydir"
BLOCKER = b"# mailraft has the data"
STEPS = 30


def version_in(data):
    return int(data.get("version", "version-0").partition("-")[2])


def version_of_dump(contents):
    found = re.search(rb"version-(\d+)", contents)
    return int(found[1]) if found else 0


def is_set_aside(path):
    return path.match("*.kept-*") or path.match("*.before-mailraft")


class Site:
    """A directory, and the server that may run in it."""

    def __init__(self, port):
        self.port, self.program, self.process = port, REDIS, None
        self.dir = Path(tempfile.mkdtemp(dir=".")).resolve()
        self.log = Path(f"{port}.log")
        self.user = client(port)

    def start(self, config):
        """Returns whether the server has started."""
        flags = [word for name, value in config.items() for word in (f"--{name}", value)]
        if self.program == REDIS:  # by default, it delays its writes while a sync is slow, and a kill loses them
            flags += ["--appendfsync", "always"]
        self.process = spawn(self.program, "--port", str(port_of(self.port)), "--dir", self.dir, *flags,
                             "--repl-diskless-sync-delay", "0", log=self.log)
        wait_for("the start", lambda: "Ready to accept" in self.log.read_text() or self.process.poll() is not None)
        self.user.connection_pool.disconnect()
        return self.process.poll() is None

    def stop(self, how=signal.SIGTERM):
        assert end(self.process, how) == (0 if how == signal.SIGTERM else -how)

    def data(self):
        return {key: self.user.get(key) for key in self.user.keys()}

    def store(self, data):
        self.user.pipeline().flushdb().mset(data).execute() if data else self.user.flushdb()

    def run_in_background(self, command, busy, status):
        assert self.user.execute_command(command)
        wait_for(command, lambda: not self.user.info("persistence")[busy])
        assert self.user.info("persistence")[status] == "ok"

    def rewrite(self):
        self.run_in_background("BGREWRITEAOF", "aof_rewrite_in_progress", "aof_last_bgrewrite_status")

    def move_away(self, pattern):
        for path in list(self.dir.glob(pattern)):
            shutil.move(path, tempfile.mkdtemp(dir="."))

    def files(self):
        """Returns the contents of the files outside the data directories."""
        tops = [path for path in self.dir.iterdir() if not (path.is_dir() and path.match("mailraft-data*"))]
        return {path: path.read_bytes() for top in tops for path in (top.iterdir() if top.is_dir() else [top])}

    def is_blocked(self):
        return self.files().get(self.dir / APPEND_DIR / "appendonly.aof.manifest", b"").startswith(BLOCKER)


class Operator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.subject, self.reference = self.sites = Site(6379), Site(7000)
        self.subject.program = self.random.choice([MAILRAFTD, REDIS])
        self.config = {"appendonly": self.random.choice(["yes", "no"]), "save": self.random.choice(["3600 1", ""]),
                       "dbfilename": "dump.rdb"}
        self.versions, self.data = [{}], {}  # each dataset that was acknowledged, and the present one
        self.archives, self.steps = [], []
        self.is_running = False
        self.in_new_directory()

    def in_new_directory(self):
        self.names = {self.config["dbfilename"]}  # that servers have used in this directory
        self.saved = 0                            # the version that an archive of the append-only files must have
        self.least = None                         # the same for an archive that was just restored
        self.has_rewritten = False                # an archive of the append-only files must be usable
        self.placed = None                        # a dump that was put in place
        self.own, self.sent = set(), set()        # dumps that the node may take for its own, and those that it has sent
        self.users_files = set()                  # contents that mailraft must keep
        self.is_disturbed = False                 # something has happened since the last start that allows a refusal
        self.was_disturbed = False                # earlier. Then a change of appendonly may bring other files into play
        self.is_copied = False                    # since the last start of mailraft, so the times of files say nothing
        self.started_with = None

    def is_mailraft(self):
        return self.subject.program == MAILRAFTD

    def is_append_only(self):
        return self.config["appendonly"] == "yes"

    def dump(self, site):
        return site.dir / self.config["dbfilename"]

    def data_dir(self):
        owners = [path for path in self.subject.dir.glob("*.owner") if path.with_suffix("").is_dir()]
        return next((path.stem for path in owners if path.read_text().split()[0] == self.config["dbfilename"]), None)

    # ---- Starting ----

    def follow_manual(self, text):
        script = block("redis-server.md", text).replace("--for redis", "--for old-redis")
        script = script.replace("mailraft-move", MOVER).replace("dump.rdb", self.config["dbfilename"])
        script = script.replace("redis-cli", f"{REDIS_CLI} -h 127.0.0.1 -p {port_of(self.subject.port)}")
        return script.replace("mv mailraft-data", f"mv {self.data_dir()}")

    def discard(self, pattern):
        for site in self.sites:
            site.move_away(pattern)
        if pattern.startswith("append"):
            self.saved, self.has_rewritten = 0, False

    def take_over_data_dir(self, old):
        """The operator says that this is the same server, under a new dbfilename."""
        new = self.subject.dir / "mailraft-data"
        if own := self.data_dir():
            self.subject.move_away(own)
        if old != new:
            new = new if self.config["dbfilename"] == "dump.rdb" and not new.exists() else \
                new.with_name("mailraft-data-" + self.config["dbfilename"].removesuffix(".rdb"))
        lines = old.with_suffix(".owner").read_text().split("\n")
        old.with_suffix(".owner").unlink()
        old.rename(new)
        new.with_suffix(".owner").write_text("\n".join([self.config["dbfilename"], *lines[1:]]))

    def follow_advice(self, message):
        """Takes the choice that should lead to the data which Redis would load."""
        if found := re.search(r"To load (?:it|them), move the data directory (\S+) elsewhere", message):
            self.subject.move_away(Path(found[1]).name)
        elif found := re.search(r"(\S+) has the data of a server with another dbfilename", message):
            if self.subject.is_blocked():
                self.take_over_data_dir(Path(found[1]))
            else:
                self.subject.move_away(Path(found[1]).name)
        elif "To import the dump, move the append-only files elsewhere" in message:
            self.discard(self.config["dbfilename"] if self.is_append_only() else "appendonly*")
        elif "To import it, add --appendonly yes" in message:
            self.discard("appendonly*")
        elif "Return to the original files" in message and self.is_append_only():
            subprocess.run(["sh", "-ec", self.follow_manual("| xargs -r rm")], check=True, cwd=self.subject.dir)
            self.least = None if self.least is None else 0  # the advice says that these files are from before the switch
        elif "Return to the original files" in message or "To start empty, move" in message:
            assert not (self.has_rewritten and self.least is not None), "the archive is useless despite BGREWRITEAOF"
            self.discard("appendonly*")
            self.least = None if self.least is None else 0
        else:
            raise AssertionError("this refusal has no advice that fits")

    def start_mailraft(self):
        has_changed = self.started_with not in (None, self.config["appendonly"])
        may_refuse = self.is_disturbed or (self.was_disturbed and has_changed)
        for _ in range(4):
            if self.subject.start(self.config):
                return
            self.steps.append(message := self.subject.log.read_text().splitlines()[-1])
            assert self.subject.process.returncode == 3 and may_refuse, "the start is refused without a reason"
            self.follow_advice(message)
            self.users_files &= set(self.subject.files().values())
            self.is_disturbed = True
        raise AssertionError("the advice does not help")

    def start_redis(self):
        """Returns whether Redis has started. Otherwise it has left mailraft's data alone, and has named the manual."""
        if self.subject.start(self.config):
            return True
        assert self.is_append_only() and "mailraft-has-the-data" in self.subject.log.read_text()
        return False

    def go_back_to_redis(self):
        """Takes the way of the manual, or the one by which Redis users enable appendonly."""
        self.subject.program = MAILRAFTD
        self.start()
        if self.random.random() < 0.5:
            self.steps.append("by the manual")
            script = self.follow_manual("--for redis") + self.follow_manual("cp dump.rdb appendonly.aof")
            subprocess.run(["sh", "-ec", script], check=True, cwd=self.subject.dir, capture_output=True)
            assert self.subject.process.wait(WAIT_S) == 0
            for old in self.subject.dir.glob("old.*"):
                shutil.rmtree(old)
        else:
            self.steps.append("by BGREWRITEAOF")
            assert self.subject.user.save()
            self.subject.stop()
            self.subject.program = REDIS
            assert self.subject.start(self.config | {"appendonly": "no"})
            self.subject.rewrite()
            self.subject.stop()
        assert self.reference.user.save()
        self.reference.stop()
        self.subject.program, self.is_disturbed = REDIS, True
        assert self.start_redis()

    def check_data(self, found, expected):
        assert found == self.versions[version_in(found)], "nobody has written this dataset"
        assert version_in(found) >= (version_in(expected) if self.least is None else self.least), (found, expected)
        if self.is_mailraft() and not self.is_disturbed:
            assert found == self.data, "a restart has lost writes"
        is_in_place = self.placed is not None and self.subject.files().get(self.dump(self.subject)) == self.placed
        if is_in_place and not self.is_append_only() and version_in(found) != version_of_dump(self.placed):
            assert self.is_mailraft()
            if not (self.is_copied and self.placed in self.own):
                wait_for("a warning", lambda: re.search("Ignored a dump|has changed since", self.subject.log.read_text()))
        if not (is_in_place and self.is_append_only()) or self.placed in self.own:
            self.placed = None

    def start(self):
        if self.is_mailraft():
            self.start_mailraft()
        elif not self.start_redis():
            self.go_back_to_redis()
        assert self.reference.start(self.config)
        found, expected = self.subject.data(), self.reference.data()
        self.check_data(found, expected)
        if found != expected:
            self.reference.store(found)
        self.saved = min(self.saved, version_in(found))
        self.data, self.least, self.is_running = found, None, True
        self.own, self.sent = {self.subject.files().get(self.dump(self.subject))}, set()
        self.was_disturbed |= self.is_disturbed
        self.is_copied &= not self.is_mailraft()
        self.is_disturbed, self.started_with = False, self.config["appendonly"]

    # ---- Steps while the server runs ----

    def change(self, data):
        self.data = data | {"version": f"version-{len(self.versions)}"}
        self.versions.append(self.data)
        for site in self.sites:
            site.store(self.data)

    def write(self):
        self.change(self.data | {f"key{len(self.versions)}": f"record-{len(self.versions)}-"})

    def delete(self):
        gone = self.random.choice(sorted(self.data) or [None])
        self.change({key: value for key, value in self.data.items() if key != gone})

    def stop(self, how=signal.SIGTERM):
        for site in self.sites:
            site.stop(how)
        self.is_running = False
        if (dump := self.subject.files().get(self.dump(self.subject))) != self.placed:
            self.own.add(dump)

    def kill(self):
        self.stop(signal.SIGKILL)

    def check_erasure(self):
        others = {self.subject.dir / name for name in self.names} - {self.dump(self.subject)}
        for path, contents in self.subject.files().items():
            is_other_servers = path in others or (others and not self.is_append_only() and path.match("*.mailraft.rdb"))
            if not (is_set_aside(path) or is_other_servers or (contents in self.users_files and
                                                               not self.subject.is_blocked())):
                assert set(re.findall(r"record-\d+-", contents.decode("latin-1"))) <= set(self.data.values()), path

    def after_save(self):
        assert version_of_dump(self.dump(self.subject).read_bytes()) == version_in(self.data)
        if self.is_append_only():
            self.saved = version_in(self.data)
        if self.is_mailraft():
            self.check_erasure()
        self.own = self.sent | {self.dump(self.subject).read_bytes()}

    def save(self):
        assert all(site.user.save() for site in self.sites)
        self.after_save()

    def bgsave(self):
        for site in self.sites:
            site.run_in_background("BGSAVE", "rdb_bgsave_in_progress", "rdb_last_bgsave_status")
        self.after_save()

    def rewrite(self):
        """With appendonly no, Redis would create append-only files. mailraft does not."""
        for site in self.sites if self.is_append_only() or not self.is_mailraft() else [self.subject]:
            site.rewrite()
        if self.is_append_only():
            self.saved, self.has_rewritten = version_in(self.data), self.is_mailraft()

    def download(self):
        if self.dump(self.subject).exists():
            self.users_files.discard(self.dump(self.subject).read_bytes())
        for site in self.sites:
            subprocess.run([REDIS_CLI, "-h", "127.0.0.1", "-p", str(port_of(site.port)), "--rdb", self.dump(site)],
                           check=True, capture_output=True, timeout=WAIT_S)
            wait_for("the end", lambda site=site: not site.user.info("persistence")["rdb_bgsave_in_progress"])
        self.sent.add(self.dump(self.subject).read_bytes())
        self.own |= self.sent

    # ---- Steps at any time ----

    def archive(self, name):
        if not all((site.dir / name).exists() for site in self.sites):
            return
        folders = [Path(tempfile.mkdtemp(dir=".")).resolve() for _ in self.sites]
        for site, folder in zip(self.sites, folders, strict=True):
            subprocess.run(["cp", "-a", site.dir / name, folder], check=True)
        self.archives.append((name, folders, self.saved, self.has_rewritten))

    def archive_dump(self):
        self.archive(self.config["dbfilename"])

    def archive_append_files(self):
        if self.is_append_only() and self.started_with == "yes" and not self.is_disturbed:
            self.archive(APPEND_DIR)

    def copy_flag(self):
        """cp -a keeps the times of the files, and cp -r does not."""
        return self.random.choice(["-a", "-r"])

    def put_dump_in_place(self):
        dumps = [[folder / name for folder in folders] for name, folders, *_ in self.archives if name != APPEND_DIR]
        if not dumps:
            return
        sources, flag = self.random.choice(dumps), self.copy_flag()
        contents, present = sources[0].read_bytes(), self.subject.files().get(self.dump(self.subject))
        if self.is_running and contents in self.own:
            return  # the node cannot tell this from a backup job
        for site, source in zip(self.sites, sources, strict=True):
            subprocess.run(["cp", flag, source, self.dump(site)], check=True)
        self.users_files.discard(present)
        if contents not in self.own:
            self.users_files.add(contents)
        self.placed, self.is_disturbed = contents, True

    # ---- Steps while it is stopped ----

    def change_appendonly(self):
        self.config["appendonly"] = "no" if self.is_append_only() else "yes"
        self.saved, self.has_rewritten = 0, False
        if self.least is not None:  # Redis ignores the archive now
            self.least = 0

    def change_save(self):
        self.config["save"] = "" if self.config["save"] else "3600 1"

    def change_dbfilename(self):
        self.config["dbfilename"] = "other.rdb" if self.config["dbfilename"] == "dump.rdb" else "dump.rdb"
        self.names.add(self.config["dbfilename"])
        self.is_disturbed = True

    def switch(self):
        self.subject.program = REDIS if self.is_mailraft() else MAILRAFTD
        self.is_disturbed, self.has_rewritten = True, False

    def copy_directory(self):
        flag = self.copy_flag()
        for site in self.sites:
            new = Path(tempfile.mkdtemp(dir=".")).resolve()
            subprocess.run(["cp", flag, "-T", site.dir, new], check=True)
            shutil.rmtree(site.dir)
            site.dir = new
        self.is_copied = True

    def restore(self):
        if not self.archives:
            return
        name, folders, saved, has_rewritten = self.random.choice(self.archives)
        flag = self.copy_flag()
        for site, folder in zip(self.sites, folders, strict=True):
            site.move_away("*")
            subprocess.run(["cp", flag, folder / name, site.dir / name if name == APPEND_DIR else self.dump(site)],
                           check=True)
        self.in_new_directory()
        self.is_disturbed = True
        if name == APPEND_DIR:
            self.config["appendonly"] = "yes"
            self.saved, self.least, self.has_rewritten = saved, saved, has_rewritten
        else:
            self.placed = self.dump(self.subject).read_bytes()
            self.users_files.add(self.placed)

    # ---- The sequence ----

    def check_users_files(self, before):
        """before: the files before a step of Redis, whose output belongs to the user. None after a step of mailraft."""
        files = self.subject.files()
        if before is not None:
            self.users_files &= set(files.values())
            self.users_files |= {contents for path, contents in files.items() if before.get(path) != contents and
                                 not contents.startswith(BLOCKER) and not path.match("mailraft-data*") and
                                 not path.match("*.mailraft.rdb")}
        self.users_files |= {contents for path, contents in files.items() if is_set_aside(path)}
        assert self.users_files <= set(files.values()), "a file of the user is lost"

    def run(self):
        anytime = [self.archive_dump, self.archive_append_files, self.put_dump_in_place]
        running = [*[self.write, self.delete, self.stop, self.kill] * 2, self.save, self.bgsave, self.rewrite,
                   self.rewrite, self.download, self.download, *anytime]
        stopped = [*[self.start] * 8, self.change_appendonly, self.change_save, self.change_dbfilename, self.switch,
                   self.switch, self.copy_directory, self.copy_directory, self.restore, self.restore, *anytime]
        starts = [self.start, self.write]
        while len(self.steps) < STEPS or not self.is_running:
            step = starts.pop(0) if starts else self.random.choice(running if self.is_running else stopped)
            self.steps.append(f"{step.__name__}: {Path(self.subject.program).name} {self.config}")
            before = self.subject.files()
            step()
            self.check_users_files(None if self.is_mailraft() else before)
        self.kill()


def run_seeds(first, end_of_seeds):
    for seed in range(*map(int, os.environ.get("SEEDS", f"{first}:{end_of_seeds}").split(":"))):
        os.chdir(folder := tempfile.mkdtemp(dir=os.getcwd()))
        operator = Operator(seed)
        try:
            operator.run()
        except Exception as error:
            error.add_note("\n".join([f"Seed {seed}, in {operator.subject.dir}:", *operator.steps]))
            raise
        os.chdir("..")
        shutil.rmtree(folder)


# test as SHORT_RUN
def a_few_sequences_leave_the_data_that_redis_has():
    run_seeds(0, 8)


# test as LONG_RUN
def many_sequences_leave_the_data_that_redis_has():
    run_seeds(8, 100)


main(globals())
