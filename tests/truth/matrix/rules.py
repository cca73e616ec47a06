"""Cells for the rules that need a situation or a defect of their own, each with its healthy controls."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import product

from tests.truth.matrix import rows, situations
from tests.truth.matrix.cells import HELD, NEVER_HELD, VIOLATED, Cell
from tests.truth.matrix.situations import BEGIN, END, Period

_ALL = ("n1", "n2", "n3", "n4")
_ROWS = rows.BY_NAME | {
    "available layers": replace(rows.BY_NAME["available chain"], topic="layers", label="available layers")
}
_AVAILABLE = "available chain, available store"


def _cells(
    variant: str, names: str, situation: str, windows: str, expected: tuple[str, ...], *defects: Period
) -> Iterator[Cell]:
    for name in names.split(", "):
        for window in windows.split():
            yield Cell(_ROWS[name], situations.BY_NAME[situation], window, variant, defects, expected)


def _progress_is_new() -> Iterator[Cell]:
    everyone, one = Period("endless_replay", _ALL, 4), Period("endless_replay", ("n4",), END)
    yield from _cells("endless replay", "progress, fresh_final", "blackout", "after", VIOLATED, everyone)
    yield from _cells("endless replay", "progress, fresh_final", "killed", "after", VIOLATED, one)
    yield from _cells("endless replay", "progress with gain", "killed", "after", NEVER_HELD, one)
    yield from _cells("endless replay", "available chain", "blackout", "after always", NEVER_HELD, everyone)
    names, replay = "progress, fresh_final, available chain", Period("replaying", _ALL, 4, 7)
    yield from _cells("brief replay", names, "blackout", "after", HELD, replay)
    yield from _cells("brief replay", "available chain", "blackout", "always", HELD, replay)
    halts = Period("stuck", ("n4",), END + 1, END + 3.5), Period("stuck", ("n4",), END + 3.5)
    yield from _cells("one rise", "progress", "killed", "after always", VIOLATED, *halts)


def _checked_after_the_fault() -> Iterator[Cell]:
    amnesia, stores = Period("amnesia", _ALL, 3), "linearizable, nothing_lost"
    closed, opens = Period("closed", _ALL, 4), Period("closed", _ALL, 4, 7)
    yield from _cells("never read", stores, "blackout at the end", "always", NEVER_HELD, amnesia, closed)
    yield from _cells("read late", stores, "blackout", "always", HELD, opens)
    yield from _cells("read late, and lost", "nothing_lost", "blackout", "always", VIOLATED, amnesia, opens)
    chains, starting = "prefix_intact, never_back", Period("starting", _ALL, 4)
    yield from _cells("never read", chains, "blackout at the end", "always", NEVER_HELD, starting)
    yield from _cells("read late", chains, "blackout, slow start", "after always", HELD)
    denial = Period("denial", ("n4",), END)
    yield from _cells("old blocks denied", "prefix_intact", "killed", "after always", NEVER_HELD, denial)
    both = "isolated, then another restarts"
    yield from _cells("healthy", "prefix_intact, reported fact", both, "after", HELD)
    yield from _cells(
        "stays low", "prefix_intact", both, "after", NEVER_HELD, Period("rollback", ("n2",), 21)
    )
    unsynced = Period("unsynced", ("n4",), 19.8)
    yield from _cells("fails just before", "reported fact", both, "after", NEVER_HELD, unsynced)


def _healthy_quorum() -> Iterator[Cell]:
    inside = Period("halt", (), BEGIN + 2, END), Period("refusing", (), BEGIN + 2, END)
    later = Period("halt", (), END + 2), Period("refusing", (), END + 2)
    for situation in ("two killed", "blackout, slow start"):
        yield from _cells("healthy", _AVAILABLE, situation, "after always", HELD)
        yield from _cells("later", _AVAILABLE, situation, "after always", VIOLATED, *later)
    # Two of four nodes are no quorum, but two of the three that remain are.
    for situation, expected in (("one left, one killed", VIOLATED), ("all delayed", NEVER_HELD)):
        yield from _cells("healthy", _AVAILABLE, situation, "during always", HELD)
        yield from _cells("outage", _AVAILABLE, situation, "during always", expected, *inside)
    detached = Period("detached", _ALL, END + 2)
    yield from _cells("healthy", "available layers", "partner killed", "after always", HELD)
    yield from _cells("one layer halts", "available layers", "partner killed", "always", NEVER_HELD, detached)


def _restarted_nodes_count_towards_a_share() -> Iterator[Cell]:
    situation = situations.BY_NAME["two restart in turn"]
    names = "progress, progress with gain, lag, finality_age, agree on blocks, connected, up, propagates"
    for name, window in product(names.split(", "), ("during", "always")):
        row = rows.BY_NAME[name]
        three, most = (
            replace(row, fields={**row.fields, "share": share}, label=f"{name}, share {share}")
            for share in (3, "60%")
        )
        yield Cell(three, situation, window, "healthy", (), HELD)
        if name.startswith("progress"):
            one, two = (Period("stuck", nodes, -0.5) for nodes in (("n2",), ("n1", "n2")))
            yield Cell(most, situation, window, "one is stuck", (one,), HELD)
            yield Cell(most, situation, window, "two are stuck", (two,), VIOLATED)
            yield Cell(three, situation, window, "two are stuck", (two,), VIOLATED)
        if name == "progress":
            yield Cell(most, situation, window, "halt", (Period("halt", (), 6),), VIOLATED)
            if window == "always":
                restarted = Period("stuck", ("n3", "n4"), 12)
                yield Cell(three, situation, window, "stuck after the restart", (restarted,), VIOLATED)


RULES = (
    *_progress_is_new(),
    *_checked_after_the_fault(),
    *_healthy_quorum(),
    *_restarted_nodes_count_towards_a_share(),
)
