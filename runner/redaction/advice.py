"""Asks for the secrets that a replay or a resumed campaign needs."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from runner.advised_commands import command
from runner.redaction.placeholders import placeholder, request


def secrets_request(labels: Sequence[str], words: Sequence[str] = ()) -> str:
    """Return the message, with the command that ``words`` give as ``seatrial COMMAND FOLDER FLAG...``."""
    if not words:
        return request(labels)
    _, name, folder, *flags = words
    advice = command(name, folder, param={label: placeholder(label) for label in labels})
    return f"{request(labels)} and run: {advice} {shlex.join(flags)}".rstrip()
