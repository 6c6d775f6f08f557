"""A headless Chromium and the console of bin/cluster, for the tests of the status page.

If the test's argument is a folder, it takes more time between the steps, and saves screenshots there.
"""
import base64
import contextlib
import json
import os
import re
import subprocess
import sys
import time

import redis
from processes import hold_port, patient, spawn

PATIENCE_S = 60
wait_for = patient(PATIENCE_S, pause_s=0.1)
PICTURES = sys.argv[1] if len(sys.argv) > 1 else None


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
        os.makedirs(PICTURES, exist_ok=True)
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
    def __init__(self, folder, timeout_ms=2000):
        self.members = {id: {"id": id} | {key: f"127.0.0.1:{hold_port()}" for key in ("peer", "client", "admin")}
                        for id in (1, 2, 3)}
        for id in self.members:
            with open(f"{folder}/node{id}.json", "w") as file:
                json.dump({"id": id, "data_dir": "data{id}", "heartbeat_ms": 100, "zone": zone_of(id),
                           "election_timeout_ms": {"min": timeout_ms, "max": timeout_ms * 3 // 2},
                           "disk_stall_ms": 60000,
                           "cluster": {"name": "example", "members": list(self.members.values())}}, file)
        self.folder = folder
        self.start()

    def start(self):
        self.output = f"{self.folder}/output"
        self.process = spawn("bin/cluster", "--dir", self.folder, stdin=subprocess.PIPE, log=self.output, bufsize=0)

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
