"""Wraps reference text to the terminal's width, keeping YAML examples valid."""

from __future__ import annotations

import re
import textwrap


def wrap(text: str, width: int) -> str:
    """Wrap long lines with a hanging indent."""

    lines: list[str] = []
    for line in text.replace("``", "'").splitlines():
        if len(line) <= width:
            lines.append(line)
            continue
        # An indented line with a {…} or […] value is a YAML example.
        if re.match(r"  (- )?(\w+: )?[{\[]", line):
            lines += _wrap_yaml(line, width)
            continue
        # The hanging indent is that of a second column after two or more spaces, or else the line's own.
        prefix = re.match(r"(?P<first_column> *\S+ {2,})\S|(?P<indent> *)", line)
        indent = len(prefix["first_column"] or prefix["indent"] or "") if prefix else 0
        first_indent = line[:indent]
        lines += textwrap.wrap(
            line[indent:],
            width,
            initial_indent=first_indent,
            subsequent_indent=" " * min(indent, width // 2),
            break_on_hyphens=False,
        )
    return "\n".join(lines) + "\n"


def _wrap_yaml(line: str, width: int) -> list[str]:
    """Wrap a line of flow-style YAML at commas, with indentation that preserves its meaning."""
    first, *rest = line.split(", ")
    lines = [first]
    for part in rest:
        # The 3 characters are the ", " before the part and a comma after it.
        if len(lines[-1]) + len(part) + 3 > width:
            lines[-1] += ","
            lines.append(f"      {part}")
        else:
            lines[-1] += f", {part}"
    return lines
