"""Registers a deployment's secrets for redaction from logs."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from runner.redaction import IN_LOGS, MIN_LENGTH, names, register
from runner.redaction.redactor import FRAGMENT

MAX_BYTES = 1 << 16
_SETTING = re.compile(r"""^(?:export +)?["']?[\w.-]+["']? *(?:=(?!=|$)|: )""")


def register_kubernetes(objects: Iterable[Mapping[str, Any]]) -> None:
    """Register the values of the Secrets among these objects. The items of an API list have no kind."""
    for secret in objects:
        if secret.get("kind", "Secret") != "Secret" or str(secret.get("type")).startswith("helm.sh/"):
            continue
        for field, decode in (("data", base64.b64decode), ("stringData", str.encode)):
            for key, value in values.items() if isinstance(values := secret.get(field), dict) else ():
                with suppress(ValueError, TypeError):  # the API server reports a malformed Secret
                    _register(decode(value))
                    register_variables({key: decode(value).decode().strip()})


def register_variables(variables: Mapping[str, Any]) -> None:
    """Register the values that are named like secrets, also short ones.

    A password that cannot be mistaken for a fact is redacted from responses too.
    """
    for name, value in variables.items():
        if not (isinstance(value, str) and MIN_LENGTH <= len(value) <= MAX_BYTES and "\n" not in value):
            continue
        if names.is_secret(str(name), value):
            IN_LOGS.add(value)
            if names.is_secret_name(str(name)) and names.is_distinctive(value):
                register(value)


def register_compose(model: Mapping[str, Any], env: Mapping[str, str]) -> None:
    """Register the top-level ``secrets`` of a merged Compose model, and its services' secret variables."""
    for service in (model.get("services") or {}).values():
        if isinstance(variables := (service or {}).get("environment"), dict):
            register_variables(variables)
    for secret in (model.get("secrets") or {}).values():
        _register(env.get(secret.get("environment", ""), "").encode(errors="replace"))
        with suppress(OSError):
            if (path := Path(secret.get("file", ""))).is_file():
                with path.open("rb") as file:
                    _register(file.read(MAX_BYTES))


def _register(value: bytes) -> None:
    try:
        lines = [line.strip() for line in value.decode()[:MAX_BYTES].strip().splitlines()]
    except UnicodeDecodeError:
        value = value[:MAX_BYTES]
        lines = [value.hex(), value.hex().upper(), base64.b64encode(value).decode()]
    if len(lines) > 1:  # a file: the names of its settings are no secret, and logs are full of them
        lines = [_SETTING.sub("", line).strip(" \"',") for line in lines]
    IN_LOGS.add([line for line in lines if len(line) >= FRAGMENT])
