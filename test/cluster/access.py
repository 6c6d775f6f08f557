"""access.py TEST - denied access stays denied, with real nodes. It is run as lone.py is."""
import hashlib
import json
import re
import signal
import socket
import subprocess
from pathlib import Path

from lib.daemon import MAILRAFT, MAILRAFTD, MOVER, SOURCE, client, error_of, fails, main, port_of, run, start, stop
from lib.manual import example_command_rules
from lib.nodes import configure, member, run_nodes, url
from lib.tool import tool
from processes import WAIT_S, kill, launch, nodes, wait_for

OLD, NEW = "old-4f1c9a7be2d3", "new-90b7c1e55a62"
RAFT = {"sync": ["RAFT BACKUP", "RAFT FETCH 1 0"], "failover": ["RAFT TRANSFER", "SENTINEL FAILOVER mailraft"],
        "replicaof": ["RAFT ADD 9", "RAFT REMOVE 9", "RAFT REPLACE 8 9", "RAFT CANCEL"],
        "info": ["RAFT MEMBERS", "RAFT SURVEY", "RAFT WHY"]}


def hash_of(password):
    return hashlib.sha256(password.encode()).hexdigest()


# ---- RAFT ----

def raft_needs_its_counterpart_unless_a_rule_names_it():
    start()
    operator = client()
    everything = {command for commands in RAFT.values() for command in commands}
    denials = "-sync -replicaof -failover -info"
    cases = [("+@all", everything), ("+@admin +info", everything), ("+@admin", everything - {*RAFT["info"]}),
             (f"+@all -psync {denials}", set()), (f"+@dangerous {denials}", set()), ("+@dangerous", everything),
             ("+@all -@admin +sync +replicaof +failover +info", set()), (f"+@all {denials} +raft", everything),
             ("+@all -sync -failover +@admin", everything), ("+@all -info +@admin", everything - {*RAFT["info"]}),
             (f"+raft +sentinel +@admin {denials}", everything), ("+sentinel", set()),
             (f"+raft -@dangerous +@admin {denials}", set()), ("+raft|why", {"RAFT WHY"}),
             ("(+@all -sync)", everything - {*RAFT["sync"]}), ("+raft|backup +raft|fetch", {*RAFT["sync"]}),
             *((f"+@all -{name}", everything - {*commands}) for name, commands in RAFT.items())]
    for rules, allowed in cases:
        operator.execute_command("ACL", "SETUSER", "shop", "reset", "on", "nopass", *rules.split())
        for command in everything:
            verdict = operator.execute_command("ACL", "DRYRUN", "shop", *command.split())
            assert (verdict == "OK") == (command in allowed), (rules, command, verdict)
            if command not in allowed:
                assert "no permissions" in error_of(client(username="shop", password="any"), *command.split())


def only_the_default_user_downloads_the_data_without_a_leader():
    def back_up(password, *options, status):
        Path("password").write_text(password)
        return tool("backup", "--allow-stale", "--url", url(1), "--password-file", "password", *options, "stale.snap",
                    status=status)

    def restart_alone(**settings):
        kill(1)
        configure(2, **short, **settings)
        start_node(1)
        wait_for("the node", lambda: member(1, username="job", password="job").info("server"))

    short = {"election_timeout_ms": {"min": 150, "max": 300}, "client_timeout_ms": 500}
    configure(2, requirepass=OLD, **short)
    start_node(1), start_node(2)
    await_service(1, 2)
    for user, password in ("job", "job"), ("default", NEW):
        member(1, password=OLD).execute_command("ACL", "SETUSER", user, "on", f">{password}", "~*", "+@all")
    back_up("job", "--user", "job", status=0)
    kill(2)
    assert "unlock_default_user" in back_up("job", "--user", "job", status=1)["error"]
    assert "unlock_default_user" in back_up(NEW, status=1)["error"]
    back_up(OLD, status=3)
    restart_alone()
    assert "unlock_default_user" in back_up(NEW, status=1)["error"]
    restart_alone(unlock_default_user=True)
    tool("backup", "--allow-stale", "--url", url(1), "stale.snap", status=3)
    assert "unlock_default_user" in back_up("job", "--user", "job", status=1)["error"]


def the_manuals_user_runs_functions_and_scripts_but_removes_none():
    start()
    operator, shop = client(), client(username="shop", password="any")
    operator.function_load("#!lua name=billing\nredis.register_function('total', function() return 7 end)")
    operator.execute_command("ACL", "SETUSER", "shop", "on", "nopass", *example_command_rules())
    assert shop.fcall("total", 0) == 7 and shop.evalsha(shop.script_load("return 1"), 0) == 1
    for command in ("FUNCTION FLUSH", "FUNCTION DELETE billing", "FUNCTION LOAD REPLACE x", "FUNCTION RESTORE x FLUSH",
                    "FUNCTION KILL", "SCRIPT FLUSH", "SCRIPT KILL"):
        assert "no permissions" in error_of(shop, *command.split()), command


# ---- requirepass ----

def logs_in(password):
    return not fails(client(password=password).ping)


def start_with_admin(password=OLD):
    node = start("--requirepass", password)
    if logs_in(password):
        client(password=password).execute_command("ACL", "SETUSER", "admin", "on", "nopass", "~*", "+@all")
    return node, client(username="admin", password="any")


def no_rule_pretends_to_remove_the_password_of_the_config():
    _, admin = start_with_admin()

    def outcome(rules):
        return error_of(admin, "ACL", "SETUSER", "default", *rules.split())

    for rules in [f"resetpass >{NEW}", "RESETPASS", f"reset on >{NEW}", f">{NEW} <{OLD}", f"!{hash_of(OLD)}",
                  f"nopass >{NEW}", f"nopass #{hash_of(NEW)}", f"off resetpass >{NEW} on", f">{OLD} resetpass"]:
        assert "change requirepass in the config" in outcome(rules), rules
        assert logs_in(OLD) and not logs_in(NEW), rules
    for rules in [f">{NEW}", f"resetpass >{OLD}", f"reset on #{hash_of(OLD)} ~* +@all", f"<{OLD} >{OLD}", "nopass",
                  f"nopass >{NEW} >{OLD}", "resetpass nopass", "off", "on"]:
        assert outcome(rules).startswith("no error"), rules
        assert logs_in(OLD) == (rules != "off"), rules
    for removal in "reset ~* +@all", f"off <{OLD}", f"off nopass >{NEW}":
        for confirmation in "nopass", f">{OLD}":
            assert outcome(removal).startswith("no error") and not logs_in(OLD)
            assert "lets the password from the config log in again" in outcome(f"on >{NEW}") and not logs_in(OLD)
            assert outcome(f"on {confirmation}").startswith("no error") and logs_in(OLD)

    outcome("nopass")
    transaction = admin.pipeline().execute_command("ACL", "SETUSER", "default", "off", "resetpass")
    replies = transaction.execute_command("ACL", "SETUSER", "default", "on", f">{NEW}").execute(raise_on_error=False)
    assert "log in again" in str(replies[1]) and not logs_in(OLD), replies


def the_password_of_the_config_is_listed_but_never_stored():
    node, admin = start_with_admin()
    assert admin.acl_list()[1] == f"user default on #{hash_of(OLD)} ~* &* +@all"
    admin.execute_command("ACL", "SETUSER", "default", "reset", *admin.acl_list()[1].split()[2:], ">second")
    assert {*admin.acl_getuser("default")["passwords"]} == {hash_of(OLD), hash_of("second")}
    assert admin.acl_getuser("admin")["passwords"] == []
    stop(node)

    node, admin = start_with_admin(NEW)
    assert not logs_in(OLD) and logs_in(NEW) and logs_in("second")
    stop(node)
    assert not any(hash_of(OLD).encode() in path.read_bytes() for path in Path("mailraft-data").rglob("*.seg"))

    node, admin = start_with_admin("second")  # now the config's password is also a stored one
    admin.execute_command("ACL", "SETUSER", "default", ">second")
    stop(node)
    start_with_admin(NEW)
    assert not logs_in("second")

    admin.execute_command("ACL", "SETUSER", "a\x1b[2J\"b", "on", "nopass", "+@all")
    odd_user = client(username="a\x1b[2J\"b", password="any")
    assert ' user=a\\x1b[2J"b ' in odd_user.execute_command("CLIENT", "LIST", "LOCAL")


def adding_the_password_of_the_config_ends_nopass():
    node, admin = start_with_admin()
    admin.execute_command("ACL", "SETUSER", "default", f">{OLD}")
    stop(node)
    start()
    wait_for("the users", lambda: client(username="admin", password="any").ping())
    assert fails(lambda: client().get("key")) and not logs_in(OLD)


# ---- The Sentinel port ----

def an_anonymous_sentinel_allows_discovery_and_nothing_else():
    configure(3, requirepass=OLD, anonymous_sentinel=True)
    assert "dedicated Sentinel port" in run("--check", "1.json").stderr
    for id in 1, 2, 3:
        config = json.loads(Path(f"{id}.json").read_text())
        config |= {"listen": {"sentinel": f"127.0.0.1:{port_of(7300 + id)}"}, "anonymous_sentinel": id != 3}
        Path(f"{id}.json").write_text(json.dumps(config))
        start_node(id)
    wait_for("a leader", lambda: member(1, password=OLD).acl_setuser(
        "admin", enabled=True, nopass=True, commands=["+@all"], channels=["*"]))
    admin = client(7301, username="admin", password="any")

    for rules in "on", "off -@all resetchannels":
        member(1, username="admin", password="any").execute_command("ACL", "SETUSER", "default", *rules.split())
        anyone = client(7301, client_name="worker", single_connection_client=True)
        for _ in range(300):  # more than a client may send before its login
            master = anyone.sentinel_get_master_addr_by_name("cache")
        assert master == admin.sentinel_get_master_addr_by_name("cache") and len(anyone.sentinel_slaves("cache")) == 2
        for command in ("SENTINEL FAILOVER cache", "INFO", "CLIENT LIST", "CLIENT KILL TYPE normal", "COMMAND",
                        "SUBSCRIBE news", "SUBSCRIBE +switch-master news", "PSUBSCRIBE * *a"):
            assert "Authentication required" in error_of(client(7301), *command.split()), command
        assert "unknown command" in error_of(anyone, "GET", "key")
        for port in 7001, 7303:
            assert "Authentication required" in error_of(client(port), "SENTINEL", "MASTERS")
        assert fails(client(7301, password="wrong").ping)

        events = anyone.pubsub()
        events.subscribe("+switch-master")
        assert events.get_message(timeout=WAIT_S)["type"] == "subscribe"
        member(1, username="admin", password="any").execute_command("ACL", "SETUSER", "default", "resetchannels")
        admin.sentinel_failover("cache")
        assert events.get_message(timeout=WAIT_S)["data"].startswith(f"cache 127.0.0.1 {master[1]} ")
        events.close()


# ---- The peer port ----

def edit_cluster(id, **changes):
    config = json.loads(Path(f"{id}.json").read_text())
    config["cluster"] = {key: value for key, value in (config["cluster"] | changes).items() if value is not None}
    Path(f"{id}.json").write_text(json.dumps(config))
    return config["cluster"]


def configure_without_secret(count, **settings):
    configure(count, requirepass=OLD, **settings)
    return [edit_cluster(id, secret=None) for id in range(1, count + 1)][0]["members"]


def start_node(id, program=MAILRAFTD):
    launch(id, program, f"{id}.json")


def await_service(*ids):
    wait_for("writes", lambda: all(member(id, password=OLD).set("key", "value") for id in ids))


def reload(id, outcome="Reloaded the credentials"):
    def count():
        return len(re.findall(outcome, Path(f"log{id}").read_text()))

    before = count()
    nodes[id].send_signal(signal.SIGHUP)
    wait_for("the reload", lambda: count() > before)


def add_secret(*ids):
    Path("secret").write_text("4f1c9a7be2d390b7c1e55a624f1c9a7b\n")
    for id in ids:
        edit_cluster(id, secret={"file": "secret"})


def assert_rejected(id):
    for result in run(f"{id}.json"), run("--check", f"{id}.json"):
        assert result.returncode == 2 and "cluster.secret: is missing" in result.stderr and "SIGHUP" in result.stderr


def a_password_without_a_secret_stops_a_cluster_but_not_its_tools():
    configure_without_secret(3, trusted_network=True)
    for id in 1, 2, 3:
        start_node(id)
    await_service(1, 2, 3)
    configure_without_secret(3)
    assert_rejected(1)
    assert tool("status", "--config", "1.json", status=None)["members"]
    assert run("--backup", "backup.snap", "1.json").returncode == 0 and run("--print-config", "1.json").returncode == 0
    configure_without_secret(3, unlock_default_user=True)
    assert run("--check", "1.json").returncode == 0


# test: IS_SLOW
def a_single_node_draws_a_secret_until_it_gets_one_and_grows():
    members = configure_without_secret(2)
    edit_cluster(1, members=members[:1])
    assert run("--check", "1.json").returncode == 0
    start_node(1)
    await_service(1)
    reload(1)
    add_secret(2)
    start_node(2)
    wait_for("the advice", lambda: all("node 1 has a password but no cluster.secret" in Path(f"log{id}").read_text()
                                       for id in (1, 2)))
    add_secret(1)
    reload(1)
    wait_for("node 2 to connect", lambda: "Node 2 is connected" in Path("log1").read_text())
    tool("add", "2", "--config", "1.json")
    await_service(1, 2)
    kill(1)
    edit_cluster(1, secret=None)
    assert_rejected(1)
    assert run("--force-new-cluster", "--yes", "1.json").returncode == 0
    start_node(1)
    await_service(1)


def a_reload_rejects_what_a_start_would_reject():
    def rejects(reason, cluster, **settings):
        configure(2, requirepass=OLD, **settings)
        edit_cluster(1, **cluster)
        assert reason in run("--auto-rejoin", "--check", "1.json").stderr
        reload(1, f"Kept the old credentials: .*{reason}")
        assert member(1).ping()

    configure(2)
    edit_cluster(1, secret=None), edit_cluster(2, secret=None)
    launch(1, MAILRAFTD, "--auto-rejoin", "1.json")
    run_nodes(2)
    rejects("cluster.secret: is missing", {"secret": None})
    rejects("--auto-rejoin cannot be used", {"birth": "majority"})
    rejects("cache_databases", {}, max_memory_bytes=None, cache_databases="1=900000gb")
    configure(2, requirepass=OLD)
    edit_cluster(1, name="another")
    reload(1, "Kept the old credentials: .*cluster.name")
    configure(2, requirepass=OLD)
    wait_for("the password", lambda: fails(member(1).ping))


def assert_acl_bypass(ids, *contact):
    findings = tool("doctor", *contact, status=None)["findings"]
    found = [(each["nodes"], "SIGHUP" in each["cure"]) for each in findings if each["check"] == "ports"]
    assert found == ([(ids, True)] if ids else []), findings
    lines = tool("status", "--wait", str(WAIT_S), *contact)["details"]
    assert [int(line.split()[1]) for line in lines if "peer port" in line] == ids, lines


def an_acl_password_without_a_secret_is_reported_on_each_node():
    Path("password").write_text(OLD)
    contact = "--url", url(1), "--password-file", "password"
    configure(2, max_memory_bytes=None, election_timeout_ms={"min": 1500, "max": 2500})
    edit_cluster(1, secret=None), edit_cluster(2, secret=None)
    run_nodes(1, 2)
    assert_acl_bypass([], "--url", url(1))
    member(1).execute_command("ACL", "SETUSER", "default", f">{OLD}")
    await_service(1, 2)
    assert_acl_bypass([1, 2], *contact)
    add_secret(1, 2)
    reload(1), reload(2)
    assert_acl_bypass([], *contact)


def a_single_node_is_reported_too_unless_it_is_standalone_and_has_drawn_a_secret():
    def switch_default_off(operator):
        operator.execute_command("ACL", "SETUSER", "admin", "on", "nopass", "~*", "+@all")
        operator.execute_command("ACL", "SETUSER", "default", "off")

    Path("password").write_text("any")
    login = "--user", "admin", "--password-file", "password"
    start()
    switch_default_off(client())
    assert_acl_bypass([], *login)
    configure(1, max_memory_bytes=None)
    edit_cluster(1, secret=None)
    run_nodes(1)
    switch_default_off(member(1))
    assert_acl_bypass([1], "--url", url(1), *login)


# ---- What is shipped ----

def the_packaged_config_starts_only_with_its_two_files():
    Path("mailraft.json").write_text((SOURCE / "conf/mailraft.json").read_text().replace("/var/lib/mailraft", "data"))
    for missing in "password", "secret":
        for result in run("--id", "1", "mailraft.json"), run("--id", "1", "--check", "mailraft.json"):
            assert result.returncode == 2 and re.search(f"{missing}: No such file.* once: .* install -g mailraft -m 640",
                                                        result.stderr), result
        Path(missing).write_text(OLD * 2)
    assert run("--id", "1", "--check", "mailraft.json").returncode == 0 and not Path("data").exists()


def the_programs_are_hardened():
    for program in MAILRAFTD, MAILRAFT, MOVER:
        facts = subprocess.check_output(["readelf", "-W", "--segments", "--dynamic", "--dyn-syms", program], text=True)
        for sign in "FLAGS_1.* PIE", "GNU_RELRO", "FLAGS_1.* NOW", "__stack_chk_fail":
            assert re.search(sign, facts), (program, sign)


# ---- CLIENT ----

def connect(id, source_port=0):
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    connection.bind(("127.0.0.1", source_port))
    connection.connect(("127.0.0.1", port_of(7000 + id)))
    assert is_open(connection)
    return connection


def is_open(connection):
    try:
        connection.sendall(b"PING\r\n")
        return connection.recv(100) == b"+PONG\r\n"
    except OSError:
        return False


def client_kill_by_address_closes_only_one_nodes_clients():
    configure(3)
    run_nodes(1, 2, 3)
    operator, first = member(1), connect(1)
    twins = [first, *(connect(id, first.getsockname()[1]) for id in (2, 3))]
    address = "%s:%d" % first.getsockname()
    assert operator.client_kill_filter(addr=address) == 1
    assert [is_open(each) for each in twins] == [False, True, True]
    assert "nodes 2 and 3 both have a client" in error_of(operator, "CLIENT", "KILL", address)
    assert member(2).client_kill(address) and [is_open(each) for each in twins[1:]] == [False, True]
    assert operator.client_kill(address) and not is_open(twins[2])
    assert "No such client" in error_of(operator, "CLIENT", "KILL", address)

    others = connect(2), connect(3)
    assert operator.client_kill_filter(laddr=f"127.0.0.1:{port_of(7003)}") >= 1
    assert [is_open(each) for each in others] == [True, False]


def client_commands_stay_on_their_node_in_cluster_mode():
    configure(2, present_as="cluster")
    run_nodes(1, 2)
    operator, other = member(1), connect(2)
    assert operator.config_get("list-all-clients") == {"list-all-clients": "no"}
    assert all(each["laddr"].endswith(f":{port_of(7001)}") for each in operator.client_list())
    operator.client_kill_filter(_type="normal", skipme=True)
    assert is_open(other)
    assert operator.config_set("list-all-clients", "yes")
    wait_for("the kill", lambda: operator.client_kill_filter(_type="normal", skipme=True) >= 1)
    assert not is_open(other)


if __name__ == "__main__":
    main(globals())
