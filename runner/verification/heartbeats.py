"""Heartbeat evidence that fully or partly cut links drop packets, and pass them again later.

On deliberately slow or lossy links, the monitor process reports silence only after enough consecutive
heartbeats are missing (see ``watch`` in the protocol). This module adds the transit time to its tolerances,
because a packet sent just before a partition ends may arrive after the end.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise

from runner.evidence.findings.share import names
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.verification.escapes import SCAN_S
from runner.verification.packet_stats import max_transit_s, slack
from runner.verification.result import TOLERANCE_S, format_span

MAX_GAP_S = 1.0
"""The longest tolerated monitoring gap. It equals the time allowed to re-fault an escaped node."""
SEEN_AFTER_S = 1.0
"""The minimum observation time after a heal before silence means that the cut persists."""

Pair = tuple[str, str]


@dataclass(frozen=True, eq=False)
class Heartbeats:
    """One kind of heartbeat from one node to another. Times are on the run clock."""

    index: JournalIndex
    name: str
    pair: Pair
    transitions: Sequence[tuple[float, bool | None]]
    """Transitions in time order, as (since, passing). None means unobservable."""
    is_cut: Callable[[float], bool]
    """A function that checks whether the model drops the heartbeats at a given time."""

    def passed_before(self, start: float) -> bool:
        """Check whether heartbeats ever passed before ``start``."""
        return any(passing and since < start for since, passing in self.transitions)

    def state(self, t: float) -> bool | None:
        """Return whether heartbeats passed at ``t``, or None if unknown."""
        state = None
        for since, passing in self.transitions:
            if since <= t:
                state = passing
        return state

    def first(self, through: bool, start: float, end: float) -> float | None:
        """Return when heartbeats first began to pass (``through``) or to be dropped in the time range."""
        times = [
            since
            for since, passing in self.transitions
            if passing is through and start - TOLERANCE_S <= since <= end
        ]
        return times[0] if times else None

    def spans(self, through: bool) -> Iterator[tuple[float, float]]:
        """Yield the time ranges in which heartbeats passed (``through``) or were dropped."""
        end_of_journal = (self.index.last_t, None)
        for (since, passing), (until, _) in pairwise([*self.transitions, end_of_journal]):
            if passing is through:
                yield since, until

    def passed(self, occurrence: str, start: float, end: float) -> Iterator[Evidence]:
        """Yield evidence of each leak: a period in which heartbeats passed although they should be dropped.

        ``occurrence`` names the fault that should drop them, which lasts from ``start`` to ``end``.
        """
        index = self.index
        for cut_from, cut_to in _merge_spans(self._cut_spans(start, end)):
            # Each transition begins a period, which lasts until the next transition or the journal's end.
            for i, (since, passing) in enumerate(self.transitions):
                until = self.transitions[i + 1][0] if i + 1 < len(self.transitions) else index.last_t
                leak_from, leak_to = max(since, cut_from), min(until, cut_to)
                if passing and leak_to > leak_from and not self._has_left(since, until):
                    # The cut periods are trimmed for timing errors. Report the leak's full length instead.
                    yield self._leak_evidence(occurrence, start=max(since, start), end=min(until, end))

    def _has_left(self, start: float, end: float) -> bool:
        """Return whether a node of the pair had no namespace, and so no process, from ``start`` to ``end``.

        The agent removes the rules for such a node a moment before the monitor process closes its sockets.
        """
        events = [event for event in self.index.location_events if event["t"] < max(end, start + SCAN_S)]
        latest = {event["node"]: event for event in events if event["node"] in self.pair}
        return any(event.get("netns") == 0 and event["t"] <= start + SCAN_S for event in latest.values())

    def _leak_evidence(self, occurrence: str, start: float, end: float) -> Evidence:
        """Build evidence that heartbeats passed from ``start`` to ``end`` despite a fault occurrence."""
        text = f"packets passed {self.name} {format_span(start, end, self.index.start)}"
        return Evidence(
            what=f"heartbeats {self.name}",
            expected=f"none while '{occurrence}' is active",
            seen=f"{text} while '{occurrence}' should have been active",
            at_s=start,
            agrees=False,
        )

    def free_from(self, end: float) -> float | None:
        """Return the first time from a fault's ``end`` on at which no fault cuts this pair; None if never."""
        # The model is consulted a little after ``end``, because the heal itself takes time to apply.
        after_heal = end + 2 * TOLERANCE_S
        if not self.is_cut(after_heal):
            return end
        # Another fault still cuts the pair. Try the time at which each later state change was completed.
        later_change_times = (
            change.done for change in self.index.model_timeline.changes if change.at > after_heal
        )
        return next((t for t in later_change_times if not self.is_cut(t)), None)

    def _cut_spans(self, start: float, end: float) -> Iterator[tuple[float, float]]:
        """Yield the periods between ``start`` and ``end`` in which none of these heartbeats may arrive.

        Each change of the active faults begins a new network state. A state that cuts the heartbeats gives
        one period. The period is trimmed at both ends, so that timing errors are not mistaken for leaks.
        """
        changes = self.index.model_timeline.between(start, end)
        for i, change in enumerate(changes):
            fully_applied_at = change.done
            next_change_at = changes[i + 1].at if i + 1 < len(changes) else end
            # A packet that is sent just before the cut ends may still be in transit when it does, and arrive.
            transit_s = slack(change.state, *self.pair)
            cut_from = max(start, fully_applied_at) + TOLERANCE_S
            cut_to = min(end, next_change_at) - TOLERANCE_S - transit_s
            if cut_to > cut_from and self.is_cut(max(start, change.at)):
                yield cut_from, cut_to


def _merge_spans(spans: Iterator[tuple[float, float]]) -> list[tuple[float, float]]:
    """Merge periods in which a node pair was cut if only the timing tolerance separates them."""
    max_gap_s = 2 * TOLERANCE_S + 0.1  # each period was shortened by the tolerance at both ends
    merged: list[tuple[float, float]] = []
    for start, end in spans:
        if merged and start - merged[-1][1] <= max_gap_s:
            merged[-1] = (merged[-1][0], end)
        else:
            merged.append((start, end))
    return merged


def cut_by[Kind: Heartbeats](cut: Sequence[Kind], start: float, end: float) -> list[Kind]:
    """Select the heartbeats that can show the effect of the fault from ``start`` to ``end``.

    ``cut`` has the heartbeats that are dropped during the fault. Those that are also dropped just before and
    just after it are left out, because another fault explains their silence. If none would remain, all are
    returned.
    """
    exclusive = [heartbeats for heartbeats in cut if not all(map(heartbeats.is_cut, around(start, end)))]
    return exclusive or list(cut)


def stop_times(index: JournalIndex, cut: Sequence[Heartbeats], start: float, end: float) -> list[float]:
    """Return when the heartbeats stopped that the change at ``start`` cuts; all, if it cuts none.

    The others are cut later: by the rest of a gradual fault, or by an overlapping one.
    """
    injection = index.model_timeline.near(start)
    at_once = [heartbeats for heartbeats in cut if injection and heartbeats.is_cut(injection.done)]
    first_drops = (heartbeats.first(through=False, start=start, end=end) for heartbeats in at_once or cut)
    return [t for t in first_drops if t is not None]


def around(start: float, end: float) -> tuple[float, float]:
    """Return a time just before a fault, and one at which its heal has been applied."""
    return start - 0.01, end + 2 * TOLERANCE_S


def verify_heal(
    index: JournalIndex, watched: Sequence[Heartbeats], end: float
) -> tuple[bool | None, float | None, str]:
    """Check that the ``watched`` heartbeats pass again after a fault's ``end``.

    Return the result (None if unknown), the time at which the last of them resumed, and the problem, if any.
    """
    uncut: list[tuple[Heartbeats, float]] = []  # with the time from which no fault cuts them
    for heartbeats in watched:
        uncut_since = heartbeats.free_from(end)
        if uncut_since is not None:
            uncut.append((heartbeats, uncut_since))
    if not watched:
        return None, None, "no node pair was monitored with heartbeats"
    if not uncut:
        return None, None, "other partitions still separate the node pairs"
    # If overlapping faults keep every pair cut, check the pairs once those faults have ended too.
    freed_by_this_heal = [(heartbeats, free_at) for heartbeats, free_at in uncut if free_at == end]
    checked = freed_by_this_heal or uncut
    known_resume_times: list[float] = []
    still_blocked: list[tuple[Heartbeats, float]] = []
    for heartbeats, free_at in checked:
        resumed_at = heartbeats.first(through=True, start=free_at, end=index.last_t)
        if heartbeats.state(free_at - TOLERANCE_S):  # only another fault had cut the pair, and has ended
            continue
        if resumed_at is not None:
            known_resume_times.append(resumed_at)
        elif heartbeats.state(index.last_t) is False:  # they were still dropped at the journal's end
            still_blocked.append((heartbeats, free_at))
    if still_blocked:
        healed, problem = _judge_still_blocked(index, still_blocked, end)
        return healed, None, problem
    if not known_resume_times and any(heartbeats.state(index.last_t) is None for heartbeats, _ in checked):
        return None, None, "reachability between the nodes could no longer be observed"
    return True, max(known_resume_times, default=end), ""


def _judge_still_blocked(
    index: JournalIndex, still_blocked: Sequence[tuple[Heartbeats, float]], end: float
) -> tuple[bool | None, str]:
    """Decide whether heartbeats that never resumed prove that the heal at ``end`` failed.

    Return (False, problem) if they do, or (None, problem) if the run ended too soon to tell.
    ``still_blocked`` pairs each such heartbeat with the time from which no fault should have dropped it.
    """
    text = f"heartbeats {names([heartbeats.name for heartbeats, _ in still_blocked], 5)} still blocked"
    watched_s = index.observed_until - max(free_at for _, free_at in still_blocked)
    required_silence_s = SEEN_AFTER_S + TOLERANCE_S + longest_transit_s(index)
    if watched_s < required_silence_s:
        return None, f"the run ended {watched_s:.1f} s after the heal, too soon to verify it"
    return False, f"{text} {index.observed_until - end:.1f} s after the heal"


def monitoring_gap(index: JournalIndex, start: float, end: float) -> str:
    """Describe a monitoring gap long enough to hide a leak, or return an empty string."""
    for since, until in index.monitor_gaps:
        overlap_start, overlap_end = max(since, start), min(until, end)
        if overlap_end - overlap_start > MAX_GAP_S:
            return (
                f"no heartbeat was sent {format_span(overlap_start, overlap_end, index.start)}: "
                "the host or the monitor process was stalled"
            )
    return ""


def longest_transit_s(index: JournalIndex) -> float:
    """Return the longest time, in seconds, for which any link condition of the run may delay a packet."""
    transit_times: list[float] = []
    for change in index.model_timeline.changes:
        links = change.state.get("links") or {}
        for _, _, link_condition in links.get("shaped", ()):
            transit_times.append(max_transit_s(link_condition))
    return max(transit_times, default=0.0)
