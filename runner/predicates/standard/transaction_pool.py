"""Whether a node keeps the transactions that it has accepted."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

from runner.evidence.decision import duties
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Coverage, Evidence, Needs
from runner.evidence.findings.share import names
from runner.predicates.node_predicate import NodePredicate
from runner.records.cause import Cause
from runner.records.standard_checks import NotChecked
from runner.workload.history import ACKNOWLEDGED, Dropped, Stream


class NothingDropped(NodePredicate):
    """A fault excuses a loss at a node that suffered it, until that node serves again."""

    name = "nothing_dropped"
    cumulative = True
    load: str

    def needs(self) -> Needs:
        """Return the observations needed; a lost host reports no loss."""
        return Needs(when_idle="neither")

    def _streams(self, view: View) -> list[Stream]:
        streams = load.streams if (load := view.memory.loads.get(self.load)) else {}
        return [streams[node] for node in view.targets(self) if node in streams]

    def is_clean(self, view: View) -> bool:
        """Check that no pool has lost anything."""
        return not any(stream.dropped for stream in self._streams(view))

    def examine(self, view: View) -> Evidence:
        """Count the losses that nothing excuses."""
        losses = [(one, stream) for stream in self._streams(view) for one in _unexcused(stream, view)]
        if not losses:
            return Evidence(summary="no transaction was dropped", coverage=(Coverage("workloads", 1),))
        first, stream = min(losses, key=lambda pair: pair[0].missed)
        nodes = tuple(dict.fromkeys(stream.node for _, stream in losses))
        key = view.memory.loads[self.load].key(stream.number, first.number)
        text = f"{names(nodes)} accepted and then lost {len(losses)} transaction{'s' * (len(losses) > 1)}"
        period = f"between {view.at(first.accepted)} and {view.at(first.missed)}"
        return Evidence(
            counterexample=f"{text}, which no fault explains; {stream.node} dropped {key} {period}",
            causes=(Cause(workload=self.load, key=key, nodes=nodes),),
            distance=float(len(losses)),
            occurred_at=min(first.missed, view.now.t),
        )

    def omissions(self, view: View) -> Iterator[NotChecked]:
        """Name the nodes whose pool cannot be seen."""
        streams = self._streams(view)
        hidden = [stream.node for stream in streams if stream.dropped is None]
        if len(hidden) == len(streams):
            yield NotChecked(self.name, "no node's transaction pool was observed", "unexamined")
        elif hidden:
            yield NotChecked("some pools", f"{names(hidden)} counted no pending transaction", "unexamined")


def _unexcused(stream: Stream, view: View) -> Iterator[Dropped]:
    losses = [one for one in stream.dropped or () if view.since <= one.accepted <= view.now.t]
    faults = duties.suffered(view, stream.node) if losses else ()
    excused = [(start, _serves_again(stream, end)) for start, end in faults]
    for one in losses:
        is_known = one.missed <= view.now.t or view.window_has_closed
        if is_known and not any(start <= one.missed and one.accepted <= end for start, end in excused):
            yield one


def _serves_again(stream: Stream, since: float) -> float:
    numbers = range(stream.from_(since), len(stream.outcomes)) if since < inf else ()
    return next((stream.acknowledged_at(n) for n in numbers if stream.outcomes[n] >= ACKNOWLEDGED), inf)
