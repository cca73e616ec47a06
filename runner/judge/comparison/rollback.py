"""What a journal shows about a rollback, in which the previous version takes over the candidate's data."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from runner.judge.comparison.answer_values import Noise
from runner.judge.comparison.compare import KINDS
from runner.judge.comparison.periods import periods_of
from runner.judge.comparison.releases import release_names
from runner.judge.comparison.replies import (
    OPENING,
    CallReplies,
    Path,
    Reply,
    call_replies,
    documents_of,
    grouped,
    quoted,
    times_of,
)
from runner.judge.comparison.trial import ComparedTrial
from runner.scenario.model import Scenario
from runner.state.index import JournalIndex
from runner.state.occurrences import Event


@dataclass(frozen=True)
class Rollback:
    """A rollback that has started the previous version on some node. Times are on the run clock."""

    previous: str
    candidate: str
    started: dict[str, float]
    """Node → when it started the previous version again."""
    changed_answers: tuple[str, ...]
    """How the answers about final data differ from those before the rollback."""


def rollback_of(
    scenario: Scenario, step: str, index: JournalIndex, journal: Sequence[Event]
) -> Rollback | None:
    """Return the rollback that ``step`` performs; None if the previous version never ran again."""
    occurrence = index.occurrences.get(step)
    if occurrence is None:
        return None
    starts = [one for one in index.lifecycle_events if one["event"] == "started"]
    # A new container may exit before any agent has seen it.
    times = [
        (one["t"], one["node"]) for one in (*starts, *(one for one in index.replacements if one["done"]))
    ]
    started = {node: t for t, node in sorted(times, reverse=True) if t > occurrence.start}
    if not started:
        return None
    events: dict[str, list[Any]] = {kind: [one for one in journal if one["event"] == kind] for kind in KINDS}
    trial = ComparedTrial(scenario, index, "periods", periods_of(events["period"], index), events)
    return Rollback(*release_names(trial, events["programs"]), started, changed_answers(trial))


def changed_answers(trial: ComparedTrial) -> tuple[str, ...]:
    """Describe one change for each call about final data that has any."""
    calls = (call for call in call_replies(trial, metrics=False) if call.about == "final" and call.candidate)
    return tuple(change for call in calls if (change := next(_changes(call), "")))


def _changes(call: CallReplies) -> Iterator[str]:
    """Yield what every node answers otherwise than it did under the candidate.

    The blocks of the opening round are the control: a field counts only if neither time, nor a restart, nor
    the version has changed it there.
    """
    last_round = call.candidate[-1].round
    opening = [one for one in call.previous if one.round == OPENING and one.document]
    before, after = (
        grouped((one for one in replies if one.round >= last_round), lambda one: one.arguments)
        for replies in (call.candidate, call.previous)
    )
    noise = Noise([*opening, *call.candidate])
    stable = {
        path
        for reply in opening
        for old in documents_of([reply])
        for new in documents_of(before.get(reply.arguments, ()))
        for path in old.fields.keys() & new.fields.keys()
    }
    # A node that prunes its history drops the oldest blocks first.
    is_kept = call.from_preset or any(documents_of(after.get(one.arguments, ())) for one in opening)
    for arguments in sorted(before.keys() & after.keys()):
        old, new = before[arguments], after[arguments]
        if not (opening and all(one.document for one in old) and times_of(new) >= 2):
            continue
        if is_kept and all(one.kind == "error" for one in new):
            yield f"{call.of} gives {new[0].outcome} instead of an answer for {arguments}"
        elif paths := _changed_values(noise, old, new) & stable:
            yield f"{call.of}: {quoted(min(paths))} has another value for {arguments}"


def _changed_values(noise: Noise, old: Sequence[Reply], new: Sequence[Reply]) -> set[Path]:
    found = [
        {path for path, what in noise.differences(documents_of(old)[0], document).items() if what == "value"}
        for document in documents_of(new)
    ]
    return set.intersection(*found) if found else set()
