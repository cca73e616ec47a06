"""Reference semantics of the graph predicates, by brute force."""

from __future__ import annotations

from collections import Counter
from itertools import combinations

from tests.truth.expectations import Check
from tests.truth.reference.logic import BORDERLINE, Truth, compare, meets_share
from tests.truth.reference.scope import Scope

Peers = dict[str, set[str]]


def _peers(scope: Scope, check: Check, tick: int, default: str = "overlay") -> Peers:
    return _graph(scope, check.fields.get("graph", default), tick)


def _graph(scope: Scope, graph: str, tick: int) -> Peers:
    peers: Peers = {name: set() for name in scope.running(tick)}
    for a, b in scope.world.links(graph, tick):
        if a in peers and b in peers:
            peers[a].add(b)
            peers[b].add(a)
    return peers


def is_udp_transition(scope: Scope, check: Check, tick: int) -> bool:
    """Return whether the links changed within the resolution of UDP edges, which is 1 s here."""
    if not scope.script.udp or check.fields.get("graph") in ("reach", "mesh"):
        return False
    return any(_graph(scope, "overlay", max(0, tick - k)) != _graph(scope, "overlay", tick) for k in (1, 2))


def _distances(peers: Peers, start: str, without: str = "") -> dict[str, int]:
    found, queue = {start: 0}, [start]
    for name in queue:
        for peer in peers[name] - found.keys() - {without}:
            found[peer] = found[name] + 1
            queue.append(peer)
    return found


def _parts(peers: Peers, without: str = "") -> set[frozenset[str]]:
    return {frozenset(_distances(peers, name, without)) for name in peers if name != without}


def connected(scope: Scope, check: Check, tick: int) -> Truth:
    parts = _parts(_peers(scope, check, tick))

    def among(names: list[str], share: str | int) -> bool:
        return meets_share(share, max(len(part.intersection(names)) for part in parts), len(names))

    return scope.relation(check, tick, among)


def isolated(scope: Scope, check: Check, tick: int) -> Truth:
    peers = _peers(scope, check, tick)
    return scope.each(check, tick, lambda name: not peers[name])


def matches_model(scope: Scope, check: Check, tick: int) -> Truth:
    peers = _peers(scope, check, tick, "reach")
    return _parts(peers) == _parts(_graph(scope, "reach", tick)) if peers else None


def degree_recovers(scope: Scope, check: Check, tick: int) -> Truth:
    now, links = _peers(scope, check, tick), scope.world.links(check.fields.get("graph", "overlay"), 0)
    before = Counter(name for link in links for name in link)
    percent = int(check.fields.get("to", "75%")[:-1])
    return scope.each(check, tick, lambda n: len(now[n]) >= max(1, before[n] * percent / 100))


def no_cut_vertex(scope: Scope, check: Check, tick: int) -> Truth:
    peers = _peers(scope, check, tick)
    count = len(_parts(peers))
    return scope.each(check, tick, lambda name: len(_parts(peers, name)) <= count)


def eclipsed(scope: Scope, check: Check, tick: int) -> Truth:
    peers, attackers = _peers(scope, check, tick), set(check.fields["peers"])
    percent = int(check.fields.get("above", "99%")[:-1])
    return scope.each(check, tick, lambda n: 100 * len(peers[n] & attackers) > percent * len(peers[n]))


def degree(scope: Scope, check: Check, tick: int) -> Truth:
    peers = _peers(scope, check, tick)
    return scope.each(check, tick, lambda name: compare(check.fields["is"], len(peers[name])))


def components(scope: Scope, check: Check, tick: int) -> Truth:
    targets = set(scope.targets(check, tick))
    parts = _parts(_peers(scope, check, tick, "reach" if scope.phase == "during" else "overlay"))
    return compare(check.fields["is"], sum(bool(part & targets) for part in parts)) if targets else None


def diameter(scope: Scope, check: Check, tick: int) -> Truth:
    if not (peers := _peers(scope, check, tick)):
        return None
    longest_path = max(max(_distances(peers, name).values()) for name in peers)
    return len(_parts(peers)) == 1 and compare(check.fields["is"], longest_path)


def edge_connectivity(scope: Scope, check: Check, tick: int) -> Truth:
    peers = _peers(scope, check, tick)
    if len(peers) < 2:
        return BORDERLINE if peers else None
    sides = (set(side) for size in range(1, len(peers) // 2 + 1) for side in combinations(peers, size))
    return compare(check.fields["is"], min(sum(len(peers[n] - side) for n in side) for side in sides))
