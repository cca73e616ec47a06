"""When each node was observed, and when it was not. Times are seconds on the run's clock."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping
from itertools import pairwise
from math import inf

from runner.evidence.findings.spans import Span

RESOLUTION_S = 2.0
RESOLUTION_SAMPLES = 3
LATE = 1.5
"""A poll is late after this many of its usual intervals."""
STARTUP_GRACE_S = 10.0
"""How long a restarted node may take to respond where no deadline applies."""


def resolution_s(sample_s: float) -> float:
    """Return the longest time between two observations that is not a coverage gap."""
    return max(RESOLUTION_S, RESOLUTION_SAMPLES * sample_s)


def exceeds_resolution(duration_s: float, sample_s: float) -> bool:
    """Return whether a duration is longer than the resolution, allowing for sampling jitter."""
    return duration_s > resolution_s(sample_s) + sample_s / 2


class Visibility:
    """Interruptions of observation, each from the last observation before it to the first one after it."""

    def __init__(self) -> None:
        self.silent: dict[str, float] = {}
        """Node that does not respond → the last sample before its silence."""
        self.polls: dict[str, dict[str, list[Span]]] = {}
        """Fact polled less often than the samples → node → the request and arrival time of each response."""
        self.declared_s: dict[tuple[str, str], float] = {}
        """Node and fact → its polling interval, which the extra polls at a restart do not shorten."""
        self._spans: dict[tuple[str, str], list[Span]] = {}
        self._medians_s: dict[tuple[str, str], float] = {}
        """Node and fact → the upper median of the last five intervals between its responses."""
        self._lone_polls: dict[str, dict[str, Span]] = {}
        """Node → fact → its only poll before a silence, which dates the value until the next poll."""

    def interrupt(self, since: float, *, node: str = "", fact: str = "") -> None:
        """Record that a node (default: every node) or one of its facts is unobserved after ``since``."""
        spans = self._spans.setdefault((node, fact), [])
        is_already_open = spans and spans[-1][1] == inf
        if not is_already_open:
            spans.append((since, inf))

    def resume(self, t: float, *, node: str = "", fact: str = "") -> None:
        """Record that a node (default: every node) or one of its facts is observed again from ``t``."""
        spans = self._spans.get((node, fact))
        if spans and spans[-1][1] == inf:  # the last interruption is still open
            start, _ = spans[-1]
            spans[-1] = start, t
        if not fact:
            # The whole node resumes. Put back the polls that ``fall_silent`` set aside: until the next poll,
            # they are the only record of how old the node's values are.
            for polled_fact, poll in self._lone_polls.get(node, {}).items():
                self.polls[polled_fact][node] = [poll]

    def polled(self, t: float, node: str, requested: Mapping[str, float | None]) -> None:
        """Record that a node's response to a poll of some facts arrived at ``t``.

        Some facts are polled less often than once per sample. Their poll times show how old each value is,
        and when the next one is due. If this response is late, the delay is recorded as an interruption.

        ``requested`` maps each fact to the time of its request. None means that the fact now comes with every
        sample, so its poll times are forgotten.
        """
        for fact, requested_at in requested.items():
            polls_by_node = self.polls.setdefault(fact, {})
            # The node may have been polled only once before it stopped responding. Discard that poll, or the
            # length of the silence would be mistaken for the polling interval.
            poll_before_silence = self._lone_polls.get(node, {}).pop(fact, None)
            if poll_before_silence:
                polls_by_node.pop(node, None)
            due = self.due(node, fact)
            if due < t:
                # Insert at the front, because the last place is for an interruption that is still open.
                self._spans.setdefault((node, fact), []).insert(0, (due, t))
            if requested_at is None:
                polls_by_node.pop(node, None)
            else:
                polls = polls_by_node.setdefault(node, [])
                polls.append((float(requested_at), t))
                intervals = sorted([later[1] - earlier[1] for earlier, later in pairwise(polls[-6:])]) or [
                    0.0
                ]
                self._medians_s[node, fact] = intervals[len(intervals) // 2]

    def fall_silent(self, node: str, since: float) -> None:
        """Record that a node stopped responding; ``since`` is the time of the last sample before that.

        A fact's polling interval is estimated from the times between its polls. If a node is polled once, is
        silent for 60 s, and is then polled again, that estimate would be 60 s. To avoid this, a fact's only
        poll is set aside in ``_lone_polls``.
        """
        self.silent[node] = since
        for fact, polls_by_node in self.polls.items():
            if len(polls_by_node.get(node, ())) == 1:
                self._lone_polls.setdefault(node, {})[fact] = polls_by_node.pop(node)[0]

    def due(self, node: str, fact: str) -> float:
        """Return the time at which a node's next poll of a fact is overdue, so that its last value expires.

        Return inf if there are too few polls to know their interval.
        """
        polls = self.polls.get(fact, {}).get(node, ())
        if len(polls) < 2:
            return inf
        _, last_arrival = polls[-1]
        # A poll is overdue after ``LATE`` times the usual interval.
        return last_arrival + LATE * self._interval_s(node, fact)

    def poll_interval_s(self, fact: str) -> float:
        """Return the recent time between two polls of a fact; 0 if it comes with every sample."""
        return max((self._interval_s(node, fact) for node in self.polls.get(fact, ())), default=0.0)

    def _interval_s(self, node: str, fact: str) -> float:
        return max(self._medians_s[node, fact], self.declared_s.get((node, fact), 0.0))

    def interruptions(self, node: str, fact: str) -> list[Span]:
        """Return the times in which a node's fact was unobserved for any reason, merged and in order."""
        merged: list[Span] = []
        # The interruptions of all nodes, of this whole node, and of this fact at this node.
        keys = ("", ""), (node, ""), (node, fact)
        spans = [span for key in keys for span in self._spans.get(key, ())]
        if (due := self.due(node, fact)) < inf:
            spans.append((due, inf))
        for start, end in sorted(spans):
            if merged and start < merged[-1][1]:
                previous_start, previous_end = merged[-1]
                merged[-1] = previous_start, max(end, previous_end)
            else:
                merged.append((start, end))
        return merged

    def last_report(self, node: str, fact: str, t: float) -> float:
        """Return when a node last reported a fact before the interruption that includes ``t``."""
        start = next((start for start, end in self.interruptions(node, fact) if start <= t < end), t)
        polls = self.polls.get(fact, {}).get(node, ())
        return max((arrived for _, arrived in polls if arrived <= start), default=start)

    def first_current(self, node: str, fact: str, since: float) -> float:
        """Return when a node's value of a fact first reflected the time ``since`` or later; inf if never.

        For example, a fact is polled at 10 s and at 20 s. At ``since`` = 12 s, the known value is still that
        of 10 s, so the result is the arrival of the second poll. A fact that comes with every sample is
        current at ``since`` itself, unless its observation was interrupted then.
        """
        polls = self.polls.get(fact, {}).get(node, ())
        # A poll is (request time, arrival time). Count those that were requested before ``since``.
        earlier_count = bisect_left(polls, (since,))
        if earlier_count:
            if earlier_count == len(polls):  # no poll has followed them yet
                return inf
            _, next_arrival = polls[earlier_count]
            return next_arrival
        for start, end in self.interruptions(node, fact):
            if start < since < end:
                return end
        return since
