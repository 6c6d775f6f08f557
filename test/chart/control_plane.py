"""A real control plane of Kubernetes: etcd, the API server, the controllers and the scheduler.

The caller must have namespaces of its own for the network, mounts and processes. So the ports can be fixed, nothing can
reach another machine, and all programs and the files in TOP end with the caller.
"""
import http.client
import json
import os
import secrets
import ssl
import subprocess
import sys
import threading
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / 'cluster'))
import processes

TOP = Path('/run')
WAIT_S = int(os.environ.get('WAIT_S', 150))
TOKEN = secrets.token_hex(16)
AUTHORITY = TOP / 'certificates/apiserver.crt'
CONTROLLERS = 'statefulset,job,cronjob,disruption,endpointslice,pvc-protection,garbagecollector,serviceaccount'

connections = threading.local()
wait_for = processes.patient(WAIT_S, pause_s=0.2)


class Refused(Exception):
    """The API server has answered with an error. The arguments are its status and its message."""


def api(method, path, body=None):
    if time.monotonic() > getattr(connections, 'good_until', 0):
        connections.own = http.client.HTTPSConnection('127.0.0.1', 6443, timeout=WAIT_S,
                                                      context=ssl.create_default_context(cafile=AUTHORITY))
    kind = 'application/merge-patch+json' if method == 'PATCH' else 'application/json'
    connections.good_until = 0  # if the request fails
    connections.own.request(method, path, body and json.dumps(body),
                            {'Authorization': f'Bearer {TOKEN}', 'Content-Type': kind})
    answer = connections.own.getresponse()
    text = answer.read()
    connections.good_until = time.monotonic() + 30  # the API server closes a connection that is idle for 90 seconds
    if answer.status >= 300:
        raise Refused(answer.status, text.decode())
    return json.loads(text) if text.startswith(b'{') else text


def in_background(function, *arguments):
    def run():
        try:
            function(*arguments)
        except Exception as error:
            processes.failures.append(error)
            raise

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def answers(path):
    try:
        return api('GET', path)
    except (OSError, Refused):
        return None


def spawn(line):
    processes.spawn(*line.split(), log=TOP / f'{line.split()[0]}.log', cwd=TOP)


def start(controllers=CONTROLLERS):
    """Starts all four, and writes TOP/kubeconfig."""
    (TOP / 'tokens').write_text(f'{TOKEN},admin,admin,system:masters\n')
    (TOP / 'kubeconfig').touch(0o600)
    (TOP / 'kubeconfig').write_text(json.dumps({
        'apiVersion': 'v1', 'kind': 'Config', 'current-context': 'test',
        'clusters': [{'name': 'test',
                      'cluster': {'server': 'https://127.0.0.1:6443', 'certificate-authority': str(AUTHORITY)}}],
        'users': [{'name': 'test', 'user': {'token': TOKEN}}],
        'contexts': [{'name': 'test', 'context': {'cluster': 'test', 'user': 'test'}}]}))
    subprocess.run('openssl ecparam -name prime256v1 -genkey -noout -out accounts.key'.split(), cwd=TOP, check=True)
    spawn('etcd --data-dir etcd')
    spawn('''kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 10.1.0.1
             --endpoint-reconciler-type none --cert-dir certificates --token-auth-file tokens
             --service-cluster-ip-range 10.2.0.0/24,fd02::/120 --service-account-issuer test
             --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
             --enable-priority-and-fairness=false --disable-admission-plugins TaintNodesByCondition''')
    wait_for('the API server', lambda: answers('/readyz') and answers('/api/v1/namespaces/default'))
    spawn(f'''kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0
              --controllers {controllers}''')
    # This scheduler prefers the fullest machine, so only the chart can spread the pods.
    (TOP / 'scheduler').write_text(json.dumps({
        'apiVersion': 'kubescheduler.config.k8s.io/v1', 'kind': 'KubeSchedulerConfiguration',
        'clientConnection': {'kubeconfig': 'kubeconfig'}, 'leaderElection': {'leaderElect': False},
        'profiles': [{
            'plugins': {'score': {'disabled': [{'name': '*'}], 'enabled': [{'name': 'NodeResourcesFit'}]}},
            'pluginConfig': [{'name': 'NodeResourcesFit', 'args': {'scoringStrategy': {'type': 'MostAllocated'}}}]}]}))
    spawn('kube-scheduler --config scheduler --secure-port 0')
    api('PATCH', '/api/v1/namespaces/default',
        {'metadata': {'labels': {'pod-security.kubernetes.io/enforce': 'restricted'}}})
    wait_for('the controllers', lambda: answers('/api/v1/namespaces/default/serviceaccounts/default'))
