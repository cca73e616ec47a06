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

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import Any, cast

from faults.fields import Targets
from runner.judge.decision import observations, soundness
from runner.judge.decision.view import View
from runner.judge.findings.evidence import Evidence, Gap, NodeEvidence, Observed
from runner.judge.findings.share import grouped, parse_share
from runner.judge.observed.block_interval import INTERVALS
from runner.judge.observed.snapshot import Snapshot
from runner.predicates.predicate import Answer, Finding, Predicate

Judged = tuple[Answer, str]
REMEDY = "check that 'observe' gets the facts that the predicate reads"
EARLY_HOLDS = 2
"""The number of default holds after a window opens for which a predicate may say that it is too early."""
_OUTCOMES = {Answer.HELD: Observed.MATCH, Answer.VIOLATED: Observed.MISMATCH, Answer.UNKNOWN: Observed.GAP}


def decide(predicate: Predicate, view: View) -> Finding:
    """Call a legacy predicate's ``judge``, and accept its result only as far as observations support it."""
    # Such a predicate does not declare its inputs. Wrap the view, so that it records the facts that ``judge``
    # reads (by node) and the unobserved graphs that it reads.
    facts_read: dict[str, set[str]] = {}
    nodes = {
        name: node_view._replace(facts=_RecordedFacts(node_view.facts, facts_read.setdefault(name, set())))
        for name, node_view in view.now.nodes.items()
    }
    recording_view = replace(view, now=replace(view.now, nodes=nodes))
    legacy_view = _EarlierView(recording_view, _RecordedSnapshot(recording_view.now, missing_graphs=[]))
    try:
        finding = predicate.judge(cast(View, legacy_view))
        if not isinstance(finding.answer, Answer):
            raise TypeError(f"{finding.answer!r} is not an Answer")
        if graphs := legacy_view.now.missing_graphs:
            finding = Finding(Answer.UNKNOWN, f"the graph '{graphs[0]}' was not observed")
        gaps = _gaps(predicate, view, facts_read)
        evidence = _evidence(predicate, finding, view, gaps, facts_read)
    except (Exception, SystemExit) as error:
        evidence = Evidence(error=f"'{predicate.name}' raised {type(error).__name__}: {error}")
    return soundness.decide(evidence, view, predicate.needs())


def _gaps(predicate: Predicate, view: View, facts_read: Mapping[str, set[str]]) -> dict[str, NodeEvidence]:
    """Return the nodes for which the facts that ``judge`` read are missing, stale or incomplete.

    ``facts_read`` has the names of the facts that the predicate read, by node.
    """
    facts = sorted(set(predicate.needs().facts).union(*facts_read.values()))
    gaps = dict(observations.unobserved(view, facts))
    for node in facts_read.keys() - gaps.keys():
        absent = sorted(fact for fact in facts_read[node] if view.fact(node, fact) is None)
        # If the node has some of the facts that were read, the predicate may only have tried alternative
        # names. An absent fact is then a gap only if some node has reported it before (``memory.known``).
        has_other_facts = len(absent) < len(facts_read[node])
        missing = [fact for fact in absent if fact in view.memory.known] if has_other_facts else absent
        if missing:
            gaps[node] = view.lacks(node, missing[0])
    if predicate.is_cumulative():  # it examines the whole window, not only this sample
        gaps |= _history_gaps(view, facts_read.keys(), facts)
    return gaps


def _history_gaps(view: View, nodes: Iterable[str], facts: Sequence[str]) -> dict[str, NodeEvidence]:
    """Return the nodes whose own history, or that of one of the facts, has a gap in the window.

    Facts that no node has ever reported are ignored.
    """
    gaps: dict[str, NodeEvidence] = {}
    for node, fact in product(nodes, ("", *facts)):  # "" stands for the history of the node itself
        if fact and fact not in view.memory.known:
            continue
        if gap := observations.incomplete_history(view, node, fact):
            gaps[node] = gap
    return gaps


def _evidence(
    predicate: Predicate,
    finding: Finding,
    view: View,
    gaps: Mapping[str, NodeEvidence],
    facts_read: Mapping[str, set[str]],
) -> Evidence:
    """Convert the result of a legacy ``judge`` to evidence, so that missing observations are accounted for.

    Such a predicate does not check that its inputs were observed. So a held result stands only for the
    targets that were observed, and a violation becomes a gap if it may rest on a target that was not.

    ``gaps`` has the nodes that were not fully observed, and ``facts_read`` the facts that ``judge`` read, by
    node.
    """
    evidence = Evidence(
        summary=finding.reason, distance=finding.distance, unit=finding.unit, overall=finding.overall
    )
    targets = view.judged(predicate) if isinstance(predicate, Targets) else view.running()
    unobserved = {node: gaps[node] for node in targets if node in gaps}
    is_cumulative = predicate.is_cumulative()  # whether it examines the whole window, not only this sample
    # The predicate may decline to judge, because it is too soon (``early``) or there is no target
    # (``neutral``). Accept that only if it is plausible. Otherwise the result is unknown.
    declines_to_judge = finding.answer is not Answer.VIOLATED and (finding.early or finding.neutral)
    if declines_to_judge:
        default_hold_s = view.lately_s
        window_just_opened = view.now.t - view.span_start <= EARLY_HOLDS * default_hold_s
        if finding.early and window_just_opened:
            return replace(evidence, pending=Gap(finding.reason, "lengthen the window"))
        if not targets:
            return replace(evidence, nodes={})
        finding = finding._replace(answer=Answer.UNKNOWN, nodes={})
    share = vars(predicate).get("share", "all")
    # Keep the per-node results if they reproduce the overall result, and overlay the gaps on them.
    if finding.nodes and isinstance(share, str) and _result(finding.nodes, share) is finding.answer:
        nodes = _overlay_gaps(_outcomes(finding.nodes), gaps, unobserved, is_cumulative=is_cumulative)
        return replace(evidence, nodes=nodes, share=share)
    if finding.answer is Answer.UNKNOWN:
        return replace(evidence, gaps=(Gap(finding.reason, REMEDY),))
    if finding.answer is Answer.HELD:
        return replace(
            evidence,
            nodes={node: unobserved.get(node) or (Observed.MATCH, finding.reason) for node in targets},
        )
    # The result is a violation. It cannot stand if it may rest on an unobserved target: one whose current
    # facts were read or, under ``not``, any target.
    blocking_gaps = {
        node: gap
        for node, gap in unobserved.items()
        if view.negated or (facts_read.get(node) and not is_cumulative)
    }
    if blocking_gaps:
        return replace(evidence, nodes=blocking_gaps)
    return replace(evidence, counterexample=finding.reason or f"'{predicate.name}' is violated")


def _overlay_gaps(
    outcomes: Mapping[str, NodeEvidence],
    gaps: Mapping[str, NodeEvidence],
    unobserved_targets: Mapping[str, NodeEvidence],
    *,
    is_cumulative: bool,
) -> dict[str, NodeEvidence]:
    """Return the nodes' outcomes, replaced by their ``gaps``, plus the gaps of the unobserved targets.

    A cumulative predicate examines the whole window, so a violation that it saw stands despite a gap.
    """
    nodes = dict(outcomes)
    for node in (nodes.keys() & gaps.keys()) | unobserved_targets.keys():
        violated_in_history = is_cumulative and node in nodes and nodes[node][0] is Observed.MISMATCH
        if not violated_in_history:
            nodes[node] = gaps[node]
    return nodes


def over_nodes(nodes: Mapping[str, Judged], share: str, *, held: str, **distance: Any) -> Finding:
    """Combine the results of single nodes into one, for a legacy predicate's ``judge`` to return.

    ``share`` says how many of the nodes must pass, such as ``all`` or ``50%``. ``held`` is the reason to
    report if enough do. Otherwise the reason lists the nodes that are violated, or those that are unknown.
    Other keyword arguments, such as ``distance`` and ``unit``, become fields of the finding.
    """
    if not nodes:
        return soundness.NO_TARGETS
    answer = _result(nodes, share)
    reasons = {node: text for node, (node_answer, text) in nodes.items() if node_answer is answer}
    return Finding(answer, held if answer is Answer.HELD else grouped(reasons), nodes=nodes, **distance)


def _outcomes(nodes: Mapping[str, Judged]) -> dict[str, NodeEvidence]:
    return {node: (_OUTCOMES[answer], text) for node, (answer, text) in nodes.items()}


def _result(nodes: Mapping[str, Judged], share: str) -> Answer:
    """Combine the nodes' results under a ``share``; unknown if the unknown nodes could decide it."""
    answers = [answer for answer, _ in nodes.values()]
    held, unknown = answers.count(Answer.HELD), answers.count(Answer.UNKNOWN)
    possible = soundness.possible_results(parse_share(share), held, unknown, len(answers))
    if len(possible) == 2:  # both True and False
        return Answer.UNKNOWN
    return Answer.HELD if True in possible else Answer.VIOLATED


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
        height, _ = self._view.top_height
        return height

    def every_s(self, fact: str) -> float | None:
        """Return the usual time between two rises of a fact, or None if it is unknown."""
        interval = self._view.memory.interval(fact)
        return interval.rise_s if interval else None

    def lately(self, fact: str) -> float | None:
        """Return how far back a rise of the fact counts as recent, or None if its interval is unknown."""
        every_s = self.every_s(fact)
        return None if every_s is None else max(self._view.lately_s, INTERVALS * every_s)

    def silence(self, name: str) -> str:
        """Describe why a node gave no response."""
        _, description = observations.no_response(self._view.node(name))
        return description

    def silent(self, name: str) -> Judged | None:
        """Return an unknown result for a node that does not respond, and None for one that does."""
        return None if self._view.node(name).answers else (Answer.UNKNOWN, self.silence(name))

    def lacks(self, name: str, fact: str) -> Judged:
        """Return an unknown result for a node that does not report a fact."""
        _, description = self._view.lacks(name, fact)
        return Answer.UNKNOWN, description

    def untold(self, fact: str, name: str) -> Judged | None:
        """Return an unknown result if a node's history of the fact has a gap in the window, else None."""
        gap = observations.incomplete_history(self._view, name, fact)
        if not gap:
            return None
        _, description = gap
        return Answer.UNKNOWN, description

    def each(self, targets: Targets, share: str, judge: Callable[[str], Judged], **rest: Any) -> Finding:
        """Judge each running target that responds, and combine the results under ``share``."""
        results = {node: self.silent(node) or judge(node) for node in self._view.judged(targets)}
        return over_nodes(results, share, **rest)
