"""Byzantine: nodes cease to be honest, so that they owe no check and count against the quorum."""

from __future__ import annotations

from faults.fault import Chosen, Fault
from faults.fields import Targets


class Byzantine(Fault, Targets, kind="byzantine", short="of", momentary=True):
    """Declares the targets Byzantine for the rest of the run, with the other clients of their participants.

    They then owe no check, their reports are no evidence, and their stake counts against the quorum and
    ``f``. The step changes nothing at the nodes: follow it with an ``upgrade`` to a modified version, or with
    a ``request``. For nodes that are Byzantine from the start, set ``byzantine: true`` in their group.
    """

    def harmed(self, chosen: Chosen) -> tuple[str, ...]:
        """Count no node towards the blast radius."""
        return ()

    def claims(self) -> frozenset[str]:
        """Require only that the run reached the step."""
        return frozenset({"byzantine"})
