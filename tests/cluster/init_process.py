"""The test cluster's init process (``python -m tests.cluster.init_process``), in PID and mount namespaces.

It creates the network, supervises the cluster's programs, powers nodes on, and exits once the cluster is
unused.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import time

from tests.cluster import control_plane, credentials, layout, lifecycle
from tests.cluster.layout import Machine
from tests.cluster.supervisor import Services, become_init

_OWN = ("unshare", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--")


def main() -> None:
    """Run until the cluster has no users."""
    become_init()
    (layout.PIDS / "room").write_text(os.readlink("/proc/self"))
    _make_network()
    heads = {name: _on("switch", argv) for name, argv in control_plane.programs().items()}
    shutil.copy(control_plane.KEYS / f"{credentials.ADMIN}.kubeconfig", layout.KUBECONFIG)
    services = Services(layout.LOGS)
    while (closed := lifecycle.close()) is None:
        services.keep(heads | {m.name: _machine(m) for m in layout.MACHINES if lifecycle.has_power(m)})
        time.sleep(0.1)
    os.kill(-1, signal.SIGKILL)
    lifecycle.sweep()
    closed.close()


def _on(network: str, argv: list[str]) -> list[str]:
    return ["nsenter", f"--net=/run/netns/{network}", "--", *argv]


def _machine(machine: Machine) -> list[str]:
    return _on(machine.name, [*_OWN, sys.executable, "-m", "tests.cluster.node", str(machine.number)])


def _make_network() -> None:
    """Create privately mounted network namespaces on a switch that this machine is also connected to."""
    layout.DISKS.mkdir(exist_ok=True)
    os.makedirs("/run/netns", exist_ok=True)
    for folder in (str(layout.DISKS), "/run/netns"):
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", folder], check=True)
    _ip("netns add switch")
    _ip("-n switch link set lo up")
    _ip("-n switch link add hub type bridge")
    _ip(f"-n switch addr add {layout.CONTROL}/24 dev hub")
    _ip("-n switch link set hub up")
    # The previous cluster's closing sockets can keep its namespace, and so its link, for minutes.
    subprocess.run(["ip", "link", "delete", layout.LINK], capture_output=True, check=False)
    _ip(f"link add {layout.LINK} type veth peer name outside netns switch")
    _ip(f"addr add {layout.HERE}/24 dev {layout.LINK}")
    _ip(f"link set {layout.LINK} up")
    _ip("-n switch link set outside master hub up")
    for machine in layout.MACHINES:
        name = machine.name
        _ip(f"netns add {name}")
        _ip(f"-n switch link add {name} type veth peer name eth0 netns {name}")
        _ip(f"-n switch link set {name} master hub up")
        _ip(f"-n switch route add {machine.pods} via {machine.address}")
        _ip(f"-n {name} link set lo up")
        _ip(f"-n {name} addr add {machine.address}/24 dev eth0")
        _ip(f"-n {name} link set eth0 up")
        _ip(f"-n {name} route add default via {layout.CONTROL}")
        for other in layout.MACHINES:
            if other != machine:
                _ip(f"-n {name} route add {other.pods} via {other.address}")


def _ip(arguments: str) -> None:
    subprocess.run(["ip", *arguments.split()], check=True)


if __name__ == "__main__":
    main()
