"""Asks for the secrets that a replay or a resumed campaign needs."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from runner.redaction.placeholders import placeholder, request


def secrets_request(labels: Sequence[str], again: Callable[..., str] | None = None) -> str:
    """Return the message. ``again`` is ``advised_commands.command``, with all arguments but ``param``."""
    if again is None:
        return request(labels)
    return f"{request(labels)} and run: {again(param={label: placeholder(label) for label in labels})}"
