"""Lines that add entries to a list of a network file, and that work when they are pasted verbatim."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

_PLAIN = re.compile(r"(?:[A-Za-z_/]|\d+\.\d+\.)[\w./+-]*", re.ASCII)
_KEYWORDS = frozenset({"null", "true", "false", "yes", "no", "on", "off"})
_ESCAPES = {"\\": "\\\\", '"': '\\"', "$": "$$"}
_INSTRUCTIONS = {
    "absent": "add these lines at the end of {file}",
    "last": "add these lines at the end of {file}",
    "earlier": "add these lines to the list '{key}' in {file}",
    "inline": "replace '{key}' in {file} with these lines",
    "nested": "give the network in {file} this key, in place of any '{key}' that it has",
}


@dataclass(frozen=True)
class ListPlace:
    """Where further entries of a list go in a network file.

    ``state`` describes the list's key: ``absent``, the ``last`` key, an ``earlier`` key, or ``inline`` if it
    does not have one entry per line. A ``nested`` network is in braces, as in JSON, or amid other sections.
    """

    file: str = ""
    state: Literal["absent", "last", "earlier", "inline", "nested"] = "absent"
    key_indent: int = 0
    entry_indent: int = 2

    def instruction(self, key: str) -> str:
        """Say where the ``lines`` go."""
        return _INSTRUCTIONS[self.state].format(key=key, file=self.file or "the network file")

    def lines(self, key: str, new: Sequence[str], declared: Sequence[str]) -> list[str]:
        """Return the lines that add ``new`` entries, which are flow mappings, to the ``declared`` ones."""
        header, dash = f"{' ' * self.key_indent}{key}:", f"{' ' * self.entry_indent}- "
        if self.state in ("last", "earlier"):
            return [dash + entry for entry in new]
        if self.state == "nested":
            return [f"{header} [{', '.join([*declared, *new])}]"]
        return [header, *(dash + entry for entry in (*declared, *new))]


def scalar(text: str) -> str:
    """Quote text from a node, so that neither YAML, nor parameters, nor a terminal interpret it.

    Only double quotes have escapes, which also keeps the line intact where a CI command in it is defused.
    """
    if _PLAIN.fullmatch(text) and text.lower() not in _KEYWORDS:
        return text
    return '"' + "".join(_ESCAPES.get(char) or _visible(char) for char in text) + '"'


def _visible(char: str) -> str:
    if char.isprintable():
        return char
    return f"\\u{ord(char):04x}" if ord(char) <= 0xFFFF else f"\\U{ord(char):08x}"
