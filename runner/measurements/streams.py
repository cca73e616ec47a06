"""Sampling of the connections and flows across partitions and blocked ports."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Any, ClassVar

from faults.conditions.cuts import LinkCut
from faults.model import LinkCondition
from runner.measurements.measurement import (
    BEFORE_END_S,
    OPEN_PHASE_SAMPLE_S,
    SETTLE_S,
    Measurement,
    Phase,
    Schedule,
)
from runner.measurements.nat_traffic import NatTraffic
from runner.measurements.partition_traffic import PartitionTraffic, sample_times
from runner.plan.changes import model_at
from runner.records.events.evidence import NatCheckEvent, StreamsEvent
from runner.records.events.writing import emit
from runner.verification.packet_stats import max_transit_s

LATE_SAMPLE_S = 0.4
"""The delay before each of the two samples of a cut that ended before it was fully sampled."""
DRAIN_MARGIN_S = 0.2
"""The time that applying or removing a link's rules may take."""


@dataclass
class _Cut:
    """One shape of a fault occurrence's cut."""

    occurrence: str
    state: Mapping[str, Any]
    needs_nat_check: bool
    drained_s: float = 0.0
    """The timeline time by which the packets that were sent before the cut have arrived."""
    has_late_samples: bool = False


class StreamMeasurement(Measurement):
    """Measurement of connection traffic across partitions. Heartbeats and scans run separately."""

    of: ClassVar[str] = LinkCut.key
    """The key of the model state that holds the cuts."""

    def __init__(self, schedule: Schedule) -> None:
        super().__init__(schedule)
        self._cuts: dict[tuple[str, str], _Cut] = {}
        """By occurrence and shape."""

    def forget(self, occurrences: Collection[str]) -> None:
        """Stop sampling the connections of these fault occurrences."""
        self._cuts = {key: cut for key, cut in self._cuts.items() if cut.occurrence not in occurrences}

    def begun(self, phase: Phase) -> None:
        """Schedule samples of the connections across each active cut, if the phase is long enough.

        A cut across hosts also needs a *NAT check*, which looks for paths that bypass it through NAT. Such
        paths exist with or without the cut, so a cut that ends before its check is sampled afterwards.
        """
        active_keys: set[tuple[str, str]] = set()
        active_occurrences = () if phase.healed else phase.present
        for occurrence in active_occurrences:
            # ``state`` describes the occurrence's cuts in this phase, if it has any.
            if state := phase.state_of(occurrence).get(self.of):
                key = occurrence.name, repr(state)
                active_keys.add(key)
                cut = self._cuts.get(key) or self._register(occurrence.name, state, phase)
                self._cuts[key] = cut
                self._plan_active(cut, phase)
        self._plan_outstanding_nat_checks(phase, active_keys)

    def _plan_active(self, cut: _Cut, phase: Phase) -> None:
        """Schedule the series of samples of an active cut, unless the phase is too short."""
        # The phase must fit the wait for packets in flight (``drained_s``) and two samples.
        wait_s = max(SETTLE_S, cut.drained_s - phase.now_s)
        if phase.length_s > wait_s + SETTLE_S + BEFORE_END_S:
            for end_s in _sampling_ends(phase, needs_nat_check=cut.needs_nat_check):
                self._plan(cut, phase, end_s)

    def _plan_outstanding_nat_checks(self, phase: Phase, active_keys: Collection[tuple[str, str]]) -> None:
        """Schedule late samples for the cuts that ended before their NAT check was done.

        The NAT check looks for paths that bypass a cut through NAT. Such paths also exist without the cut, so
        the check can be made after the heal. ``active_keys`` identifies the cuts that are still active in
        this phase.
        """
        for key, cut in self._cuts.items():
            has_just_ended = key not in active_keys and not cut.has_late_samples
            # The end of a run drops all scheduled samples, so they must be scheduled again.
            is_end_of_run = phase.healed
            if cut.needs_nat_check and (is_end_of_run or has_just_ended):
                cut.has_late_samples = True
                self._plan_late(cut, NatTraffic(cut.state, self._run.fleet.unlisted), last=False)

    def _register(self, occurrence: str, state: Mapping[str, Any], phase: Phase) -> _Cut:
        """Return the record of a new cut, and journal whether its NAT check is outstanding.

        The NAT check looks for paths that bypass the cut through NAT. Only a network on several hosts needs
        it.
        """
        cut = _Cut(occurrence, state, needs_nat_check=self._run.fleet.several, drained_s=_drained_s(phase))
        if cut.needs_nat_check:
            emit(self._run.write, NatCheckEvent, trial=occurrence, done=False)
        return cut

    def _plan(self, cut: _Cut, phase: Phase, end_s: float) -> None:
        """Schedule a series of samples of the connections across a cut, with the last sample at ``end_s``.

        All samples of the series add to the same traffic records, which the last one journals.
        """
        # Begin once the cut has settled and earlier packets have arrived, but leave room for two samples.
        settled_s = max(phase.now_s + SETTLE_S, cut.drained_s)
        times = sample_times(first=min(settled_s, end_s - SETTLE_S), last=end_s)
        # Convert the end of the phase from timeline seconds to journal time.
        phase_end = inf if phase.next_s is None else phase.next_s + self._run.now() - self._run.timeline()
        nat = NatTraffic(cut.state, self._run.fleet.unlisted)
        traffic = PartitionTraffic()
        for i, at_s in enumerate(times):
            # On a slow link, datagrams are still in flight at the first sample. Ignore them there, unless
            # that would leave only one sample with datagrams.
            udp = i > 0 or len(times) == 2
            is_last = at_s == times[-1]
            take_sample = partial(self._sample, cut, traffic, nat, phase_end, udp=udp, last=is_last)
            self._run.look(at_s, take_sample)  # schedules the call for ``at_s``

    def _sample(
        self,
        cut: _Cut,
        traffic: PartitionTraffic,
        nat: NatTraffic,
        phase_end: float,
        *,
        udp: bool,
        last: bool,
    ) -> None:
        """Take one sample of the connections across a cut, to find out whether data still crosses it.

        The sample is added to ``traffic``, and to ``nat``, which looks for paths that bypass the cut through
        NAT. If this is the ``last`` sample of its series, the result is journaled.

        ``phase_end`` is the journal time at which the active faults next change. ``udp`` is whether datagrams
        count as traffic.
        """
        if self._is_forgotten(cut):
            return
        response, is_complete = self._request(cut)
        at = self._run.journalled(response["at"])
        finished_at = at + max(response.get("took_s", [0.0]))
        # A sample that finished after the phase may include traffic from after the heal. It is used only if
        # there is no earlier sample.
        finished_in_phase = finished_at < phase_end
        if finished_in_phase or traffic.is_empty:
            streams = [
                *response["streams"],
                *response.get("relayed", ()),
                *(response.get("datagrams", ()) if udp else ()),
            ]
            # Node pairs that share a Unix socket or a network namespace (``together``) can bypass the cut.
            traffic.record(at, streams, unix=response.get("unix", ()), together=response.get("together", ()))
        nat.record(response, is_active=finished_in_phase, is_complete=is_complete)
        if last:
            self._journal(cut, traffic, nat)

    def _plan_late(self, cut: _Cut, nat: NatTraffic, *, last: bool) -> None:
        """Schedule a NAT check sample for a cut that ended before it was fully sampled."""
        self._run.ahead(self._run.timeline() + LATE_SAMPLE_S, partial(self._sample_late, cut, nat, last=last))

    def _sample_late(self, cut: _Cut, nat: NatTraffic, *, last: bool) -> None:
        """Take a sample for the NAT check of a cut that has already ended.

        The check looks for paths that bypass the cut through NAT, which are still visible after the heal.
        Ordinary connections are ignored, because they may carry data again by now.

        The check needs two samples. The first call schedules the second, and the second (``last``) journals
        the result.
        """
        if not cut.needs_nat_check or self._is_forgotten(cut):
            return
        # No further sample is scheduled now. If the request below fails, this lets the next phase try again.
        cut.has_late_samples = False
        response, is_complete = self._request(cut)
        nat.record(response, is_active=False, is_complete=is_complete)
        if last:
            # The journal event takes its time from a traffic record, so make one without connections.
            traffic = PartitionTraffic()
            traffic.record(self._run.journalled(response["at"]), streams=())
            self._journal(cut, traffic, nat)
        else:
            cut.has_late_samples = True
            self._plan_late(cut, nat, last=True)

    def _request(self, cut: _Cut) -> tuple[Mapping[str, Any], bool]:
        """Return a sample, and whether it is complete: the response leaves out unreachable hosts."""
        fleet = self._run.fleet
        was_complete = not fleet.unreachable
        response = fleet.request("streams", monitor=True, of=cut.state)
        return response, was_complete and not fleet.unreachable

    def _journal(self, cut: _Cut, traffic: PartitionTraffic, nat: NatTraffic) -> None:
        """Journal the sampled traffic, and the end of the NAT check if it had enough samples."""
        emit(self._run.write, StreamsEvent, trial=cut.occurrence, **traffic.journal_fields(nat.bypasses()))
        if cut.needs_nat_check and nat.has_enough_samples:
            cut.needs_nat_check = False
            emit(self._run.write, NatCheckEvent, trial=cut.occurrence, done=True)

    def _is_forgotten(self, cut: _Cut) -> bool:
        """Return whether the cut's fault occurrence was discarded, so that its samples are obsolete."""
        return self._cuts.get((cut.occurrence, repr(cut.state))) is not cut


def _drained_s(phase: Phase) -> float:
    """Return when slow links have delivered the packets that were sent before the phase began."""
    _, conditions = model_at(phase.plan, phase.change.at_s - DRAIN_MARGIN_S).on_links(LinkCondition)
    transit_s = max((max_transit_s(link.describe()) for link in conditions.values()), default=0.0)
    return phase.now_s + transit_s + DRAIN_MARGIN_S


def _sampling_ends(phase: Phase, *, needs_nat_check: bool) -> list[float]:
    """Decide how many series of connection samples a phase gets, and return when each series ends.

    A phase lasts until the faults next change (``phase.next_s``). Normally, one series runs until just before
    then. If no change is planned, one short series runs instead.

    A long phase gets both series if the check for paths through NAT is still to be done. Clients of a live
    network wait for that check, and the short series completes it sooner.
    """
    early_end_s = phase.now_s + OPEN_PHASE_SAMPLE_S
    if phase.next_s is None:
        return [early_end_s]
    final_end_s = phase.next_s - BEFORE_END_S
    if needs_nat_check and phase.length_s > 2 * OPEN_PHASE_SAMPLE_S:
        return [early_end_s, final_end_s]
    return [final_end_s]
