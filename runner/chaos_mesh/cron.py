"""Cron expressions in Chaos Mesh's dialect. Times are seconds since a midnight on Monday, 1 January."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from math import inf

from runner.chaos_mesh.fields import Fields

_APPLIED = datetime(2024, 1, 1, tzinfo=UTC)
_DESCRIPTORS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}


def parse_cron(spec: Fields, key: str) -> Callable[[float], float]:
    """Return the function from a time to the first tick after it, or to inf. Raises Untranslatable."""
    text, has_zone = re.subn(r"^(CRON_)?TZ=\S+\s+", "", spec.text(key).strip())
    if has_zone:
        spec.leave_out(key, "its time zone is ignored")
    if text.startswith("@every "):
        every_s = max(1, int(Fields({key: text.removeprefix("@every ")}, spec.path).seconds(key)))
        return lambda after_s: after_s + every_s
    from cronsim import CronSim, CronSimError

    expression = _in_debian_dialect(text)

    def next_tick(after_s: float) -> float:
        try:
            return (
                next(CronSim(expression, _APPLIED + timedelta(seconds=after_s))) - _APPLIED
            ).total_seconds()
        except CronSimError:
            raise spec.error(
                key, f"{text!r:.60} is not a schedule such as '*/5 * * * *' or '@every 5m'"
            ) from None
        except StopIteration, OverflowError, ValueError:  # no such date before the year 10000
            return inf

    return next_tick


def _in_debian_dialect(text: str) -> str:
    """Unlike Debian, Chaos Mesh takes ``*/2`` as a restriction, so that either day field may match."""
    parts = [
        "*" if part == "*/1" else part for part in _DESCRIPTORS.get(text, text).replace("?", "*").split()
    ]
    if len(parts) >= 3:
        parts[-3], parts[-1] = parts[-3].replace("*/", "1-31/"), parts[-1].replace("*/", "0-6/")
    return " ".join(parts)
