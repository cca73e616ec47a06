"""Reading the timestamp that a node wrote into a log line. No I/O."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import NamedTuple

ZONE_STEP_S = 900
"""Time zones differ by multiples of this, so a timestamp modulo this period needs no zone or date."""
FIELDS = ("ts", "t", "time", "@timestamp", "timestamp", "asctime")
"""The JSON and logfmt keys that loggers use, the least ambiguous first."""
_PREFIX_CHARS = 80
_MAX_STRUCTURED_CHARS = 1 << 16
_TIME = re.compile(
    r"(?<![\d:.])\d\d?:(?P<minute>[0-5]\d):(?P<second>[0-5]\d)(?:[.,](?P<fraction>\d{1,18}))?(?!\d)"
    r"|(?<![\w.])(?P<unix>[1-4]\d{9})(?:\.(?P<decimals>\d{1,18})|(?P<subunits>(?:\d{3}){1,3}))?(?![\w.])"
    r"|(?<![\w.])(?P<mantissa>[1-4]\.\d{9,27})[eE]\+?0?9(?![\w.])"
)
_LOGFMT = re.compile(r'(?<!\S)([\w@.-]+)=("(?:[^"\\]|\\.)*"|\S*)')


class Timestamp(NamedTuple):
    """A clock reading in seconds modulo ``ZONE_STEP_S``, and the number of its significant decimals."""

    seconds: float
    decimals: int


def timestamp_of(line: str, before: int) -> Timestamp | None:
    """Return the timestamp that the logger wrote into a line, or None if it has none.

    That is the first time of day or Unix time that starts before the character index ``before``, or else the
    value of a JSON or logfmt key in ``FIELDS``. Other times in a line are ignored, because they may describe
    the message, such as a block's timestamp.
    """
    # Outside JSON, look in the line's plain-text prefix, which ends at the first structured field.
    if not line.lstrip().startswith("{"):
        prefix = re.split(r"[={]", line[: min(before, _PREFIX_CHARS)], maxsplit=1)[0]
        # Search beyond the prefix, so that a timestamp that starts inside it is not cut short.
        match = _TIME.search(line, 0, 2 * _PREFIX_CHARS)
        if match and match.start() < len(prefix):
            return _timestamp(match)
    if len(line) > _MAX_STRUCTURED_CHARS:
        return None
    for field_value in _field_values(line):
        if field_match := _TIME.search(field_value):
            return _timestamp(field_match)
    return None


def nearest(seconds: float) -> float:
    """Remove any time zone offset from the difference between two clock readings.

    Time zones differ by multiples of ``ZONE_STEP_S`` (15 minutes). So add or subtract that step until the
    difference is nearest to zero. For example, 3602 s becomes 2 s, and 899 s becomes -1 s.
    """
    return (seconds + ZONE_STEP_S / 2) % ZONE_STEP_S - ZONE_STEP_S / 2


def _field_values(line: str) -> Iterator[str]:
    """Yield the values of a JSON or logfmt line's timestamp fields, in the order of ``FIELDS``."""
    try:
        fields = json.loads(line, parse_float=str, parse_int=str)
    except (ValueError, RecursionError):
        fields = dict(reversed(_LOGFMT.findall(line)))  # reversed, so that a key's first value wins
    if isinstance(fields, dict):
        by_lowercase_key = {key.lower(): value for key, value in fields.items()}
        yield from (by_lowercase_key[key] for key in FIELDS if isinstance(by_lowercase_key.get(key), str))


def _timestamp(match: re.Match[str]) -> Timestamp:
    """Convert a match of ``_TIME``: a time of day, a Unix time, or a Unix time in scientific notation.

    The seconds are taken modulo ``ZONE_STEP_S``, which makes the hour, date and time zone irrelevant. The
    fraction is cut to microseconds.
    """
    if match["minute"]:
        whole_seconds, fraction = 60 * int(match["minute"]) + int(match["second"]), match["fraction"]
    elif match["unix"]:
        whole_seconds, fraction = int(match["unix"]), match["decimals"] or match["subunits"]
    else:
        digits = match["mantissa"].replace(".", "")
        whole_seconds, fraction = int(digits[:10]), digits[10:]  # a Unix time has ten whole digits
    fraction = (fraction or "")[:6].rstrip("0")
    return Timestamp(whole_seconds % ZONE_STEP_S + float(f"0.{fraction}"), len(fraction))
