"""The failed queries behind an unknown result."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from functools import cached_property
from math import inf
from typing import NamedTuple

from runner.evidence.decision.observations import DERIVED_FROM
from runner.evidence.findings import advice
from runner.evidence.findings.share import names
from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.node_states import Duty
from runner.judge.signals.expressions import bare_cause, leaves
from runner.judge.windows.window import Window
from runner.records.verdict import ExpectationVerdict
from runner.state.index import JournalIndex
from runner.state.occurrences import Event

MIN_FAILURE_S = 1.0


class _Failure(NamedTuple):
    node: str
    fact: str
    """Empty if the error concerns all of the node's facts."""
    error: str


class QueryFailures:
    """Reads the journal once more, and only if a result is unknown at some node."""

    def __init__(self, journal: Iterable[Event], index: JournalIndex) -> None:
        self._journal, self._index = journal, index

    def explain(self, result: ExpectationVerdict, window: Window) -> ExpectationVerdict:
        """Add the error that hid the unknown nodes' facts for longest, unless the reason quotes it."""
        unknown = {node for node, one in result.nodes.items() if one.verdict == "unknown"}
        facts = {bare_cause(leaf).fact for leaf in leaves(window.expectation.that)} - {""}
        if result.verdict != "unknown" or window.frame.cut_short or not (unknown and facts):
            return result
        if advice.MORE_HEIGHTS in result.remedy and (hint := self._lookup_hint(facts)):
            return _with_hint(result, hint, advice.MORE_HEIGHTS)
        facts |= {DERIVED_FROM.get(fact, fact) for fact in facts}
        facts |= {"", "head"} if "height" in facts else {""}
        hidden = {
            one: Spans(periods).clip(window.frame.opens, window.end)
            - self._index.states.exempt(one.node, Duty.RESPOND)
            for one, periods in self._periods.items()
            if one.node in unknown and one.fact in facts
        }
        lasting = [one for one, spans in hidden.items() if spans.total >= MIN_FAILURE_S]
        longest = max(lasting, key=lambda one: hidden[one].total, default=None)
        if longest is None or longest.error in result.reason:
            return result
        same = [one for one in lasting if one.error == longest.error]
        first_s = min(hidden[one][0][0] for one in same) - self._index.start
        hint = f"a query of {names(sorted({one.node for one in same}))} failed at {first_s:.1f} s"
        return _with_hint(result, f"{hint}: {longest.error}", advice.CHECK_OBSERVE)

    def _lookup_hint(self, facts: Collection[str]) -> str:
        """Samples do not record the errors of a query by height, but the final audit repeats it."""
        errors = {
            node: one["why"]
            for event in self._audits
            for node, one in (event["nodes"].items() if event["fact"] in facts else ())
            if one.get("why") and not one.get("points")
        }
        return (
            f"the query by $height failed at {names(sorted(errors))}: {errors[min(errors)]}" if errors else ""
        )

    @cached_property
    def _audits(self) -> list[Event]:
        return [event for event in self._journal if event["event"] == "audit"]

    @cached_property
    def _periods(self) -> Mapping[_Failure, list[Span]]:
        periods: dict[_Failure, list[Span]] = defaultdict(list)
        ongoing: dict[str, list[_Failure]] = {}
        for event in (event for event in self._journal if event["event"] == "sample"):
            for node, entry in (event.get("nodes") or {}).items():
                if "answers" not in entry:
                    continue
                for one in ongoing.pop(node, ()):
                    periods[one][-1] = periods[one][-1][0], event["t"]
                errors = entry.get("fact_errors", {"": entry.get("why")})
                ongoing[node] = [_Failure(node, fact, error) for fact, error in errors.items() if error]
                for one in ongoing[node]:
                    periods[one].append((event["t"], inf))
        return periods


def _with_hint(result: ExpectationVerdict, hint: str, general_advice: str) -> ExpectationVerdict:
    remedy = result.remedy.replace(general_advice, "remove the cause of the failed query")
    return replace(result, reason=f"{result.reason}; {hint}", remedy=remedy, hints=(hint, *result.hints))
