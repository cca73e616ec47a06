"""Peer management: dialing, handshake, clock offset check and the peer limit (eight by default).

All nodes prefer peers at the same fixed distances on a ring. Both ends therefore want each link, the topology
is the same after every heal, and substitutes chosen during a partition are evicted when preferred peers
return. A connection that is silent for ``DEAD_S`` is closed and redialed, so that TCP retransmission backoff
does not delay recovery.
"""

from __future__ import annotations

import random
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from runner.devnet.config import Config
from runner.devnet.events import Action, Close, Dial, Log, Now, Send, Store
from runner.devnet.frames import Frame, Hello

PING_S = 1.0
DEAD_S = 3.0
DIAL_S = 1.0
BACKOFF_S = (0.2, 0.4, 0.8, 1.5)
LEARNT_MAX = 4096


@dataclass
class PeerLink:
    """The state of one peer connection.

    ``offset`` is the peer's clock minus the local clock in seconds, once measured. ``news`` holds the
    transactions not yet sent to the peer.
    """

    id: int
    name: str | None
    outbound: bool
    opened: float
    last_received_at: float
    greeted: bool = False
    up: bool = False
    connected: bool = False
    pinged: float = -1e9
    pongs: list[float] = field(default_factory=list)
    offset: float | None = None
    announced_peers: int = 0
    version: int = -1
    has: dict[str, None] = field(default_factory=dict)
    known: dict[tuple[Any, ...], tuple[int, int]] = field(default_factory=dict)
    head: tuple[int, str] | None = None
    announced_head: str = ""
    wanted: int | None = None
    news: dict[str, None] = field(default_factory=dict)


class Peering:
    """The part of the core that maintains connections. Subclasses add the messages."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self.links: dict[int, PeerLink] = {}
        """The open and pending connections, by link ID."""
        self.addresses: dict[str, str] = {}
        self.learned_peers: list[str] = []
        self.retry: dict[str, float] = {}
        """Peer → the earliest monotonic time at which it may be dialed."""
        self.failures: dict[str, int] = {}
        self.refused: set[str] = set()
        """The peers whose refusal has been logged."""
        self.out: list[Action] = []
        """The I/O actions that the caller has yet to perform."""
        self._next_link = 0
        self._by_preference: list[str] = []
        self._rng = random.Random(config.name)
        self._started: float | None = None
        self._peers_down_since: float | None = None

    # -- peer selection --

    @cached_property
    def _rank_by_distance(self) -> dict[int, int]:
        """Map each distance on the ring of nodes to its rank as a choice of peer; lower is better.

        With N nodes, the distances 1, N^(1/4), N^(1/2) and N^(3/4) come first, which gives a low-diameter
        graph. The others follow in a shuffled order that is the same on all nodes.
        """
        count = len(self.config.names)
        half = max(1, count // 2)
        preferred = [1, *(max(1, round(count ** (step / 4))) for step in (1, 2, 3))]
        rest = list(range(1, half + 1))
        random.Random(count).shuffle(rest)
        order = [distance for distance in dict.fromkeys([*preferred, *rest]) if distance <= half]
        return {distance: position for position, distance in enumerate(order)}

    def preference(self, name: str) -> tuple[int, int]:
        """Return the sort key that ranks a node as a peer; lower is better.

        The nodes form a ring in index order, and the rank depends on the distance between two nodes on that
        ring. The distance is the same from both ends, so two nodes tend to choose each other. The peer's
        index breaks ties.
        """
        names = self.config.names
        count, peer_index = len(names), names.index(name)
        index_gap = abs(peer_index - self.config.number)
        ring_distance = min(index_gap, count - index_gap)
        distance_rank = self._rank_by_distance.get(ring_distance, count)
        return (distance_rank, peer_index)

    @cached_property
    def preferences(self) -> dict[str, tuple[int, int]]:
        """The sort key of every other node as a potential peer; lower is better."""
        return {name: self.preference(name) for name in self.config.names if name != self.config.name}

    def wanted(self) -> list[str]:
        """Return the nodes with known addresses, most preferred first."""
        # Addresses are never removed, so the cached order is stale only if their number has changed.
        if len(self._by_preference) != len(self.addresses):
            self._by_preference = sorted(self.addresses, key=self.preferences.__getitem__)
        return self._by_preference

    def ups(self) -> list[PeerLink]:
        """Return the links that have passed the handshake and clock check."""
        return [link for link in self.links.values() if link.up]

    def linked(self) -> dict[str, PeerLink]:
        """Return the links by peer name, including those still being dialed."""
        return {link.name: link for link in self.links.values() if link.name is not None}

    # -- addresses --

    def learn(self, peers: dict[str, str], *, first_hand: bool = False, store: bool = True) -> None:
        """Record addresses of this network's nodes.

        ``peers`` maps names to addresses. A known address is replaced only if the node itself reports it
        (``first_hand``), because gossip may be stale. With ``store``, the changes are also persisted.
        """
        fresh = {
            name: address
            for name, address in peers.items()
            if name in self.preferences  # it is another node of this network
            and (name not in self.addresses or (first_hand and self.addresses[name] != address))
            and len(self.learned_peers) < LEARNT_MAX
        }
        if not fresh:
            return
        self.addresses.update(fresh)
        self.learned_peers += fresh
        if store:
            self.out.append(Store(["p", fresh]))  # "p" tags a stored record of peer addresses

    # -- connection life cycle --

    def dial(self, name: str, now: Now) -> None:
        """Start an outbound connection."""
        # Outbound links have negative IDs, so that they never clash with those of inbound links.
        self._next_link -= 1
        link = PeerLink(self._next_link, name, outbound=True, opened=now.mono, last_received_at=now.mono)
        self.links[link.id] = link
        self.out.append(Dial(link.id, self.addresses[name]))

    def on_dialled(self, link: PeerLink, now: Now) -> None:
        """Send the hello on a newly established outbound connection."""
        link.connected = True
        link.last_received_at = now.mono
        self._greet(link, now)

    def on_accepted(self, number: int, now: Now) -> None:
        """Register an inbound connection with the link ID ``number``, unless too many await their hello.

        An inbound link has no name until its hello arrives.
        """
        waiting = sum(1 for link in self.links.values() if link.name is None)
        if waiting >= 4 * self.config.max_peers:
            self.out.append(Close(number))
            return
        self.links[number] = PeerLink(
            id=number, name=None, outbound=False, opened=now.mono, last_received_at=now.mono, connected=True
        )

    def _greet(self, link: PeerLink, now: Now) -> None:
        """Send the handshake's hello, with the ping that starts the clock check."""
        config = self.config
        link.pinged = now.mono
        hello = Hello(config.name, self.network, config.address, config.version)
        self.out.append(Send(link.id, Frame(hello=hello, ping=now.mono)))

    network = ""

    def on_hello(self, link: PeerLink, hello: Hello, now: Now) -> bool:
        """Handle the peer's hello. Return False if the link was closed.

        An accepted hello names the link and records the peer's address. An inbound link gets a hello in
        return.
        """
        if hello.network != self.network or hello.name not in self.preferences:
            return self.refuse(link, hello.name, "it belongs to another network", now)
        if link.outbound and hello.name != link.name:
            return self.refuse(link, hello.name, "expected a different node at this address", now)
        # Keep only one link per peer.
        existing_link = self.linked().get(hello.name)
        if existing_link is not None and existing_link is not link:
            if self._keeps_old_link(existing_link, link, now):
                self.drop(link, now, quiet=True)
                return False
            self.drop(existing_link, now, quiet=True)
        if not link.outbound and not self.room_for(hello.name, now):
            # At the peer limit, reject the peer, but give it other addresses to try.
            self.out.append(Send(link.id, Frame(full=True, peers=self.addresses)))
            self.drop(link, now, quiet=True)
            return False
        link.name, link.greeted = hello.name, True
        self.learn({hello.name: hello.address}, first_hand=True)
        if not link.outbound:
            self._greet(link, now)
        return True

    def _keeps_old_link(self, old: PeerLink, new: PeerLink, now: Now) -> bool:
        """Choose between two links to the same peer. Return True to keep the ``old`` one.

        Both nodes must make the same choice. If the old link is recent, they dialed each other at the same
        time, and the link that the lower-indexed node dialed wins. Otherwise the peer must have lost the old
        link, so the new one wins.
        """
        # An inbound link beats this node's own dial that has not connected yet.
        if not old.connected and not new.outbound:
            return False
        if now.mono - old.opened > DIAL_S:
            return False
        peer_name = new.name or old.name
        has_lower_index = peer_name is not None and self.config.number < self.config.names.index(peer_name)
        # An outbound link is one that this node dialed.
        return old.outbound if has_lower_index else not old.outbound

    def room_for(self, name: str, now: Now) -> bool:
        """Return whether a peer can be admitted, evicting a less preferred peer if necessary."""
        established = [link for link in self.links.values() if link.greeted and link.name is not None]
        if len(established) < self.config.max_peers:
            return True
        worst = self._least_preferred(established)
        # ``preferences`` holds sort keys, so a higher value means a less preferred peer.
        if self.preferences[worst.name or ""] <= self.preferences[name]:
            return False
        self.drop(worst, now, why="replaced by a preferred peer")
        return True

    def refuse(self, link: PeerLink, name: str, why: str, now: Now) -> bool:
        """Close a link and return False. The reason is logged once until the peer is up again."""
        if name not in self.refused:
            self.refused.add(name)
            self.out.append(Log(f"refused peer {name}: {why}"))
        self.drop(link, now, quiet=True)
        return False

    def drop(self, link: PeerLink, now: Now, *, why: str = "", quiet: bool = False) -> None:
        """Close a link from this side."""
        self.out.append(Close(link.id))
        self.on_closed(link, now, why=why, quiet=quiet)

    def on_closed(
        self, link: PeerLink, now: Now, *, why: str = "the connection ended", quiet: bool = False
    ) -> None:
        """Remove a link that either side closed, and schedule a redial.

        If the link was up, log ``why`` and reset the backoff. ``quiet`` has no effect here.
        """
        self.links.pop(link.id, None)
        if link.name is None:
            return
        if link.up:
            self.failures[link.name] = 0
            self.out.append(Log(f"peer {link.name} down: {why or 'closed'} ({len(self.ups())} left)"))
        self.retry[link.name] = now.mono + self.backoff(link.name)

    def backoff(self, name: str) -> float:
        """Count a failure and return the redial delay in seconds.

        The delay is capped so that a heal is noticed quickly. The lower-indexed node of a pair retries
        sooner.
        """
        failures = self.failures.get(name, 0)
        self.failures[name] = failures + 1
        base_s = BACKOFF_S[min(failures, len(BACKOFF_S) - 1)]
        stagger_s = 0.3 if self.config.number > self.config.names.index(name) else 0.0
        jitter_factor = 0.75 + 0.5 * self._rng.random()  # ±25%
        return base_s * jitter_factor + stagger_s

    # -- peer clock check --

    def on_pong(self, link: PeerLink, pong: tuple[float, float], now: Now) -> None:
        """Estimate the peer's clock offset from a round trip; bring the link up or refuse the peer."""
        ping_sent_at, peer_wall = pong
        round_trip_s = now.mono - ping_sent_at
        # Ignore an implausible round trip, and a peer that has not identified itself.
        if not 0 <= round_trip_s <= DEAD_S * 2 or link.name is None:
            return
        link.offset = peer_wall + round_trip_s / 2 - now.wall
        if self.clock_is_off(link.offset, round_trip_s):
            direction = "ahead of" if link.offset > 0 else "behind"
            self.refuse(
                link, link.name, f"its clock is {abs(link.offset):.2f} s {direction} the local clock", now
            )
            return
        if not link.up and link.greeted:
            link.up = True
            self.failures[link.name] = 0
            self.refused.discard(link.name)
            self.out.append(Log(f"peer {link.name} up ({len(self.ups())} connected)"))
            self.on_up(link, now)

    def clock_is_off(self, offset: float, trip: float) -> bool:
        """Return whether a clock offset exceeds the tolerance plus half the round-trip time."""
        return abs(offset) - trip / 2 > self.config.tolerance_s

    def on_up(self, link: PeerLink, now: Now) -> None:
        """Handle a link that has come up. Subclasses override this."""

    # -- time --

    def tend(self, now: Now) -> None:
        """Close dead links, dial missing peers and enforce the peer limit."""
        if self._started is None:  # the first tick
            self._started = now.mono
            self._stagger_first_dials(now)
        for link in list(self.links.values()):
            if link.id not in self.links:  # it was closed during this loop
                continue
            if not link.connected and now.mono - link.opened > DIAL_S:
                self.drop(link, now, quiet=True)
            elif self.is_dead(link, now):
                self.drop(link, now, why=f"silent for {now.mono - link.last_received_at:.1f} s")
        for name in self.missing(now):
            if self.retry.get(name, 0.0) <= now.mono:
                self.dial(name, now)
        # Evict the least preferred established links (``ups``) beyond the peer limit.
        while len(up_links := self.ups()) > self.config.max_peers:
            self.drop(self._least_preferred(up_links), now, why="replaced by a preferred peer")

    def _stagger_first_dials(self, now: Now) -> None:
        """Delay the first dials to lower-indexed nodes, so that two nodes do not dial each other at once."""
        for name in self.addresses:
            stagger_s = 0.7 if self.config.number > self.config.names.index(name) else 0.0
            self.retry.setdefault(name, now.mono + stagger_s)

    def _least_preferred(self, links: list[PeerLink]) -> PeerLink:
        """Return the link whose peer has the highest sort key in ``preferences``. All links have names."""
        return max(links, key=lambda link: self.preferences[link.name or ""])

    def is_dead(self, link: PeerLink, now: Now) -> bool:
        """Return whether a link has been silent, or has failed to come up, for ``DEAD_S``."""
        return now.mono - link.last_received_at > DEAD_S or (not link.up and now.mono - link.opened > DEAD_S)

    def missing(self, now: Now) -> list[str]:
        """Return the nodes to dial: the preferred peers that have no link, and any substitutes.

        If preferred peers stay down for two dial timeouts, the next best nodes are dialed in their place, one
        for each peer that is down.
        """
        linked = self.linked()  # peer → its link, which may not be up yet
        by_preference = self.wanted()
        preferred = by_preference[: self.config.max_peers]
        missing = [name for name in preferred if name not in linked]
        down_count = sum(1 for name in preferred if name not in linked or not linked[name].up)
        if not down_count:
            self._peers_down_since = None
            return missing
        if self._peers_down_since is None:
            self._peers_down_since = now.mono
        if now.mono - self._peers_down_since > 2 * DIAL_S:
            substitutes = by_preference[self.config.max_peers :]
            linked_substitute_count = sum(1 for name in substitutes if name in linked)
            needed_count = down_count - linked_substitute_count
            dialable = [
                name for name in substitutes if name not in linked and self.retry.get(name, 0.0) <= now.mono
            ]
            missing += dialable[: max(0, needed_count)]
        return missing
