"""Twins: second instances of validators, which sign with the same keys across a partition."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from itertools import chain
from typing import Any

from faults.fault import ChoiceError, Chosen, Fault, Hit, NodeInfo, Pool, Unit, in_order
from faults.fields import NamesField
from faults.model import NetworkModel

START_DELAY_S = 1.0
"""Twins start once the partition is active, so that they never meet their originals first."""


class Twins(Fault, kind="twins", timed=True):
    """Makes validators double-sign: starts a second instance of each on the other side of a partition.

    Side ``a`` has the originals and half of the other nodes, rounded down. Side ``b`` has the twins and the
    remaining nodes. The twins start one second after the partition. They keep running after it heals, unless
    a ``kill`` step stops them. ``plan`` reports whether the twins exceed f. Requires ``driver: local``.

    The partition reaches a spare node only when that node starts as a twin, so the run's summary shows an
    injection lag of one second. The step cannot be repeated, injected into a live network, or exported to
    Chaos Toolkit.
    """

    of: NamesField
    """Names of the validators to duplicate."""
    spares: str
    """Group whose nodes become the twins, in order. It needs ``waits: true`` and ``helper: true``."""
    keys: list[str]
    """Files or folders in the data folder to copy from each validator to its twin, after ``setup``."""

    def pairs(self, nodes: Sequence[NodeInfo]) -> dict[str, str]:
        """Map each twin, a node of the group ``spares``, to the validator in ``of`` that it duplicates.

        Raises ChoiceError.
        """
        validators = {node.name for node in nodes if not node.helper}
        for name in self.of:
            if name not in validators or self.of.count(name) > 1:
                raise ChoiceError(f"cannot duplicate '{name}': list each validator once, by its node name")
        spares = [node.name for node in nodes if node.group == self.spares and node.name not in self.of]
        if len(spares) < len(self.of):
            raise ChoiceError(
                f"group '{self.spares}' has {len(spares)} spare nodes: it needs {len(self.of)}, one per twin"
            )
        return dict(zip(spares, self.of, strict=False))

    def twin_pairs(self, nodes: Sequence[NodeInfo]) -> dict[str, str]:
        """Map each twin to the original validator whose keys it signs with."""
        return self.pairs(nodes)

    def required_traffic(self, chosen: Chosen) -> tuple[list[str], list[str]]:
        """Return the twins, which must all send traffic, and their receivers: the other nodes on side b."""
        twins = [name for name in chosen.targets if name not in self.of]
        return twins, [name for name in chosen.sides["b"] if name not in twins]

    def plan_headline(self, format_names: Callable[[Iterable[str]], str]) -> str:
        """Return the step's headline for ``plan``, which names the duplicated validators."""
        return f"twins of {format_names(self.of)}"

    def choose(self, pool: Pool) -> Chosen:
        """Choose the two sides of the partition. Raises ChoiceError.

        Side ``a`` has the original validators (``of``), and side ``b`` their twins. The other participants
        are divided between the sides at random. The targets are the originals, followed by their twins.
        """
        twins = tuple(self.pairs(pool.nodes))
        # The validators take along the other clients of their participants, unless those are absent.
        originals = [
            name for name in pool.participants.whole(self.of) if name in self.of or name not in pool.absent
        ]
        placed = {*originals, *twins, *pool.absent}
        # Group the remaining nodes by participant, so that a participant's nodes stay on one side.
        others = pool.participants.split(name for name in pool.members if name not in placed)
        if len(others) < 2:
            raise ChoiceError("twins need at least two other nodes, one for each side: shorten 'of'")
        pool.rng.shuffle(others)
        half = len(others) // 2
        sides = {
            "a": in_order(chain(originals, *others[:half]), pool),
            "b": in_order(chain(twins, *others[half:]), pool),
        }
        return Chosen((*self.of, *twins), sides)

    def units(self, chosen: Chosen) -> Sequence[Unit]:
        """Return the nodes of both sides."""
        return (*chosen.sides["a"], *chosen.sides["b"])

    def moments(self, chosen: Chosen) -> Sequence[tuple[Unit, float, float | None]]:
        """Return when the fault applies to each node, as (node, from, to) in seconds from the step's start.

        Every node except the twins is partitioned for the whole step. A twin is started ``START_DELAY_S``
        into the step. That start is an instant, so its interval begins and ends at the same time.
        """
        # The targets are the original validators (``of``) and their twins.
        twins = [name for name in chosen.targets if name not in self.of]
        cuts = [(unit, 0.0, math.inf) for unit in self.units(chosen) if unit not in twins]
        twin_starts = [(name, START_DELAY_S, START_DELAY_S) for name in twins]
        return [*cuts, *twin_starts]

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Cut the active nodes from the other side, in both directions."""
        for side, other_side in (("a", "b"), ("b", "a")):
            active = [n for n in hit.chosen.sides[side] if hit.includes(n)]
            others = hit.chosen.sides[other_side]
            model = model.with_cut(active, others).with_cut(others, active)
        return model

    def event(self, chosen: Chosen) -> dict[str, Any]:
        """Build the event that starts the twins."""
        return {"do": "start", "nodes": list(chosen.targets)}

    def side_names(self) -> frozenset[str]:
        """Return the names of the two sides."""
        return frozenset("ab")

    def claims(self) -> frozenset[str]:
        """Require evidence that packets are dropped and that the twins are running."""
        return frozenset({"cut", "started"})
