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
        """Add the heartbeats that a remote sender should have sent by now.

        ``own`` is the current time, excluding the monitor process's stalls. The next heartbeat is ``due`` on
        that clock, and at ``next_sent`` on the sender's. ``cut`` means that a fault is dropping them.
        """
        while self.due <= own:
            self.waiting.append(Heartbeat(self.next_sent, self.due, self.cut))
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
        """Record the arrival of a remote heartbeat and resynchronise the expected schedule.

        ``number`` is its sequence number, and ``sent`` its send time on the sender's clock. ``own`` is the
        local time, excluding the monitor process's stalls. The sender sends every ``period`` seconds.
        """
        if sent == self.latest:
            return  # a copy that took another path
        self.latest = sent
        # The position in the queue of pending heartbeats, which starts at sequence number ``first``.
        offset = number - self.first
        if self.next_sent is None or offset < 0:
            # This is the first arrival, or its number was already evaluated.
            if self.next_sent is not None and sent < self.next_sent - LOST_AFTER_S - self.slack:
                return  # sent long before the next expected one: it was delayed, and is counted as lost
            # Nothing is expected yet, or the sender stalled. Start the queue again at this heartbeat.
            self.first, offset = number, 0
            self.waiting.clear()
        is_newest = all(not beat.arrived for i, beat in enumerate(self.waiting) if i > offset)
        # Extend the queue up to this heartbeat, with estimated send times one ``period`` apart.
        while len(self.waiting) <= offset:
            self.waiting.append(Heartbeat(sent - (offset - len(self.waiting)) * period, own))
        self.waiting[offset].arrived, self.waiting[offset].sent = True, sent
        # Drop the heartbeats expected after this one, and extrapolate again from its arrival.
        if is_newest:
            while len(self.waiting) > offset + 1:
                self.waiting.pop()
            self.sequence = number + 1
            self._expect_next(own, sent, period)

    def judge(self, own: float, look: Callable[[], None]) -> Iterator[tuple[bool, float | None]]:
        """Yield each reachability change as (reachable, send time of the first affected heartbeat).

        Heartbeats that have arrived or are overdue are removed from the queue, in send order. ``own`` is the
        current time, excluding the monitor process's stalls. ``look`` is called for each overdue heartbeat,
        and may mark pending heartbeats as uncertain: possibly lost to local overload, and so not counted.
        """
        # ``slack`` is this pair's extra allowance for delay, and ``_EARLY_S`` absorbs timer jitter.
        overdue_before = own - LOST_AFTER_S - self.slack + _EARLY_S
        while self.waiting:
            beat = self.waiting[0]
            if not beat.arrived:
                if beat.own > overdue_before:  # ``beat.own`` is its send time, excluding stalls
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
                if self.missing == 1:  # an outage is dated from its first loss
                    self.since = beat.sent
                # The pair is unreachable after ``row`` consecutive losses, or after a single loss while a
                # fault was dropping its heartbeats (``cut``).
                if self.missing < self.row and not beat.cut:
                    continue
            if beat.arrived is not self.through:  # ``through`` is the last reported reachability
                self.through = beat.arrived
                yield beat.arrived, self.since
