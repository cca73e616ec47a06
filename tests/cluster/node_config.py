"""Configuration files and command lines for a cluster node's programs."""

from __future__ import annotations

import json
import resource
from pathlib import Path
from typing import Any

from tests.cluster import layout
from tests.cluster.build import PROGRAM
from tests.cluster.control_plane import KEYS, SILENCE_S
from tests.cluster.layout import Machine

SANDBOX = "localhost/pause:1"
RUNTIME = "/run/containerd/containerd.sock"
_CONTAINERD = """
version = 2
oom_score = 0
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{sandbox}"
  restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/usr/lib/cni"
  conf_dir = "{network}"
"""
"""Scores of the out-of-memory killer are left alone: containers seldom have the right to lower them."""


def containerd(machine: Machine) -> list[str]:
    """The container runtime, with pods that are routed to (no bridge: services work on one node, too)."""
    network = machine.disk / "network"
    network.mkdir(exist_ok=True)
    addresses = {
        "type": "host-local",
        "ranges": [[{"subnet": machine.pods}]],
        "routes": [{"dst": "0.0.0.0/0"}],
    }
    plugin = {"type": "ptp", "ipam": addresses}
    plugins = {"cniVersion": "1.0.0", "name": "pods", "plugins": [plugin]}
    (network / "pods.conflist").write_text(json.dumps(plugins))
    settings = machine.disk / "containerd.toml"
    settings.write_text(_CONTAINERD.format(sandbox=SANDBOX, network=network))
    return ["containerd", "--config", str(settings)]


def kubelet(machine: Machine) -> list[str]:
    """The node's own agent."""
    names = machine.disk / "resolv.conf"
    names.write_text("# nobody but the cluster's own server is asked\n")
    given = _write(
        machine.disk / "kubelet.json",
        {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": f"unix://{RUNTIME}",
            "authentication": {"x509": {"clientCAFile": f"{KEYS}/ca.crt"}},
            "cgroupDriver": "cgroupfs",
            "cgroupRoot": machine.group,
            "failCgroupV1": False,
            "failSwapOn": False,
            "oomScoreAdj": 0,
            "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
            "clusterDomain": layout.DOMAIN,
            "clusterDNS": [layout.CONTROL],
            "resolvConf": str(names),
            "nodeStatusUpdateFrequency": "2s",
            "nodeLeaseDurationSeconds": SILENCE_S * 2 // 3,
            "evictionHard": {"memory.available": "100Mi"},
            "imageGCHighThresholdPercent": 100,
            "kubeAPIQPS": 100,
            "kubeAPIBurst": 200,
        },
    )
    return [
        str(PROGRAM), "kubelet", f"--config={given}", f"--kubeconfig={KEYS}/{machine.name}.kubeconfig",
        f"--hostname-override={machine.name}", f"--node-ip={machine.address}",
        f"--node-labels=topology.kubernetes.io/zone=zone-{machine.number}",
    ]  # fmt: skip


def proxy(machine: Machine) -> list[str]:
    """Return the kube-proxy configuration."""
    given = _write(
        machine.disk / "proxy.json",
        {
            "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
            "kind": "KubeProxyConfiguration",
            "mode": "nftables",
            "clientConnection": {"kubeconfig": f"{KEYS}/proxy.kubeconfig"},
            "clusterCIDR": layout.PODS,
            "conntrack": dict.fromkeys(("maxPerCore", "min"), 0)
            | dict.fromkeys(("tcpEstablishedTimeout", "tcpCloseWaitTimeout"), "0s"),  # they are the machine's
            "oomScoreAdj": 0,
        },
    )
    return [str(PROGRAM), "kube-proxy", f"--config={given}", f"--hostname-override={machine.name}"]


def _write(path: Path, settings: dict[str, Any]) -> Path:
    path.write_text(json.dumps(settings, indent=1))
    return path
