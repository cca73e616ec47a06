"""Which participants are running and connected. The planner and the judge both derive quorums from here.

A participant votes while one client of each of its layers runs, and those clients reach each other. Two
participants are linked through their consensus layer. If the network does not name that layer, a cut of only
some layers has two readings: the participants are separated, or (``lenient``) they are still linked.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cached_property
from itertools import combinations, product
from math import fsum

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
        """Index the cuts. ``reach`` is the groups of nodes, and the index pairs of the groups that are cut.

        With ``lenient``, two participants are linked if any layer that they share is uncut.
        """
        self._participants, self._running, self._lenient = participants, tuple(running), lenient
        blocks, cut_pairs = reach
        self._block = {name: index for index, block in enumerate(blocks) for name in block}
        self._cut = cut_pairs

    @cached_property
    def voters(self) -> frozenset[str]:
        """The running clients of the participants that can vote."""
        complete_participants = filter(self._is_complete, self._participants.split(self._running))
        return frozenset(name for clients in complete_participants for name in clients)

    def stake(self, names: Iterable[str]) -> float:
        """Return the stake with which the participants of these nodes vote."""
        return self._participants.stake(name for name in names if name in self.voters)

    def components(self) -> list[frozenset[str]]:
        """Return the sets of running nodes whose participants can exchange votes, largest first.

        A participant, such as a validator, may consist of several nodes (its clients). So the strongly
        connected components are found in a graph of participants, and then expanded to their running nodes.
        """
        participant_of = self._participants.key
        # Participants at the same position are affected by the same cuts, so they are handled together.
        participants_at = {
            position: set(map(participant_of, names)) for position, names in self._positions.items()
        }
        # A participant whose consensus layer is down has no position, and is left out.
        linked = set().union(*participants_at.values())
        running_participants = dict.fromkeys(map(participant_of, self._running))
        # Build a model with one node per participant, and cut the links that cannot carry votes.
        model = NetworkModel(
            tuple(participant for participant in running_participants if participant in linked)
        )
        for position, sources in participants_at.items():
            unreachable = (
                participant
                for other, targets in participants_at.items()
                if not self._can_send(position, other)
                for participant in targets
            )
            model = model.with_cut(sources, unreachable)
        # Expand each component from its participants to their running clients.
        running = frozenset(self._running)
        return [running.intersection(self._participants.whole(component)) for component in model.components()]

    def reachable_stake(self) -> dict[str, float]:
        """Return the voting stake to which each running node's participant has two-way links."""
        # Participants at the same position are affected by the same cuts, so their stake is summed once.
        stakes = {position: self.stake(names) for position, names in self._positions.items()}
        stake_by_node = dict.fromkeys(self._running, 0.0)
        for position, names in self._positions.items():
            linked_stakes = (
                stake
                for other, stake in stakes.items()
                if self._can_send(position, other) and self._can_send(other, position)
            )
            stake_by_node.update(dict.fromkeys(names, fsum(linked_stakes)))
        return stake_by_node

    def _is_complete(self, running: Sequence[str]) -> bool:
        """Return whether a participant runs one client of each layer, with no cut between any two of them.

        ``running`` has the running clients of that one participant.
        """
        layer_of = self._participants.layer
        all_clients = self._participants.clients(running[0])
        running_by_layer = [
            [name for name in running if layer_of(name) == layer] for layer in set(map(layer_of, all_clients))
        ]
        for one_client_per_layer in product(*running_by_layer):
            if all(self._reach_each_other(*pair) for pair in combinations(one_client_per_layer, 2)):
                return True
        return False

    def _reach_each_other(self, first: str, second: str) -> bool:
        """Return whether neither direction of the link between two nodes is cut.

        ``_block`` has the index of each node's group, and ``_cut`` the cut pairs of such indexes. A node in
        no group gets the index -1, which is never cut.
        """
        first_block, second_block = self._block.get(first, -1), self._block.get(second, -1)
        return (first_block, second_block) not in self._cut and (second_block, first_block) not in self._cut

    @cached_property
    def _positions(self) -> Mapping[_Position, list[str]]:
        """The running nodes, grouped so that the same cuts affect all participants in a group.

        The key of a group is its *position*: the (layer, block) of each client that links the participant to
        others. A block is the index of a set of nodes with the same cuts, or -1 for a node in no such set.
        For example, all participants that are linked through one "cl" client in block 0 have the position
        ``{("cl", 0)}``. A participant whose consensus layer is down has no links, and is omitted.
        """
        by_position: dict[_Position, list[str]] = {}
        layer_of = self._participants.layer
        for running in self._participants.split(self._running):  # the running clients of one participant
            if link_ends := self._link_ends(running):
                position = frozenset((layer_of(name), self._block.get(name, -1)) for name in link_ends)
                by_position.setdefault(position, []).extend(running)
        return by_position

    def _link_ends(self, running: Sequence[str]) -> list[str]:
        """Return the clients (nodes) of one participant whose cuts decide which others it is linked to.

        ``running`` has that participant's running clients. If the participant has a consensus layer, only the
        running clients of that layer count. Otherwise the running clients of all layers count.
        """
        layer_of, consensus_layer = self._participants.layer, self._participants.consensus
        all_clients = self._participants.clients(running[0])
        if consensus_layer and consensus_layer in map(layer_of, all_clients):
            return [name for name in running if layer_of(name) == consensus_layer]
        # If a whole layer is stopped, its stopped clients count too. Otherwise a partition of that layer
        # would not affect this participant, which would then appear to connect the two sides.
        running_layers = set(map(layer_of, running))
        return [name for name in all_clients if name in running or layer_of(name) not in running_layers]

    def _can_send(self, sender: _Position, receiver: _Position) -> bool:
        """Return whether the cuts let one participant send to another.

        Each participant is given as the set of (layer, block) of its clients. A block is the index of a group
        of nodes, and cuts are between blocks.

        Every layer that both participants have needs an uncut link. When lenient, one such layer is enough.
        If they have no layer in common, any uncut link between them is enough.
        """
        open_links = [
            (from_layer, to_layer)
            for from_layer, from_block in sender
            for to_layer, to_block in receiver
            if (from_block, to_block) not in self._cut
        ]
        if not open_links:
            return False
        if len(sender) == len(receiver) == 1:  # there is only one link, and it is open
            return True
        shared_layers = {from_layer for from_layer, _ in sender} & {to_layer for to_layer, _ in receiver}
        open_layers = {from_layer for from_layer, to_layer in open_links if from_layer == to_layer}
        if not shared_layers:
            return True  # some link between different layers is open
        return bool(open_layers) if self._lenient else open_layers == shared_layers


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
    no_cuts: Reach = ((), ())
    return Voting(participants, names, no_cuts).stake(names)
