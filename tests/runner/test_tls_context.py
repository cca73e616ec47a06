"""Which servers the runner's HTTPS clients trust."""

import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from runner.tls_context import client_context


def certify(folder, name, extension, *signer):
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-noenc", "-keyout", f"{name}.key"]
    command = ["openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-addext", extension, *signer]
    subprocess.run([*command, "-out", f"{name}.crt"], cwd=folder, check=True, capture_output=True)


def handshake(folder, ca, host):
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    serving.load_cert_chain(folder / "server.crt", folder / "server.key")
    near, far = socket.socketpair()
    with ThreadPoolExecutor() as pool, near, far:
        pool.submit(serving.wrap_socket, far, server_side=True)
        with client_context(str(folder / ca)).wrap_socket(near, server_hostname=host) as connection:
            return connection.getpeercert()["subjectAltName"]


def test_a_ca_without_key_usage_is_trusted_but_no_other_ca_or_host(tmp_path):
    for name in ("ca", "other"):
        certify(tmp_path, name, "basicConstraints=critical,CA:TRUE")
    certify(tmp_path, "server", "subjectAltName=DNS:api", "-CA", "ca.crt", "-CAkey", "ca.key")
    assert handshake(tmp_path, "ca.crt", "api") == (("DNS", "api"),)
    for ca, host in (("other.crt", "api"), ("ca.crt", "elsewhere")):
        with pytest.raises(ssl.SSLCertVerificationError):
            handshake(tmp_path, ca, host)
