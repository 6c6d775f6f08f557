"""status_outages.py [FOLDER] - checks that the status page shows only what the nodes have recorded about an outage.

It saves screenshots in the folder. MAILRAFTD names the program.
"""
import contextlib
import itertools
import json
import re
import shutil
import tempfile
import time
import urllib.request

from browser import Browser, Cluster, wait_for

IDS = {1, 2, 3}
TIMEOUT_MS = 600  # the shortest election timeout; the longest is 1.5 times as long


def survey(id):
    with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{cluster.members[id]['admin']}/cluster") as page:
        return json.load(page)


def settle(ids=IDS):
    """Waits until these nodes agree on a leader among them. Returns it, its term, and the others."""
    def agreed():
        surveys = [survey(id) for id in ids]
        leaders = {each and each.get("leader") for each in surveys}
        is_whole = ids != IDS or all(each and each["summary"]["tone"] == "good" for each in surveys)
        return len(leaders) == 1 and leaders <= ids and is_whole and surveys[0]
    found = wait_for(f"a leader among {ids}", agreed)
    return found["leader"], found["elections"][0]["term"], sorted(ids - {found["leader"]})


def visit(id=None):
    browser.call("Page.navigate", url=f"http://{cluster.members[id]['admin']}/" if id else "about:blank")
    if id:
        browser.expect("#link", f"Live, from node {id}")


def bars(selector):
    return sorted(browser.value(f"[...document.querySelectorAll({selector!r})].map(each => "
                                "each.getBoundingClientRect()).map(box => [box.left, box.right])"))


def last_roles(id):
    return browser.value(f"[...document.querySelectorAll('.lane:nth-child({id}) i:not(.silent, .unrecorded)')]"
                         ".slice(-2).map(each => each.className)")


def expect_one_leader_at_a_time():
    """A bar is at least 2 pixels wide."""
    leaders = bars(".lane .leader")
    assert leaders and all(one[1] <= other[0] + 2.5 for one, other in itertools.pairwise(leaders)), leaders
    assert len(bars("#members .role.leader")) <= 1


def choose(term):
    browser.expect(f'#elections [data-term="{term}"]', ".")
    browser.click(f'#elections [data-term="{term}"]')


def a_survivor_says_what_to_do_and_shows_the_outage_later():
    leader, _, (home, other) = settle()
    visit()
    cluster.type(f"kill {other}\nkill {leader}")
    visit(home)
    summary = browser.expect("#summary", f"Node {home} cannot reach a leader, so it serves no reads or writes.*"
                                         "The cluster is down, unless .* Start the nodes that are down.*")[0]
    assert "caught up" not in summary, summary
    steps = browser.expect(".steps span", r".*asks for pre-votes.* \(at least \d+ times\).*")[0]
    assert steps.count("asks for pre-votes") == 1, steps
    browser.picture("down", scheme="dark")
    browser.picture("phone-down", 375)
    visit()
    cluster.type(f"restart {leader}\nrestart {other}")
    settle()
    visit(home)
    browser.expect("#summary", "All is well")
    outage = max(bars(f".lane:nth-child({home}) .candidate"), key=lambda bar: bar[1] - bar[0])
    assert not [bar for bar in bars(".lane .leader") if bar[0] < sum(outage) / 2 < bar[1]], outage
    browser.picture("after-outage")


def a_paused_leader_is_deposed_from_the_next_election_on():
    old, _, others = settle()
    visit()
    cluster.type(f"pause {old}")
    settle(set(others))
    time.sleep(1)
    cluster.type(f"resume {old}")
    settle()
    cluster.type(f"cut {old} all")
    visit(old)
    browser.expect(".cause", "^This node has lost contact with node ., .* and knows of no successor")
    for command, summary in ("heal", "cannot reach a leader"), ("leader", "All is well"):
        browser.expect("#summary", summary)
        expect_one_leader_at_a_time()
        browser.picture(f"paused-before-{command}")
        cluster.type(command)
    assert bars(f".lane:nth-child({old}) .silent"), "the pause is on record"
    assert not re.search("[A-Z]_[A-Z]", browser.expect(".steps", ".+")[0])


def a_known_cause_stays():
    old, _, others = settle()
    visit(others[0])
    # A follower blames the network only if the heartbeats before the cut were regular for a whole election timeout.
    # The previous step has just healed one follower's links, and no event marks the end of that period.
    time.sleep(2 * TIMEOUT_MS / 1000)
    cluster.type(f"cut {old} all")
    term = settle(set(others))[1]
    time.sleep(TIMEOUT_MS / 1000)  # so that the cut lasts long enough to prove both directions
    cluster.type("heal")
    browser.expect(".steps span", f"Node {old} follows")
    cause = browser.expect(".cause", f"^Node {old} was replaced by node . in term {term} because.*both ways.*")[0]
    cluster.type(f"kill {old}")
    browser.expect(f"#members tr:nth-child({old}) td", r"\|no answer\|")
    assert (later := browser.expect(".cause", ".+")[0]) == cause, (cause, later)
    reworded = browser.value(f"""(({{cause, steps}}) => {{
        rememberWhy([cause.replace('both ways', ''), ...steps.map(step => step[0])].join('\\n'), {term});
        return explanations.get({term}).cause;
    }})(explanations.get({term}))""")
    assert reworded == cause, "a vaguer sentence replaced the cause"
    cluster.type(f"restart {old}")


def one_cut_link_does_not_lose_the_leader():
    leader, _, (home, other) = settle()
    visit(home)
    holes = len(bars(f".lane:nth-child({leader}) .silent"))
    cluster.type(f"cut {leader} {home}")
    browser.expect(".cause", f"^This node has lost contact with node {leader}, .* but node {other} still follows it")
    browser.expect("#summary", "so the cluster is up")
    browser.picture("one-link")
    cluster.type("heal")
    browser.expect("#summary", "All is well")
    wait_for("a follower", lambda: last_roles(home) == ["candidate", "follower"])
    assert len(bars(f".lane:nth-child({leader}) .silent")) == holes
    browser.picture("one-link-healed")


def explanations_outlive_restarts():
    """The page's own node restarts, too."""
    visit(settle()[2][0])
    causes = {}
    for _ in range(4):
        old, _, others = settle()
        cluster.type(f"kill {old}")
        new, term, _ = settle(set(others))
        cluster.type(f"restart {old}")
        causes[term] = f"(replaced by node {new}|Node {new} was elected) in term {term}"
        browser.expect(".cause", causes[term])
        expect_one_leader_at_a_time()
    for term, cause in causes.items():
        choose(term)
        time.sleep(0.6)  # the page asks for that term
        browser.expect(".cause", cause)
    browser.picture("restarts")


def a_page_without_its_node_shows_no_text_of_another_term():
    _, term, (home, _) = settle()
    visit(home)
    browser.expect(".cause", f"in term {term}")
    earlier = survey(home)["elections"][1]
    cluster.type(f"kill {home}")
    browser.expect("#link", "Not connected")
    choose(earlier["term"])
    browser.expect(".cause", f"^Node {earlier['leader']} was elected in term {earlier['term']} .*cannot be fetched now")
    browser.picture("lost")
    cluster.type(f"restart {home}")


def restart(id):
    cluster.type(f"kill {id}")
    wait_for("the kill", lambda: not survey(id))
    cluster.type(f"restart {id}")
    return settle()


def a_restart_does_not_date_an_election():
    leader, term, others = settle()
    visit()
    for id in others:
        restart(id)
    restart_s = time.time()
    new_term = restart(leader)[1]
    visit(others[0])
    browser.expect(f'#elections [data-term="{term}"]', rf"^Term {term}, node {leader}\nno record$")
    assert not bars(f'#flags [data-term="{term}"]') and bars(f'#flags [data-term="{new_term}"]')
    assert restart_s - 0.1 < survey(others[0])["elections"][0]["at"] / 1000 < time.time()
    assert not bars(".lane .silent"), "the nodes were well before their records begin"
    choose(term)
    browser.expect(".cause", rf"^Node {leader} was elected in term {term}\. Restarts .* have erased the details")
    cluster.type(f"kill {others[1]}")
    wait_for("a silent node", lambda: bars(f".lane:nth-child({others[1]}) .silent"))
    unrecorded, silent = (browser.value(f"getComputedStyle(document.querySelector('{selector}')).background")
                          for selector in (".track", ".track .silent"))
    assert unrecorded != silent
    browser.picture("rolling-restart")
    cluster.type(f"restart {others[1]}")


def an_outage_has_a_start_and_a_length():
    leader, _, (home, other) = settle()
    visit()
    browser.call("Emulation.setTimezoneOverride", timezoneId="Asia/Tokyo")
    began = time.time()
    cluster.type(f"kill {other}\nkill {leader}")
    time.sleep(3)
    cluster.type(f"restart {leader}\nrestart {other}")
    settle()
    why = cluster.client(home).execute_command("RAFT", "WHY")[0]
    length, utc = re.search(r"\. No leader for (\d+) s from (\S+) UTC\.$", why).groups()
    assert 3 <= int(length) <= time.time() - began + 1
    start = next(at for at in range(int(began), int(time.time())) if time.strftime("%T", time.gmtime(at)) == utc)
    assert start < began + 2
    visit(home)
    in_tokyo = "|".join(time.strftime("%T", time.gmtime(start + 9 * 3600 + blur)) for blur in (-1, 0, 1))
    browser.expect(".outage", rf"^No leader for \d+ s from ({in_tokyo})\.$")
    browser.picture("outage")
    browser.picture("phone-outage", 375)
    cluster.client(home).execute_command("RAFT", "TRANSFER")
    browser.expect(".cause", "an operator asked for it")
    assert not bars(".outage")


def a_chosen_term_hides_no_later_election():
    _, first, (home, _) = settle()
    visit(home)
    choose(first)
    terms = []
    while len(terms) < 5:
        old, _, others = settle()
        if old == home:
            cluster.client(home).execute_command("RAFT", "TRANSFER")
            continue
        cluster.type(f"kill {old}")
        terms.append(settle(set(others))[1])
        browser.expect("#summary", rf"Node {old} is not responding.*\(term {terms[-1]}\)")
        cluster.type(f"restart {old}")
    settle()
    restart(home)  # its diary is the last one that reaches back
    browser.expect("#link", "Live")
    for term in terms:
        choose(term)
        browser.expect(".cause", f"in term {term} because")
    browser.look(375, "light")
    browser.value(f"choose({first})")
    (left, right), = bars("#elections")
    (chosen_left, chosen_right), = bars("#elections [aria-pressed=true]")
    assert left <= chosen_left and chosen_right <= right, "the chosen election is out of view"
    browser.picture("phone-chosen", 375)
    browser.look(1040, "light")


def dead_followers_are_not_said_to_run():
    leader, _, others = settle()
    visit(leader)
    browser.expect("#summary", "All is well")
    browser.value("window.texts = []; new MutationObserver(() => texts.push(document.body.innerText))"
                  ".observe(document.body, {childList: true, subtree: true})")
    cluster.type("\n".join(f"kill {id}" for id in others))
    browser.expect("#summary", "1 of 3 voters is responding, and an election needs 2")
    browser.expect(".cause", "lost its majority: node . closed its connection")
    texts = "".join(browser.value("texts"))
    assert not re.search("3 of 3|ran on|the cluster is up", texts), texts
    assert "The cause is not known yet" in texts or "cannot reach a majority" in texts, texts
    cluster.type("\n".join(f"restart {id}" for id in others))


def a_hidden_tab_has_a_neutral_title():
    visit(settle()[0])
    browser.expect("title", "^All is well · example$")
    session, browser.session = browser.session, {}
    front = browser.call("Target.createTarget", url="about:blank")
    browser.session = session
    browser.expect("title", "^example$")
    browser.call("Target.closeTarget", **front)
    browser.call("Page.bringToFront")
    browser.expect("title", "^All is well")


def a_new_cluster_has_a_new_history():
    term = settle()[1]
    browser.expect("#elections button", f"Term {term},")
    cluster.close()
    for id in IDS:
        shutil.rmtree(f"{cluster.folder}/data{id}")
    cluster.start()
    new_term = settle()[1]
    assert new_term < term
    browser.expect("#elections button", rf"^Latest\|Term {new_term}, node \d\n\d\d:\d\d:\d\d$")
    browser.expect(".cause", "no earlier leader is on record")


with (tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder, contextlib.closing(Browser(folder)) as browser,
      contextlib.closing(Cluster(folder, timeout_ms=TIMEOUT_MS)) as cluster):
    browser.look(1040, "light")
    for step in (a_survivor_says_what_to_do_and_shows_the_outage_later,
                 a_paused_leader_is_deposed_from_the_next_election_on, a_known_cause_stays,
                 one_cut_link_does_not_lose_the_leader, explanations_outlive_restarts,
                 a_page_without_its_node_shows_no_text_of_another_term, a_restart_does_not_date_an_election,
                 an_outage_has_a_start_and_a_length, a_chosen_term_hides_no_later_election,
                 dead_followers_are_not_said_to_run, a_hidden_tab_has_a_neutral_title, a_new_cluster_has_a_new_history):
        print(step.__name__, flush=True)
        step()
    assert not browser.seen("Runtime.exceptionThrown"), browser.seen("Runtime.exceptionThrown")
