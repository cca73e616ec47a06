"""Runs predicates written for commit 655a1e8, whose ``judge`` returns a result instead of evidence.

The result is converted to evidence, so it holds only for the nodes that were observed.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from faults.fields import Targets
from runner.predicates import observations, soundness
from runner.predicates.block_interval import INTERVALS
from runner.predicates.custom import NetworkCheck, NodeCheck
from runner.predicates.evidence import Evidence, Gap, Needs, NodeEvidence, Observed
from runner.predicates.predicate import Answer, Finding, Predicate
from runner.predicates.share import parse_share
from runner.predicates.view import View

Judged = tuple[Answer, str]
REMEDY = "check that 'observe' gets the facts that the predicate reads"
_OUTCOMES = {Answer.HELD: Observed.MATCH, Answer.VIOLATED: Observed.MISMATCH, Answer.UNKNOWN: Observed.GAP}


@cache
def uses_judge(cls: type[Predicate]) -> bool:
    """Return whether a class overrides ``judge`` instead of ``examine``. Custom checks came later."""
    nearest = next(vars(base) for base in cls.__mro__ if {"judge", "examine"} & vars(base).keys())
    return "examine" not in nearest and not issubclass(cls, NodeCheck | NetworkCheck)


def examine(predicate: Any, view: View) -> Evidence:
    """Call a predicate's ``judge``, and return its result as evidence."""
    found: Finding = predicate.judge(_EarlierView(view))
    evidence = Evidence(summary=found.reason, distance=found.distance, unit=found.unit, overall=found.overall)
    if found.early:
        return replace(evidence, pending=Gap(found.reason, "lengthen the window"))
    if found.neutral:
        return replace(evidence, nodes={})
    lacking = observations.unobserved(view, predicate.needs().facts)
    share = vars(predicate).get("share", "all")
    if found.nodes and _result(found.nodes, share) is found.answer:
        nodes = _outcomes(found.nodes)
        for node in nodes.keys() & lacking.keys():
            if nodes[node][0] is not Observed.MISMATCH or not predicate.is_cumulative():
                nodes[node] = lacking[node]
        return replace(evidence, nodes=nodes, share=share)
    if found.answer is Answer.VIOLATED:
        return replace(evidence, counterexample=found.reason or f"'{predicate.name}' is violated")
    if found.answer is Answer.UNKNOWN:
        return replace(evidence, gaps=(Gap(found.reason, REMEDY),))
    targets = view.judged(predicate) if isinstance(predicate, Targets) else view.running()
    return replace(evidence, nodes={n: lacking.get(n) or (Observed.MATCH, found.reason) for n in targets})


def _outcomes(nodes: Mapping[str, Judged]) -> dict[str, NodeEvidence]:
    return {node: (_OUTCOMES[answer], text) for node, (answer, text) in nodes.items()}


def _result(nodes: Mapping[str, Judged], share: str) -> Answer:
    answers = [answer for answer, _ in nodes.values()]
    held, unknown = answers.count(Answer.HELD), answers.count(Answer.UNKNOWN)
    possible = soundness.possible_results(parse_share(share), held, unknown, len(answers))
    return Answer.UNKNOWN if len(possible) == 2 else Answer.HELD if True in possible else Answer.VIOLATED


@dataclass(frozen=True)
class _EarlierView:
    """A view with the methods of commit 655a1e8. Silence is a gap here; the soundness rules judge it."""

    _view: View

    def __getattr__(self, name: str) -> Any:
        return getattr(self._view, name)

    @property
    def sampled_s(self) -> float:
        return self._view.sample_s

    @property
    def top_height(self) -> float | None:
        return self._view.top_height[0]

    def every_s(self, fact: str) -> float | None:
        interval = self._view.memory.interval(fact)
        return interval.rise_s if interval else None

    def lately(self, fact: str) -> float | None:
        every_s = self.every_s(fact)
        return None if every_s is None else max(self._view.lately_s, INTERVALS * every_s)

    def silence(self, name: str) -> str:
        return observations.no_response(self._view.node(name))[1]

    def silent(self, name: str) -> Judged | None:
        return None if self._view.node(name).answers else (Answer.UNKNOWN, self.silence(name))

    def lacks(self, name: str, fact: str) -> Judged:
        return Answer.UNKNOWN, self._view.lacks(name, fact)[1]

    def untold(self, fact: str, name: str) -> Judged | None:
        gap = observations.incomplete_history(self._view, name, fact)
        return (Answer.UNKNOWN, gap[1]) if gap else None

    def each(
        self,
        targets: Targets,
        share: str,
        judge: Callable[[str], Judged],
        *,
        held: str,
        distance: float | None = None,
        unit: str = "",
    ) -> Finding:
        nodes = _outcomes({node: self.silent(node) or judge(node) for node in self._view.judged(targets)})
        evidence = Evidence(summary=held, nodes=nodes, share=share, distance=distance, unit=unit)
        return soundness.decide(evidence, self._view, Needs())
