"""Converts the agents' counts of error and warning lines to journal events."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from faults.agent.logs.line_kinds import kind_of
from runner.records.events.log_kinds import LineKind, LogSlice
from runner.redaction import IN_LOGS

MAX_EXAMPLES = 10_000


class LogSlices:
    """Derives each kind from a message whose secrets are masked, so that no kind holds a part of one."""

    def __init__(self, names: Sequence[str]) -> None:
        # ``kind_of`` itself masks every word with a digit.
        words = [re.escape(name) for name in names if not re.search(r"\d", name)]
        self._names = re.compile(rf"(?<![\w-])(?:{'|'.join(words)})(?![\w-])") if words else None
        self._quoted: set[tuple[str, str]] = set()

    def of(self, node: str, report: Mapping[str, Any], t: float) -> LogSlice:
        """Convert an agent's report on a node, which it made at the time ``t``."""
        start, end = (round(max(0.0, t - age_s), 3) for age_s in report["ages"])
        converted: LogSlice = {"from": start, "to": end, "lines": report["lines"]}
        if report["kinds"]:
            converted["kinds"] = self._kinds(node, report["kinds"])
        if report["is_partial"]:
            converted["is_partial"] = True
        if not report["has_levels"]:
            converted["has_levels"] = False
        return converted

    def _kinds(self, node: str, lines: Iterable[Mapping[str, Any]]) -> list[LineKind]:
        kinds: dict[tuple[str, str], LineKind] = {}
        for line in lines:
            level, message = line["level"], line["why"]
            kind = kind_of(self._names.sub("#", message) if self._names else message)
            entry = kinds.setdefault((level, kind), {"level": level, "kind": kind, "count": 0})
            entry["count"] += line["count"]
            if (node, kind) not in self._quoted and len(self._quoted) < MAX_EXAMPLES:
                self._quoted.add((node, kind))
                entry["example"] = IN_LOGS.text(line["text"])
        return list(kinds.values())
