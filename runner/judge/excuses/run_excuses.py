"""The excuses that the test itself gives a window: host stalls, lost hosts, failed commands and faults."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import inf

from runner.evidence.findings.spans import Spans
from runner.judge.excuses import forced_stops, host_stalls
from runner.judge.excuses.host_stalls import HostStalls
from runner.judge.excuses.table import Effect, Excuse
from runner.judge.signals.sample_results import EPSILON
from runner.judge.verdict.outcome import UNVERIFIED
from runner.judge.windows.frame import Frame
from runner.judge.windows.window_bounds import overlaps
from runner.state import failed_commands
from runner.state.index import JournalIndex
from runner.state.node_timeline import BEFORE_S
from runner.verification.fault_verification import Proof


class RunExcuses:
    """Adds a run's rows to the table of each window."""

    def __init__(self, index: JournalIndex, proofs: Mapping[str, Proof], stalls: HostStalls) -> None:
        self._index, self._proofs, self._stalls = index, proofs, stalls
        self._rows = list(self._infrastructure())

    def added_to(self, frame: Frame, phase: str) -> Frame:
        """Return a window with all its excuses. The steady state needs none, as it is never violated."""
        if phase == "before" or not frame.spans:
            return frame
        rows = [*frame.excuses, *self._rows, *self._lost_time(frame, phase)]
        if phase != "always" or frame.is_watch:
            rows += self._unverified_faults(frame)
        others = frame.others.with_removals(self._index.states, frame.opens)
        return replace(frame, excuses=tuple(rows), stalls=self._stalls, others=others)

    def _infrastructure(self) -> Iterator[Excuse]:
        zero = self._index.start
        for outage in self._index.outages:
            if outage.why:  # the network may never get over the loss of a host
                remedy = "restore the host and repeat the run"
                yield Excuse("doubt", "liveness", outage.since, inf, outage.text(zero), remedy)
        for command in self._index.commands:
            yield Excuse(
                "doubt", "liveness", command.since, command.until, command.text, failed_commands.REMEDY
            )
        for stop in self._index.forced_stops:
            wipes = (one["t"] for one in self._index.wipes if one["node"] == stop.node and one["gone"])
            until = min((t for t in wipes if t >= stop.end), default=inf)
            cause = stop.forced_text(zero)
            yield Excuse("doubt", "damage", stop.end, until, cause, forced_stops.REMEDY, stop.node)
        for start, end in self._stalls.disruptions:
            yield self._stall("doubt", start, end, since=start)

    def _lost_time(self, frame: Frame, phase: str) -> Iterator[Excuse]:
        """Give the nodes back the part of ``within`` that stalls took from them."""
        postponed = self._stalls.postponed(frame.opens, frame.deadline)
        if phase == "after" and postponed > frame.deadline:
            yield self._stall("delay", frame.deadline, postponed, since=frame.opens)
        if frame.is_watch:  # a mild stall that lasts explains a slow chain
            stalls = Spans((one.start, one.end) for one in self._stalls.between(frame.opens, frame.closes))
            for start, end in stalls.grow(0.0, frame.sample_s):
                yield self._stall("delay", start, end, since=start)
        for onset, (opens, _) in zip(frame.onsets, frame.spans, strict=False):
            if (postponed := self._stalls.postponed(onset, opens)) > opens:
                yield self._stall("delay", opens - EPSILON, postponed, since=onset)

    def _stall(self, effect: Effect, start: float, end: float, since: float) -> Excuse:
        cause = self._stalls.describe(since, end, self._index.start)
        return Excuse(effect, "liveness", start, end, cause, host_stalls.REMEDY)

    def _unverified_faults(self, frame: Frame) -> Iterator[Excuse]:
        """Doubt any failure once a fault has not worked as planned, such as a partition that never healed."""
        for proof in self._proofs.values():
            fault = proof.occurrence
            is_own = frame.occurrence in (fault.name, "faults")
            reaches = proof.healed is False if frame.is_watch else overlaps(self._index, fault, frame)
            if proof.intervals and not proof.is_proved and (is_own or reaches):
                cause = f"fault '{fault.name}' was not verified: {proof.reason}"
                start = -inf if is_own and not frame.faults else fault.start - BEFORE_S
                # A fault that was still active at the deadline may be why an earlier failure lasted.
                is_over = fault.end is not None and fault.end < frame.deadline and proof.healed is not False
                yield Excuse(
                    "doubt",
                    "everything",
                    start,
                    fault.end if is_over and fault.end else inf,
                    cause,
                    UNVERIFIED,
                )
