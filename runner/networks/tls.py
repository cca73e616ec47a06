"""The ``tls`` settings of observers, workloads and readiness checks, and the files that they name."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any

from pydantic import BeforeValidator, Field, model_validator

from faults.fields import Values
from runner import input_files
from runner.networks.node_files import readable_path
from runner.networks.secret_fields import SecretFields
from runner.redaction import register

_MAX_PEM_BYTES = 1 << 20
_MIN_KEY_LINE_CHARS = 32
"""Shorter lines of a key are too unspecific to redact."""


class TlsUnavailable(Exception):
    """A certificate or key is missing or invalid. The cause of a missing file is FileNotFoundError."""


def _path_as_source(value: Any) -> Any:
    """Expand the shorthand of a plain string to ``{file: …}``, and reject inline PEM text."""
    if "-----BEGIN" in str(value):
        raise ValueError("PEM text would be copied into the run's folder: write a path or {env: NAME}")
    return {"file": value} if isinstance(value, str) else value


PemField = Annotated[
    SecretFields, BeforeValidator(_path_as_source, json_schema_input_type=str | SecretFields)
]


class TlsFields(Values):
    """Connects with TLS. ``tls: true`` verifies the node's certificate with the CAs of its host.

    ``ca``, ``cert`` and ``key`` are paths of PEM files on the runner, or ``{env: NAME}``. Paths and
    ``server_name`` can use node variables: ``cert: certs/$name.pem``.

    The minimum version is TLS 1.2. PEM text in the scenario is rejected. After a failed handshake, queries
    read the files again. The private key is sent to the nodes' hosts, stays in memory there, and never enters
    the run directory. A failed handshake counts as no response.
    """

    ca: PemField | None = None
    """CA certificates to trust instead of those of the node's host."""
    cert: PemField | None = None
    """Client certificate, for mutual TLS."""
    key: PemField | None = None
    """Unencrypted private key of ``cert``. Default: the key in the ``cert`` file."""
    server_name: Annotated[str, Field(pattern=r"^[A-Za-z0-9_$:.-]+$")] | None = None
    """Name that the node's certificate must have, also sent by SNI and as ``Host``. Default: the IP address
    queried.
    """
    verify: bool = True
    """Whether to verify the node's certificate."""

    @model_validator(mode="after")
    def _consistent(self) -> TlsFields:
        if self.key and not self.cert:
            raise ValueError("'key' needs 'cert': add the client certificate")
        if self.ca and not self.verify:
            raise ValueError("'ca' has no effect with 'verify: false': remove one of them")
        return self


def _expand_switch(value: Any) -> Any:
    """Expand ``tls: true`` to the default settings, and ``tls: false`` to None."""
    if value is True:
        return {}
    return None if value is False else value


TlsField = Annotated[
    TlsFields | None, BeforeValidator(_expand_switch, json_schema_input_type=bool | TlsFields | None)
]


def resolve_tls(tls: TlsFields, folder: Path, put: Callable[[str], str]) -> dict[str, Any]:
    """Read and validate the files, and return the ``tls`` field for an agent. Raises TlsUnavailable.

    ``put`` expands a node's variables. The lines of a private key are registered for redaction.
    """
    from faults.agent.protocol.reply import Refused
    from faults.agent.queries.tls import read_tls

    settings: dict[str, Any] = {"verify": tls.verify, "server_name": put(tls.server_name or "")}
    for name in ("ca", "cert", "key"):
        if (source := getattr(tls, name)) is not None:
            settings[name] = _read_pem(name, source, folder, put)
            _redact_private_key(settings[name])
    try:
        read_tls(settings)  # only to validate them with the agent's own parser
    except Refused as error:
        raise TlsUnavailable(str(error)) from None
    return settings


def _redact_private_key(pem: str) -> None:
    """Register the base64 lines of the private key in a PEM text, if it has one, as secrets to redact."""
    _, _, after_header = pem.partition("PRIVATE KEY-----")
    key_body, _, _ = after_header.partition("-----END")
    for line in key_body.split():
        if len(line) >= _MIN_KEY_LINE_CHARS:  # shorter lines are too unspecific to redact
            register(line)


def _read_pem(name: str, source: SecretFields, folder: Path, expand: Callable[[str], str]) -> str:
    """Read the PEM text of the setting ``name`` from its environment variable or file."""
    if source.env is not None:
        if source.env not in os.environ:
            raise TlsUnavailable(
                f"'tls.{name}' needs the environment variable {source.env}, which is not set"
            )
        return os.environ[source.env]
    path = folder / expand(source.file or "")
    try:
        return input_files.read_text(readable_path(path, expand), _MAX_PEM_BYTES)
    except OSError as error:
        raise TlsUnavailable(f"'tls.{name}': {path} cannot be read: {error.strerror}") from error
