"""Formats plain data as readable YAML: flow style if it fits on a line, and minimal quoting.

This module handles only formatting; callers decide the content.
"""

from __future__ import annotations

import json
import re
import textwrap
from collections.abc import Mapping
from typing import Any

WIDTH = 120

_PLAIN = re.compile(r"[A-Za-z0-9_./$+<=(-](?:[A-Za-z0-9_./$+%<>=@()*;|!?'~^&-]|:(?=[^\s,?])| (?=[^\s#]))*")
"""Strings that are valid plain scalars in both block and flow context."""
_OTHER_TYPE = re.compile(
    r"(?:null|~|true|false|yes|no|on|off|[-+]?[0-9._]*(?:[eE][-+]?[0-9]*)?|0[ox][0-9a-f]+|[-+0-9:.]+|<<|=)",
    re.IGNORECASE,
)
"""Strings that some YAML parsers read as another type, such as a number, time or boolean."""
_NEEDS_ESCAPE = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")


def format_scalar(value: Any) -> str:
    """Format a scalar, quoting it only if necessary."""
    if not isinstance(value, str):
        return json.dumps(value)
    plain = _PLAIN.fullmatch(value) and not _OTHER_TYPE.fullmatch(value)
    if plain and not value.startswith(("- ", "? ", "---", "...")) and not value.endswith((":", " ")):
        return value
    if '"' in value and "'" not in value and value.isprintable():
        return f"'{value}'"
    # A JSON string is a valid double-quoted scalar, once the characters that YAML treats specially are
    # escaped.
    return _NEEDS_ESCAPE.sub(lambda m: f"\\u{ord(m[0]):04x}", json.dumps(value, ensure_ascii=False))


def flow(value: Any) -> str:
    """Format a value on one line in flow style."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{format_scalar(str(k))}: {flow(v)}" for k, v in value.items()) + "}"
    if isinstance(value, list | tuple):
        return "[" + ", ".join(map(flow, value)) + "]"
    return format_scalar(value)


def lines(key: str, value: Any, indent: int = 0) -> list[str]:
    """Format ``key: value`` on one line if it fits, and otherwise in block style."""
    prefix = f"{' ' * indent}{format_scalar(key)}:"
    if isinstance(value, str):
        return _string_lines(prefix, value, indent)
    one_line = f"{prefix} {flow(value)}"
    if not value or not isinstance(value, Mapping | list | tuple):
        return [one_line]
    # A list that contains a mapping with several keys is easier to read in block style.
    if len(one_line) <= WIDTH and not any(isinstance(v, Mapping) and len(v) > 1 for v in value):
        return [one_line]
    return [prefix, *_block_lines(value, indent + 2)]


def _string_lines(prefix: str, value: str, indent: int) -> list[str]:
    """Format a string in block context, where commas and brackets are safe; fold long text."""
    # These characters need no quotes after the first position, so hide them from the test for quoting.
    masked = re.sub(r"(?<=.)[,\[\]{}\"]", "_", value)
    one_line = f"{prefix} {value if format_scalar(masked) == masked else format_scalar(value)}"
    # Folding would alter text that has irregular white space or unprintable characters.
    if len(one_line) <= WIDTH or value != " ".join(value.split()) or not value.isprintable():
        return [one_line]
    folded = textwrap.wrap(value, WIDTH - indent - 2, break_long_words=False, break_on_hyphens=False)
    return [f"{prefix} >-", *(f"{' ' * (indent + 2)}{line}" for line in folded)]


def items(key: str, values: list[Any]) -> list[str]:
    """Format a top-level list, with each item on a single line if it fits."""
    return [f"{key}:", *_block_lines(values, 2)]


def _block_lines(value: Any, indent: int) -> list[str]:
    """Format the entries of a mapping, or the items of a list, in block style."""
    if isinstance(value, Mapping):
        return [line for k, v in value.items() for line in lines(str(k), v, indent)]
    return [line for item in value for line in _list_item_lines(item, indent)]


def _list_item_lines(value: Any, indent: int) -> list[str]:
    """Format a list item on one line if it fits, and otherwise in block style."""
    one_line = f"{' ' * indent}- {flow(value)}"
    if len(one_line) <= WIDTH or not value or not isinstance(value, Mapping | list | tuple):
        return [one_line]
    first_line, *other_lines = _block_lines(value, indent + 2)
    return [f"{' ' * indent}- {first_line.lstrip()}", *other_lines]


def comment(text: str) -> list[str]:
    """Wrap text into YAML comment lines."""
    return [f"# {line}" for line in textwrap.wrap(" ".join(text.split()), WIDTH - 2, break_on_hyphens=False)]
