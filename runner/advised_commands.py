"""Builds the ``seatrial`` commands that messages and reports advise, so that each works when it is pasted.

Put a command at the end of its message, after a colon. It is then never wrapped or rewritten.
"""

from __future__ import annotations

import os
import re
import shlex
import sys
from collections.abc import Mapping

from runner.redaction import placeholders

IN_TEXT = re.compile(r"((?<=: )(?:sudo \S*)?seatrial [a-z]+ .*|'seatrial [a-z][^']*')")
"""A command in a message. Its one group makes ``split`` return the commands at the odd positions."""
_PRIVILEGED = frozenset({"run", "replay", "gate", "sweep", "explore", "heal", "down"})


def command(name: str, /, *arguments: object, **options: object) -> str:
    """Return a shell command. ``allow_exec=True`` gives ``--allow-exec``; None, False and "" give nothing.

    A list repeats its option, and so does a mapping, as ``NAME=VALUE``. The placeholder of a secret becomes
    its environment variable, which the shell demands.
    """
    words = [f"./{word}" if word.startswith("-") else word for word in map(str, arguments)]
    for option, given in options.items():
        values = [f"{key}={value}" for key, value in given.items()] if isinstance(given, Mapping) else given
        for value in values if isinstance(values, list | tuple) else [values]:
            if value is not None and value is not False and value != "":
                words += [f"--{option.replace('_', '-')}", *([] if value is True else [str(value)])]
    return " ".join([_program(name), name, *map(_quote, words)])


def _program(name: str) -> str:
    """Repeat the ``sudo`` that started Seatrial. Its PATH lacks virtual environments."""
    was_sudo = "seatrial" in map(os.path.basename, os.environ.get("SUDO_COMMAND", "").split())
    if name in _PRIVILEGED and was_sudo and os.path.basename(sys.argv[0]) == "seatrial":
        return f"sudo {shlex.quote(os.path.abspath(sys.argv[0]))}"
    return "seatrial"


def _quote(word: str) -> str:
    parts = placeholders.PLACEHOLDER.split(word)
    return "".join(
        f'"${{{placeholders.variable_of(part)}:?}}"' if is_label else part and shlex.quote(part)
        for part, is_label in ((part, number % 2) for number, part in enumerate(parts))
    )
