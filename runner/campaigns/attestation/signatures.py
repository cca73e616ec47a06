"""Signs and verifies with ``ssh-keygen -Y``, reusing SSH keys, ssh-agent and allowed-signers files."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

NAMESPACE = "seatrial"
"""The signature namespace; signatures for other purposes, such as Git commits, are rejected."""
TIMEOUT_S = 30.0


class SignatureError(Exception):
    """Signing or verification could not be performed. The message is user-facing."""


class InvalidSignature(SignatureError):
    """The signature does not match the data, or its signer is not allowed."""


@dataclass(frozen=True)
class Signer:
    """A signer's key type and fingerprint; ``name`` is the principal from an allowed-signers file."""

    key: str
    name: str = ""


def sign(data: bytes, key: Path) -> bytes:
    """Sign data with a key file, or through ssh-agent. Raises SignatureError."""
    if not key.is_file():
        raise SignatureError(f"{key}: signing key not found")
    result = _run_ssh_keygen("sign", "-f", str(key), data=data)
    if result.returncode:
        error = _last_line(result.stderr)
        if "passphrase" in error:
            error = f"the key has a passphrase: load it into ssh-agent with 'ssh-add {key}'"
        raise SignatureError(f"{key}: cannot sign with this key: {error}")
    return result.stdout


def check(data: bytes, signature: bytes, signers: Path | None = None) -> Signer:
    """Verify a signature and return the signer, who must be in ``signers`` if that is given.

    Raises InvalidSignature for a mismatch or a disallowed signer, and SignatureError if verification cannot
    run.
    """
    if signers is not None and not signers.is_file():
        raise SignatureError(f"{signers}: allowed-signers file not found")
    with tempfile.NamedTemporaryFile() as file:
        file.write(signature)
        file.flush()
        signature_args = ["-s", file.name]
        check_result = _run_ssh_keygen("check-novalidate", *signature_args, data=data)
        match = re.search(rb"with (\S+ key \S+)", check_result.stdout)
        if check_result.returncode or match is None:
            raise InvalidSignature(
                f"the signature does not match: {_last_line(check_result.stderr or check_result.stdout)}"
            )
        signer = Signer(match[1].decode())
        if signers is None:
            return signer
        principals = (
            _run_ssh_keygen("find-principals", *signature_args, "-f", str(signers))
            .stdout.decode(errors="replace")
            .splitlines()
        )
        for principal in principals:
            verification = _run_ssh_keygen(
                "verify", *signature_args, "-f", str(signers), "-I", principal, data=data
            )
            if not verification.returncode:
                return Signer(signer.key, principal)
    raise InvalidSignature(f"it was signed with {signer.key}, which {signers} does not allow")


def _run_ssh_keygen(action: str, *arguments: str, data: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    """Run ``ssh-keygen -Y`` without passphrase prompts, because gates run unattended."""
    program = shutil.which("ssh-keygen")
    if program is None:
        raise SignatureError(
            "the program 'ssh-keygen' is missing: install OpenSSH's client (Debian: openssh-client)"
        )
    namespace_options = [] if action == "find-principals" else ["-n", NAMESPACE]
    try:
        return subprocess.run(
            [program, "-Y", action, *namespace_options, *arguments],
            input=data,
            capture_output=True,
            timeout=TIMEOUT_S,
            check=False,
            start_new_session=True,
            env={**os.environ, "LC_ALL": "C", "SSH_ASKPASS_REQUIRE": "never"},
        )
    except subprocess.TimeoutExpired:
        raise SignatureError(f"ssh-keygen timed out after {TIMEOUT_S:g} s") from None


def _last_line(output: bytes) -> str:
    return (output.decode(errors="replace").strip().splitlines() or ["no error output"])[-1].strip()
