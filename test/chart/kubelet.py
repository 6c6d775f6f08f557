"""Plays the kubelets, the storage and the DNS for the namespace "default" of control_plane.py.

Pods:    each has a network namespace and a new address. Its one container runs as the user of conf/Dockerfile, on a
         read-only root with this machine's /usr and the pod's volumes. Probes and exits are reported to the API server.
Volumes: each claim gets a folder. Projected volumes are filled once, when the pod starts.
DNS:     the pods share a file /etc/hosts, with the ready endpoints of the headless Services.
"""
import base64
import contextlib
import http.client
import itertools
import json
import re
import shlex
import shutil
import subprocess
import threading
import time
from pathlib import Path

from control_plane import TOP, Refused, api, in_background

CORE = '/api/v1/namespaces/default'
SLICES = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices'
IMAGE = TOP / 'image'
DOCKERFILE = Path('conf/Dockerfile').read_text()
ENTRYPOINT = json.loads(re.search('^ENTRYPOINT (.*)', DOCKERFILE, re.M)[1])
USER = re.search('^USER (.*)', DOCKERFILE, re.M)[1]

pods = {}  # the newest Pod of each name
stops = []  # for each node that was stopped: its name, and the names of the other pods that were ready then
numbers = itertools.count(2)


def shell(script):
    subprocess.run(['sh', '-ec', script], check=True)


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
                  ip -n pod{n} link set eth0 up
                  ip -n pod{n} link set lo up''')
        for volume in self.spec['volumes']:
            if 'persistentVolumeClaim' in volume:
                folder = folder_of(volume['persistentVolumeClaim']['claimName'])
                shell(f'chgrp {self.spec["securityContext"]["fsGroup"]} {folder}; chmod 2770 {folder}')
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

    def inside(self, words):
        """Returns a command that runs the words in the container."""
        mounts = [f'--bind -o ro {IMAGE} {IMAGE}', f'--bind -o ro /usr {IMAGE}/usr', f'--rbind /dev {IMAGE}/dev',
                  f'--rbind /proc {IMAGE}/proc']
        for mount in self.container['volumeMounts']:
            mode = 'ro' if mount.get('readOnly') else 'rw'
            mounts.append(f'--bind -o {mode} {self.volumes[mount["name"]]} {IMAGE}{mount["mountPath"]}')
        script = ''.join(f'mount {mount}\n' for mount in mounts)
        script += f'exec chroot --userspec={USER} {IMAGE} env -i PATH=/opt:/usr/bin {shlex.join(words)}'
        return ['ip', 'netns', 'exec', f'pod{self.number}', 'sh', '-ec', script]  # ip also unshares the mounts

    def launch(self):
        variables = {each['name']: self.value_of(each['valueFrom']) for each in self.container.get('env', [])}
        words = [re.sub(r'\$\((\w+)\)', lambda found: variables.get(found[1], found[0]), word)
                 for word in self.container.get('command', ENTRYPOINT) + self.container.get('args', [])]
        with open(self.log, 'a') as log:
            self.process = subprocess.Popen(self.inside([f'{key}={value}' for key, value in variables.items()] + words),
                                            stdout=log, stderr=log)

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
            'phase': phase, 'podIP': self.address, 'podIPs': [{'ip': self.address}],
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
    (IMAGE / 'etc/hosts.new').write_text('127.0.0.1 localhost\n' + ''.join(lines))
    (IMAGE / 'etc/hosts.new').rename(IMAGE / 'etc/hosts')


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


def start(program):
    """Makes the image with this mailraftd, the network, and three machines."""
    shell(f'''ip link add pods up address 02:00:00:00:00:01 type bridge
              ip address add 10.1.0.1/24 dev pods
              mkdir {IMAGE}
              cd {IMAGE}
              mkdir -p usr dev proc opt backup etc/mailraft var/lib/mailraft
              ln -s usr/bin usr/lib usr/lib64 .
              cp /etc/ld.so.cache etc
              echo 'hosts: files' >etc/nsswitch.conf''')
    shutil.copy(program, IMAGE / 'opt/mailraftd')
    room = {'cpu': '8', 'memory': '16Gi', 'pods': '100'}
    for name in 'first', 'second', 'third':
        api('POST', '/api/v1/nodes', {'metadata': {'name': name, 'labels': {'kubernetes.io/hostname': name}},
                                      'status': {'capacity': room, 'allocatable': room}})
    in_background(serve)
