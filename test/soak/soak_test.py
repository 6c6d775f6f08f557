"""soak_test.py TEST - tests of the soak itself, for cluster/soak_test.c. Each runs in an empty folder."""
import os
import signal
import sys
import tempfile

from main import gauges, loads, nodes, soak
from processes import WAIT_S, end, spawned, wait_for

SAMPLES = range(600)


def one_fault_of_each_kind_loses_no_write():
    nodes.EXIT_S = WAIT_S  # other tests share the machine
    series = soak(0, seed=1)
    assert {gauge for gauge, _ in series} == set(gauges.SLACK)
    assert all(min(values) > 0 for values in series.values())


def fails(check, *arguments):
    try:
        check(*arguments)
    except AssertionError:
        return True
    return False


def a_lost_write_is_noticed():
    os.system("ip link set lo up")
    nodes.found()
    counter, server = loads.Counter(), nodes.connect(1)
    counter.step(server)
    server.decr("counter")
    assert fails(counter.check, server)
    assert fails(counter.step, server)


def a_node_that_died_before_it_was_killed_is_noticed():
    os.system("ip link set lo up")
    nodes.found()
    end(nodes.running[2], signal.SIGTERM)
    assert fails(nodes.crash, 2)
    nodes.crash(3)


def a_load_has_not_recovered_while_one_node_fails_it():
    class Picky(loads.Load):
        def step(self, server):
            assert not self.has_recovered()
            if server.connection_pool.connection_kwargs["port"] == 7003:
                raise loads.Missed

    load = Picky()
    load.is_calm = True
    load.start()
    wait_for("many errors", lambda: load.errors > loads.CALM_STEPS)


def only_a_gauge_that_keeps_growing_fails():
    for gauge, slack in gauges.SLACK.items():
        fills = [min(sample, 200) * slack for sample in SAMPLES]
        swings = [sample % 20 * slack for sample in SAMPLES]
        leaks = [swing + sample * slack // 100 for sample, swing in enumerate(swings)]
        found = gauges.growths({(gauge, 1): fills, (gauge, 2): swings, (gauge, 3): leaks})
        assert len(found) == 1 and found[0].startswith(f"{gauge} of node 3 grew"), found


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="mailraft-test-") as folder:
        os.chdir(folder)
        try:
            globals()[sys.argv[1]]()
        finally:
            for process in spawned:  # a node that runs would make new files
                end(process)
