"""Parses the command-line syntax of quiet hours, error budgets and retention.

Invalid input raises ValueError with a user-facing message.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from datetime import tzinfo
from pathlib import Path
from zoneinfo import ZoneInfo

from pydantic_core import PydanticCustomError

from faults.fields import NUMBER, parse_duration
from runner.campaigns.watch.error_budget import ErrorBudget
from runner.campaigns.watch.quiet_hours import DAYS
from runner.campaigns.watch.retention import Retention

LOCAL = Path("/etc/localtime")
BYTES = {"MB": 1e6, "GB": 1e9, "TB": 1e12, "MiB": 2.0**20, "GiB": 2.0**30, "TiB": 2.0**40}
DAY_S = 86400.0
_DAY_MINUTES = 24 * 60


def parse_seconds(text: str) -> float:
    """Parse a duration (``90s``, ``30m``, ``12h``, ``7d``) into seconds."""
    if match := re.fullmatch(rf"({NUMBER}) ?d(?:ays?)?", text):
        seconds = float(match[1]) * DAY_S
    else:
        try:
            duration = parse_duration(text)
        except PydanticCustomError as error:
            raise ValueError(error.message()) from None
        # Protocol time, such as a number of slots, has no known length here; 0 gets it rejected below.
        seconds = 0.0 if duration.is_protocol else duration.seconds()
    if seconds <= 0:
        raise ValueError(f"invalid duration '{text}': expected a positive time such as 30m, 12h or 7d")
    return seconds


def hours(text: str) -> tuple[int, int]:
    """Parse ``22:00-06:00`` into its start and end in minutes of the day; 24:00 is minute 1440."""
    match = re.fullmatch(r"(\d\d?):(\d\d) ?[-–] ?(\d\d?):(\d\d)", text)
    if match:
        start_hour, start_minute, end_hour, end_minute = map(int, match.groups())
        start = start_hour * 60 + start_minute
        end = end_hour * 60 + end_minute
        are_valid_times = max(start_minute, end_minute) < 60 and max(start, end) <= _DAY_MINUTES
        # Equal times could mean no time or the whole day.
        if are_valid_times and start % _DAY_MINUTES != end % _DAY_MINUTES:
            return start % _DAY_MINUTES, end
    raise ValueError(f"invalid hours '{text}': expected a range such as 22:00-06:00")


def days(text: str) -> frozenset[int]:
    """Parse ``mon-fri`` or ``sat,sun`` into weekday numbers; 0 is Monday."""
    weekdays: set[int] = set()
    for part in text.lower().split(","):
        first, dash, last = (p.strip()[:3] for p in part.partition("-"))
        if first not in DAYS or (dash and last not in DAYS):
            raise ValueError(f"invalid weekdays '{text}': expected a range (mon-fri) or a list (mon,wed,sat)")
        first_day, last_day = DAYS.index(first), DAYS.index(last if dash else first)
        day_count = (last_day - first_day) % 7 + 1  # fri-mon wraps around
        weekdays |= {(first_day + offset) % 7 for offset in range(day_count)}
    return frozenset(weekdays)


def zone(name: str) -> tuple[tzinfo, str]:
    """Return a DST-aware time zone and its name; an empty name selects this machine's zone."""
    name = name or os.environ.get("TZ", "").removeprefix(":")
    if not name and not LOCAL.exists():
        name = "UTC"
    try:
        if name:
            return ZoneInfo(name), name
        with LOCAL.open("rb") as file:
            zone_name = LOCAL.resolve().as_posix().partition("zoneinfo/")[2]
            return ZoneInfo.from_file(file, zone_name or None), zone_name or "this machine"
    except OSError, ValueError, KeyError:
        text = f"unknown time zone '{name or LOCAL}': expected a name such as Europe/Berlin or UTC"
        raise ValueError(text) from None


def error_budget(text: str) -> ErrorBudget:
    """Parse ``3 in 24h`` (violated trials) or ``2h in 7d`` (unhealthy time)."""
    amount, separator, window = (part.strip() for part in text.partition(" in "))
    if not separator or not amount:
        raise ValueError(
            f"invalid error budget '{text}': "
            "expected violated trials ('3 in 24h') or unhealthy time ('2h in 7d')"
        )
    window_s = parse_seconds(window)
    if amount.isdecimal():
        if not int(amount):
            raise ValueError(
                f"error budget '{text}' is exhausted before the first trial: write '1 in {window}'"
            )
        return ErrorBudget(window_s, violated=int(amount))
    unhealthy_s = parse_seconds(amount)
    if unhealthy_s > window_s:
        raise ValueError(f"error budget '{text}' can never be exhausted: {window} is shorter than {amount}")
    return ErrorBudget(window_s, unhealthy_s=unhealthy_s)


def retention(texts: Sequence[str]) -> Retention:
    """Parse a size limit (``10GB``), an age limit (``14d``), or both."""
    max_bytes, max_age_s = None, None
    for text in texts:
        if match := re.fullmatch(rf"({NUMBER}) ?({'|'.join(BYTES)})", text, re.IGNORECASE):
            unit = next(u for u in BYTES if u.lower() == match[2].lower())
            max_bytes = float(match[1]) * BYTES[unit]
        else:
            try:
                max_age_s = parse_seconds(text)
            except ValueError:
                raise ValueError(
                    f"invalid retention limit '{text}': expected a size (10GB) or an age (14d)"
                ) from None
    return Retention(max_bytes, max_age_s)
