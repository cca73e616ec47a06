"""The ``propagates`` predicate."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import inf
from typing import Annotated, Self

from pydantic import BeforeValidator, Field, model_validator

from faults.fields import Duration, DurationField, problem
from runner.evidence.decision import duties
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Coverage, Evidence, Gap
from runner.evidence.findings.share import ShareField, names, parse_share
from runner.evidence.observed.arrivals import ID_PATTERN_PREFIX, Message
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.log_index import LINE_DATING_S
from runner.predicates.logs.log import log_gap, regular_expression
from runner.predicates.node_predicate import NodePredicate

_NO_MESSAGES = (
    "check that 'match' fits the nodes' log lines, send messages with a workload, or raise 'interval'"
)
_IMPRECISE = "lower the nodes' log level, so that their logs are read without delay"
_NEVER = (inf, inf)
"""The arrival interval of a message that a node has not logged."""


class Propagates(NodePredicate, name="propagates", short="match"):
    """Checks propagation: each message or block reaches the targets within ``latency`` of its first sighting.

    A node has received a message when it logs a line that matches ``match``. The verdict also reports the
    delivery rate and the propagation times before, during and after the faults.

    Messages from every node count, even from the other side of a partition; the targets are the receivers.
    Messages from the last ``latency`` of a window are not checked, and recovery times include ``latency``. A
    node need not receive a message if a fault stopped it meanwhile, or during its start-up grace. In
    ``after``, a restarted node must receive every message.

    A line is timed by its timestamp: a time of day (``10:15:02.347``, with any date and time zone) or a Unix
    time in s, ms, µs or ns. The timestamp must precede the ID, or be in a top-level JSON or logfmt field
    named ``ts``, ``t``, ``time``, ``@timestamp``, ``timestamp`` or ``asctime``. It is ignored if it lies in
    the future or more than 0.25 s before the line appeared, or if the node's clock is frozen, is strobing or
    has just changed. A timestamp only narrows the interval in which a line appeared, so a wrong clock cannot
    make a late message pass.

    An unreadable log is a coverage gap. So are more than 1,000 IDs per second and node, and IDs over 256
    characters.
    """

    requires_activity = True
    match: Annotated[str, BeforeValidator(regular_expression), Field(min_length=1, max_length=500)]
    """Regular expression whose only group captures the message ID or block hash."""
    latency: DurationField = Duration(2, "s")
    """Maximum time from the first node that logs a message to each target."""
    interval: DurationField = Duration(5, "s")
    """Longest expected time between two messages. A longer silence is a coverage gap."""
    share: ShareField = "all"
    """How many of the running targets must receive each message in time."""

    @model_validator(mode="after")
    def _one_group(self) -> Self:
        if re.compile(self.match).groups != 1:
            raise problem("propagates", r"'match' needs exactly one group for the ID, as in 'received (\w+)'")
        return self

    @property
    def pattern(self) -> str:
        """The pattern's name in the journal's ``log`` events."""
        return ID_PATTERN_PREFIX + self.match

    @property
    def expression(self) -> str:
        """The regular expression to watch logs for."""
        return self.match

    def watched_patterns(self) -> dict[str, str]:
        """Map the pattern's name in the journal to the regular expression to watch logs for."""
        return {self.pattern: self.expression}

    def lookback_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return the age of the oldest message that counts."""
        return self.latency.seconds(units) + self.interval.seconds(units)

    def examine(self, view: View) -> Evidence:
        """Check that the messages whose deadline has just passed reached the targets in time.

        A message's deadline is ``latency`` after a node first logged it. If no deadline has just passed, the
        latest earlier message is checked again, so that the sample still has a result.
        """
        # Messages that were first logged by ``due_until`` are due: their deadline has passed.
        due_until = view.now.t - self.latency.seconds(view.units)
        interval_s = self.interval.seconds(view.units)
        # In 'before', earlier messages count too, because the hold may be shorter than ``latency``.
        window_start = 0.0 if view.phase == "before" else view.span_start
        newly_due_from = _newly_due_from(view, due_until)
        # Also search one whole message interval, to fall back to the latest message if none is newly due.
        since = max(window_start, min(newly_due_from, due_until - interval_s))
        candidates = view.memory.logs.arrivals[self.pattern].between(since, due_until)
        newly_due = [message for message in candidates if message.latest > newly_due_from]
        messages = newly_due or candidates[-1:]

        targets = view.judged(self)
        if not targets:
            return Evidence(nodes={})
        if view.memory.logs.patterns is not None and self.pattern not in view.memory.logs.patterns:
            text = f"the logs were not searched for {self.match!r}"
            return Evidence(gaps=(Gap(text, "run the scenario with this pattern"),))
        if not messages:
            gap = Gap(f"no node logged a new message that matches {self.match!r}", _NO_MESSAGES)
            # Until a whole message interval has passed in the window, the first message may still come.
            return Evidence(pending=gap) if due_until - window_start < interval_s else Evidence(gaps=(gap,))
        log_gaps = self._log_gaps(view, targets, messages)
        gaps = [Gap(f"{node}: {gap.text}", gap.remedy) for node, gap in log_gaps.items()]
        if view.memory.logs.arrivals[self.pattern].undated(newly_due_from, due_until):
            gaps.append(Gap("the logs were read too late to time the messages", _IMPRECISE))
        return self._check_deliveries(view, targets, messages, log_gaps, gaps)

    def _check_deliveries(
        self,
        view: View,
        targets: Sequence[str],
        messages: Sequence[Message],
        log_gaps: Mapping[str, Gap],
        gaps: list[Gap],
    ) -> Evidence:
        """Check that each message reached the required ``share`` of the targets in time.

        ``log_gaps`` has the nodes whose logs are incomplete. ``gaps`` has the coverage gaps found so far, and
        gets another one for each message whose result is uncertain.
        """
        deliveries = 0
        for message in messages:
            receivers = [
                node
                for node in targets
                if duties.owes_message(view, node, message.latest)
                or self._classify(view, message, [node], log_gaps)[0]
            ]
            timely_count, late_nodes = self._classify(view, message, receivers, log_gaps)
            # A receiver that is neither certainly in time nor certainly late is counted both ways.
            possible_counts = range(timely_count, len(receivers) - len(late_nodes) + 1)
            results = {parse_share(self.share).accepts(count, len(receivers)) for count in possible_counts}
            if receivers and results == {False}:  # no possible count meets ``share``
                return Evidence(
                    counterexample=f"{message.id!r} from {view.at(message.latest)} reached {timely_count} of "
                    f"{len(receivers)} nodes within {self.latency}"
                    + (f", but not {names(late_nodes)}" if late_nodes else "")
                )
            if len(results) > 1:
                gaps.append(Gap(f"the arrival times of {message.id!r} are too imprecise", _IMPRECISE))
            deliveries += len(receivers)
        if not deliveries:
            return Evidence(pending=Gap("no message has been due since the targets started", _NO_MESSAGES))
        return Evidence(
            summary=f"messages arrive within {self.latency}",
            coverage=(Coverage("deliveries checked per sample", deliveries),),
            gaps=tuple(gaps),
        )

    def _log_gaps(self, view: View, targets: Sequence[str], messages: Sequence[Message]) -> dict[str, Gap]:
        """Return the gap of each node whose log is incomplete since the earliest of these messages.

        Besides the targets, all running nodes are checked, because any of them may be the origin of a message
        that reached no other node.
        """
        view_until_now = replace(view, until=view.now.t)
        earliest = min(message.earliest for message in messages)
        watched = dict.fromkeys((*targets, *view.running()))
        return {
            node: gap for node in watched if (gap := log_gap(view_until_now, node, self.pattern, earliest))
        }

    def _classify(
        self, view: View, message: Message, receivers: Sequence[str], unread: Mapping[str, Gap]
    ) -> tuple[int, list[str]]:
        """Return how many receivers certainly got a message in time, and which ones certainly did not.

        The message was first logged between its ``earliest`` and ``latest``, and each arrival is an
        (earliest, latest) interval too. ``unread`` has the nodes whose logs have gaps.
        """
        latency_s = self.latency.seconds(view.units)
        deadline = message.latest + latency_s
        timely_count = 0
        late_nodes: list[str] = []
        for node in receivers:
            earliest_arrival, latest_arrival = message.arrivals.get(node, _NEVER)
            if node not in message.arrivals or earliest_arrival > deadline:
                # A late or missing line proves a delay only if the log is complete up to the deadline.
                if node not in unread and view.memory.logs.read_until.get(node, 0) >= deadline:
                    late_nodes.append(node)
            # Take the longest possible delay, but allow for the precision with which both lines are dated.
            elif latest_arrival - message.earliest <= latency_s + 2 * LINE_DATING_S:
                timely_count += 1
        return timely_count, late_nodes


def _newly_due_from(view: View, due_until: float) -> float:
    """Return the start of the period whose messages this sample must check.

    The period ends at ``due_until``, and holds the messages that were first logged in it. It covers the time
    since the previous sample, plus one sampling interval of overlap, so that no message is skipped. For
    example, with a sample every 0.5 s, it starts 1 s before ``due_until``.
    """
    previous_sample_t, _ = view.memory.last_two_sample_times
    since_previous_sample_s = view.now.t - previous_sample_t
    return due_until - view.sample_s - max(view.sample_s, since_previous_sample_s)
