"""Isolation: the selected nodes are partitioned from all other nodes."""

from __future__ import annotations

from faults.fault import Chosen, Fault, Hit, Pool
from faults.fields import Targets
from faults.model import NetworkModel
from faults.select import select


class Isolate(Fault, Targets, kind="isolate", short="of"):
    """Cuts each target off from all other nodes, including other targets, in both directions.

    The remaining nodes form the side ``STEP.rest``. The clients of a participant stay linked to each other.
    """

    def choose(self, pool: Pool) -> Chosen:
        """Select the targets. All other nodes form the side ``rest``."""
        targets = select(self, pool)
        isolated = set(pool.participants.whole(targets))
        return Chosen(targets, {"rest": tuple(n for n in pool.members if n not in isolated)})

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Cut all links from and to the targets."""
        return hit.cut_off(model, model.nodes)

    def side_names(self) -> frozenset[str]:
        """Return ``rest``, the name of the partition side that holds all nodes that are not isolated."""
        return frozenset({"rest"})

    def claims(self) -> frozenset[str]:
        """Require evidence that packets are dropped."""
        return frozenset({"cut"})
