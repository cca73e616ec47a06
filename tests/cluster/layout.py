"""Names, addresses and folders of the cluster, in one place."""

from __future__ import annotations

import os
import tempfile
from dataclasses import dataclass
from pathlib import Path

NUMBER = int(os.environ.get("SEATRIAL_CLUSTER_NUMBER", "0"))
"""Selects one of the clusters on this machine; processes with the same number share a cluster."""
FOLDER = Path(tempfile.gettempdir()) / f"seatrial-kubernetes-{NUMBER}"
KUBECONFIG = FOLDER / "kubeconfig"
LOGS = FOLDER / "logs"
IMAGES = FOLDER / "images"
"""Archives that every node takes in before it is ready."""
PIDS = FOLDER / "pids"
"""First processes by name (``room``, ``node-1``), as this machine counts them."""
DISKS = FOLDER / "disks"
"""In memory, and only in the cluster's own mount namespace."""
GROUP = f"/seatrial-kubernetes-{NUMBER}"
"""The control group below which all pods are."""

LINK = f"seatrial-k8s-{NUMBER}"
"""This machine's plug in the switch. The nets are those set aside for measurements: no real one has them."""
SWITCH = f"198.18.{NUMBER}"
HERE = f"{SWITCH}.254"
CONTROL = f"{SWITCH}.1"
PODS = "198.19.0.0/16"
SERVICES = "198.18.64.0/18"
API_SERVICE = "198.18.64.1"
API = f"https://{CONTROL}:6443"
DOMAIN = "cluster.local"


@dataclass(frozen=True)
class Machine:
    """A node of the cluster."""

    number: int

    @property
    def name(self) -> str:
        """The host's name in Kubernetes."""
        return f"node-{self.number}"

    @property
    def address(self) -> str:
        """The host's address on the switch."""
        return f"{SWITCH}.{10 + self.number}"

    @property
    def pods(self) -> str:
        """The net of its pods."""
        return f"198.19.{self.number}.0/24"

    @property
    def disk(self) -> Path:
        """The folder that survives a power loss."""
        return DISKS / self.name

    @property
    def group(self) -> str:
        """The control group below which its pods are."""
        return f"{GROUP}/{self.name}"


MACHINES = (Machine(1), Machine(2))
