"""``logs/times.json``: when each part of a node's log was written, on the run's clock.

The times come from watching the files grow, so they do not depend on the node's clock or log format.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

FILE = "times.json"
EXCERPT_SUFFIX = ".excerpt.log"
"""Ends the name of a partial copy of a log that is outside the run directory."""


class Growth(NamedTuple):
    """A log grew to ``size`` bytes between two times."""

    size: int
    start: float
    end: float


def write_log_times(logs: Path, times: Mapping[str, Sequence[Growth]]) -> None:
    """Write the growth of each node's log into a run's ``logs`` folder. Raises OSError."""
    rounded = {
        node: [(size, round(start, 3), round(end, 3)) for size, start, end in growths]
        for node, growths in times.items()
    }
    (logs / FILE).write_text(json.dumps(rounded, separators=(",", ":")), encoding="utf-8")


def read_log_times(logs: Path) -> dict[str, list[Growth]]:
    """Read the growth of each node's log; return nothing if the file is missing or damaged."""
    try:
        stored = json.loads((logs / FILE).read_bytes(), parse_constant=int)  # int() rejects NaN
        return {
            node: [Growth(int(size), float(start), float(end)) for size, start, end in growths]
            for node, growths in stored.items()
        }
    except OSError, ValueError, TypeError, AttributeError:
        return {}
