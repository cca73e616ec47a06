"""The work that ``available`` requires of a quorum: acknowledgements, and new values of a fact.

Its resolution is ``within``, plus up to two polls of the fact. Stake is counted by participant, and after
membership changes. A node is not healthy while an admin request to it is in progress, and nothing is required
during a Chaos Toolkit activity. While the timer waits for a node that is starting or catching up, the run
continues until the quorum has worked or its time is up.
"""

from __future__ import annotations

from functools import cached_property
from itertools import pairwise
from math import ceil, inf
from statistics import median_low

from faults.fields import Targets
from runner.evidence.decision import duties, layer_split, time_alignment
from runner.evidence.decision.counters import new_values
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Gap, Needs
from runner.evidence.findings.share import names
from runner.evidence.findings.spans import Spans
from runner.evidence.observed.block_interval import INTERVALS
from runner.evidence.observed.quorum_period import QuorumPeriod
from runner.predicates.chain.progress import rise
from runner.predicates.service.serves import MAX_BASELINE_S, SILENT_S, evaluation_time
from runner.predicates.service.workload_coverage import CHECK_AGENT, sending_remedy, unacknowledged_remedy
from runner.records.cause import Cause
from runner.workload.history import SLOT_S, WorkloadHistory, tally

IN_FLIGHT_S = 0.5
"""A response this soon after a change may have been decided before it."""
MIN_FAILURES = 3
"""The fewest failed requests that show an outage."""
_NOT_SENT = Gap("no requests are sent to that quorum", "add the nodes to the workload's 'to'")


class Acknowledgements:
    """The acknowledgements of one workload, by any node that the quorum reaches."""

    delay_s = 0.0

    def __init__(self, load: WorkloadHistory, view: View) -> None:
        self._load, self._view = load, view
        self.begins = load.started_at
        self.summary = f"{load.name} was served"
        self.symptom = f"{load.name} had no {'acknowledged write' if load.register else 'acknowledgement'}"
        self.causes: tuple[Cause, ...] = (Cause(workload=load.name),)

    @cached_property
    def usual_s(self) -> float:
        """The longest normal time between acknowledgements, which may come in one batch for each block."""
        load, view = self._load, self._view
        end = min(view.memory.loads.fault_free[1], view.now.t)
        if end not in load.pauses_s:
            load.pauses_s = {end: _typical_pause_s(load, end - MAX_BASELINE_S, end)}
        pause_s = load.pauses_s[end]
        return load.every + (pause_s if pause_s > load.every + IN_FLIGHT_S else 0.0)

    def _recipients(self, period: QuorumPeriod) -> list[str]:
        return [node for node in (*period.connected, *period.helpers) if node in self._load.streams]

    def entrances(self, period: QuorumPeriod) -> list[str]:
        """Return the nodes that owe acknowledgements, of which one is enough."""
        return [node for node in (*period.healthy, *period.gateways) if node in self._load.streams]

    def known_until(self, period: QuorumPeriod) -> float | Gap:
        """Return the time up to which the responses are recorded."""
        load, view = self._load, self._view
        if not (recipients := self._recipients(period)):
            text = f"{load.name}: no requests are sent to the quorum {names(period.healthy)}"
            return Gap(text, _NOT_SENT.remedy)
        now = evaluation_time(load, recipients, view)
        if view.now.t - now > load.timeout + SILENT_S:
            return Gap(f"{load.name}: no responses were recorded since {view.at(now)}", CHECK_AGENT)
        return now

    def last(self, period: QuorumPeriod, start: float, end: float) -> float | None:
        """Return the time of the last acknowledgement in an interval, if any."""
        load, recipients = self._load, self._recipients(period)
        if load.register:  # reads are no service, once failures show that writes were attempted
            written_at, failures = load.register.write_outage(recipients, start, end)
            if failures >= MIN_FAILURES:
                return written_at if written_at > start else None
        first, stop = (max(0, ceil((t - load.started_at) / SLOT_S)) for t in (start + IN_FLIGHT_S, end))
        slot = max((load.streams[node].served.rfind(1, first, stop) for node in recipients), default=-1)
        return None if slot < 0 else load.started_at + (slot + 1) * SLOT_S

    def earliest(self, period: QuorumPeriod, seen_at: float) -> float:
        """Return the time of an acknowledgement, which is exact."""
        return seen_at

    def error_s(self, period: QuorumPeriod, since: float) -> float:
        """Return 0, because the time since an acknowledgement is exact."""
        return 0.0

    def doubt(self, period: QuorumPeriod, start: float, end: float, within_s: float) -> Gap | None:
        """Return why an interval without an acknowledgement proves no outage, if it does not."""
        load = self._load
        streams = [load.streams[node] for node in self.entrances(period)]
        if not streams:
            return _NOT_SENT
        if not load.acknowledged:
            return Gap("nothing was ever acknowledged", unacknowledged_remedy(load, self._view))
        requests = tally((stream, start, end) for stream in streams)
        if (sent := requests.due - requests.missed) < max(MIN_FAILURES, requests.missed):
            return Gap(f"only {sent} were sent and recorded", sending_remedy(load))
        return None


def _typical_pause_s(load: WorkloadHistory, start: float, end: float) -> float:
    """Return the length of the gap between acknowledgements in which the median moment of a period lies."""
    first, stop = (max(0, ceil((t - load.started_at) / SLOT_S)) for t in (start, end))
    served = (enumerate(stream.served[first:stop]) for stream in load.streams.values())
    slots = sorted({slot for own in served for slot, is_served in own if is_served})
    gaps = [later - earlier for earlier, later in pairwise(slots)]
    return SLOT_S * median_low([gap for gap in gaps for _ in range(gap)] or [0])


class NewValues:
    """The values of a fact in one layer that exceed all that the quorum had reached."""

    begins = -inf
    causes: tuple[Cause, ...] = ()

    def __init__(self, fact: str, view: View, layer: str) -> None:
        self._fact, self._view, self._highs = fact, view, new_values(view, fact)
        self.delay_s = time_alignment.precision_s(view.memory, fact)
        interval = view.memory.interval(fact)
        regular_s = INTERVALS * interval.rise_s if interval else 0.0
        self.usual_s = self.delay_s + max(regular_s, view.memory.possible_gaps_s.get(fact, 0.0))
        subject = f"the {layer} layer's {fact}" if layer else fact
        self.summary, self.symptom = f"{subject} rose", f"{subject} did not pass its highest value"

    def entrances(self, period: QuorumPeriod) -> list[str]:
        """Return no nodes, because new values need only the quorum."""
        return []

    def known_until(self, period: QuorumPeriod) -> float | Gap:
        """Return the time of the sample."""
        return self._view.now.t

    def last(self, period: QuorumPeriod, start: float, end: float) -> float | None:
        """Return when the last new value in an interval was seen, if any."""
        healthy, connected = (
            {id(high): high for node in nodes if (high := self._highs.get(node))}.values()
            for nodes in (period.healthy, period.connected)
        )
        top = max((value for high in healthy if (value := high.before(end)) is not None), default=-inf)
        reached, beyond = [], []
        for high in connected:
            value, since = high.before(end), high.unchanged_since(end)
            if value == top:
                reached.append(since)
            elif value is not None and value > top and since > (high.first(-inf) or (inf,))[0]:
                beyond.append(since)
        last = max([min(reached, default=-inf), *beyond])
        return last if last > start + self.delay_s else None

    def earliest(self, period: QuorumPeriod, seen_at: float) -> float:
        """Return how early a value may have been reached, if it was first seen after a gap at every node."""
        since = -inf
        for node in (node for node in period.healthy if node in self._highs):
            since = max(since, time_alignment.changed_after(self._view.memory, node, self._fact, seen_at))
            if since == seen_at:
                break
        return since if since > -inf else seen_at

    def error_s(self, period: QuorumPeriod, since: float) -> float:
        """Return by how much of the time ``since`` the last work the fact may not have stood still."""
        first_seen = self._first_seen(period, since, self._view.now.t)
        unsure_s = time_alignment.pause_error_s(self._view, self._fact, period.healthy, first_seen)
        return first_seen - since + unsure_s

    def doubt(self, period: QuorumPeriod, start: float, end: float, within_s: float) -> Gap | None:
        """Return why an interval without a new value proves no halt, if it does not."""
        view, series = self._view, self._view.memory.series(self._fact)
        base = max(self._first_seen(period, start, end), end - within_s - self.delay_s)
        rises = {node: rise(series[node], end, base) for node in period.healthy if node in series}
        if None in rises.values() or not any(r and r.measured_s >= within_s for r in rises.values()):
            unobserved = [
                n for n in rises or period.healthy if not (r := rises.get(n)) or r.measured_s < within_s
            ]
            return Gap(f"it was not observed at {names(unobserved)}", "check that 'observe' gets the fact")
        advancing = frozenset(node for node in rises if self._was_seen_catching_up(node, base, end))
        if advancing and not view.memory.quorum_at(end, advancing).is_healthy:
            text = f"that quorum needs {names(sorted(advancing))}, which had not caught up"
            return Gap(text, "raise 'within', or leave more time between the faults")
        return None

    def _first_seen(self, period: QuorumPeriod, start: float, end: float) -> float:
        return self.last(period, start - self.delay_s, end) or start

    def _was_seen_catching_up(self, node: str, start: float, end: float) -> bool:
        memory = self._view.memory
        owed = Spans([(start, end)]) - duties.owes_no_response(self._view, node)
        since = owed[-1][0] if owed else end
        advance = rise(memory.series(self._fact)[node], end, since)
        return bool(advance and advance.increase > 0 and self._highs[node].unchanged_since() > since)


Work = Acknowledgements | NewValues


def required_work(view: View, fact: str | None) -> list[Work]:
    """Return the work of each workload, and of each layer that reports ``fact``."""
    works: list[Work] = [Acknowledgements(load, view) for load in view.memory.loads.values()]
    if fact:
        parts = layer_split.split(view, Targets(), Needs((fact,)))
        reporting = [part for part in parts if part.view.memory.series(fact)] or parts[:1]
        works += [NewValues(fact, part.view, part.layer if len(reporting) > 1 else "") for part in reporting]
    return works
