"""The pending heartbeats of one watched pair, evaluated in send order. This module does no I/O.

For a sender on another host, expected heartbeats are extrapolated from the known rate and from the sequence
numbers and send times (on the sender's clock) of received heartbeats. A missing heartbeat may then never have
been sent. The runner resolves that with the sender's ``sending`` events.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable, Iterator

from faults.agent.monitor.probes.port_packets import Path, PortProbe
from faults.agent.monitor.probes.port_routes import Route

LOST_AFTER_S = 0.25
_EARLY_S = 0.005  # tolerance for tick jitter, which would otherwise postpone a timeout by a whole tick


class Heartbeat:
    """A heartbeat's send time (None if unknown), also in the monitor process's stall-free own time."""

    __slots__ = ("arrived", "cut", "is_uncertain", "own", "sent")

    def __init__(self, sent: float | None, own: float, cut: bool = False) -> None:
        self.sent, self.own, self.cut = sent, own, cut
        self.arrived = self.is_uncertain = False


class Pair:
    """Heartbeats from ``a`` to ``b``. With a ``port_probe``, they probe a port of one of the nodes.

    ``patience`` is (extra delay allowed in seconds, consecutive losses that mean unreachable).
    """

    __slots__ = (
        *("a", "b", "destination", "due", "first", "key", "missing", "next_sent", "paths", "row", "sequence"),
        *("cut", "latest", "route", "since", "slack", "through", "waiting", "port_probe"),
    )

    def __init__(
        self, mark: str | int, a: str, b: str, patience: tuple[float, int], way: PortProbe | None = None
    ) -> None:
        """Create the state of heartbeats from node ``a`` to node ``b``; ``way`` is an optional port probe.

        ``mark`` is a seed that all hosts share. ``patience`` is (extra delay allowed in seconds, consecutive
        losses that mean unreachable). "Own time" is the monitor process's clock, excluding its stalls.
        """
        self.a, self.b, self.port_probe = a, b, way
        suffix = "" if way is None else f" {way.port} {way.name}"
        self.key = random.Random(f"{mark} {a} {b}{suffix}").getrandbits(64)
        """The pair's ID in heartbeats. All hosts derive the same ID from the same ``mark``."""
        self.destination = ("", 0)
        self.route: Route | None = None
        self.paths: list[Path] = []
        """The paths of crafted packets. A heartbeat passes if it arrives on any of them."""
        self.slack, self.row = patience
        self.cut = False
        """Whether a fault drops these heartbeats now. Their loss is then reported whatever ``row`` is."""
        self.missing = 0  # consecutive losses, up to the last evaluated heartbeat
        self.since: float | None = None  # sending time of the first of them
        self.sequence = 0  # of the next heartbeat
        self.first = 0  # sequence number of the oldest pending heartbeat
        self.waiting: deque[Heartbeat] = deque()  # the pending heartbeats, in send order
        self.through: bool | None = None  # the last reported reachability
        self.latest: float | None = None  # sending time of the last remote heartbeat that arrived
        self.due = 0.0  # when a remote sender's next heartbeat is due, in own time
        self.next_sent: float | None = None  # the same, on the sender's clock

    @property
    def protocol(self) -> int:
        """The IP protocol of crafted packets, or 0 for ordinary UDP heartbeats."""
        # Packets are crafted for a port probe, and for a route through a firewall.
        crafted = self.port_probe or self.route
        return crafted.protocol if crafted else 0

    def event_fields(self) -> dict[str, object]:
        """Return the event fields that identify this pair and, for a port probe, its port."""
        if self.port_probe is None:
            return {"event": "beat", "pair": [self.a, self.b]}
        port_fields = {"port": self.port_probe.port, "way": self.port_probe.name}
        return {"event": "port_beat", "pair": [self.a, self.b], **port_fields}

    def forget(self) -> None:
        """Discard the pending heartbeats, and reset the count of consecutive losses (``missing``)."""
        self.first, self.missing = self.sequence, 0
        self.waiting.clear()

    def sent(self, at: float, own: float) -> Heartbeat:
        """Record a heartbeat sent from this host at ``at``; ``own`` is that time excluding stalls."""
        beat = Heartbeat(at, own, self.cut)  # ``cut``: whether a fault is dropping the pair's heartbeats
        self.waiting.append(beat)
        self.sequence = (self.sequence + 1) & 0xFFFFFFFF  # sequence numbers wrap around at 32 bits
        return beat

    def expect(self, own: float, period: float) -> None:
        """Queue the heartbeats that a sender on another host should have sent by now.

        This host does not see them being sent. It predicts one every ``period`` seconds, so that it can
        notice those that do not arrive. ``own`` is the current local time, excluding the monitor process's
        stalls.
        """
        # The next heartbeat is expected at the local time ``due``, or ``next_sent`` on the sender's clock.
        while self.due <= own:
            self.waiting.append(Heartbeat(sent=self.next_sent, own=self.due, cut=self.cut))
            self.sequence += 1
            self._expect_next(self.due, self.next_sent, period)

    def _expect_next(self, own_time: float, sent_at: float | None, period: float) -> None:
        """Expect the next remote heartbeat one period later, in own time and on the sender's clock."""
        self.due, self.next_sent = own_time + period, None if sent_at is None else sent_at + period

    def arrive(self, number: int) -> None:
        """Record the arrival of a heartbeat sent from this host."""
        # ``waiting`` holds the pending heartbeats, starting at sequence number ``first``.
        offset = number - self.first
        if 0 <= offset < len(self.waiting):
            self.waiting[offset].arrived = True

    def arrive_remote(self, number: int, sent: float, own: float, period: float) -> None:
        """Record the arrival of a heartbeat from another host, and predict the next ones from it.

        This host does not see remote heartbeats being sent. Instead it predicts one every ``period`` seconds,
        and queues them in ``waiting``. Each arrival shows the sender's real schedule.

        ``number`` is the heartbeat's sequence number, and ``sent`` its send time on the sender's clock.
        ``own`` is the local time, excluding the monitor process's stalls.
        """
        if sent == self.latest:
            return  # a copy of the previous arrival, which took another path
        self.latest = sent
        position = number - self.first  # in the queue, which starts at the sequence number ``first``
        was_already_evaluated = position < 0
        expected_sent = self.next_sent  # the predicted send time of the next heartbeat; None at first
        if expected_sent is None or was_already_evaluated:
            if expected_sent is not None and sent < expected_sent - LOST_AFTER_S - self.slack:
                return  # it was sent on time but arrived too late, so it stays lost
            # This is the first arrival, or the sender has stalled. Start the queue again at this heartbeat.
            self.first, position = number, 0
            self.waiting.clear()
        is_newest = all(not beat.arrived for i, beat in enumerate(self.waiting) if i > position)
        # Extend the queue up to this heartbeat, with estimated send times one ``period`` apart.
        while len(self.waiting) <= position:
            periods_earlier = position - len(self.waiting)
            self.waiting.append(Heartbeat(sent - periods_earlier * period, own))
        self.waiting[position].arrived, self.waiting[position].sent = True, sent
        if is_newest:
            # Discard the predictions after this heartbeat, and predict again from its arrival.
            while len(self.waiting) > position + 1:
                self.waiting.pop()
            self.sequence = number + 1
            self._expect_next(own, sent, period)

    def _has_resumed(self) -> bool:
        """Return whether an unreachable pair has a new arrival, on a link that keeps packets in order."""
        return self.through is False and not self.slack and any(beat.arrived for beat in self.waiting)

    def judge(self, own: float, look: Callable[[], None]) -> Iterator[tuple[bool, float | None]]:
        """Evaluate the pending heartbeats, and yield (reachable, since) whenever the reachability changes.

        Heartbeats are evaluated in send order, once they have arrived or are overdue. One arrival makes the
        pair reachable. Several losses in a row make it unreachable, or a single loss while a fault is
        dropping its heartbeats. ``since`` is the send time of that arrival, or of the first of those losses.

        ``own`` is the current time, excluding the monitor process's stalls. ``look`` is called before a
        heartbeat counts as lost. It may mark heartbeats as uncertain if this host was overloaded, and those
        are ignored.
        """
        extra_delay_s = self.slack
        overdue_before = own - LOST_AFTER_S - extra_delay_s + _EARLY_S  # ``_EARLY_S`` absorbs timer jitter
        while self.waiting:
            beat = self.waiting[0]
            if not beat.arrived:
                # ``beat.own`` is its send time, excluding stalls.
                if beat.own > overdue_before and not self._has_resumed():
                    return
                look()
            self.waiting.popleft()
            self.first += 1  # the sequence number of the oldest pending heartbeat
            if beat.arrived:
                self.missing, self.since = 0, beat.sent
            elif beat.is_uncertain:
                continue
            else:
                self.missing += 1  # consecutive losses
                if self.missing == 1:
                    self.since = beat.sent
                losses_required, was_cut_by_fault = self.row, beat.cut
                if self.missing < losses_required and not was_cut_by_fault:
                    continue
            was_reachable = self.through  # None before the first report
            if beat.arrived is not was_reachable:
                self.through = beat.arrived
                yield beat.arrived, self.since
