"""Runs predicates of commits 87fb3c1 and 655a1e8, whose ``judge`` returns a result instead of evidence.

The result is converted to evidence, so it holds only if the facts that were read are current at every target.

- Held becomes unknown if a target is silent, or if a fact that was read is missing or stale. A ``cumulative``
  predicate needs its targets throughout the window.
- Violated becomes unknown if the facts of such a target were read, unless the predicate is ``cumulative``.
  Under ``not``, every target must be observed.
- ``neutral`` and ``early`` are a coverage gap, unless no target is running, or (``early``) the window opened
  less than two default holds ago.
- After any other result or an exception, the expectation cannot hold.

Reading a graph that was not observed makes the sample unknown. Reads of the history are not recorded.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cache
from itertools import product
from typing import Any, cast

from faults.fields import Targets
from runner.predicates import observations, soundness
from runner.predicates.block_interval import INTERVALS
from runner.predicates.custom import NetworkCheck, NodeCheck
from runner.predicates.evidence import Evidence, Gap, NodeEvidence, Observed
from runner.predicates.predicate import Answer, Finding, Predicate
from runner.predicates.share import grouped, parse_share
from runner.predicates.snapshot import Snapshot
from runner.predicates.view import View

Judged = tuple[Answer, str]
REMEDY = "check that 'observe' gets the facts that the predicate reads"
EARLY_HOLDS = 2
"""The number of default holds after a window opens for which a predicate may say that it is too early."""
_OUTCOMES = {Answer.HELD: Observed.MATCH, Answer.VIOLATED: Observed.MISMATCH, Answer.UNKNOWN: Observed.GAP}


@cache
def uses_judge(cls: type[Predicate]) -> bool:
    """Return whether a class overrides ``judge`` instead of ``examine``. Custom checks came later."""
    nearest = next(vars(base) for base in cls.__mro__ if {"judge", "examine"} & vars(base).keys())
    return "examine" not in nearest and not issubclass(cls, NodeCheck | NetworkCheck)


def decide(predicate: Predicate, view: View) -> Finding:
    """Call a predicate's ``judge``, and derive the result from what it could have observed."""
    reads: dict[str, set[str]] = {}
    nodes = {
        name: seen._replace(facts=_RecordedFacts(seen.facts, reads.setdefault(name, set())))
        for name, seen in view.now.nodes.items()
    }
    recorded = replace(view, now=replace(view.now, nodes=nodes))
    earlier = _EarlierView(recorded, _RecordedSnapshot(recorded.now, []))
    try:
        finding = predicate.judge(cast(View, earlier))
        if not isinstance(finding.answer, Answer):
            raise TypeError(f"{finding.answer!r} is not an Answer")
        if graphs := earlier.now.missing_graphs:
            finding = Finding(Answer.UNKNOWN, f"the graph '{graphs[0]}' was not observed")
        evidence = _evidence(predicate, finding, view, _gaps(predicate, view, reads), reads)
    except (Exception, SystemExit) as error:
        evidence = Evidence(error=f"'{predicate.name}' raised {type(error).__name__}: {error}")
    return soundness.decide(evidence, view, predicate.needs())


def _gaps(predicate: Predicate, view: View, reads: Mapping[str, set[str]]) -> dict[str, NodeEvidence]:
    """Return the nodes for which the facts that ``judge`` read are missing, stale or incomplete."""
    facts = sorted(set(predicate.needs().facts).union(*reads.values()))
    gaps = dict(observations.unobserved(view, facts))
    for node in reads.keys() - gaps.keys():
        absent = sorted(fact for fact in reads[node] if view.fact(node, fact) is None)
        # A fact that no node has is an alternative, if the predicate found another one.
        if lost := [f for f in absent if f in view.memory.known or len(absent) == len(reads[node])]:
            gaps[node] = view.lacks(node, lost[0])
    for node, fact in product(reads, ("", *facts)) if predicate.is_cumulative() else ():
        if not fact or fact in view.memory.known:
            gaps |= {node: gap} if (gap := observations.incomplete_history(view, node, fact)) else {}
    return gaps


def _evidence(
    predicate: Predicate,
    finding: Finding,
    view: View,
    gaps: Mapping[str, NodeEvidence],
    reads: Mapping[str, set[str]],
) -> Evidence:
    evidence = Evidence(
        summary=finding.reason, distance=finding.distance, unit=finding.unit, overall=finding.overall
    )
    targets = view.judged(predicate) if isinstance(predicate, Targets) else view.running()
    unobserved = {node: gaps[node] for node in targets if node in gaps}
    stands = predicate.is_cumulative()  # an event in the history needs no current observation
    if finding.answer is not Answer.VIOLATED and (finding.early or finding.neutral):
        if finding.early and view.now.t - view.span_start <= EARLY_HOLDS * view.lately_s:
            return replace(evidence, pending=Gap(finding.reason, "lengthen the window"))
        if not targets:
            return replace(evidence, nodes={})
        finding = finding._replace(answer=Answer.UNKNOWN, nodes={})
    share = vars(predicate).get("share", "all")
    if finding.nodes and isinstance(share, str) and _result(finding.nodes, share) is finding.answer:
        nodes = _outcomes(finding.nodes)
        for node in (nodes.keys() & gaps.keys()) | unobserved.keys():
            if not (stands and node in nodes and nodes[node][0] is Observed.MISMATCH):
                nodes[node] = gaps[node]
        return replace(evidence, nodes=nodes, share=share)
    if finding.answer is Answer.UNKNOWN:
        return replace(evidence, gaps=(Gap(finding.reason, REMEDY),))
    if finding.answer is Answer.HELD:
        return replace(
            evidence, nodes={n: unobserved.get(n) or (Observed.MATCH, finding.reason) for n in targets}
        )
    caveats = {n: gap for n, gap in unobserved.items() if view.negated or (reads.get(n) and not stands)}
    if caveats:
        return replace(evidence, nodes=caveats)
    return replace(evidence, counterexample=finding.reason or f"'{predicate.name}' is violated")


def over_nodes(nodes: Mapping[str, Judged], share: str, *, held: str, **distance: Any) -> Finding:
    """Combine the results of single nodes. ``decide`` examines the finding that ``judge`` returns."""
    if not nodes:
        return soundness.NO_TARGETS
    answer = _result(nodes, share)
    reasons = {node: text for node, (node_answer, text) in nodes.items() if node_answer is answer}
    return Finding(answer, held if answer is Answer.HELD else grouped(reasons), nodes=nodes, **distance)


def _outcomes(nodes: Mapping[str, Judged]) -> dict[str, NodeEvidence]:
    return {node: (_OUTCOMES[answer], text) for node, (answer, text) in nodes.items()}


def _result(nodes: Mapping[str, Judged], share: str) -> Answer:
    answers = [answer for answer, _ in nodes.values()]
    held, unknown = answers.count(Answer.HELD), answers.count(Answer.UNKNOWN)
    possible = soundness.possible_results(parse_share(share), held, unknown, len(answers))
    return Answer.UNKNOWN if len(possible) == 2 else Answer.HELD if True in possible else Answer.VIOLATED


@dataclass(frozen=True, eq=False)
class _RecordedFacts(Mapping[str, Any]):
    """A node's facts, which note the names that are read. These predicates do not declare their facts."""

    _values: Mapping[str, Any]
    _read: set[str]

    def __getitem__(self, name: str) -> Any:
        self._read.add(name)
        return self._values[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)


@dataclass(frozen=True)
class _RecordedSnapshot:
    """A snapshot that notes the unobserved graphs that are read."""

    _snapshot: Snapshot
    missing_graphs: list[str]

    def __getattr__(self, name: str) -> Any:
        if (value := getattr(self._snapshot, name)) is None and name in ("overlay", "sockets", "reach"):
            self.missing_graphs.append(name)
        return value


@dataclass(frozen=True)
class _EarlierView:
    """A view with the methods of commit 655a1e8. Silence is a gap here; the soundness rules judge it."""

    _view: View
    now: _RecordedSnapshot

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

    def each(self, targets: Targets, share: str, judge: Callable[[str], Judged], **rest: Any) -> Finding:
        return over_nodes({n: self.silent(n) or judge(n) for n in self._view.judged(targets)}, share, **rest)
