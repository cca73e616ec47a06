"""Final blocks that all nodes lost in one restart, as ``height`` and ``head`` show it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from math import inf
from typing import NamedTuple

from runner.judge.decision.blackouts import Blackout, all_down, blackouts, reports_in
from runner.judge.decision.view import View
from runner.judge.observed.snapshot import EMPTY
from runner.judge.observed.time_series import Series


class Loss(NamedTuple):
    """A blackout after which all nodes were below the height ``final``, and finalized another chain."""

    blackout: Blackout
    final: float

    def describe(self, view: View) -> str:
        """Say what the nodes did."""
        restart = view.at(self.blackout.start)
        return f"lost final block {self.final:.15g} in the restart at {restart}, and finalized another"


def first_loss(view: View, fact: str) -> Loss | None:
    """Return the window's first loss, if ``fact`` gives final blocks that no query reads again."""
    return next(_losses(view, fact), None) if view.memory.decreases.get("height") else None


def may_hide_loss(view: View, fact: str) -> bool:
    """Return whether all nodes were down together after final blocks that no query reads again."""
    finality = _unaudited(view, fact)
    return any(own.before(start) for start, _ in all_down(view, finality) for own in finality.values())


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
            yield Loss(one, lost)


def _lost_height(blackout: Blackout, fact: str, finality: Mapping[str, Series[float]]) -> float:
    final = _final_height(blackout, fact, finality.values())
    replacements = (one for one in blackout.memory.decreases.get(fact, ()) if one.is_replacement)
    if {
        one.node for one in replacements if blackout.start < one.t <= blackout.end
    } >= blackout.heights.keys():
        return final
    below = {
        node: [t for t, height in reports_in(own, blackout.resumed, blackout.end) if height < final]
        for node, own in blackout.heights.items()
    }
    if not all(below.values()):
        return 0
    replaced = blackout.replaced()
    if len(replaced) > 1 and min(replaced) <= final:  # a single difference may be an orphan
        return final
    is_reported = any(own.at(t) for node, own in finality.items() for t in below[node])
    return final if not is_reported and blackout.has_remade(final) else 0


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
