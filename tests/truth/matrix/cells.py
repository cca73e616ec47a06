"""The cells of the matrix, and the verdict that each must get. Uses no product code.

``healthy`` and ``blip`` must hold, and so must ``lapse``, unless ``tolerate`` never excuses the defect.
``bystander``, ``subject`` and ``later`` must be violated. ``early`` must never hold. ``recurring`` must be
violated in ``after``, and never hold in ``always``.

A cell that the scenario language refuses, or that the manual leaves open, is not judged. It carries its
reason, and ``--matrix`` counts these cells by reason.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product
from math import inf
from typing import Any

from tests.truth.matrix.duties import EXEMPT, FAILS, OPEN, TABLE
from tests.truth.matrix.rows import ROWS, Row
from tests.truth.matrix.situations import BEGIN, DEADLINE, END, SITUATIONS, Period, Situation

HELD, VIOLATED, NEVER_HELD = ("held",), ("violated",), ("violated", "unknown")
ANY = ("held", "violated", "unknown")
TOLERATE = "4s"
BYSTANDER = "n2"

_THROUGHOUT = ("during", "during+tolerate", "always", "always+tolerate")
VARIANTS = {
    "healthy": ("before", "after", *_THROUGHOUT),
    "bystander": _THROUGHOUT,  # another node has the defect while the subject is in its state
    "subject": _THROUGHOUT,  # the subject has it, in its state
    "later": ("after", "always"),  # the subject has it after its state, or else another node
    "early": ("before",),  # a node has it before the faults
    "lapse": ("during+tolerate", "always+tolerate"),  # it ends well within the tolerated time
    "blip": ("after",),  # it occurs once, below the resolution
    "recurring": ("after", "always"),  # it is below the resolution, but recurs until the end
}
"""Variant → its windows."""


@dataclass(frozen=True)
class Cell:
    """One expectation on one world."""

    row: Row
    situation: Situation
    window: str
    variant: str
    defects: tuple[Period, ...] = ()
    expected: tuple[str, ...] = ()
    """The acceptable verdicts; none if the cell is not judged."""
    reason: str = ""
    """Why the cell is not judged."""
    spares_subject: bool = False

    def __str__(self) -> str:
        return f"{self.row.name} / {self.situation.name} / {self.window} / {self.variant}"

    def expectation(self) -> dict[str, Any]:
        row, situation = self.row, self.situation
        targets: dict[str, Any] = {}
        if row.targets and situation.paired and row.topic != "layers" and row.duty != "respond":
            targets["of"] = "core"
        if row.targets and self.spares_subject:
            targets["but"] = situation.subject
        phase, _, tolerates = self.window.partition("+")
        that, tolerance = row.condition(targets), {"tolerate": TOLERATE} if tolerates else {}
        if phase == "always":
            return {"always": that, **tolerance}
        if phase == "during":
            grace = {"within": row.grace} if row.grace else {}
            return {"during": situation.during, "that": that, **grace, **tolerance}
        if phase == "after":
            ends = END if situation.after == "frame" else situation.ends
            return {"after": situation.after, "within": f"{DEADLINE - ends:g}s", "that": that}
        return {"before": "faults", "that": that}


def matrix() -> Iterator[Cell]:
    """Yield every combination, including those that are not judged."""
    for row, situation, (variant, windows) in product(ROWS, SITUATIONS, VARIANTS.items()):
        for window in windows:
            yield cell(row, situation, window, variant)


def cell(row: Row, situation: Situation, window: str, variant: str) -> Cell:
    if reason := _why_not(row, situation, window, variant):
        return Cell(row, situation, window, variant, reason=reason)
    if variant == "recurring":
        situation = situation.unframed
    expected = HELD if variant in ("healthy", "blip") else VIOLATED
    if variant == "lapse" and not row.intolerable:
        expected = HELD
    if expected == VIOLATED and _is_unprovable(row, situation, window, variant):
        expected = NEVER_HELD
    spared = variant != "subject" and _is_spared(row, situation, window)
    return Cell(
        row, situation, window, variant, defects_of(row, situation, variant, spared), expected, "", spared
    )


def _is_unprovable(row: Row, situation: Situation, window: str, variant: str) -> bool:
    """Return whether the manual allows unknown for a defect."""
    if row.name == "available chain" and situation.state in ("replay", "wiped"):
        return variant == "bystander"  # the height rises, but only at a node that catches up
    if row.defect == "reorg" and variant == "later":
        return situation.state != "running"  # the replaced blocks came at once, and may not have been read
    return variant == "early" or (variant, window) == ("recurring", "always")


def _is_spared(row: Row, situation: Situation, window: str) -> bool:
    """Return whether a healthy subject could spoil the window, so that the condition must exclude it."""
    if row.needs_baseline and situation.subject != "n4":
        return True
    if TABLE[row.duty][situation.state] not in (FAILS, OPEN):
        return False
    return window != "after" or situation.is_final or (row.form == "event" and situation.ends < END)


def _why_not(row: Row, situation: Situation, window: str, variant: str) -> str:
    duty = TABLE[row.duty][situation.state]
    for key in (situation.name, window):
        if key in row.except_in:
            return row.except_in[key]
    if window == "before" and situation.state not in ("running", "waiting"):
        return "Only a fault leads to this state."
    if variant == "subject" and duty == EXEMPT:
        return "The node owes nothing in this state, or cannot show the defect; see the healthy cell."
    if variant == "subject" and duty == OPEN:
        return "The manual does not say whether this state excuses the node."
    if variant == "subject" and row.needs_baseline and situation.subject != "n4":
        return "A node that joins late has no baseline."
    if variant in ("blip", "recurring") and row.form != "instant":
        return "A defect below the resolution either does not break the condition, or stands."
    if variant == "lapse" and row.form in ("event", "witness") and not row.intolerable:
        return "The manual does not say how long such a failure lasts."
    return ""


def defects_of(row: Row, situation: Situation, variant: str, spared: bool = False) -> tuple[Period, ...]:
    """Return what goes wrong in a variant."""
    calm = (Period(row.calm, (), -7),) if row.calm else ()
    is_back = variant in ("later", "blip", "recurring") and not (situation.is_final or spared)
    nodes = (situation.subject if variant == "subject" or is_back else BYSTANDER,)
    if row.duty in ("work", "rest"):
        nodes = ()
    spans = {
        "healthy": [],
        "bystander": [(BEGIN + 2, END)],
        "subject": [(BEGIN + 2, END)],
        "later": [(END + 2, inf)],
        "early": [(-5 if row.form == "delayed" or row.defect == "fork" else -2, 0)],
        "lapse": [(BEGIN + 5, BEGIN + 7)],
        "blip": [(END + 6, END + 6.7)],
        "recurring": [
            (END + 4 + 2.5 * i, END + 4.7 + 2.5 * i) for i in range(4)
        ],  # once the hold is complete
    }[variant]
    if row.form == "witness":
        spans = [(-0.5, inf) for _ in spans]
    if row.defect == "bounce":
        spans = [(start + i, start + i + 0.1) for start, _ in spans for i in (0, 1.5)]
    if row.defect in ("crash", "fork", "reorg", "rewrite"):
        spans = [(start, inf) for start, _ in spans]
    return (*calm, *(Period(row.defect, nodes, start, end) for start, end in spans))
