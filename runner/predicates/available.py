"""The predicate that requires service and progress whenever the fault model leaves a healthy quorum."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import ceil, inf, nextafter

from faults.fields import DurationField
from runner.predicates.block_interval import INTERVALS
from runner.predicates.evidence import Coverage, Evidence, Gap, Needs
from runner.predicates.fact_history import FactHistory
from runner.predicates.node_predicate import FactField
from runner.predicates.predicate import Predicate
from runner.predicates.progress import Rise, rise
from runner.predicates.quorum_period import QuorumPeriod
from runner.predicates.serves import BUSY, SILENT_S, evaluation_time
from runner.predicates.share import names
from runner.predicates.time_series import Series
from runner.predicates.view import View
from runner.predicates.visibility import RESOLUTION_S, Span
from runner.predicates.workload import in_percent
from runner.predicates.workload_coverage import CHECK_AGENT, CHECK_SEND, sending_remedy
from runner.records.cause import Cause
from runner.workload.history import SLOT_S, Stream, WorkloadHistory, tally

IN_FLIGHT_S = 0.5
"""A response this soon after a change may have been decided before it."""
MIN_FAILURES = 3
"""The fewest failed requests that show an outage."""
CHAINED = 2
"""An outage of this many limits is not explained by the changes of the faults during it."""
_UNCONFIRMED = "but an unconfirmed membership change may have taken that quorum away"
_CONFIRM = "change the membership while its target can reach a quorum"
_SLOWED = "which a link, clock or resource fault on every possible quorum may explain"
_SPARE_QUORUM = "leave a quorum without that fault, or raise 'within'"
MORE_CPU = "use a host with more free CPU"
"""The remedy for an outage that CPU pressure can explain."""
_TOO_SHORT = "lengthen the fault, or shorten 'within'"


class Available(Predicate, name="available", short="within"):
    """Checks availability during faults: while the fault model says that a quorum is running, connected and
    unimpaired, a request of each workload is acknowledged and ``fact`` rises
    at least once in every ``within``.

    The ``within`` timer restarts whenever a fault begins, changes or ends. Any fault but an upgrade impairs
    its node, and a node whose disk was wiped or damaged stays impaired. Only the nodes that the quorum
    reaches count as serving.

    With a register workload, only writes count as service.

    The result is unknown if an outage occurs while link, clock or resource faults impair every quorum. It is
    also unknown if a host stall or CPU pressure can explain the outage, if no requests are sent to
    the quorum, if ``fact`` is not observed there, or if it rises only at nodes that are catching up.
    """

    requires_activity = True
    within: DurationField
    """Longest time without an acknowledgement or a rise. Allow for failure detection and an election."""
    fact: FactField | None = None
    """Fact that must rise, such as ``height`` or ``finalized``. Required if there is no workload. Set it
    if an acknowledgement only means that a transaction is in the mempool.
    """

    def needs(self) -> Needs:
        """Return the observations needed: those of ``fact``, if it is set."""
        return Needs((self.fact,) if self.fact else ())

    def lookback_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return ``within`` in seconds, because a host stall anywhere in that time may explain an outage."""
        return self.within.seconds(units)

    def examine(self, view: View) -> Evidence | Sequence[Evidence]:
        """Check that the network is available now, if the active faults leave it a quorum.

        A healthy quorum must serve each workload and raise ``fact``. A quorum that link, clock or resource
        faults slow down need not do so, but its outage must not pass as availability either. Such an outage
        is reported as a coverage gap. Without any quorum, there is nothing to check.
        """
        period = view.memory.quorum_at(view.now.t)
        if period.healthy:
            return self._examine_quorum(period, view)
        if period.slowed:
            # Run the usual checks on the slowed quorum, only to learn whether it had an outage.
            as_if_healthy = period._replace(healthy=period.slowed, connected=period.slowed)
            if any(result.counterexample for result in self._examine_quorum(as_if_healthy, view)):
                text = f"{names(period.slowed)} had an outage of more than {self.within}, {_SLOWED}"
                return _gap(text, _SPARE_QUORUM)
        return Evidence(nodes={})

    def _examine_quorum(self, period: QuorumPeriod, view: View) -> list[Evidence]:
        """Check for outages while ``period`` has a quorum: one result per workload, and one for ``fact``."""
        window_opened_at = view.since
        fault_began_at = view.begun or inf  # 0 stands for no time
        # The quorum may be much older than the window and its fault. An outage from before both is ignored.
        counts_from = min(window_opened_at, fault_began_at)
        period = period._replace(start=max(period.start, counts_from))
        results = [self._examine_workload(load, period, view) for load in view.memory.loads.values()]
        if self.fact:
            results.append(self._examine_fact(self.fact, period, view))
        # After an unconfirmed membership change the quorum may not have existed, so an outage is only a
        # coverage gap.
        if not period.is_certain:
            results = [
                _gap(f"{result.counterexample}; {_UNCONFIRMED}", _CONFIRM)
                if result.counterexample
                else result
                for result in results
            ]
        return results or [_gap("there is no workload and no 'fact'", "add a workload, or set 'fact'")]

    def _examine_workload(self, load: WorkloadHistory, period: QuorumPeriod, view: View) -> Evidence:
        """Check that the workload had an acknowledgement in the last ``within`` of the quorum period.

        Requests must be sent to the quorum (``period.healthy``), but an acknowledgement from any node that
        the quorum reaches (``period.connected``) counts.
        """
        streams = [load.streams[node] for node in period.connected if node in load.streams]
        if not load.streams.keys() & {*period.healthy}:
            text = f"{load.name}: no requests are sent to the quorum {names(period.healthy)}"
            return _gap(text, "add the nodes to the workload's 'to'")
        # Responses are reported with a delay, so the workload's present may lag behind the sample's time.
        now = evaluation_time(load, (stream.node for stream in streams), view)
        if view.now.t - now > load.timeout + SILENT_S:
            return _gap(f"{load.name}: no responses were recorded since {view.at(now)}", CHECK_AGENT)
        return self._examine_acknowledgements(load, streams, period, now, view)

    def _examine_acknowledgements(
        self, load: WorkloadHistory, streams: Sequence[Stream], period: QuorumPeriod, now: float, view: View
    ) -> Evidence:
        """Check that the workload has not gone without an acknowledgement for longer than ``within``.

        ``streams`` are the workload's requests, one stream per node. An acknowledgement in any of them
        counts. ``period`` is the time since the faults last changed, and only an outage inside it can be a
        violation. If the period is still too short to contain such an outage, the evidence may be pending.
        """
        within_s = self.within.seconds(view.units)
        start = max(period.start, load.started_at)
        symptom = f"{load.name}: nothing was acknowledged"

        # A response just after the period began may have been decided before it, so it does not count.
        last_served_at = _last_served(load, streams, start + IN_FLIGHT_S, now)
        outage_start = last_served_at or start
        if now - outage_start > within_s:
            return self._outage(load, period, (outage_start, now), view)

        if last_served_at is None:
            # Nothing was served in this period, which is still shorter than ``within``. Look further back, to
            # see whether the outage began long before the faults last changed.
            long_outage_start = now - CHAINED * within_s
            is_long = (
                long_outage_start > load.started_at
                and _last_served(load, streams, long_outage_start, now) is None
            )
            return self._pending_evidence(symptom, start, view, is_long=is_long)

        # Something was served, but a new outage may have begun just before the window closed.
        request_interval_s = load.every
        overdue_s = now - last_served_at - request_interval_s
        if self._ends_undecided(period, overdue_s, view):
            return self._pending_evidence(symptom, last_served_at, view)

        if load.register:
            # Reads alone do not count as service. A few failed writes show that writes were attempted.
            last_written_at, failed_writes = load.register.write_outage(period.connected, start, now)
            if now - last_written_at > within_s and failed_writes >= MIN_FAILURES:
                return self._outage(load, period, (last_written_at, now), view)
        return self._passing_evidence(f"{load.name} was served", caveats=(), view=view)

    def _outage(
        self, load: WorkloadHistory, period: QuorumPeriod, span: tuple[float, float], view: View
    ) -> Evidence:
        """Return the evidence for a workload's outage during ``span``, which is (start, end).

        The outage is a violation, or only a coverage gap if the load generator or its host can explain it.
        """
        start, end = span
        requests = tally((load.streams[node], start, end) for node in period.healthy if node in load.streams)
        missing = "acknowledged write" if load.register else "acknowledgement"
        text = f"{_describe(period, view)}, but {load.name} had no {missing} from {view.at(start)} on"
        if not load.acknowledged:
            return _gap(f"{load.name}: nothing was ever acknowledged", CHECK_SEND)
        # An outage is proved only if several requests, and at least half of those due, were actually sent.
        sent = requests.due - requests.missed
        if sent < MIN_FAILURES or sent < requests.missed:
            return _gap(f"{text}; only {sent} were sent and recorded", sending_remedy(load))
        # CPU pressure explains timeouts, but not an outage in which half of the requests were rejected.
        cpu_pressure = load.busy_share(start, end)
        if cpu_pressure > BUSY and 2 * requests.rejected < requests.due:
            text += (
                f"; but the load generator's host was short of CPU (CPU pressure {in_percent(cpu_pressure)})"
            )
            return _gap(text, MORE_CPU)
        excess_s = end - start - self.within.seconds(view.units)
        return Evidence(counterexample=text, distance=excess_s, unit="s", causes=(Cause(workload=load.name),))

    def _examine_fact(self, fact: str, period: QuorumPeriod, view: View) -> Evidence:
        """Check that a fact, such as the block height, reached a new maximum in the last ``within``.

        Each node's value is compared with its value at a baseline time, about ``within`` ago. A rise counts
        at any node that the quorum reaches (``period.connected``), but only if it exceeds the quorum's
        highest value at the baseline time. For example, if the quorum was at height 100, a node that catches
        up from 80 to 95 shows no progress.
        """
        now, within_s = view.now.t, self.within.seconds(view.units)
        observation_delay_s = max(view.sample_s, view.memory.visibility.poll_interval_s(fact))
        # A value is observed with a delay. Look back that much further than ``within``, but not to a value
        # that may be from before the period.
        baseline_time = max(period.start + observation_delay_s, now - within_s - observation_delay_s)
        series = view.memory.series(fact)
        rises = {node: rise(series.get(node), now, baseline_time) for node in period.connected}
        rising = {
            node: node_rise for node, node_rise in rises.items() if node_rise and node_rise.increase > 0
        }
        new_maxima = _beyond_quorum(series, rising, period, (baseline_time, now))
        if new_maxima:
            return self._examine_last_rise(fact, new_maxima, observation_delay_s, period, view)
        # The quorum has not been healthy for long enough to require a rise.
        if now - baseline_time < within_s:
            return self._await_rise(fact, series, period, view)
        if rising:
            text = f"{fact} rose only at {names(list(rising))}, to values that the quorum had reached before"
            return _gap(text, "check 'progress' at the nodes of the quorum")
        return self._stall_evidence(fact, series, rises, baseline_time, period, view)

    def _examine_last_rise(
        self, fact: str, rises: Sequence[Rise], observation_delay_s: float, period: QuorumPeriod, view: View
    ) -> Evidence:
        """Return the evidence for a fact that rose in time, as the nodes' ``rises`` show.

        The evidence normally passes. It is pending if the fact has since stopped rising for unusually long,
        and the window closed too soon to tell whether that stall would have exceeded ``within``.
        """
        last_rise_at = max(node_rise.paused_since for node_rise in rises)
        # A healthy chain may pause for ``INTERVALS`` of its usual intervals between two rises.
        interval = view.memory.interval(fact)
        usual_pause_s = observation_delay_s + INTERVALS * (interval.rise_s if interval else 0.0)
        overdue_s = view.now.t - last_rise_at - usual_pause_s
        if self._ends_undecided(period, overdue_s, view):
            return self._pending_evidence(f"{fact} has not risen", last_rise_at, view)
        return self._passing_evidence(f"{fact} rose", caveats=(), view=view)

    def _await_rise(
        self, fact: str, series: Mapping[str, Series[float]], period: QuorumPeriod, view: View
    ) -> Evidence:
        """Return the evidence for a fact that has not risen since the faults changed, a short time ago.

        A violation needs a stall of ``within`` inside one ``period``, so it is too soon for one. However, the
        stall may have begun before the change. So also check whether the fact rose at any connected node in a
        longer time, ``CHAINED`` times ``within``. If it did not, the stall is reported as long.
        """
        now = view.now.t
        long_outage_start = now - CHAINED * self.within.seconds(view.units)
        earlier_rises = (rise(series.get(node), now, long_outage_start) for node in period.connected)
        is_long = not any(node_rise and node_rise.increase > 0 for node_rise in earlier_rises)
        return self._pending_evidence(f"{fact} has not risen", period.start, view, is_long=is_long)

    def _stall_evidence(
        self,
        fact: str,
        series: Mapping[str, Series[float]],
        rises: Mapping[str, Rise | None],
        since: float,
        period: QuorumPeriod,
        view: View,
    ) -> Evidence:
        """Return the evidence for a fact that has risen at no node from the time ``since`` on.

        That is a violation only if a quorum node was observed for all of ``within``, and every quorum node
        that has reported the fact still does. ``rises`` has None for a node that does not report it now.
        """
        within_s = self.within.seconds(view.units)
        observed_nodes = [
            node for node in period.healthy if (node_rise := rises[node]) and node_rise.measured_s >= within_s
        ]
        some_stopped_reporting = any(rises[node] is None for node in period.healthy if node in series)
        if not observed_nodes or some_stopped_reporting:
            unobserved_nodes = [node for node in period.healthy if node not in observed_nodes]
            return _gap(
                f"{fact} was not observed at {names(unobserved_nodes)}", "check that 'observe' gets the fact"
            )
        text = f"{_describe(period, view)}, but {fact} did not rise from {view.at(since)} on"
        return Evidence(counterexample=text, distance=view.now.t - since - within_s, unit="s")

    def _ends_undecided(self, period: QuorumPeriod, overdue_s: float, view: View) -> bool:
        """Return whether a ``during`` window closed in an outage, too soon to tell if that is a violation.

        For example, ``within`` is 10 s, but the fault lasts only 6 s, and nothing is served in its last 4 s.
        The outage might have exceeded 10 s under a longer fault, so the check must not pass.

        ``overdue_s`` is how long the next acknowledgement or rise is overdue. It counts as an outage if it
        exceeds the resolution.
        """
        period_is_too_short = view.now.t - period.start <= self.within.seconds(view.units)
        return (
            view.window_has_closed
            and view.phase == "during"
            and period_is_too_short
            and overdue_s > RESOLUTION_S
        )

    def _pending_evidence(self, symptom: str, since: float, view: View, *, is_long: bool = False) -> Evidence:
        """Return the evidence for an outage that is still too short to be a violation.

        ``symptom`` describes the outage, which counts from ``since``. The evidence is normally pending.

        However, each change of the faults restarts the ``within`` timer. With ``within`` at 10 s and a change
        every 5 s, even an endless outage would stay pending. So the caller sets ``is_long`` if the outage has
        lasted ``CHAINED`` times ``within`` across such changes. If there was a healthy quorum all that time,
        the evidence is a coverage gap.
        """
        span_s = CHAINED * self.within.seconds(view.units)
        if is_long and _was_healthy(view, view.now.t - span_s):
            text = (
                f"{symptom} for {span_s:g} s with a healthy quorum, but the faults changed too often to judge"
            )
            return _gap(text, _TOO_SHORT)
        return Evidence(pending=Gap(f"{symptom} since {view.at(since)}", _TOO_SHORT))

    def _passing_evidence(self, summary: str, caveats: tuple[str, ...], view: View) -> Evidence:
        """Return the evidence that the network was available, with the limits of that finding.

        A fault can show an outage only if a quorum is healthy during it for longer than ``within``. An
        ``always`` window may contain many faults, so its evidence counts the faults that were long enough,
        and a caveat names the others.
        """
        # Fault → how long a healthy quorum lasted during it.
        quorum_s_by_fault = (
            view.memory.quorum_by_fault(view.since, view.now.t) if view.phase == "always" else {}
        )
        too_short = [
            name for name, seconds in quorum_s_by_fault.items() if seconds <= self.within.seconds(view.units)
        ]
        fault_coverage = Coverage(
            "faults long enough to show an outage",
            examined=len(quorum_s_by_fault) - len(too_short),
            required=len(quorum_s_by_fault),
            minimum=0,
        )
        if too_short:
            caveats += (
                f"not examined during {names(too_short)}: "
                f"no healthy quorum lasted for more than {self.within}",
            )
        return Evidence(
            summary=f"{summary} at least every {self.within} while a quorum was healthy",
            coverage=(
                Coverage("healthy quorum per sample", 1),
                *([fault_coverage] if quorum_s_by_fault else []),
            ),
            caveats=(
                *caveats,
                f"an outage can be missed if a fault changes or the run ends within {self.within}",
            ),
            distance=0.0,
            unit="s",
        )


def _last_served(load: WorkloadHistory, streams: Sequence[Stream], start: float, end: float) -> float | None:
    """Return the end of the last time slot between two times in which an acknowledgement arrived, if any."""
    start_slot, end_slot = (max(0, ceil((t - load.started_at) / SLOT_S)) for t in (start, end))
    # ``served`` has one byte per slot, which is 1 if an acknowledgement arrived in that slot.
    served_slot = max(stream.served.rfind(1, start_slot, end_slot) for stream in streams)
    return None if served_slot < 0 else load.started_at + (served_slot + 1) * SLOT_S


def _was_healthy(view: View, start: float) -> bool:
    """Return whether there has always been a healthy quorum from ``start`` until now.

    The quorum's members may have changed meanwhile. Return False if ``start`` is before the window opened.
    """
    period = view.memory.quorum_at(view.now.t)
    # Walk back through the periods. ``period.since`` is when the previous one ended.
    while period.healthy and period.since > start:
        last_instant_of_previous = nextafter(period.since, -inf)
        period = view.memory.quorum_at(last_instant_of_previous)
    window_opened_at = view.since
    return bool(period.healthy) and start >= window_opened_at


def _beyond_quorum(
    series: Mapping[str, Series[float]], rising: Mapping[str, Rise], period: QuorumPeriod, span: Span
) -> list[Rise]:
    """Return the rises that end above the highest value that the quorum had at the start of ``span``.

    A node that only catches up with that value is no progress.
    """
    start, end = span
    earlier_values = (series[node].at(start) for node in period.healthy if node in series)
    earlier_maximum = max((value for value in earlier_values if value is not None), default=-inf)
    return [node_rise for node, node_rise in rising.items() if (series[node].at(end) or 0) > earlier_maximum]


def _describe(period: QuorumPeriod, view: View) -> str:
    return f"the quorum {names(period.healthy)} was connected and unimpaired since {view.at(period.start)}"


def _gap(text: str, remedy: str) -> Evidence:
    """Return evidence that consists of one coverage gap."""
    return Evidence(gaps=(Gap(text, remedy),))
