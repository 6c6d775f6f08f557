"""reads.py TEST - tests of the reads that a node answers from its own copy. It is run as lone.py is."""
import threading
from concurrent.futures import ThreadPoolExecutor

from lib.daemon import main
from lib.nodes import await_agreement, configure, leader, member, run_nodes
from processes import kill, nodes, wait_for

ROUNDS = 200
BUSY_CLIENTS = 6


def count_hits_of_fresh_reads():
    """Writes at each node in turn, and reads at all. Returns the hits of the leader, and those of the others."""
    configure(3, heartbeat_ms=200, election_timeout_ms={"min": 1000, "max": 1500})
    run_nodes(1, 2, 3)
    await_agreement()
    clients = [member(id) for id in nodes]
    for number in range(ROUNDS):
        clients[number % 3].set("key", number)
        assert [int(each.get("key")) for each in clients] == [number] * 3
    hits = {id: member(id).info("stats")["keyspace_hits"] for id in nodes}
    at_leader = hits.pop(leader())
    kill(*nodes)
    return at_leader, list(hits.values())


def every_node_answers_its_own_clients_and_sees_the_last_write():
    at_leader, at_others = count_hits_of_fresh_reads()
    assert at_leader + sum(at_others) >= 3 * ROUNDS and min(at_others) > ROUNDS / 2, (at_leader, at_others)


# test: IS_SLOW
def a_read_at_the_leader_takes_its_turn_while_the_applier_never_rests():
    configure(1, max_memory_bytes=256 << 20)
    run_nodes(1)
    reader, has_read, rounds = member(1), threading.Event(), []
    for part in range(20):
        reader.mset({f"key:{part}:{number}": "v" for number in range(5000)})

    def keep_busy():
        pipeline = member(1).pipeline(transaction=False)
        while not has_read.is_set():
            rounds.append(pipeline.incr("count").keys("*none*").execute())

    with ThreadPoolExecutor(BUSY_CLIENTS) as pool:
        loads = [pool.submit(keep_busy) for _ in range(BUSY_CLIENTS)]
        try:
            wait_for("the load", lambda: len(rounds) > 2 * BUSY_CLIENTS)
            for _ in range(5):
                before = len(rounds)
                assert int(reader.get("count")) - before < 10 * BUSY_CLIENTS
        finally:
            has_read.set()
        for load in loads:
            load.result()
    kill(1)


if __name__ == "__main__":
    main(globals())
