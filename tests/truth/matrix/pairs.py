"""Two properties that relate the verdicts of two cells, whatever those should be. Uses no product code.

- Filling a gap that is longer than the resolution never turns held into violated, or the reverse.
- Faults with the same effect give the same verdict: ``isolate``, a cut of the peer port and total loss; a
  fast ``restart`` and a short ``kill``; a member that left and one killed for good.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import product
from math import inf

from tests.truth.matrix.cells import ANY, BYSTANDER, VARIANTS, Cell, cell, defects_of
from tests.truth.matrix.networks import WORKLOADS
from tests.truth.matrix.rows import ROWS
from tests.truth.matrix.situations import BEGIN, BY_NAME, END, Period

WINDOWS = ("during", "after", "always")
GAPS = {
    "no samples in the state": Period("unsampled", (), BEGIN + 1.5, END + 0.5),
    "no samples in the recovery": Period("unsampled", (), END + 1, END + 6.5),
    "rate limit to the end": Period("rate_limited", (BYSTANDER, "n4"), END + 1.5, inf),
}
"""Each is Seatrial's own, and longer than the resolution. No cell sets ``missing``."""
WITH_GAPS = ("killed", "replaying", "isolated, then another restarts")
SAME_EFFECT = {
    ("isolated", "peer port cut", "total loss"): ("healthy", "subject", "later"),
    ("fast restart", "short kill"): ("healthy", "subject", "later"),
    ("killed for good", "left"): ("healthy", "bystander", "later"),
}
"""Situations → the variants in which they are compared."""


@dataclass(frozen=True)
class Pair:
    """Two cells whose verdicts must be equal or, if ``other`` only adds a gap, must not be opposite."""

    one: Cell
    other: Cell
    has_gap: bool

    def __str__(self) -> str:
        return f"{'gap' if self.has_gap else 'same effect as ' + self.one.situation.name}: {self.other}"

    def is_broken(self, one: str, other: str) -> bool:
        return {one, other} == {"held", "violated"} if self.has_gap else one != other


def gap_pairs() -> Iterator[Pair]:
    """Filling a gap never turns held into violated, or the reverse."""
    polled = (row for row in ROWS if row.topic not in WORKLOADS)
    for row, name, variant in product(polled, WITH_GAPS, ("healthy", "bystander", "later")):
        for window, (label, gap) in product(WINDOWS, GAPS.items()):
            full = cell(row, BY_NAME[name], window, variant)
            if window in VARIANTS[variant] and full.expected:
                gapped = replace(
                    full, variant=f"{variant}, {label}", defects=(*full.defects, gap), expected=ANY
                )
                yield Pair(full, gapped, has_gap=True)


def equivalent_pairs() -> Iterator[Pair]:
    """Faults with the same effect give the same verdict, also where the manual leaves that verdict open."""
    for (names, variants), row, window in product(SAME_EFFECT.items(), ROWS, WINDOWS):
        if row.except_in.keys() & {*names, window}:
            continue
        for variant in (variant for variant in variants if window in VARIANTS[variant]):
            first, *others = (
                Cell(row, BY_NAME[name], window, variant, defects_of(row, BY_NAME[name], variant), ANY)
                for name in names
            )
            yield from (Pair(first, other, has_gap=False) for other in others)
