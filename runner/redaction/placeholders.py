"""Placeholders, ``<secret:LABEL>``, which stand for secrets in scenarios and in all that derives from them.

The values stay in this process. ``reveal`` inserts them only where text leaves for an agent or a tool.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from typing import Any

PLACEHOLDER = re.compile(r"<secret:([a-z0-9_]+)>")
VALUES: dict[str, str] = {}
"""Label → secret. Scenarios may share a label, so a run first restores the values of its own."""
_VARIABLE_PREFIX = "SEATRIAL_SECRET_"


def label_of(*names: object) -> str:
    """Join names, such as the keys of a document path, to a label."""
    return re.sub(r"[^a-z0-9]+", "_", "_".join(map(str, names)).lower()).strip("_") or "value"


def placeholder(label: str) -> str:
    """Return the text that stands for a secret."""
    return f"<secret:{label}>"


def labels_in(data: Any) -> list[str]:
    """Return the labels of the placeholders in a text or in nested data, each once."""
    return list(dict.fromkeys(PLACEHOLDER.findall(str(data))))


def variable_of(label: str) -> str:
    """Return the environment variable that supplies a secret."""
    return _VARIABLE_PREFIX + label.upper()


def value_of(label: str) -> str | None:
    """Return a secret that this process was given, directly or in its environment."""
    return VALUES.get(label, os.environ.get(variable_of(label)))


def environment() -> dict[str, str]:
    """Return the variables that pass the secrets to a trial's process. Other users can read its arguments."""
    return {variable_of(label): value for label, value in VALUES.items() if "\0" not in value}


def reveal(data: Any) -> Any:
    """Return a text or nested data with the secrets in place of their placeholders."""
    if not VALUES:
        return data
    if isinstance(data, str):
        return PLACEHOLDER.sub(lambda match: VALUES.get(match[1], match[0]), data)
    if isinstance(data, Mapping):
        return {key: reveal(value) for key, value in data.items()}
    return [reveal(item) for item in data] if isinstance(data, list | tuple) else data


def missing(secrets: Mapping[str, str | None]) -> list[str]:
    """Return the labels that have no value."""
    return [label for label, value in secrets.items() if value is None]


def unknown_in(data: Any) -> list[str]:
    """Return the labels of the placeholders in ``data`` for which this process has no value."""
    return [label for label in labels_in(data) if value_of(label) is None]


def request(labels: Sequence[str]) -> str:
    """Return the message that asks for secrets again."""
    return f"secrets are not stored ({', '.join(labels)}); set {', '.join(map(variable_of, labels))}"
