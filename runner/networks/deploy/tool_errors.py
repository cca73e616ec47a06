"""Reports the errors of Compose, Helm, kubectl and the kubelet without the secrets that they may quote."""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from runner.networks.base import Missing
from runner.networks.deploy import secret_values
from runner.networks.deploy.tools import ToolResult
from runner.redaction import MASK, redact

Json = dict[str, Any]
MIN_LENGTH = 8
"""Shorter values are mostly names and switches, which an error needs."""


class ToolErrors:
    """The values to mask. They are not registered for the whole run, because most are not credentials."""

    def __init__(self) -> None:
        self._hidden_values: set[str] = set()
        self._public_names: set[str] = set()
        """The names of objects, and the images. A message is useless without them."""

    def hide(self, value: Any) -> None:
        """Register the strings in nested mappings and lists for masking: each line that is not too short."""
        lines = (line.strip() for text in _strings(value) for line in text.splitlines())
        self._hidden_values.update(line for line in lines if len(line) >= MIN_LENGTH)

    def show(self, names: Iterable[str]) -> None:
        """Exempt names from masking, even if they contain a hidden value."""
        self._public_names.update(names)

    def hide_secrets(self, objects: Sequence[Json]) -> None:
        """Mask the contents of the Secrets among these objects, but no object's name or image."""
        secret_values.register_kubernetes(objects)
        self.show(str((manifest.get("metadata") or {}).get("name")) for manifest in objects)
        for container in _containers(list(objects)):
            self.show([container["image"]])
            with suppress(TypeError, AttributeError):  # the API server reports a malformed container
                secret_values.register_variables(
                    {variable.get("name"): variable.get("value") for variable in container.get("env") or ()}
                )
        for secret in (manifest for manifest in objects if manifest["kind"] == "Secret"):
            self.hide([secret.get("data"), secret.get("stringData")])
            for encoded in _strings(secret.get("data")):
                with suppress(binascii.Error, ValueError):
                    self.hide(base64.b64decode(encoded).decode())

    def masked(self, text: str) -> str:
        """Return a text without the hidden values, except where one is part of a name or an image."""
        quoted = {value for value in self._hidden_values if value in text}
        if not quoted:
            return text
        # Public names that contain a hidden value match first, because they are longer, and are left intact.
        kept = {name for name in self._public_names if any(value in name for value in quoted)}
        pattern = "|".join(map(re.escape, sorted(quoted | kept, key=len, reverse=True)))
        return re.sub(pattern, lambda match: match[0] if match[0] in kept else MASK, text)

    def checked(self, action: str, result: ToolResult, log: Path | None = None) -> str:
        """Append a tool's stderr to ``log``, and return its stdout. Raises Missing if the tool failed."""
        errors = redact(self.masked(result.err))
        if log is not None:
            with suppress(OSError), log.open("a", encoding="utf-8") as file:
                file.write(errors)
        if result.code:
            noise = ("Warning", "Use --debug", "level=")
            lines = [line.strip() for line in errors.splitlines() if not line.startswith(noise)]
            raise Missing(f"{action} failed: {' '.join(filter(None, lines))[:500]}")
        return result.out


def _containers(value: Any) -> Iterator[Json]:
    """Yield the container specs nested anywhere in a value, except inside Secrets."""
    if isinstance(value, dict) and "name" in value and isinstance(value.get("image"), str):
        yield value
    elif isinstance(value, dict) and value.get("kind") != "Secret":
        for inner in value.values():
            yield from _containers(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _containers(inner)


def _strings(value: Any) -> Iterator[str]:
    """Yield the strings in nested mappings and lists."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _strings(inner)
