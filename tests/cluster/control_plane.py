"""The test cluster's control plane, which runs in the namespace that connects its nodes."""

from __future__ import annotations

from pathlib import Path

from tests.cluster import credentials, layout
from tests.cluster.build import PROGRAM

KEYS = layout.DISKS / "keys"
ETCD = "http://127.0.0.1:2379"
SILENCE_S = 20
"""A node that has not been heard of for so long is not ready (Kubernetes' own default is 50)."""
_DNS = f"""
.:53 {{
  errors
  cache 2
  kubernetes {layout.DOMAIN} in-addr.arpa {{
    kubeconfig {KEYS}/dns.kubeconfig
    ttl 2
  }}
}}
"""


def programs() -> dict[str, list[str]]:
    """Command lines by name, with everything written that they read."""
    credentials.write(KEYS)
    names = layout.DISKS / "names"
    names.write_text(_DNS)
    return {
        "etcd": _etcd(layout.DISKS / "etcd"),
        "kube-apiserver": _server(),
        "kube-controller-manager": _controllers(),
        "kube-scheduler": _scheduler(),
        "coredns": [str(PROGRAM), "coredns", "-conf", str(names)],
    }


def _etcd(folder: Path) -> list[str]:
    peers = "http://127.0.0.1:2380"
    return [
        str(PROGRAM), "etcd", "--name=one", f"--data-dir={folder}", "--unsafe-no-fsync", "--log-level=warn",
        f"--listen-client-urls={ETCD}", f"--advertise-client-urls={ETCD}", f"--listen-peer-urls={peers}",
        f"--initial-advertise-peer-urls={peers}", f"--initial-cluster=one={peers}",
    ]  # fmt: skip


def _server() -> list[str]:
    accounts = f"{KEYS}/accounts.key"
    return [
        str(PROGRAM), "kube-apiserver", f"--etcd-servers={ETCD}", f"--advertise-address={layout.CONTROL}",
        f"--service-cluster-ip-range={layout.SERVICES}", "--allow-privileged=true",
        f"--tls-cert-file={KEYS}/server.crt", f"--tls-private-key-file={KEYS}/server.key",
        f"--token-auth-file={KEYS}/tokens.csv", "--authorization-mode=Node,RBAC",
        "--enable-admission-plugins=NodeRestriction",
        f"--kubelet-client-certificate={KEYS}/server.crt", f"--kubelet-client-key={KEYS}/server.key",
        "--kubelet-preferred-address-types=InternalIP",
        f"--service-account-issuer=https://kubernetes.default.svc.{layout.DOMAIN}",
        f"--service-account-key-file={accounts}", f"--service-account-signing-key-file={accounts}",
    ]  # fmt: skip


def _controllers() -> list[str]:
    return [
        str(PROGRAM), "kube-controller-manager", f"--kubeconfig={KEYS}/controllers.kubeconfig",
        "--leader-elect=false", "--use-service-account-credentials=true", "--allocate-node-cidrs=false",
        f"--service-account-private-key-file={KEYS}/accounts.key", f"--root-ca-file={KEYS}/ca.crt",
        f"--node-monitor-grace-period={SILENCE_S}s", "--kube-api-qps=200", "--kube-api-burst=400",
    ]  # fmt: skip


def _scheduler() -> list[str]:
    return [
        str(PROGRAM), "kube-scheduler", f"--kubeconfig={KEYS}/scheduler.kubeconfig", "--leader-elect=false",
        "--kube-api-qps=200", "--kube-api-burst=400",
    ]  # fmt: skip
