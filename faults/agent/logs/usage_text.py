"""Recognizes the usage text that a program prints around its reason for not starting. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

_HEADING = re.compile(r"\s*(?:usage(?: of .{1,200})?:(?! ?\d)|usage$)", re.IGNORECASE)
_HINT = re.compile(r"(?i)\s*(?:tip: |(?:try|use|run|see|type|for)\b.{0,200}(?:\s'?-h\b|\bhelp\b))")
_LOG_LINE = re.compile(r"(?!\s).{0,60}(?:\d\d:\d\d:\d\d|\blevel\W{1,3}\w)")
_FAILURE = re.compile(r"(?:\S+:? )?\W*(?:error|fatal|panic|failed)\b", re.IGNORECASE)
BAD_OPTION = re.compile(
    r"(?!\s).{0,200}?(?:flag provided but not defined|flag needs an argument|incorrect usage"
    r"|\b(?:unknown|unrecogni[sz]ed|unexpected|unmatched|unsupported|invalid|illegal|bad|no such"
    r"|missing|required) (?:\w+ )?"
    r"(?:flag|option|argument|parameter|directive|(?:sub)?command|value \S+ for)s?\b)",
    re.IGNORECASE,
)
"""How common parsers reject a command line."""


def are_usage(lines: Iterable[str]) -> Iterator[bool]:
    """Yield for each line whether it belongs to a usage text, or points to one.

    Such a text lasts from its heading to the next line of a logger. Some parsers put their reason after it.
    """
    is_inside = False
    for line in lines:
        if BAD_OPTION.match(line) or (not line[:1].isspace() and _FAILURE.match(line)):
            yield False
        else:
            is_inside = bool(_HEADING.match(line)) or (is_inside and not _LOG_LINE.match(line))
            yield is_inside or bool(_HINT.match(line))
