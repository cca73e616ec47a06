"""The conditions of a trial, for its report: parameters, fault settings and the conditions that failed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import pairwise
from typing import Any

from faults.fault import Chosen
from runner.plan import descriptions
from runner.records.cause import Cause
from runner.reports.formatting import truncate
from runner.reports.html.log_reading import printable
from runner.scenario.document.parameters import format_scalar
from runner.scenario.model import Scenario
from runner.scenario.resolved_keys import RESOLVED
from runner.state.occurrences import Event

MAX_CHARS = 240
PREFIX_CHARS = 20


def parameters(scenario: Scenario) -> list[str]:
    """Return ``name=value`` for each parameter, spelt as in the tables of a sweep."""
    values = scenario.resolved.get(RESOLVED, {}).get("parameters") or {}
    return [printable(f"{name}={format_scalar(value)}") for name, value in values.items()]


def failed_conditions(reason: str, causes: Iterable[Cause]) -> tuple[str, list[str]]:
    """Split an expectation's reason into an introduction and one item per failed condition, for a list.

    For example, "at 5 s: A; B" with the causes A and B gives ``("at 5 s:", ["A", "B"])``. But "at 5 s: A; at
    7 s: B" has no common introduction, and gives ``("", ["at 5 s: A", "at 7 s: B"])``. If there is nothing to
    split, return ``(reason, [])``.
    """
    starts = _cause_offsets(reason, causes)
    # A cause's own text may contain semicolons, so only the last one before the next cause separates items.
    separators = []
    for previous_start, next_start in pairwise(starts):
        separator = reason.rfind("; ", previous_start, next_start)
        if separator >= 0:
            separators.append(separator)
    if not separators:
        return reason, []
    later_item_starts = [separator + len("; ") for separator in separators]
    # If each later item begins directly with its cause, the text before the first cause introduces them all.
    has_shared_introduction = all(item_start in starts for item_start in later_item_starts)
    first = starts[0] if has_shared_introduction else 0
    bounds = zip([first, *later_item_starts], [*separators, len(reason)], strict=True)
    return reason[:first].rstrip(), [reason[start:end] for start, end in bounds]


def _cause_offsets(reason: str, causes: Iterable[Cause]) -> list[int]:
    """Return the offsets at which the causes' own reasons appear in ``reason``, in ascending order."""
    # A cause's reason may end with a count from an earlier time. In that case, search only for its beginning.
    cause_texts = (
        cause.reason if cause.reason in reason else cause.reason[:PREFIX_CHARS] for cause in causes
    )
    return sorted({reason.index(text) for text in cause_texts if text and text in reason})


class FaultSettings:
    """Describes each fault occurrence. Pass the journal through ``observe`` first."""

    def __init__(self, scenario: Scenario) -> None:
        self._steps = {step.name: step for step in scenario.timeline}
        self._events: dict[str, Mapping[str, Any]] = {}

    def observe(self, journal: Iterable[Event]) -> Iterator[Event]:
        """Yield the journal's events, noting each occurrence's step and random values."""
        for event in journal:
            if event["event"] == "step":
                self._events[str(event.get("trial") or event.get("step"))] = event
            yield event

    def describe(self, name: str) -> list[str]:
        """Return an occurrence's settings, the values chosen for it, and its timing.

        The result is empty for a fault that was injected by hand, which is not in the scenario.
        """
        event = self._events.get(name, {})
        step = self._steps.get(event.get("step", name))
        # A fault that was injected by hand may share its name with a step of another kind.
        if step is None or step.fault.kind != event.get("kind", step.fault.kind):
            return []
        random_values = event.get("draws") or {}
        chosen = descriptions.describe_random_values(Chosen(targets=(), draws=random_values))
        settings = descriptions.describe_fault(step.fault).removeprefix(step.fault.kind).strip()
        lines = [settings]
        # Without chosen values, show the ranges from which they would be chosen.
        lines += chosen or descriptions.describe_ranges(step.fault)
        if step.lasting is not None:
            lines.append(f"for {step.lasting}")
        return [_shorten(line) for line in (*lines, *descriptions.describe_modifiers(step)) if line]


def _shorten(text: str) -> str:
    return truncate(printable(text), MAX_CHARS)
