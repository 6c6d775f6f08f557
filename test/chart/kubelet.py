"""Plays the kubelets, the storage and the DNS for the namespace "default" of control_plane.py.

Pods:    each has a network namespace, and a new address of each family. Its one container runs in image.py's image,
         with a read-only root and the pod's volumes. Probes and exits are reported to the API server.
Users:   a pod without fsGroup gets a user and a group from the namespace's range, as on OpenShift.
Volumes: each claim gets a folder. Projected volumes are filled once, when the pod starts.
DNS:     the pods share a file /etc/hosts, with the ready endpoints of the headless Services.
"""
import base64
import contextlib
import http.client
import itertools
import re
import shlex
import subprocess
import threading
import time

import image
from control_plane import TOP, Refused, api, in_background
from image import shell

CORE = '/api/v1/namespaces/default'
SLICES = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices'
ID_OF_NAMESPACE = 1000680000

pods = {}  # the newest Pod of each name
stops = []  # for each node that was stopped: its name, and the names of the other pods that were ready then
numbers = itertools.count(2)


def folder_of(claim):
    return TOP / 'volumes' / api('GET', f'{CORE}/persistentvolumeclaims/{claim}')['metadata']['uid']


def ready_pods():
    return sorted(name for name, pod in list(pods.items()) if pod.is_ready and not pod.is_job)


def endpoints(service):
    """Returns the endpoints that get the traffic of a Service."""
    slices = api('GET', f'{SLICES}?labelSelector=kubernetes.io/service-name={service}')['items']
    return [each for piece in slices for each in piece['endpoints'] or [] if each['conditions']['ready']]


class Pod:
    def __init__(self, pod):
        self.metadata, self.spec = pod['metadata'], pod['spec']
        self.name, self.uid = self.metadata['name'], self.metadata['uid']
        self.container, = self.spec['containers']
        self.is_job = self.spec['restartPolicy'] == 'Never'
        self.number = next(numbers)
        self.address = f'10.1.0.{self.number}'
        self.address6 = f'fd01::{self.number}'
        self.group = self.spec['securityContext'].get('fsGroup', ID_OF_NAMESPACE)
        self.log = TOP / f'{self.name}.{self.number}.log'
        self.log.touch()
        self.volumes = {}
        self.process = None
        self.is_ready = False
        self.restarts = 0
        self.deleted = threading.Event()

    def prepare(self):
        n = self.number
        shell(f'''ip netns add pod{n}
                  ip link add pod{n} up master pods type veth peer name eth0 netns pod{n}
                  ip -n pod{n} address add {self.address}/24 dev eth0
                  [ ! -e /proc/net/if_inet6 ] || ip -n pod{n} address add {self.address6}/64 dev eth0 nodad
                  ip -n pod{n} link set eth0 up
                  ip -n pod{n} link set lo up''')
        for volume in self.spec['volumes']:
            if 'persistentVolumeClaim' in volume:
                folder = folder_of(volume['persistentVolumeClaim']['claimName'])
                shell(f'chgrp -R {self.group} {folder}; chmod -R g+rwX {folder}; chmod 2770 {folder}')
            else:
                folder = TOP / 'volumes' / f'{self.uid}-{volume["name"]}'
                folder.mkdir()
                for source in volume['projected']['sources']:
                    (kind, reference), = source.items()
                    for key, value in api('GET', f'{CORE}/{kind.lower()}s/{reference["name"]}')['data'].items():
                        (folder / key).write_bytes(base64.b64decode(value) if kind == 'secret' else value.encode())
            self.volumes[volume['name']] = folder

    def value_of(self, source):
        if 'fieldRef' in source:
            label = re.fullmatch(r"metadata.labels\['(.*)'\]", source['fieldRef']['fieldPath'])[1]
            return self.metadata['labels'][label]
        reference = source['configMapKeyRef']
        return api('GET', f'{CORE}/configmaps/{reference["name"]}')['data'][reference['key']]

    def launch(self):
        """Starts the container, and leaves a script that runs its arguments in there."""
        variables = {each['name']: each['value'] if 'value' in each else self.value_of(each['valueFrom'])
                     for each in self.container.get('env', [])}
        words = [re.sub(r'\$\$|\$\((\w+)\)', lambda found: variables.get(found[1], found[0]) if found[1] else '$', word)
                 for word in self.container.get('command', image.ENTRYPOINT) + self.container.get('args', [])]
        mounts = [(self.volumes[each['name']], each['mountPath'], each.get('readOnly', False))
                  for each in self.container['volumeMounts']]
        user = str(ID_OF_NAMESPACE) if self.group == ID_OF_NAMESPACE else image.SETTINGS['USER']
        enter = shlex.join(image.entering(image.ROOT, variables, user, str(self.group)))
        inner = shlex.quote(f'{image.mounting(image.ROOT, mounts, True)}exec {enter} "$@"')
        script = TOP / 'exec' / self.name
        script.write_text(f'exec ip netns exec pod{self.number} sh -ec {inner} - "$@"')  # ip unshares the mounts
        with open(self.log, 'a') as log:
            self.process = subprocess.Popen(['sh', script, *words], stdout=log, stderr=log)

    def get(self, port, path, timeout_s):
        """Returns the page, or None after any failure."""
        connection = http.client.HTTPConnection(self.address, port, timeout=timeout_s)
        try:
            connection.request('GET', path)
            answer = connection.getresponse()
            return answer.read() if answer.status == 200 else None
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def report(self, phase, is_ready=False):
        self.is_ready = is_ready
        now = time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())
        api('PATCH', f'{CORE}/pods/{self.name}/status', {'status': {
            'phase': phase, 'podIP': self.address, 'podIPs': [{'ip': self.address}, {'ip': self.address6}],
            'conditions': [{'type': 'Ready', 'status': str(is_ready), 'lastTransitionTime': now}]}})

    def watch(self):
        """Runs the probes until the container ends, or the pod is deleted."""
        probes = {kind: self.container[kind] for kind in ('livenessProbe', 'readinessProbe') if kind in self.container}
        due = {kind: time.monotonic() + 0.5 for kind in probes}
        failed = dict.fromkeys(probes, 0)
        while not self.deleted.wait(0.1) and self.process.poll() is None:
            for kind, probe in probes.items():
                if time.monotonic() < due[kind]:
                    continue
                due[kind] = time.monotonic() + probe['periodSeconds']
                passes = self.get(probe['httpGet']['port'], probe['httpGet']['path'], probe['timeoutSeconds'])
                failed[kind] = 0 if passes else failed[kind] + 1
                has_failed = failed[kind] >= probe['failureThreshold']
                if kind == 'livenessProbe' and has_failed:
                    self.process.terminate()
                elif kind == 'readinessProbe' and (has_failed if self.is_ready else passes):
                    self.report('Running', bool(passes))

    def live(self):
        self.prepare()
        while not self.deleted.is_set():
            self.report('Running')
            self.launch()
            self.watch()
            if self.is_job:
                self.report('Succeeded' if self.process.wait() == 0 else 'Failed')
                self.deleted.wait()
            elif not self.deleted.is_set():
                self.restarts += 1
                self.report('Running')
                self.deleted.wait(2)
        self.is_ready = False
        if not self.is_job:
            stops.append((self.name, ready_pods()))
        if self.process:
            self.process.terminate()
            self.process.wait(self.spec['terminationGracePeriodSeconds'])
        shell(f'ip link delete pod{self.number}')
        try:
            api('DELETE', f'{CORE}/pods/{self.name}', {'gracePeriodSeconds': 0, 'preconditions': {'uid': self.uid}})
        except Refused as refusal:
            assert self.is_job and refusal.args[0] == 404, refusal  # a pod that has ended is deleted at once


def provide_volume(claim):
    name, uid, spec = claim['metadata']['name'], claim['metadata']['uid'], claim['spec']
    (TOP / 'volumes' / uid).mkdir(parents=True)
    api('POST', '/api/v1/persistentvolumes', {'metadata': {'name': uid}, 'spec': {
        'capacity': spec['resources']['requests'], 'accessModes': spec['accessModes'], 'hostPath': {'path': '/none'}}})
    api('PATCH', f'{CORE}/persistentvolumeclaims/{name}',
        {'metadata': {'annotations': {'pv.kubernetes.io/bind-completed': 'yes'}}, 'spec': {'volumeName': uid}})


def wake_scheduler(pod):
    """Touches the pod's claims. The scheduler may have tried it with a stale cache, and then waits for minutes."""
    for volume in pod['spec']['volumes']:
        if 'persistentVolumeClaim' in volume:
            with contextlib.suppress(Refused):  # the claim may be missing
                api('PATCH', f'{CORE}/persistentvolumeclaims/{volume["persistentVolumeClaim"]["claimName"]}',
                    {'metadata': {'annotations': {'touched': str(int(time.time()))}}})


def write_hosts():
    lines = [f'{each["addresses"][0]} {each["hostname"]}.{piece["metadata"]["labels"]["kubernetes.io/service-name"]}\n'
             for piece in api('GET', SLICES)['items'] for each in piece['endpoints'] or []
             if each['conditions']['ready'] and 'hostname' in each]
    (image.ROOT / 'etc/hosts.new').write_text('127.0.0.1 localhost\n' + ''.join(lines))
    (image.ROOT / 'etc/hosts.new').rename(image.ROOT / 'etc/hosts')


def serve():
    while True:
        for claim in api('GET', f'{CORE}/persistentvolumeclaims')['items']:
            if 'volumeName' not in claim['spec']:
                provide_volume(claim)
        for pod in api('GET', f'{CORE}/pods')['items']:
            name, uid = pod['metadata']['name'], pod['metadata']['uid']
            if 'nodeName' not in pod['spec']:
                wake_scheduler(pod)
                continue
            if name not in pods or pods[name].uid != uid:
                pods[name] = Pod(pod)
                in_background(pods[name].live)
            if 'deletionTimestamp' in pod['metadata']:
                pods[name].deleted.set()
        write_hosts()
        time.sleep(0.25)


def start():
    """Makes the network, and three machines."""
    shell(f'''ip link add pods up address 02:00:00:00:00:01 type bridge
              ip address add 10.1.0.1/24 dev pods
              [ ! -e /proc/net/if_inet6 ] || ip address add fd01::1/64 dev pods nodad
              mkdir {TOP}/exec''')
    room = {'cpu': '8', 'memory': '16Gi', 'pods': '100'}
    for name in 'first', 'second', 'third':
        api('POST', '/api/v1/nodes', {'metadata': {'name': name, 'labels': {'kubernetes.io/hostname': name}},
                                      'status': {'capacity': room, 'allocatable': room}})
    in_background(serve)
