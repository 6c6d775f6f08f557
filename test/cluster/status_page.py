"""status_page.py [FOLDER] - watches the status page in Chromium while the nodes of bin/cluster fail.

It saves screenshots in the folder. MAILRAFTD names the program.
"""
import contextlib
import itertools
import json
import re
import tempfile
import threading

import redis
from browser import PICTURES, Browser, Cluster, linger, wait_for, zone_of

MARKUP = '<img src=x onerror="document.title=1"></script><b id=injected>'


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
                   r"\|follower\|ok\|\d+\|\d+\|[\d.]+ s\|[\d.,]+ ms\|[\d.]+ .?i?B\|[\d.,]+ .iB$")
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
    browser.expect("#summary", f"Node {home} cannot reach a leader")


def show_markup_as_text(browser):
    """Few of these texts can come from a config, so the test puts the markup into the node's answers."""
    browser.value("""(markup => {
        const hostile = {...newest, cluster: markup, summary: {tone: 'bad', headline: markup, lines: [markup]},
                         why: `${markup}\\n2026-01-01T00:00:00.000Z +0.0 ms  node 1 ${markup}\\n${markup}`,
                         members: newest.members.map(member => ({...member, peer: markup}))};
        window.fetch = async () => new Response(JSON.stringify(hostile));
        choose(0);
    })""" + f"({json.dumps(MARKUP)})")
    for selector in "h1", "#summary", "#members", ".cause", ".steps", "#why .soft":
        browser.expect(selector, re.escape(MARKUP))
    assert browser.value("document.querySelectorAll('img, #injected').length") == 0


def draw_a_deposed_leader(browser):
    """Node 1 learns of term 123402 only 20 seconds later. Terms 123403 and 123404 begin almost together."""
    browser.look(1040, "light")
    browser.value("""(() => {
        const now = newest.now + 1e7, at = seconds => now - 1000 * seconds;
        const leads = (age, term) => ({at: at(age), role: 'leader', term});
        const follows = age => ({at: at(age), role: 'follower'});
        const roles = [[leads(50, 123401), follows(20)], [follows(50), leads(40, 123402), follows(10)],
                       [follows(50), leads(10, 123403), leads(9.5, 123404)]];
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

    for selector, count in (".lane .leader", 4), ("#flags :not(.tick)", 3):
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
