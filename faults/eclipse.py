"""Eclipse: the selected nodes can reach only the peers that an attacker assigns to them."""

from __future__ import annotations

from faults.fault import ChoiceError, Chosen, Fault, Hit, Pool
from faults.fields import SetField, Targets
from faults.model import NetworkModel
from faults.select import describe, select


class Eclipse(Fault, Targets, kind="eclipse"):
    """Simulates an eclipse attack: each target can reach only the nodes in ``peers``.

    Links between other nodes are not affected. Two targets reach each other only if both are in ``peers``.
    The step's sides are named ``peers`` and ``rest`` (all other nodes). The clients of one participant stay
    linked to each other.
    """

    peers: SetField
    """Nodes that the targets can still reach."""

    def choose(self, pool: Pool) -> Chosen:
        """Select the targets, the nodes that they still reach (``peers``), and all others (``rest``)."""
        targets = select(self, pool)
        eclipsed = set(pool.participants.whole(targets))  # with the other nodes of their participants
        peers = select(self.peers, pool, avoid_busy=False)
        rest = tuple(n for n in pool.members if n not in eclipsed and n not in peers)
        if set(peers) == set(pool.names):
            raise ChoiceError(
                f"peers: {describe(self.peers)} covers all nodes, so no node would be hidden from "
                f"{describe(self)}"
            )
        return Chosen(targets, {"peers": peers, "rest": rest})

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Cut all links between the targets and the nodes outside ``peers``."""
        peers = set(hit.chosen.sides["peers"])
        hidden = [n for n in model.nodes if n not in peers]
        return hit.cut_off(model, hidden)

    def side_names(self) -> frozenset[str]:
        """Return the names of the fault's node sets: the attacker's ``peers``, and the ``rest``."""
        return frozenset({"peers", "rest"})

    def claims(self) -> frozenset[str]:
        """Require evidence that packets are dropped."""
        return frozenset({"cut"})
