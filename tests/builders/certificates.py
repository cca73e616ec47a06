"""Throwaway certificates, made with the openssl command."""

import subprocess
from pathlib import Path


def make_certificates(folder: Path) -> Path:
    """Write NAME.pem and NAME.key for ``ca``, its ``node`` and ``client``, and an unrelated CA, ``other``."""
    signed = "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE"
    names = "-addext subjectAltName=IP:127.0.0.1,DNS:node.test"
    for name, more in {"ca": "", "other": "", "node": f"{signed} {names}", "client": signed}.items():
        command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name}"
        files = f"-keyout {name}.key -out {name}.pem"
        subprocess.run(f"{command} {files} {more}".split(), cwd=folder, check=True, capture_output=True)
    return folder
