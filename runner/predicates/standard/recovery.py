"""The conditions that a network must meet before its faults, and after each."""

from __future__ import annotations

from dataclasses import replace
from math import ceil, inf

from runner.evidence.decision import time_alignment
from runner.evidence.decision.view import View
from runner.evidence.finality.blocks.points import Point
from runner.evidence.findings.evidence import Evidence, Gap, NodeEvidence, Observed
from runner.evidence.findings.share import names
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.predicates.chain.chain_comparison import Disagreement
from runner.predicates.chain.chain_safety import Agree
from runner.predicates.processes.up import Up
from runner.predicates.service.request_baseline import MIN_NODE_REQUESTS
from runner.predicates.service.serves import USUAL_TAIL, Serves, evaluation_time, recent_spans
from runner.predicates.service.service_start import failed_after_serving, failures
from runner.predicates.service.workload import MIN_REQUESTS, recent_s
from runner.predicates.service.workload_coverage import unacknowledged_remedy
from runner.workload.history import WorkloadHistory, tally

RECOVERY_HOLD_S = 5.0
LIVE_MARGIN_S = 1.0
"""A run in progress waits this much longer: its verdict may open the window later, and close it earlier."""
MAX_TIE_DEPTH = 2


class RunningUp(Up):
    """``up`` for those of the targets that should be running, even if ``but`` selects them."""

    def examine(self, view: View) -> Evidence:
        """Leave out the targets that a fault has stopped."""
        stopped = (node for node in view.targets(self) if not view.is_running(node))
        return Up.examine(self.model_copy(update={"but": (*(self.but or ()), *stopped)}), view)


class KeepsUp(Agree):
    """``agree`` whose ``lag`` is at least what the chain has gained within the resolution.

    A tie between miners passes, but has its fork as a cause, so that the run waits for its outcome.
    """

    def examine(self, view: View) -> Evidence:
        """Compare the targets with the present lag."""
        estimator = view.memory.interval_estimators.get(self.per or self.fact)
        since = view.now.t - RESOLUTION_S - time_alignment.max_age_s(view.memory, self.fact)
        gain = sum(gain for t, gain in estimator.rises if t > since) if estimator else 0
        return Agree.examine(
            self.model_copy(update={"lag": max(1 if self.lag is None else self.lag, ceil(gain))}), view
        )

    def _compare_points(self, view: View, tips: dict[str, Point]) -> Disagreement:
        found = super()._compare_points(view, tips)
        is_tie = found.fork is not None and not found.behind and self._share_new_ancestor(view, tips)
        return Disagreement(fork=found.fork, hashes=found.hashes) if is_tie else found

    def _share_new_ancestor(self, view: View, tips: dict[str, Point]) -> bool:
        """Miners may find two blocks at once. Without a new common block, a lasting split looks alike."""
        memory = view.memory
        if self.fact != "head" or self.per or memory.random_facts.isdisjoint(("head", "height")):
            return False
        ledger, lowest = memory.ledgers["head"], min(height for height, _ in tips.values())
        ledger.flush()
        after_fault = () if view.phase == "before" else tips
        first_new = int(max((memory.number("head", n, view.since) or 0 for n in after_fault), default=0)) + 1
        for height in range(max(first_new, lowest - MAX_TIE_DEPTH), lowest):
            # A node may have skipped this height, so another with the same tip stands in for it.
            known = {(tip, own) for node, tip in tips.items() if (own := ledger.latest[node].get(height))}
            if {tip for tip, _ in known} == set(tips.values()) and len({own for _, own in known}) == 1:
                return True
        return False


class EachServes(Serves):
    """``serves`` whose steady state allows read-only replicas: nodes that reject every request.

    A recovery need not wait for each node's average once no request has failed for a whole hold, in which
    ten were sent, and one to each node. From then on, a node is judged by its requests so far. A node that
    has served and then failed needs the whole average, because some hold would be flawless by chance.
    """

    allows_replicas = True

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Before the faults, require some acknowledgements. Later, compare each node with that time."""
        recipients = [node for node in view.judged(self) if node in load.streams]
        if view.phase == "after" and recipients:
            return self._examine_recovery(load, recipients, view)
        if view.phase != "before" or not recipients:
            return super().examine_load(load, view)
        now = evaluation_time(load, recipients, view)
        start = max(
            load.started_at, now - _examined_s(load, recipients) - _in_flight_s(load, recipients, now)
        )
        recent = {node: tally([(load.streams[node], start, now)]) for node in recipients}
        due = [requests.due for requests in recent.values()]
        if sum(due) < MIN_REQUESTS or min(due) < MIN_NODE_REQUESTS:
            return Evidence(pending=Gap("too few requests were due yet", "increase the workload's 'rate'"))
        if not any(requests.acknowledged for requests in recent.values()):
            remedy = unacknowledged_remedy(load, view)
            commonest = load.commonest_failure(recipients)
            return Evidence(counterexample=f"no node acknowledges a request{commonest}", remedy=remedy)
        nodes: dict[str, NodeEvidence] = {
            node: (Observed.MATCH, "responds to requests")
            if requests.acknowledged or requests.rejected == requests.due
            else (Observed.MISMATCH, f"responds to no request{load.commonest_failure([node])}")
            for node, requests in recent.items()
        }
        read_only = [node for node, requests in recent.items() if not requests.acknowledged]
        note = f"{names(read_only)} rejected every request of {load.name}, which counts as read-only"
        return Evidence(summary="requests are served", nodes=nodes, caveats=(note,) if read_only else ())

    def _examine_recovery(self, load: WorkloadHistory, recipients: list[str], view: View) -> Evidence:
        baseline = self._baseline(load, recipients, view)
        if isinstance(baseline, Gap):
            return super().examine_load(load, view)
        spans = recent_spans(load, recipients, view, last_s=inf).values()
        opens, now = max(start for _, start, _ in spans), min(end for _, _, end in spans)
        has_replicas = any(own.codes and not own.acknowledged for own in baseline.by_node.values())
        failed = failures(spans, may_reject=has_replicas).clip(opens)
        needed_s = max(RECOVERY_HOLD_S - LIVE_MARGIN_S / 2, recent_s(load, len(recipients)))
        needed_s += 0.0 if load.run_has_finished else LIVE_MARGIN_S
        starts, ends = [opens, *(end for _, end in failed)], [*(start for start, _ in failed), now]
        flawless = next(((a, b) for a, b in zip(starts, ends, strict=True) if b - a >= needed_s), None)
        if flawless is None or failed_after_serving([(*span[:2], flawless[0]) for span in spans], inf):
            return super().examine_load(load, view)
        evidence = super().examine_load(replace(load, flawless_from=flawless[0]), view)
        return replace(evidence, may_lag=False) if flawless[1] == now else evidence

    def _steady_s(self, load: WorkloadHistory, recipients: list[str], view: View) -> float:
        return max(view.lately_s, _examined_s(load, recipients))


def _in_flight_s(load: WorkloadHistory, recipients: list[str], now: float) -> float:
    """Return how long a write waits for its confirmation. The first fault may fail all that still wait."""
    if not load.confirms:
        return 0.0
    since = max(load.started_at, now - 2 * load.timeout)
    usual_ms = tally([(load.streams[node], since, now) for node in recipients]).quantile_ms(USUAL_TAIL)
    return min(load.timeout, (usual_ms or 0.0) / 1000)


def _examined_s(load: WorkloadHistory, recipients: list[str]) -> float:
    return max(recent_s(load, len(recipients)), (MIN_NODE_REQUESTS + 1) * load.every, RESOLUTION_S)
