"""status_page.py [FOLDER] - watches the status page in Chromium while the nodes of bin/cluster fail.

With a folder, it takes more time between the steps, and saves screenshots there. MAILRAFTD names the program.
"""
import base64
import contextlib
import itertools
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time

import redis
from processes import hold_port, patient, spawn

PATIENCE_S = 60
wait_for = patient(PATIENCE_S, pause_s=0.1)
PICTURES = sys.argv[1] if len(sys.argv) > 1 else None
MARKUP = '<img src=x onerror="document.title=1"></script><b id=injected>'


class Browser:
    """One tab of a headless Chromium, driven through the DevTools pipe. It can resolve no name."""

    def __init__(self, folder):
        self.process = subprocess.Popen(
            ["sh", "-c", 'exec setpriv --pdeathsig KILL chromium "$@" 3<&0 4>&1 </dev/null >&2', "sh", "--headless",
             "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--disable-background-networking",
             "--disable-component-update", "--no-first-run", "--no-proxy-server", "--hide-scrollbars",
             "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--remote-debugging-pipe",
             f"--user-data-dir={folder}/chromium", "about:blank"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0,
            env={**os.environ, "HOME": folder, "TMPDIR": folder})
        self.unread, self.calls, self.session, self.events = b"", 0, {}, []
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        for domain in "Runtime", "Log", "Network":
            self.call(f"{domain}.enable")

    def call(self, method, **params):
        self.calls += 1
        request = {"id": self.calls, "method": method, "params": params, **self.session}
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        while True:
            while b"\0" not in self.unread:
                more = self.process.stdout.read(1 << 20)
                assert more, "Chromium has ended"
                self.unread += more
            text, self.unread = self.unread.split(b"\0", 1)
            message = json.loads(text)
            if message.get("id") == self.calls:
                assert "result" in message, message
                return message["result"]
            self.events.append(message)

    def seen(self, method):
        return [event["params"] for event in self.events if event.get("method") == method]

    def value(self, script):
        answer = self.call("Runtime.evaluate", expression=script, returnByValue=True)
        assert "exceptionDetails" not in answer, answer
        return answer["result"].get("value")

    def expect(self, selector, pattern):
        """Waits until the text of the selected elements matches. Returns the match."""
        script = f"[...document.querySelectorAll({selector!r})].map(each => each.textContent).join('|')"
        return wait_for(lambda: f"{pattern} in {self.value(script)!r}; {self.seen('Runtime.exceptionThrown')}",
                        lambda: re.search(pattern, self.value(script)))

    def click(self, selector):
        place = self.value(f"(each => (each.scrollIntoView(), each.getBoundingClientRect().toJSON()))"
                           f"(document.querySelector({selector!r}))")
        for kind in "mousePressed", "mouseReleased":
            self.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1,
                      x=place["x"] + place["width"] / 2, y=place["y"] + place["height"] / 2)

    def press(self, key, code, text=""):
        for kind in "keyDown", "keyUp":
            self.call("Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=code, text=text)

    def look(self, width, scheme):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=600, deviceScaleFactor=1, mobile=False)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def picture(self, name, width=1040, scheme="light"):
        if PICTURES is None:
            return
        self.look(width, scheme)
        linger(1)
        clip = {"x": 0, "y": 0, "width": width, "height": self.value("document.body.scrollHeight"), "scale": 1}
        shot = self.call("Page.captureScreenshot", captureBeyondViewport=True, clip=clip)
        with open(f"{PICTURES}/{name}.png", "wb") as file:
            file.write(base64.b64decode(shot["data"]))
        self.look(1040, "light")

    def close(self):
        self.process.stdin.close()  # Chromium ends with its pipe
        self.process.wait(PATIENCE_S)


def linger(seconds):
    """Lets the timeline grow, for the pictures only."""
    time.sleep(seconds if PICTURES else 0)


def zone_of(id):
    return f"eu-1{'abc'[id - 1]}" if PICTURES else f"<i>{id}"


class Cluster:
    def __init__(self, folder):
        self.members = {id: {"id": id} | {key: f"127.0.0.1:{hold_port()}" for key in ("peer", "client", "admin")}
                        for id in (1, 2, 3)}
        for id in self.members:
            with open(f"{folder}/node{id}.json", "w") as file:
                json.dump({"id": id, "data_dir": "data{id}", "heartbeat_ms": 100, "zone": zone_of(id),
                           "election_timeout_ms": {"min": 2000, "max": 3000}, "disk_stall_ms": 60000,
                           "cluster": {"name": "example", "members": list(self.members.values())}}, file)
        self.output = f"{folder}/output"
        self.process = spawn("bin/cluster", "--dir", folder, stdin=subprocess.PIPE, log=self.output, bufsize=0)

    def expect(self, pattern):
        def printed():
            with open(self.output) as output:
                return output.read()
        return wait_for(lambda: f"{pattern} in {printed()}", lambda: re.search(pattern, printed()))

    def type(self, command):
        self.process.stdin.write(f"{command}\n".encode())

    def client(self, id):
        return redis.Redis.from_url(f"redis://{self.members[id]['client']}", decode_responses=True)

    def write(self, id):
        count = 0
        while self.process.poll() is None:
            count += 1
            with contextlib.suppress(redis.RedisError), self.client(id) as client:
                for i in range(20):
                    client.set(f"hidden-key-{count % 200}-{i}", "hidden-value" * 100)
            time.sleep(0.05)

    def close(self):
        self.type("quit")
        self.process.wait(PATIENCE_S)


def open_at_a_follower(browser, cluster):
    """Returns the ids of the page's node and of the leader."""
    pages = cluster.expect(r"Watch it in a browser: (.*)\n")[1].split()
    assert pages == [f"http://{member['admin']}/" for member in cluster.members.values()], pages
    for id in cluster.members:
        cluster.expect(rf"\[{id}\] .* The cluster is born")
    home = int(cluster.expect(r"\[(\d)\] .* Following leader")[1])
    threading.Thread(target=cluster.write, args=[home], daemon=True).start()
    browser.look(1040, "light")
    browser.call("Page.navigate", url=pages[home - 1])
    leader = int(browser.expect("#summary", r"All is wellNode (\d) is the leader")[1])
    assert leader != home
    browser.expect(f"#members tr:nth-child({home}) td",
                   r"\|follower\|ok\|\d+\|\d+\|[\d.,]+ ms\|[\d.]+ .?i?B\|[\d.,]+ .iB$")
    browser.expect("#members td small", r"\|.*".join(f"zone {zone_of(id)}" for id in cluster.members))
    browser.expect("#tiles b", r"^[1-9][\d,]*\|[\d.,]+ m?s\|[\d.,]+ .iB\|[\d.,]+ .iB$")
    return home, leader


def watch_a_failover(browser, cluster, home, old):
    linger(8)
    cluster.type(f"kill {old}")
    trouble = rf"Node {old} is not respondingNode ([^{old}]) is the leader \(term (\d+)\)\. 2 of 3"
    new, term = browser.expect("#summary", trouble).groups()
    browser.expect(f"#members tr:nth-child({old}) td", r"\|no answer\|down\|")

    def causes():
        shown = browser.expect(".cause", f"^Node {old} was replaced by node {new} in term {term} because.*")[0]
        return {shown, cluster.client(home).execute_command("RAFT", "WHY")[0]}
    wait_for(lambda: f"one cause, not {causes()}", lambda: len(causes()) == 1)  # a late diary may change either
    browser.expect(".steps .vote", f"Node {new} asks for votes for term {term}")
    browser.expect(".steps .vote", f"grants node {new} its vote for term {term}")
    for id, role in (old, "leader"), (new, "follower"), (new, "candidate"), (new, "leader"):
        assert browser.value(f"document.querySelector('.lane:nth-child({id}) .{role}') !== null"), (id, role)
    linger(3)
    browser.picture("trouble")
    cluster.type(f"restart {old}")
    browser.expect("#summary", "All is well")
    browser.expect(".cause", "as by a kill or a crash")
    linger(8)
    return term


def choose_elections(browser, term):
    browser.click("#elections button:last-child")
    browser.expect(".cause", "no earlier leader is on record")
    browser.value(f"document.querySelector('#flags [data-term=\"{term}\"]').focus()")
    browser.press("Enter", 13, "\r")
    browser.expect(".cause", f"was replaced by node . in term {term}")
    browser.expect(":focus[aria-pressed=true]", f"^{term}$")
    browser.value("document.activeElement.blur()")


def check_looks(browser):
    backgrounds = set()
    for scheme in "light", "dark":
        browser.look(360, scheme)
        wait_for("a narrow page", lambda: browser.value("document.documentElement.scrollWidth") <= 360)
        backgrounds.add(browser.value("getComputedStyle(document.body).backgroundColor"))
        browser.picture(scheme, 1040, scheme)
        browser.picture(f"phone-{scheme}", 375, scheme)
    assert len(backgrounds) == 2
    assert "hidden-" not in browser.value("JSON.stringify(newest)")


def watch_a_cache(browser, cluster, home):
    """Ends without a cache, as it has begun."""
    def is_shown():
        return browser.value("document.querySelector('#caches').offsetHeight > 0")
    assert not is_shown()
    with redis.Redis.from_url(f"redis://{cluster.members[home]['client']}/1") as cache:
        cache.config_set("cache-databases", "1=1mb 2=4mb")
        for i in range(30):
            cache.set(f"hidden-{i}", "x" * 50000)
        cache.set("hidden-hit", 1)
        cache.mget("hidden-hit", "hidden-hit", "hidden-hit", "hidden-miss")
        browser.expect("#caches td", r"^Database 1\|[\d.,]+ .iB\|1 MiB\|\d+\|3\|1\|75%\|[1-9]\d*\|"
                                     r"Database 2\|[\d.,]+ .?i?B\|4 MiB\|0\|0\|0\|–\|0$")
        assert is_shown()
        browser.picture("caches")
        browser.picture("phone-caches", 375)
        cache.config_set("cache-databases", "")
    wait_for("a page without caches", lambda: not is_shown())


def lose_the_node(browser, cluster, home):
    cluster.type(f"kill {home}")
    browser.expect("#summary", f"This page cannot reach node {home}")
    browser.picture("lost")
    cluster.type(f"restart {home}")
    browser.expect("#summary", "All is well")
    for id in cluster.members.keys() - {home}:
        cluster.type(f"kill {id}")
    browser.expect("#summary", f"Node {home} cannot reach a leader1 of 3 voters is responding, and an election needs 2")
    browser.picture("down", scheme="dark")


def show_markup_as_text(browser):
    """Few of these texts can come from a config, so the test puts the markup into the node's answers."""
    browser.value("""(markup => {
        const hostile = {...newest, cluster: markup, summary: {tone: 'bad', headline: markup, lines: [markup]},
                         why: `${markup}\\n2026-01-01T00:00:00.000Z +0.0 ms  node 1 ${markup}\\n${markup}`,
                         members: newest.members.map(member => ({...member, peer: markup}))};
        window.fetch = async () => new Response(JSON.stringify(hostile));
    })""" + f"({json.dumps(MARKUP)})")
    for selector in "h1", "#summary", "#members", ".cause", ".steps", "#why .soft":
        browser.expect(selector, re.escape(MARKUP))
    assert browser.value("document.querySelectorAll('img, #injected').length") == 0


def draw_a_deposed_leader(browser):
    """Node 1 learns of term 123402 only 20 seconds later. Terms 123403 and 123404 begin almost together."""
    browser.look(1040, "light")
    browser.value("""(() => {
        const now = newest.now + 1e7, at = seconds => now - 1000 * seconds;
        const roles = [[{at: at(50), role: 'leader'}, {at: at(20), role: 'follower'}],
                       [{at: at(50), role: 'follower'}, {at: at(40), role: 'leader'}, {at: at(10), role: 'follower'}],
                       [{at: at(50), role: 'follower'}, {at: at(10), role: 'leader'}]];
        const terms = [[3, 9.5], [3, 10], [2, 40], [1, 50]];
        const answer = {...newest, now, cluster: 'mailraft', gathering: false,
                        elections: terms.map(([leader, age], i) => ({term: 123404 - i, leader, at: at(age)})),
                        members: newest.members.map((each, i) =>
                            ({...each, answers: true, heard: now, roles: roles[i]}))};
        window.fetch = async () => (pasts.clear(), elections.clear(), new Response(JSON.stringify(answer)));
    })()""")
    browser.expect("h1", "^mailraft $")
    browser.expect(".lane .deposed", "^deposed$")

    def edges(selector):
        return sorted(browser.value(f"[...document.querySelectorAll({selector!r})].map(each => "
                                    "each.getBoundingClientRect()).map(box => [box.left, box.right])"))

    for selector, count in (".lane .leader", 3), ("#flags :not(.tick)", 3):
        boxes = edges(selector)
        assert len(boxes) == count and all(one[1] <= other[0] + 1 for one, other in itertools.pairwise(boxes)), boxes
    browser.expect("#flags .tick", "^123403$")
    browser.picture("deposed")


def admit_trouble(browser: Browser) -> None:
    """Changes the answers again. test/unit/admin/attention_test.c has the rules for the summary."""
    warning = {"tone": "warn", "headline": "Look", "lines": ["One.", "Two."]}
    for summary, tone, shown in (warning, "warn", "^LookOne.Two.$"), (None, "bad", "^This page cannot read"):
        answer = f"{{...newest, summary: {json.dumps(summary)}}}"
        browser.value(f"(text => window.fetch = async () => new Response(text))(JSON.stringify({answer}))")
        browser.expect(f"#summary.{tone}", shown)
    browser.expect(".lost #link", "Not live")


def check_conduct(browser, address):
    requests = {(each["request"]["method"], each["request"]["url"].split("?")[0])
                for each in browser.seen("Network.requestWillBeSent") if each["request"]["url"] != "data:,"}
    assert requests == {("GET", f"http://{address}/"), ("GET", f"http://{address}/cluster")}, requests
    assert not browser.seen("Runtime.exceptionThrown"), browser.seen("Runtime.exceptionThrown")
    complaints = [each for each in browser.seen("Log.entryAdded") if each["entry"]["source"] == "security"]
    assert not complaints, complaints


def main():
    if PICTURES:
        os.makedirs(PICTURES, exist_ok=True)
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        browser = stack.enter_context(contextlib.closing(Browser(folder)))
        cluster = stack.enter_context(contextlib.closing(Cluster(folder)))
        home, leader = open_at_a_follower(browser, cluster)
        choose_elections(browser, watch_a_failover(browser, cluster, home, leader))
        check_looks(browser)
        watch_a_cache(browser, cluster, home)
        lose_the_node(browser, cluster, home)
        show_markup_as_text(browser)
        check_conduct(browser, cluster.members[home]["admin"])
        draw_a_deposed_leader(browser)
        admit_trouble(browser)
    if PICTURES:
        from PIL import Image
        whole = Image.open(f"{PICTURES}/light.png").convert("RGB")
        whole.quantize(256).save(f"{PICTURES}/small.png", optimize=True)


main()
