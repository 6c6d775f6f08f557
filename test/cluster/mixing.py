"""mixing.py TEST - one connection mixes reads, transactions and scripts. It is run as lone.py is."""

import memory_limits
import redis
from lib.daemon import main, port_of
from lib.memory import MIB
from lib.nodes import configure, follower, leader, member, run_nodes
from processes import WAIT_S

ROUND = [("EVAL", "return redis.call('INCR', 'n')", 0), ("MULTI",), ("INCR", "n"), ("EXEC",), ("GET", "n")]


def connect(id):
    """Returns a connection whose answers have been small so far. As a tool, it gets an error for a dropped script."""
    connection = redis.Connection("127.0.0.1", port_of(7000 + id), socket_timeout=WAIT_S, client_name="mailraft-tool")
    send(connection, [("GET", "n")] * 100)
    take(connection, 100)
    return connection


def send(connection, commands):
    for words in commands:
        connection.send_command(*words)


def take(connection, count):
    answers = []
    for _ in range(count):
        try:
            answers.append(connection.read_response())
        except redis.ResponseError as error:
            answers.append(error)
    return answers


def endless_scripts_of_others_cost_no_read_and_no_transaction():
    def drops_a_script(id):
        """It does not if the node happens to read the two connections in the other order."""
        connection, other = connect(id), connect(id)
        for each, commands in (other, [("EVAL", "while true do end", 0)] * 20), (connection, ROUND):
            each.send_packed_command(each.pack_commands(commands))
        take(other, 2)
        send(connection, ROUND)  # these are too young to be dropped
        rounds = take(connection, 5), take(connection, 5)
        assert all(transaction == [int(read)] for *_, transaction, read in rounds), rounds
        take(other, 18)
        return "dropped" in str(rounds[0][0])

    configure(3, script_timeout_ms=1000, machine_stall_ms=3500, election_timeout_ms={"min": 3000, "max": 3400})
    run_nodes(1, 2, 3)
    for id in leader(), follower():
        assert any(drops_a_script(id) for _ in range(5))


# test as UNDER_LIMIT
def large_answers_fit_into_a_full_node_of_128_mib():
    def read_after_a_write():
        for id in leader(), follower():
            connection = connect(id)
            send(connection, [("DEL", "n")] * 5 + [("GET", "large")] * 30)
            take(connection, 5)
            assert all(connection.read_response() == large for _ in range(30))

    def read_between_writes():
        for id in leader(), follower():
            connection = connect(id)
            connection.send_packed_command(connection.pack_commands([("DEL", "n"), ("GET", "page")] * 128))
            assert all(take(connection, 2) == [0, page] for _ in range(128))

    large, page = b"v" * 6 * MIB, b"v" * (MIB // 2)
    memory_limits.start(128, 128, 128)
    member(leader()).mset({"large": large, "page": page})
    memory_limits.fill(1000)
    memory_limits.run_watched(read_after_a_write)
    memory_limits.run_watched(read_between_writes)


if __name__ == "__main__":
    main(globals())
