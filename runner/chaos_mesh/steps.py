"""From each run of an experiment to the steps of a scenario: idle time, overlaps, repeats and names."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import count
from math import isclose
from typing import Any

from faults.fields import as_list

_LONGEST_IDLE_S = 300.0


@dataclass
class Step:
    """A fault and its period. A momentary fault ends at its start, and a permanent one at infinity."""

    name: str
    start_s: float
    end_s: float
    kind: str
    fields: dict[str, Any]
    has_tc_filter: bool
    is_scheduled: bool = False
    times: int = 1
    every_s: float = 0.0

    @property
    def selectors(self) -> list[dict[str, Any]]:
        """The two ends of the links, or else the targets."""
        ends = self.fields.get("between") or [self.fields[k] for k in ("from", "to") if k in self.fields]
        return [end if isinstance(end, dict) else {} for end in ends] or [self.fields]


def arrange(runs: Sequence[Step], notes: list[str]) -> list[Step]:
    """Turn ``runs`` into uniquely named steps in the order of time, and note what differs."""
    runs = sorted(runs, key=lambda run: run.start_s)
    _shorten_idle_time(runs, notes)
    _handle_overlaps(runs, notes)
    steps, taken = _fold_repeats(runs), set[str]()
    for step in steps:
        stem = re.sub(r"[^a-z0-9]+", "-", step.name.lower())[:50].strip("-")
        if not re.fullmatch(r"[a-z]\w*-.*[a-z].*", stem):  # it could be the name of a group or node
            stem = f"chaos-{stem}".rstrip("-")
        step.name = next(name for n in count(1) if (name := f"{stem}-{n}" if n > 1 else stem) not in taken)
        taken.add(step.name)
    return steps


def _shorten_idle_time(runs: Sequence[Step], notes: list[str]) -> None:
    skipped_s = busy_until_s = runs[0].start_s if runs[0].is_scheduled else 0.0
    for run in runs:
        if run.is_scheduled and (excess_s := run.start_s - busy_until_s - _LONGEST_IDLE_S) > 0:
            skipped_s += excess_s
            notes.append(f"Idle time before a scheduled fault is shortened to {_LONGEST_IDLE_S:g} s.")
        busy_until_s = max(busy_until_s, run.end_s)
        run.start_s -= skipped_s
        run.end_s -= skipped_s


def _overlaps(runs: Sequence[Step]) -> Iterator[tuple[Step, Step]]:
    for number, one in enumerate(runs, 1):
        for other in runs[number:]:
            if other.start_s >= one.end_s and other.start_s > one.start_s:
                break
            yield one, other


def _handle_overlaps(runs: Sequence[Step], notes: list[str]) -> None:
    """Unlike experiments, overlapping steps of one kind need ``any`` to hit the same nodes."""
    independent: set[str] = set()
    differences: dict[str, set[str]] = {}
    for one, other in _overlaps(runs):
        if one.kind == other.kind:
            independent |= {one.name, other.name}
        if difference := _difference(one, other):
            differences.setdefault(difference, set()).update((one.name, other.name))
    notes += [f"{', '.join(sorted(names))}: {difference}." for difference, names in differences.items()]
    for run in (run for run in runs if run.name in independent):
        for selector in run.selectors:
            if selector.get("pick") == 1:
                selector["pick"] = "any 1"
        if len(run.selectors) == 1:
            run.fields.setdefault("pick", "any 100%")


def _difference(one: Step, other: Step) -> str:
    if one.has_tc_filter and other.has_tc_filter and _may_meet(one, other):
        return (
            "where these overlap on a link, their delays and losses add up, whereas Chaos Mesh applies only "
            "one experiment with a 'target' to each packet"
        )
    if one.kind == other.kind == "starve" and _may_meet(one, other):
        return "where these overlap on a node, the lowest CPU limit applies, whereas CPU stress adds up"
    return ""


def _may_meet(one: Step, other: Step) -> bool:
    is_undirected = "between" in one.fields or "between" in other.fields
    orders = (other.selectors, other.selectors[::-1]) if is_undirected else (other.selectors,)
    return any(all(map(_may_share_a_node, one.selectors, order)) for order in orders)


def _may_share_a_node(one: dict[str, Any], other: dict[str, Any]) -> bool:
    def allowed(selector: dict[str, Any]) -> dict[object, set[str]]:
        lists = {(key,): selector[key] for key in ("of", "host") if isinstance(selector.get(key), list)}
        conditions = {**lists, **selector.get("label", {})}
        return {key: set(as_list(value)) for key, value in conditions.items()}

    others = allowed(other)
    return all(values & others.get(key, values) for key, values in allowed(one).items())


def _fold_repeats(runs: Sequence[Step]) -> list[Step]:
    steps: list[Step] = []
    latest: dict[str, Step] = {}
    for run in runs:
        if (step := latest.get(run.name)) and run.is_scheduled and _continues(step, run):
            step.every_s = (run.start_s - step.start_s) / step.times
            step.times += 1
        else:
            steps.append(run)
            latest[run.name] = run
    return steps


def _continues(step: Step, run: Step) -> bool:
    return (
        (step.kind, step.fields) == (run.kind, run.fields)
        and run.start_s > step.end_s
        and isclose(step.end_s - step.start_s, run.end_s - run.start_s)
        and (step.times == 1 or isclose(run.start_s, step.start_s + step.times * step.every_s))
    )
