"""The test cluster's credentials: a server certificate and client tokens."""

from __future__ import annotations

import base64
import json
import secrets
import subprocess
from pathlib import Path

from tests.cluster import layout

ADMIN = "admin"
USERS = {
    ADMIN: ("admin", "system:masters"),
    "controllers": ("system:kube-controller-manager", ""),
    "scheduler": ("system:kube-scheduler", ""),
    "proxy": ("system:kube-proxy", ""),
    "dns": ("dns", "system:masters"),
    **{m.name: (f"system:node:{m.name}", "system:nodes") for m in layout.MACHINES},
}
"""Kubeconfig → user and group."""


def write(folder: Path) -> None:
    """Write the ``ca``, ``server`` and ``accounts`` keys, ``tokens.csv``, and a kubeconfig for each user."""
    folder.mkdir(mode=0o700)
    # Like the CAs of many real clusters, it has no key usage, which Python rejects by default.
    _openssl(folder, "ca", "/CN=seatrial", "basicConstraints=critical,CA:TRUE")
    names = ["localhost", "kubernetes", "kubernetes.default", "kubernetes.default.svc"]
    known = [f"DNS:{name}" for name in [*names, f"kubernetes.default.svc.{layout.DOMAIN}"]]
    known += [f"IP:{address}" for address in (layout.CONTROL, layout.API_SERVICE, "127.0.0.1")]
    # The API server presents the same certificate to kubelets, as a client with full permissions.
    as_client = "/O=system:masters/CN=kube-apiserver"
    by = ("-CA", str(folder / "ca.crt"), "-CAkey", str(folder / "ca.key"))
    _openssl(folder, "server", as_client, f"subjectAltName={','.join(known)}", *by)
    accounts = str(folder / "accounts.key")
    subprocess.run(["openssl", "genrsa", "-out", accounts, "2048"], check=True, capture_output=True)
    tokens = {name: secrets.token_hex(16) for name in USERS}
    lines = [f'{tokens[name]},{user},{user},"{group}"' for name, (user, group) in USERS.items()]
    (folder / "tokens.csv").write_text("\n".join(lines) + "\n")
    for name, token in tokens.items():
        (folder / f"{name}.kubeconfig").write_text(_kubeconfig(folder / "ca.crt", name, token))


def _openssl(folder: Path, name: str, subject: str, extension: str, *by: str) -> None:
    argv = [
        "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-noenc",
        "-days", "3650", "-subj", subject, "-addext", extension,
        "-keyout", str(folder / f"{name}.key"), "-out", str(folder / f"{name}.crt"), *by,
    ]  # fmt: skip
    subprocess.run(argv, check=True, capture_output=True)


def _kubeconfig(authority: Path, name: str, token: str) -> str:
    cluster = {
        "server": layout.API,
        "certificate-authority-data": base64.b64encode(authority.read_bytes()).decode(),
    }
    return json.dumps(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "seatrial-test", "cluster": cluster}],
            "users": [{"name": name, "user": {"token": token}}],
            "contexts": [{"name": "seatrial-test", "context": {"cluster": "seatrial-test", "user": name}}],
            "current-context": "seatrial-test",
        },
        indent=1,
    )
