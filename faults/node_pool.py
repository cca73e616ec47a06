"""The inputs and exceptions of target selection."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from faults.participants import Participants
from faults.quorum import DEFAULT_QUORUM

Adjacency = Mapping[str, frozenset[str]]
"""The neighbors of each running node."""
GraphReader = Callable[[str], Adjacency]
"""Returns the current graph with the given name. Raises ChoiceError if the graph is unknown."""


@dataclass(frozen=True)
class NodeInfo:
    """A node's selectable attributes. ``stake`` is a weight; ``index`` is 1-based within the network."""

    name: str
    group: str
    index: int
    zone: str = ""
    host: str = ""
    stake: float = 1.0
    labels: Mapping[str, str] = field(default_factory=dict)
    address: str = ""
    comes_back: bool = True
    """Whether Seatrial or the node's supervisor can restart it."""
    helper: bool = False
    """Whether it belongs to a helper group, which is selected only by name."""
    participant: str = field(default="", kw_only=True)
    """The participant of which it is a client, if any. Every client carries the participant's ``stake``."""
    consensus: bool = field(default=False, kw_only=True)
    """Whether its layer is declared to carry the votes."""
    partners: Mapping[str, str] = field(default_factory=dict, kw_only=True, compare=False, repr=False)
    """Group → the participant's only node in that group, for ``$GROUP.VARIABLE``."""


@dataclass(frozen=True)
class Pool:
    """The inputs of one step's target selection, including its seeded random generator.

    - ``quorum``: a decision needs strictly more than this fraction (0..1).
    - ``facts``: each node's latest facts. Empty before a run, when ``where`` raises Undecided.
    - ``hits``: the targets of each earlier step and ``STEP.SIDE``.
    - ``busy``: the targets of overlapping steps of the same kind.
    - ``absent``: nodes that have not started or have left permanently. They are selected only by name.
    - ``left``: the absent nodes that have left. None if unknown, as during static validation.
    - ``units``: the length of each protocol unit in seconds.
    - ``lasting_s``: the step's duration (None: until the end of the run).
    - ``graphs``: the live peer graphs. None until the step starts.
    - ``byzantine``: the nodes that are declared Byzantine so far.
    """

    nodes: tuple[NodeInfo, ...]
    rng: random.Random
    quorum: float = DEFAULT_QUORUM
    facts: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    hits: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    busy: frozenset[str] = frozenset()
    absent: frozenset[str] = frozenset()
    left: frozenset[str] | None = None
    units: Mapping[str, float] = field(default_factory=dict)
    lasting_s: float | None = None
    graphs: GraphReader | None = None
    byzantine: frozenset[str] = frozenset()

    @property
    def names(self) -> tuple[str, ...]:
        """All nodes' names, in the network's order."""
        return tuple(n.name for n in self.nodes)

    @cached_property
    def participants(self) -> Participants:
        """The nodes by participant."""
        return Participants(self.nodes)

    @cached_property
    def non_voters(self) -> frozenset[str]:
        """The members with ``stake: 0``."""
        return frozenset(n.name for n in self.nodes if not n.stake and not n.helper)

    @property
    def members(self) -> tuple[str, ...]:
        """The names of all nodes except helpers, in the network's order."""
        return tuple(n.name for n in self.nodes if not n.helper)


class ChoiceError(ValueError):
    """The selection is empty or impossible. The message is for the scenario's author."""


class Undecided(Exception):
    """The selection needs facts (``where``) or a live graph, and is deferred until the step starts."""


def in_order(names: Iterable[str], pool: Pool) -> tuple[str, ...]:
    """Return the names in network order, without duplicates."""
    selected = set(names)
    return tuple(n for n in pool.names if n in selected)
