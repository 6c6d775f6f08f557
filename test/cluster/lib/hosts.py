"""Makes a network namespace for each node. A bridge joins them with that of the test."""
import subprocess

holders = []  # each keeps a namespace until its input ends


def run(*words):
    subprocess.run([str(word) for word in words], check=True)


def host(id):
    return f"10.77.0.{id}"


def add_bridge():
    run("sh", "-ec", f"ip link add bridge0 type bridge; ip addr add {host(100)}/24 dev bridge0; ip link set bridge0 up")


def add_host(id):
    """Adds a host behind the bridge's port `portID`. Returns the words that run a command there."""
    holders.append(holder := subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"],
                                              stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    holder.stdout.readline()
    inside = "nsenter", f"--net=/proc/{holder.pid}/ns/net"
    run("ip", "link", "add", f"port{id}", "type", "veth", "peer", "name", "eth0", "netns", holder.pid)
    run("ip", "link", "set", f"port{id}", "master", "bridge0", "up")
    run(*inside, "sh", "-ec", f"ip addr add {host(id)}/24 dev eth0; ip link set eth0 up")
    return inside
