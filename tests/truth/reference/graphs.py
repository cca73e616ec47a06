"""Reference semantics of the graph predicates, by brute force."""

from __future__ import annotations

from itertools import combinations

from tests.truth.expectations import Check
from tests.truth.reference.logic import BORDERLINE, Truth, compare, meets_share, unanimous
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
    return _parts(peers) == _parts(_graph(scope, "reach", tick)) if len(peers) > 1 else None


def degree_recovers(scope: Scope, check: Check, tick: int) -> Truth:
    now, graph = _peers(scope, check, tick), check.fields.get("graph", "overlay")
    percent = int(check.fields.get("to", "75%")[:-1])
    # After an earlier fault, the baseline is either the degree before that fault or the one after it.
    is_later = scope.phase != "always" and any(p.start < scope.fault.start for p in scope.other_periods)
    baselines = (0, *range(scope.fault.start - 4, scope.fault.start)) if is_later else (0,)

    def one(name: str) -> Truth:
        degrees = (sum(name in link for link in scope.world.links(graph, k)) for k in baselines)
        return unanimous(len(now[name]) >= max(1, degree * percent / 100) for degree in degrees)

    return scope.each(check, tick, one)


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
    holds = compare(check.fields["is"], sum(bool(part & targets) for part in parts))
    return holds if len(targets) > holds else None  # that one node is one component shows nothing


def diameter(scope: Scope, check: Check, tick: int) -> Truth:
    if len(peers := _peers(scope, check, tick)) < 2:
        return None
    longest_path = max(max(_distances(peers, name).values()) for name in peers)
    return len(_parts(peers)) == 1 and compare(check.fields["is"], longest_path)


def edge_connectivity(scope: Scope, check: Check, tick: int) -> Truth:
    peers = _peers(scope, check, tick)
    if len(peers) < 2:
        return BORDERLINE if peers else None
    sides = (set(side) for size in range(1, len(peers) // 2 + 1) for side in combinations(peers, size))
    return compare(check.fields["is"], min(sum(len(peers[n] - side) for n in side) for side in sides))
