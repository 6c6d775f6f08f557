"""Plays the two images of conf/Dockerfile, and makes the commands that run a container of them.

This machine's /usr takes the place of the base image, and the programs under test take that of the package. Of apt,
only the package's postinst runs. All other steps run as they are written. The caller must have its own mounts.
"""
import json
import re
import shlex
import shutil
import subprocess
from pathlib import Path

from control_plane import TOP

ROOT = TOP / 'image'
USR = TOP / 'image-usr'  # this machine's /usr, under a layer that takes the image's changes
PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin'
DOCKERFILE = (Path(__file__).parents[2] / 'conf/Dockerfile').read_text().replace('\\\n', '')
STAGES = {stage.partition('\n')[0]: re.findall(r'^([A-Z]+) (.*)', stage, re.M) for stage in DOCKERFILE.split('\nFROM ')}
STEPS = next(steps for head, steps in STAGES.items() if head.endswith('AS installed'))
IMAGES = {'mailraft': dict(STEPS + STAGES['installed']),  # they differ only in their settings
          'mailraft:drop-in': dict(STEPS + STAGES['installed AS drop-in'])}
SETTINGS = IMAGES['mailraft']
ENTRYPOINT = json.loads(SETTINGS['ENTRYPOINT'])
APT = '''apt_get() {
    if [ "$1" = update ]; then mkdir -p /var/lib/apt/lists/debian; else sh -c "$POSTINST" - configure; fi
}'''

Mount = tuple[Path, str, bool]  # the file or folder, its path in the container, and whether it is read-only


def shell(script: str) -> None:
    subprocess.run(['sh', '-ec', script], check=True)


def mounting(root: Path, mounts: list[Mount], is_read_only: bool) -> str:
    """Returns a script that mounts all that a container has. It must run in a new namespace for mounts."""
    own: list[Mount] = [(root, '/', is_read_only), (USR, '/usr', is_read_only)]
    lines = [f'mount --bind -o {"ro" if ro else "rw"} {source} {root}{path}' for source, path, ro in own + mounts]
    return '\n'.join([*lines, f'mount --rbind /dev {root}/dev', f'mount -t tmpfs tmpfs {root}/dev/shm',
                      f'mount -t proc proc {root}/proc', ''])


def entering(root: Path, variables: dict[str, str], user: str = SETTINGS['USER'], groups: str = '') -> list[str]:
    """Returns the words that run a program in the mounted container. A user without a group gets the group 0."""
    return ['chroot', f'--userspec={user if ":" in user else user + ":0"}', f'--groups={groups}', str(root),
            'env', '-i', '-C', SETTINGS.get('WORKDIR', '/'), f'PATH={PATH}', *map('='.join, variables.items())]


def build(programs: Path) -> None:
    shell(f'''mkdir {ROOT} {USR} {USR}.layer {USR}.work
              mknod {USR}.layer/local c 0 0  # hides this machine's /usr/local
              mount -t overlay -o lowerdir=/usr,upperdir={USR}.layer,workdir={USR}.work overlay {USR}
              mkdir -p {USR}/local/bin
              cp {programs}/mailraftd {programs}/mailraft {programs}/mailraft-move {USR}/bin
              cd {ROOT}
              mkdir -p usr dev proc etc/mailraft-login backup var/lib
              mkdir -p -m 1777 tmp var/tmp
              ln -s usr/bin usr/sbin usr/lib usr/lib64 .
              cp /etc/ld.so.cache etc
              echo 'hosts: files' >etc/nsswitch.conf
              echo 'root:x:0:0::/root:/bin/sh' >etc/passwd
              echo 'root:x:0:' >etc/group''')
    for step, rest in STEPS:
        if step == 'RUN':
            words = ['chroot', str(ROOT), 'env', f'PATH={PATH}', f'POSTINST={Path("conf/debian/postinst").read_text()}',
                     'sh', '-c', f'{APT}\n{rest.replace("apt-get", "apt_get")}']
            subprocess.run(['unshare', '--mount', 'sh', '-ec', mounting(ROOT, [], False) + shlex.join(words)],
                           check=True)
        elif step == 'COPY' and not rest.startswith('--from='):
            source, target = rest.split()
            shutil.copy(source, USR / Path(target).relative_to('/usr'))
        else:
            assert step in ('COPY', 'WORKDIR', 'VOLUME', 'EXPOSE', 'ENTRYPOINT'), f'{step} is not played'
