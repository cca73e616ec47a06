"""Lists the metrics that the candidate no longer exports, or exports with another type."""

from __future__ import annotations

from collections.abc import Iterator

from runner.judge.comparison.replies import CallReplies, call_replies, documents_of
from runner.judge.comparison.trial import ComparedTrial
from runner.records.comparison import METRIC, Change, Examined


def metric_changes(trial: ComparedTrial) -> tuple[list[Change], list[Examined]]:
    """Return the changes, none of which refuses, and how many metrics of each endpoint were compared."""
    changes: list[Change] = []
    examined: list[Examined] = []
    for call in call_replies(trial, metrics=True):
        # A metric with labels exists only after its first use, so only those that were always there count.
        scrapes = [
            {(path[0], name) for path, own in one.fields.items() for name in own.types}
            for one in documents_of(call.previous)
        ]
        usual = dict(sorted(set.intersection(*scrapes))) if scrapes else {}
        if usual and call.candidate:
            changes += _changes(call, usual)
            examined.append(Examined(METRIC, call.of, count=len(usual)))
        elif call.problem or not call.from_preset:
            problem = call.problem or "the previous version exports no metrics there"
            examined.append(Examined(METRIC, call.of, problem=problem))
    return changes, examined


def _changes(call: CallReplies, usual: dict[str, str]) -> Iterator[Change]:
    documents = documents_of(call.candidate)
    if not documents:
        yield Change(METRIC, call.of, "error", "", f"gives {call.candidate[0].outcome}", refuses=False)
        return
    types: dict[str, set[str]] = {}
    for document in documents:
        for (name,), own in document.fields.items():
            types.setdefault(name, set()).update(own.types)
    for name, kind in usual.items():
        if name not in types:
            yield Change(METRIC, call.of, "removed", name, f"'{name}' is gone", refuses=False)
        elif kind not in types[name]:
            text = f"'{name}' has the type {min(types[name])} instead of {kind}"
            yield Change(METRIC, call.of, "type", name, text, refuses=False)
