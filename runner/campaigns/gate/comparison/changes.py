"""Pools the changes that several trials found in one read call, kind of error line or metrics endpoint."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from runner.campaigns.gate.comparison.votes import Vote, conclude
from runner.records.comparison import ANSWER, ERROR_LINE, METRIC, Change, Comparison, Design, Kind, Status

KINDS: Mapping[str, Kind] = {ANSWER: "answers", ERROR_LINE: "errors", METRIC: "metrics"}
MAX_SHOWN = 4


class Finding(NamedTuple):
    """The changes that one trial found. A trial that looked and found none has a finding too."""

    run: str
    design: Design
    changes: Sequence[Change]


def pool_changes(
    measure: str, of: str, findings: Sequence[Finding], trials: Mapping[Design, int]
) -> Iterator[Comparison]:
    """Yield the confirmed and the suspected changes, or else those that are only listed."""
    by_field: dict[str, list[Change]] = {}
    for change in (change for finding in findings for change in finding.changes):
        by_field.setdefault(change.field, []).append(change)
    refusing = [{change.field for change in one.changes if change.refuses} for one in findings]
    by_status: dict[tuple[Status, Design | None], list[Change]] = {}
    listed = []
    for field, changes in by_field.items():
        if not (first := next((one for one in changes if one.refuses), None)):
            listed.append(changes[0])
            continue
        votes: dict[Design, list[Vote]] = {}
        for finding, own in zip(findings, refusing, strict=True):
            votes.setdefault(finding.design, []).append("yes" if field in own else "no")
        is_certain = any(one.refuses and one.is_certain for one in changes)
        outcome = ("different", None) if is_certain else conclude(votes, trials)
        if outcome[0] != "same":
            by_status.setdefault(outcome, []).append(first)
    if listed and not by_status:
        by_status["listed", None], listed = listed, []
    for (status, repeat), changes in by_status.items():
        fields = {change.field for change in changes if change.refuses}
        yield Comparison(
            KINDS[measure],
            measure,
            of,
            status,
            title=of if measure != ERROR_LINE else f"new {changes[0].what} line",
            text=_joined(change.text for change in (*changes, *listed)),
            fields=tuple(sorted(fields)) if any(fields) else (),
            trials=tuple(one.run for one in findings if one.changes),
            repeat=repeat,
        )


def _joined(texts: Iterable[str]) -> str:
    distinct = list(dict.fromkeys(texts))
    more = (
        [f"and {len(distinct) - MAX_SHOWN} more"] if len(distinct) > MAX_SHOWN + 1 else distinct[MAX_SHOWN:]
    )
    return "; ".join([*distinct[:MAX_SHOWN], *more])
