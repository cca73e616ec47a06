"""Runs a command of this machine on Debian's kernel, which ``fetch_host.sh`` downloads.

The guest mounts this machine's root folder read-only, through virtiofs. It can write only to ``/run``, and
has no network device. Its clock counts instructions, so slow emulation on a busy machine causes no timeouts.
"""

from __future__ import annotations

import os
import shlex
import shutil
import socket
import subprocess
from collections.abc import Sequence
from pathlib import Path

from tests.emulated.initramfs import write_archive
from tests.emulated.ssh_host_vm import EMULATOR, PARTS, ROOT, VIRTIO

_FILE_SERVER = "/usr/lib/qemu/virtiofsd"  # a dependency of the emulator's package installs it
_MODULES = (*VIRTIO, "fuse", "virtiofs")
_INIT = """#!/busybox sh
for module in {modules}; do /busybox insmod /$module.ko; done
/busybox mount -t virtiofs -o ro host /root
exec /busybox switch_root /root /bin/sh {folder}/main
"""
_MAIN = """export PATH={path} PYTHONPATH={root} HOME=/run TMPDIR=/run
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t devtmpfs dev /dev; ln -s /proc/self/fd /dev/fd; mount -t tmpfs run /run
printf '#!/bin/sh\\nexec /usr/sbin/chroot {parts}/root /sbin/modprobe "$@"' >/run/modprobe
chmod +x /run/modprobe; echo /run/modprobe >/proc/sys/kernel/modprobe
ip link set lo up; cd {root}
{command}
echo "exit status $?"
{parts}/root/bin/busybox poweroff -f
"""


def run(argv: Sequence[str], folder: Path, *, within_s: float) -> tuple[bool, str]:
    """Boot and run ``argv`` in the repository. Return (whether it succeeded, the console's output)."""
    first = folder / "first"
    (first / "root").mkdir(parents=True)
    for name in _MODULES:
        shutil.copy(next((PARTS / "root/lib/modules").rglob(f"{name}.ko")), first)
    shutil.copy(PARTS / "root/bin/busybox", first)
    (first / "init").write_text(_INIT.format(modules=" ".join(_MODULES), folder=folder))
    (first / "init").chmod(0o755)
    with open(folder / "initrd", "wb") as file:
        write_archive(file, [(first, ())])
    path, command = shlex.quote(os.environ["PATH"]), shlex.join(argv)
    (folder / "main").write_text(_MAIN.format(path=path, root=ROOT, parts=PARTS, command=command))
    emulator = [
        "nice", EMULATOR, "-accel", "tcg", "-icount", "shift=0", "-smp", "1", "-m", "1G",
        "-nodefaults", "-no-reboot", "-display", "none", "-serial", f"file:{folder}/console",
        "-object", "memory-backend-memfd,id=memory,size=1G,share=on", "-machine", "memory-backend=memory",
        "-chardev", f"socket,id=files,path={folder}/files",
        "-device", "vhost-user-fs-pci,chardev=files,tag=host",
        "-kernel", str(PARTS / "vmlinuz"), "-initrd", str(folder / "initrd"),
        "-append", "console=ttyS0 quiet panic=1 mitigations=off",
    ]  # fmt: skip
    with socket.create_server(str(folder / "files"), family=socket.AF_UNIX) as listener:
        options = [f"--fd={listener.fileno()}", "-o", "source=/,sandbox=chroot,cache=always,log_level=err"]
        server = subprocess.Popen([_FILE_SERVER, *options], pass_fds=[listener.fileno()])
    try:
        subprocess.run(emulator, stdin=subprocess.DEVNULL, timeout=within_s, check=True)
    finally:
        server.kill()
        server.wait()
    output = (folder / "console").read_text(errors="replace")
    return "exit status 0" in output.splitlines(), output
