"""Shortens a long journal to the samples around a planted defect, which makes a replay much cheaper.

The other samples become gaps, which the judge counts in the network's favour.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.evidence.findings.spans import Spans
from runner.judge.planting.defects import Event, Events

_LISTS = frozenset(["points", "confirmed", "denied", "logged", "skipped", "unchained"])
"""The fields whose lists add up from sample to sample."""


class Excerpts:
    """Excerpts of one journal, and of its copies with planted defects."""

    def __init__(self) -> None:
        self._merged: dict[tuple[int, ...], tuple[Sequence[Event], Event]] = {}
        """The cache keeps the samples, so that their IDs stay unique."""

    def of(self, events: Events, kept: Spans) -> list[Event]:
        """Replace each series of samples outside ``kept`` with one sample that has all their changes."""
        result: list[Event] = []
        series: list[Event] = []
        position = 0
        for event in (*events, None):
            if event and event["event"] != "sample":
                result.append(event)
            elif event and event["t"] not in kept:
                series.append(event)
                position = len(result)
            else:
                if series:
                    result.insert(position, self._merge(series))
                result += [event] if event else []
                series = []
        return result

    def _merge(self, series: Sequence[Event]) -> Event:
        key = tuple(map(id, series))
        if key not in self._merged:
            merged: dict[str, Any] = {}
            entries: dict[str, dict[str, Any]] = {}
            for sample in series:
                _update(merged, sample)
                for node, entry in (sample.get("nodes") or {}).items():
                    _update(entries.setdefault(node, {}), entry)
            self._merged[key] = series, {**merged, "key": False, "nodes": entries}
        return self._merged[key][1]


def _update(merged: dict[str, Any], changes: Mapping[str, Any]) -> None:
    if "answers" in changes:
        merged.pop("response", None)
    for field, value in changes.items():
        if not isinstance(value, dict) or field in ("reach", "udp", "fact_errors", "nodes"):
            merged[field] = value
        elif field in _LISTS:
            for name, items in value.items():
                merged.setdefault(field, {}).setdefault(name, []).extend(items)
        elif merged.get(field):
            merged[field].update(value)
        else:
            merged[field] = dict(value)
