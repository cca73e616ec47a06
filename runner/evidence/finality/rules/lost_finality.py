"""Final blocks that all nodes lost in one restart, as ``height`` and ``head`` show it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import filterfalse
from math import inf
from typing import NamedTuple

from runner.evidence.decision.view import View
from runner.evidence.finality.blocks.points import EMPTY
from runner.evidence.finality.rules.blackouts import Blackout, blackouts, reports_in
from runner.evidence.findings.advice import LOOKUP
from runner.evidence.findings.evidence import Gap
from runner.evidence.observed.time_series import Series
from runner.records.standard_checks import NotChecked


class Loss(NamedTuple):
    """A blackout after which all nodes were below the height ``final``, and seem to have made it again."""

    blackout: Blackout
    final: float
    is_proven: bool
    """Whether hashes show it. The pace alone may also be that of a slow replay."""

    def describe(self, view: View) -> str:
        """Say what the nodes did."""
        restart = view.at(self.blackout.start)
        text = f"lost final block {self.final:.15g} in the restart at {restart}"
        return f"{text}, and finalized another" if self.is_proven else f"{text}, or replayed it slowly"

    def gap(self, view: View, fact: str) -> Gap:
        """Say what would decide an unproven loss."""
        return Gap(f"the nodes {self.describe(view)}", LOOKUP.format(fact))


def first_loss(view: View, fact: str, is_excused: Callable[[Loss], bool] = lambda loss: False) -> Loss | None:
    """Return the window's first loss of final blocks that no query reads again. A proven one goes first."""
    losses = _losses(view, fact) if view.memory.decreases.get("height") else ()
    return max(filterfalse(is_excused, losses), key=lambda loss: loss.is_proven, default=None)


def suspicions(view: View, fact: str) -> Iterator[NotChecked]:
    """Yield an unproven loss, which no repeat of the trial may replace."""
    if (loss := first_loss(view, fact)) and not loss.is_proven:
        yield NotChecked("final blocks", f"the nodes {loss.describe(view)}", "suspected")


def _unaudited(view: View, fact: str) -> dict[str, Series[float]]:
    series = {node: own for node, own in view.memory.series(fact).items() if node in view.roster.members}
    declared = [view.memory.layers.of(node) for node in series]
    is_final = any(fact in ("finalized", one.in_head_units("finalized")) for one in declared)
    return series if is_final and not any(one.rereads_finality for one in declared) else {}


def _losses(view: View, fact: str) -> Iterator[Loss]:
    unaudited = _unaudited(view, fact)
    for one in blackouts(view, with_disk_faults=True) if unaudited else ():
        finality = {node: own for node, own in unaudited.items() if node in one.heights}
        top = max((own.before(one.start) or 0 for own in finality.values()), default=0)
        if not (top and any((own.before(view.now.t) or 0) > top for own in finality.values())):
            continue
        memory, heads = one.memory, one.memory.ledgers.get("head")
        key = (
            fact,
            one.start,
            one.resumed,
            len(memory.decreases.get("height", ())),
            len(memory.decreases.get(fact, ())),
            heads and len(heads.forked),
        )
        if (lost := memory.lost_heights.get(key)) is None:
            lost = _lost_height(one, fact, finality)
            if one.is_interrupted or all(
                (own.before(one.end) or 0) > one.highest for own in one.heights.values()
            ):
                memory.lost_heights[key] = lost
        if lost:
            yield Loss(one, lost, _all_replaced(one, fact) or _has_other_heads(one, lost))


def _lost_height(blackout: Blackout, fact: str, finality: Mapping[str, Series[float]]) -> float:
    """Return the final height that all nodes lost in a blackout, or 0 if nothing suggests a loss.

    No query reads old blocks here, and a node that restarts low may only be replaying its disk. So the
    strongest sign decides:

    1. Every node has reported another hash for a final block: lost.
    2. Some node never reported a ``height`` below the final one, so it kept the chain: not lost.
    3. ``head`` has new hashes at several heights, beginning with a final one: lost.
    4. A node named a final block while it was low, or has shown its last one again: a replay, so not lost.
    5. The blocks came back about as slowly as they were first made: suspected, as no hash proves it.

    ``finality`` has each node's series of ``fact``. ``_losses`` marks cases 1 and 3 as proven.
    """
    final = _final_height(blackout, fact, finality.values())
    if _all_replaced(blackout, fact):
        return final
    below = {
        node: [t for t, height in reports_in(own, blackout.resumed, blackout.end) if height < final]
        for node, own in blackout.heights.items()
    }
    if not all(below.values()):
        return 0
    if _has_other_heads(blackout, final):
        return final
    is_reported = any(own.at(t) for node, own in finality.items() for t in below[node])
    has_returned = any(_has_returned(blackout, fact, node, below[node][0]) for node in finality)
    return final if not (is_reported or has_returned) and blackout.has_remade(final) else 0


def _has_other_heads(blackout: Blackout, final: float) -> bool:
    replaced = blackout.replaced()
    return len(replaced) > 1 and min(replaced) <= final  # a single difference may be an orphan


def _all_replaced(blackout: Blackout, fact: str) -> bool:
    later = (one for one in blackout.memory.decreases.get(fact, ()) if blackout.start < one.t <= blackout.end)
    return {one.node for one in later if one.is_replacement} >= blackout.heights.keys()


def _has_returned(blackout: Blackout, fact: str, node: str, fell_at: float) -> bool:
    """Return whether the node has shown its last final block again, with the same hash."""
    memory, own = blackout.memory, blackout.memory.series(fact)[node]
    last = max((number for _, number in reports_in(own, -inf, fell_at)), default=0)
    hashes = memory.ledgers[fact].reports.get(int(last), {}) if last and fact in memory.ledgers else {}
    return len(hashes) == 1 and (
        any(number == last for _, number in reports_in(own, fell_at, blackout.end))
        or memory.confirmations[fact, node].last_read((int(last), next(iter(hashes)))) > fell_at
    )


def _final_height(blackout: Blackout, fact: str, finality: Collection[Series[float]]) -> float:
    """Return a height that all nodes had finalized. Their numbers may count epochs or slots instead."""
    reports = ([number for _, number in reports_in(own, -inf, blackout.start)] for own in finality)
    numbers = min((own for own in reports if own and own[-1]), key=lambda own: own[-1])
    heads, final = blackout.memory.ledgers.get("head"), blackout.memory.ledgers.get(fact)
    if heads and final:
        as_head = {digest: at for at in sorted(heads.reports, reverse=True) for digest in heads.reports[at]}
        for number in filter(None, reversed(numbers)):
            digest = next(iter(final.reports.get(int(number), ())), EMPTY)
            if digest != EMPTY and digest in as_head:
                return numbers[-1] if digest in heads.reports.get(int(number), ()) else as_head[digest]
    # The last polls of ``finalized`` may be newer than that of the height.
    return numbers[-1] if min(numbers[-3:]) <= blackout.highest else 0
