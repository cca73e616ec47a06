"""Resolution of a predicate's target fields to nodes. Nothing is chosen at random."""

from __future__ import annotations

import fnmatch
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from faults.fault import NodeInfo
from faults.fields import Bound, Targets, problem
from faults.participants import Participants
from faults.select import matches_metadata


@dataclass(frozen=True)
class Roster:
    """A run's nodes in order, and the targets of each step so far.

    The keys of ``hits`` have the forms ``STEP``, ``STEP.SIDE``, ``STEP.2`` and ``STEP.2.SIDE``.
    """

    nodes: tuple[NodeInfo, ...]
    hits: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    @cached_property
    def names(self) -> tuple[str, ...]:
        """All nodes' names in the network's order."""
        return tuple(n.name for n in self.nodes)

    @cached_property
    def helpers(self) -> frozenset[str]:
        """The auxiliary nodes, which are excluded from default targets and the quorum."""
        return frozenset(n.name for n in self.nodes if n.helper)

    @cached_property
    def members(self) -> tuple[str, ...]:
        """All nodes except helpers: the default targets, and the vertices of every graph."""
        return tuple(n.name for n in self.nodes if not n.helper)

    @cached_property
    def participants(self) -> Participants:
        """The nodes by participant."""
        return Participants(self.nodes)

    def named(self, name: str) -> frozenset[str]:
        """Resolve a step, a step's side, a group, ``nodes``, a glob or a node name to nodes."""
        if name in ("nodes", "*"):
            return frozenset(self.members)  # all nodes except helpers
        if name in self.hits:  # the nodes that a step, or one side of its partition, has targeted
            return frozenset(self.hits[name])
        group = frozenset(n.name for n in self.nodes if n.group == name)
        if group:
            return group
        return frozenset(n for n in self.names if fnmatch.fnmatchcase(n, name))

    def select(
        self, targets: Targets, complies: Callable[[str, Bound], bool] | None = None
    ) -> tuple[str, ...]:
        """Return the nodes that match the target fields, in the network's order.

        ``complies`` evaluates ``where`` for one node. ``pick`` is random, so predicates reject it during
        parsing and it is ignored here.
        """
        chosen = set(self.members) if targets.of is None else self._union(targets.of)
        for info in self.nodes:
            is_excluded = not matches_metadata(info, targets) or (
                targets.where is not None and not (complies and complies(info.name, targets.where))
            )
            if is_excluded:
                chosen.discard(info.name)
        chosen -= self._union(targets.but or ())
        return tuple(n for n in self.names if n in chosen)

    def _union(self, names: Iterable[str]) -> set[str]:
        return {node for name in names for node in self.named(name)}


def refuse_pick(targets: Targets) -> None:
    """Raise a validation error if ``pick`` or ``by`` is set: a predicate checks all its targets."""
    if targets.pick is not None or targets.by is not None:
        raise problem(
            "pick",
            (
                "'pick' and 'by' select nodes at random, but a predicate checks all its targets; use "
                "'share' to set how many must comply"
            ),
        )
