"""A cluster node's init process (``python -m tests.cluster.node 1``), in its own namespaces.

It sets up the node and supervises its programs. Its exit simulates a power loss.
"""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import time
from pathlib import Path

from tests.cluster import cgroups, layout, node_config
from tests.cluster.layout import Machine
from tests.cluster.supervisor import Services, become_init

_KERNEL = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}
"""A kubelet would write these for the whole machine; it is shown files that hold them already."""


def main() -> None:
    """Run until killed."""
    become_init()
    machine = layout.MACHINES[int(sys.argv[1]) - 1]
    # Until another /proc is mounted, it counts as the machine does on which all this runs.
    (layout.PIDS / machine.name).write_text(os.readlink("/proc/self"))
    cgroups.remove(machine.group)  # stale after a power loss; a kubelet is slow to scan these cgroups
    cgroups.make(machine.group)
    cgroups.favour(layout.GROUP)
    socket.sethostname(machine.name)
    _mount_all(machine)
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    logs = layout.LOGS / machine.name
    logs.mkdir(exist_ok=True)
    services = Services(logs)
    desired = {"containerd": node_config.containerd(machine)}
    services.keep(desired)
    for archive in sorted(layout.IMAGES.glob("*.tar")):
        _take_in(archive, logs)
    desired |= {"kubelet": node_config.kubelet(machine), "kube-proxy": node_config.proxy(machine)}
    while True:
        services.keep(desired)
        time.sleep(0.1)


def _mount_all(machine: Machine) -> None:
    shown = machine.disk / "groups"
    for folder in ("lib", "log", "kernel", "groups"):
        (machine.disk / folder).mkdir(parents=True, exist_ok=True)
    # A new /sys shows this node's network; the control groups below it are the machine's.
    _mount("--rbind", "/sys/fs/cgroup", str(shown))
    _mount("-t", "sysfs", "sysfs", "/sys")
    _mount("--rbind", str(shown), "/sys/fs/cgroup")
    subprocess.run(["umount", "--lazy", str(shown)], check=True)
    _mount("-t", "proc", "proc", "/proc")
    _mount("-t", "tmpfs", "tmpfs", "/run")
    for folder in ("lib", "log"):
        _mount("--bind", str(machine.disk / folder), f"/var/{folder}")
    for name, value in _KERNEL.items():
        file = machine.disk / "kernel" / name.replace("/", "-")
        file.write_text(f"{value}\n")
        _mount("--bind", str(file), f"/proc/sys/{name}")
    _mount("--make-rshared", "/")


def _mount(*arguments: str) -> None:
    subprocess.run(["mount", *arguments], check=True)


def _take_in(archive: Path, logs: Path) -> None:
    """Import an image as soon as the runtime responds."""
    with open(logs / "images.log", "ab") as log:
        argv = ["ctr", "--namespace", "k8s.io", "images", "import", str(archive)]
        while subprocess.run(argv, stdout=log, stderr=log, check=False).returncode:
            time.sleep(0.1)


if __name__ == "__main__":
    main()
