"""The tests of the chart on one real machine of Kubernetes: a kubelet with containerd, kube-proxy and CoreDNS."""
import base64
import functools
import json
from pathlib import Path

import control_plane
from control_plane import CONTROLLERS, TOP, api, spawn, wait_for
from engine import leader
from harness import HOME, attempt, block, do, test
from writer import Writer

CORE = '/api/v1/namespaces/default'
ADDRESS = '10.1.0.1'  # of this machine
SOCKET = TOP / 'pods/containerd.sock'
VOLUMES = 4
STATUS, = block('mailraft status')
INSTALL = '\n'.join(block('helm install'))

CONTAINERD = f'''version = 2
root = "/var/lib/pods"
state = "{SOCKET.parent}"
grpc.address = "{SOCKET}"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example/pause:1"
cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{SOCKET.parent}"}}
containerd.runtimes.runc = {{runtime_type = "io.containerd.runc.v2", options = {{SystemdCgroup = true}}}}
'''
NETWORK = {'cniVersion': '1.0.0', 'name': 'pods', 'plugins': [
    {'type': 'ptp', 'ipam': {'type': 'host-local', 'subnet': '10.4.0.0/24', 'routes': [{'dst': '0.0.0.0/0'}]}}]}
KUBELET = {'apiVersion': 'kubelet.config.k8s.io/v1beta1', 'kind': 'KubeletConfiguration', 'cgroupDriver': 'systemd',
           'containerRuntimeEndpoint': f'unix://{SOCKET}', 'clusterDNS': [ADDRESS], 'clusterDomain': 'cluster.local',
           'authentication': {'anonymous': {'enabled': True}}, 'authorization': {'mode': 'AlwaysAllow'}}
# The times are those that kubeadm sets. So a pod's old address stays in the cache for up to 30 seconds.
COREFILE = f''' . {{
    kubernetes cluster.local {{
        kubeconfig {TOP}/kubeconfig test
        ttl 30
    }}
    cache 30
}}'''


def start_containerd() -> None:
    """Starts a containerd beside Docker's, with our image. The pause image is made from that, too."""
    SOCKET.parent.mkdir()
    (SOCKET.parent / 'pods.conflist').write_text(json.dumps(NETWORK))
    (TOP / 'containerd.toml').write_text(CONTAINERD)
    spawn('containerd --config containerd.toml')
    image = INSTALL.rpartition('image=')[2]
    do(f'''docker tag mailraft {image}
           printf 'FROM mailraft\\nENTRYPOINT ["sleep", "infinity"]' | docker build -t registry.example/pause:1 -''')
    wait_for('containerd', SOCKET.exists)
    do(f'docker save {image} registry.example/pause:1 | ctr -a {SOCKET} -n k8s.io images import -')


def add_volume(name: str) -> None:
    """Adds an empty block device. The kubelet makes its file system, as on a cloud's disk."""
    device = do(f'truncate -s 2G /var/lib/{name}; losetup --find --show /var/lib/{name}').strip()
    anywhere = {'matchExpressions': [{'key': 'kubernetes.io/hostname', 'operator': 'Exists'}]}
    api('POST', '/api/v1/persistentvolumes', {'metadata': {'name': name}, 'spec': {
        'capacity': {'storage': '2Gi'}, 'accessModes': ['ReadWriteOnce'], 'local': {'path': device, 'fsType': 'ext4'},
        'nodeAffinity': {'required': {'nodeSelectorTerms': [anywhere]}}}})


@functools.cache
def start() -> None:
    do(f'''ip link add machine up type bridge; ip address add {ADDRESS}/24 dev machine; ip route add default dev machine
           iptables -P FORWARD ACCEPT; mkdir -p ~/.kube; ln -sf {TOP}/kubeconfig ~/.kube/config''')
    start_containerd()
    control_plane.start(f'{CONTROLLERS},persistentvolume-binder')
    (TOP / 'kubelet.json').write_text(json.dumps(KUBELET))
    (TOP / 'Corefile').write_text(COREFILE)
    spawn(f'kubelet --config kubelet.json --kubeconfig kubeconfig --node-ip {ADDRESS}')
    spawn('coredns')
    for number in range(VOLUMES):
        add_volume(f'volume{number}')
    wait_for('the kubelet', lambda: any(map(is_ready, api('GET', '/api/v1/nodes')['items'])))
    spawn('kube-proxy --kubeconfig kubeconfig')


def print_state() -> None:
    for log in [*TOP.glob('*.log'), *Path('/var/log/pods').rglob('*.log')]:
        print(f'---- {log}', *[line[:300] for line in log.read_text().splitlines()[-10:]], sep='\n')
    print(attempt('kubectl get node,pod,pvc; kubectl events | tail -n 20')[1])


def is_ready(thing: dict) -> bool:
    return any((each['type'], each['status']) == ('Ready', 'True') for each in thing['status'].get('conditions', []))


def await_ready() -> None:
    """Waits for three ready pods, none of which has had to be restarted."""
    def ready_pods() -> list[dict]:
        return [each for each in api('GET', f'{CORE}/pods')['items'] if is_ready(each)]

    wait_for('three ready pods', lambda: len(ready_pods()) == 3)
    assert not any(each['status']['containerStatuses'][0]['restartCount'] for each in ready_pods())


def volume_of(pod: str) -> str:
    return api('GET', f'{CORE}/persistentvolumeclaims/data-{pod}')['spec']['volumeName']


@test(needs='kubelet')
def the_chart_outlives_the_pod_of_its_leader_and_a_volume() -> None:
    do(INSTALL)
    await_ready()
    address = api('GET', f'{CORE}/services/mailraft')['spec']['clusterIP']
    password = base64.b64decode(api('GET', f'{CORE}/secrets/mailraft')['data']['password'])
    with Writer([(address, 6379)], password=password).running() as client:
        do(f'kubectl delete pod mailraft-{leader(STATUS, HOME)}')
        client.await_writes()
        await_ready()
        lost = volume_of('mailraft-2')
        do('\n'.join(block('pvc data-mailraft-2 --wait')))
        await_ready()
        assert volume_of('mailraft-2') != lost
        do('kubectl exec mailraft-2 -- mailraft transfer 2')  # so that the new volume answers the reads
    assert f'memory_bytes={1 << 30} ' in do('kubectl logs mailraft-2')
    do('helm uninstall mailraft')
    wait_for('the pods to end', lambda: not api('GET', f'{CORE}/pods')['items'])
