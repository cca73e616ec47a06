"""Keeps printed text, which may quote a node, from being a command to a CI runner."""

from __future__ import annotations

import re

_COMMAND = re.compile(
    r"(?m)(?:^|\r)[^\S\r\n]*::(?=[^\s:].*::)"  # GitHub trims a line before it looks for ::NAME::
    r"|##\["  # it also still obeys ##[NAME], anywhere in a line
    r"|section_(?:start|end):(?=\d+:)"  # GitLab
)


def without_commands(text: str) -> str:
    r"""Write one character of each command as ``\uXXXX``, which leaves a JSON document's values unchanged."""
    if "::" not in text and "##" not in text and "section_" not in text:
        return text
    return _COMMAND.sub(lambda command: rf"{command[0][:-1]}\u{ord(command[0][-1]):04x}", text)
