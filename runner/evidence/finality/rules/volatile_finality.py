"""The allowance for clients that restart from an older final block after a kill, as geth does."""

from __future__ import annotations

from math import inf, nextafter

from runner.evidence.decision import after_fault
from runner.evidence.decision.succession import Succession
from runner.evidence.decision.view import View
from runner.evidence.finality.rules.blackouts import blackouts
from runner.evidence.findings.evidence import NodeEvidence, Observed
from runner.evidence.observed.fact_history import Decrease


def may_replay(view: View, decrease: Decrease) -> bool:
    """Return whether the node's preset has the allowance. It never covers a replaced block."""
    return not decrease.is_replacement and view.memory.layers.of(decrease.node).has_volatile_finality


def replay(view: View, fact: str, decrease: Decrease, fall: str, deadline_s: float) -> NodeEvidence | None:
    """Return what became of the blocks that a kill took; None if no kill explains the decrease.

    ``fall`` describes the decrease. The node has ``deadline_s`` after the last fault to regain its blocks.
    """
    node, t = decrease.node, decrease.t
    (since, former), *later = view.memory.values(fact, node, nextafter(t, -inf))
    was_killed = Succession(view, node, fact).is_first_after_kill(since, t)
    if not (was_killed or _follows_replay(view, fact, node, t)):
        return None
    if (height := _replaced_height(view, fact, node, former)) is not None:
        return Observed.MISMATCH, f"{fall}, and block {height} was replaced"
    if any(one.start <= t <= one.end and one.loss(deadline_s) for one in blackouts(view)):
        return Observed.MISMATCH, f"{fall}, and no node had kept the chain"
    if any(value >= former for _, value in later):
        return Observed.MATCH, fall
    text = f"{fall}, and has not returned to {former:.15g}"
    owed_from = after_fault.owing(view, [node], after_fault.NOT_SERVING).get(node)
    if owed_from is None or any(start <= view.now.t < end for start, end in view.memory.faults):
        return Observed.GAP, text
    return Observed.PENDING if view.now.t < owed_from + deadline_s else Observed.MISMATCH, text


def _follows_replay(view: View, fact: str, node: str, t: float) -> bool:
    """An execution client repeats the final block of its consensus client, also while that replays."""
    layers = view.memory.layers
    return layers.of(node).layer == "execution" and any(
        Succession(view, partner, fact).was_replaying(t)
        for partner in layers.partners(node)
        if layers.of(partner).layer == "consensus" and layers.of(partner).has_volatile_finality
    )


def _replaced_height(view: View, fact: str, node: str, former: float) -> int | None:
    """The ledger forgets a node's blocks above a fallen tip, so their replacement is no ``Decrease``."""
    if ledger := view.memory.ledgers.get(fact):
        for height in ledger.forked:
            if height <= former and sum(node in by for by in ledger.rivals(height).values()) > 1:
                return int(height)
    return None
