"""Which participants are running and connected. The planner and the judge both derive quorums from here.

A participant votes while one client of each of its layers runs, and those clients reach each other. Two
participants are linked through their consensus layer. If the network does not name that layer, a cut of only
some layers has two readings: the participants are separated, or (``lenient``) they are still linked.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cached_property
from itertools import combinations, product

from faults.model import NetworkModel
from faults.participants import Participants

Reach = tuple[Sequence[Collection[str]], Collection[tuple[int, int]]]
"""Blocks of nodes, and the ordered pairs of block indexes that are cut."""
_Position = frozenset[tuple[str, int]]
"""The layer and block of each client through which a participant is linked to others."""


class Voting:
    """The votes and links of the participants, given the running nodes and the cuts."""

    def __init__(
        self, participants: Participants, running: Iterable[str], reach: Reach, *, lenient: bool = False
    ) -> None:
        self._participants, self._running, self._lenient = participants, tuple(running), lenient
        self._block = {name: index for index, block in enumerate(reach[0]) for name in block}
        self._cut = reach[1]

    @cached_property
    def voters(self) -> frozenset[str]:
        """The running clients of the participants that can vote."""
        able = filter(self._is_complete, self._participants.split(self._running))
        return frozenset(name for clients in able for name in clients)

    def stake(self, names: Iterable[str]) -> float:
        """Return the stake with which the participants of these nodes vote."""
        return self._participants.stake(name for name in names if name in self.voters)

    def components(self) -> list[frozenset[str]]:
        """Return the running clients of each strongly connected set of participants, largest first."""
        key = self._participants.key
        keys = {position: set(map(key, names)) for position, names in self._positions.items()}
        linked = set().union(*keys.values())
        model = NetworkModel(tuple(k for k in dict.fromkeys(map(key, self._running)) if k in linked))
        for here, sources in keys.items():
            far = (k for there, targets in keys.items() if not self._sends(here, there) for k in targets)
            model = model.with_cut(sources, far)
        running = frozenset(self._running)
        return [running.intersection(self._participants.whole(part)) for part in model.components()]

    def reachable_stake(self) -> dict[str, float]:
        """Return the voting stake to which each running node's participant has two-way links."""
        stakes = {position: self.stake(names) for position, names in self._positions.items()}
        stake_by_node = dict.fromkeys(self._running, 0.0)
        for here, names in self._positions.items():
            linked = (
                s for there, s in stakes.items() if self._sends(here, there) and self._sends(there, here)
            )
            stake_by_node.update(dict.fromkeys(names, sum(linked)))
        return stake_by_node

    def _is_complete(self, running: Sequence[str]) -> bool:
        """Return whether a participant runs one client of each layer, with no cut between any two of them."""
        layer = self._participants.layer
        needed = set(map(layer, self._participants.clients(running[0])))
        choices = product(*([name for name in running if layer(name) == one] for one in needed))
        return any(all(self._talk(*pair) for pair in combinations(choice, 2)) for choice in choices)

    def _talk(self, one: str, two: str) -> bool:
        a, b = self._block.get(one, -1), self._block.get(two, -1)
        return (a, b) not in self._cut and (b, a) not in self._cut

    @cached_property
    def _positions(self) -> Mapping[_Position, list[str]]:
        """The running nodes by position. A participant whose consensus layer is down has none."""
        participants, by_position = self._participants, dict[_Position, list[str]]()
        layer, consensus = participants.layer, participants.consensus
        for running in participants.split(self._running):
            clients, up = participants.clients(running[0]), set(map(layer, running))
            if consensus and consensus in map(layer, clients):
                ends = [name for name in running if layer(name) == consensus]
            else:  # a stopped layer keeps its place, or its participant would bridge a cut of that layer
                ends = [name for name in clients if name in running or layer(name) not in up]
            if ends:
                position = frozenset((layer(name), self._block.get(name, -1)) for name in ends)
                by_position.setdefault(position, []).extend(running)
        return by_position

    def _sends(self, here: _Position, there: _Position) -> bool:
        """Return whether participants at one position can send to those at another."""
        links = [(a, b) for a, i in here for b, j in there if (i, j) not in self._cut]
        if not links or len(here) == len(there) == 1:
            return bool(links)
        shared = {a for a, _ in here} & {b for b, _ in there}
        open_layers = {a for a, b in links if a == b}
        return not shared or (bool(open_layers) if self._lenient else open_layers == shared)


def components(
    participants: Participants, model: NetworkModel, running: Sequence[str], *, lenient: bool = False
) -> list[frozenset[str]]:
    """Return the ``running`` nodes of each connected set of participants in a model, largest first."""
    if not participants.declared:
        return model.components(running)
    return Voting(participants, running, model.cut_blocks(), lenient=lenient).components()


def voters(participants: Participants, model: NetworkModel, running: Sequence[str]) -> frozenset[str]:
    """Return the ``running`` nodes whose participants can vote in a model."""
    if not participants.declared:
        return frozenset(running)
    return Voting(participants, running, model.cut_blocks()).voters


def running_stake(participants: Participants, running: Iterable[str]) -> float:
    """Return the stake of the participants that run all their layers, regardless of cuts."""
    names = tuple(running)
    return Voting(participants, names, ((), ())).stake(names)
