"""Resolves the names and times by which users select a run's data."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from math import isfinite

from pydantic_core import PydanticCustomError

from faults.fields import Moment, parse_moment
from runner.scenario.problems import nearest_or_all
from runner.state.index import JournalIndex

TIME_FORMS = "write 10s (since the steady state), split + 5s or end of split"


class SelectionError(ValueError):
    """The run has no such node, fact, graph or time. The message is shown to the user."""


def require_known(kind: str, names: Iterable[str], known: Collection[str], owner: str = "the run") -> None:
    """Raise SelectionError for the first name that is not in ``known``."""
    for name in names:
        if name not in known:
            hint = nearest_or_all(str(name), list(known)) if known else ""
            raise SelectionError(f"{owner} has no {kind} '{name}'{hint}")


def run_time(index: JournalIndex, at: str | float) -> float:
    """Convert a timeline time, or seconds since the steady state, to the run's clock."""
    if isinstance(at, int | float) and isfinite(at):
        return index.start + at
    try:
        time_spec = parse_moment(at)
        offset_s = time_spec.sign * time_spec.plus.seconds(index.header.get("units") or {})
    except PydanticCustomError, KeyError:
        raise SelectionError(f"invalid time '{at}': {TIME_FORMS}") from None
    return _anchor(index, time_spec) + offset_s


def _anchor(index: JournalIndex, time_spec: Moment) -> float:
    """Return the run-clock time from which a time counts: the steady state, or a step's start or end."""
    if time_spec.anchor == "steady":
        return index.start
    if time_spec.anchor not in ("start", "end"):
        raise SelectionError(f"invalid time '{time_spec}' for a stored run: {TIME_FORMS}")
    occurrences = index.occurrences.values()
    # A time may refer to a step, or to one of its occurrences.
    known_names = dict.fromkeys(
        name for occurrence in occurrences for name in (occurrence.step, occurrence.name)
    )
    require_known("step", [time_spec.name], known_names)
    matching = [
        occurrence for occurrence in occurrences if time_spec.name in (occurrence.step, occurrence.name)
    ]
    if time_spec.anchor == "start":
        return min(occurrence.start for occurrence in matching)
    # An open-ended fault lasts until the final heal begins (``healing``).
    return max(index.healing if occurrence.end is None else occurrence.end for occurrence in matching)
