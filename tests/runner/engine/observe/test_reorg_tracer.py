"""The search for the common ancestor of a reorg."""

import pytest

from runner.engine.observe.reorg_tracer import ReorgTracer
from runner.evidence.observed.reorgs import Reorgs


def test_second_reorg_does_not_cancel_the_ancestor_search_of_the_first():
    tracer = ReorgTracer()
    chain = {4: "a", 5: "b", 6: "new", 7: "newest"}
    for t, tip in enumerate(
        [(4, "a"), (5, "b"), (6, "old"), (7, "old"), (6, "new"), (7, "newer"), (7, "newest")]
    ):
        tracer.saw_tip(tip, t)
        if t == 3:  # the former tips were read again before the reorgs
            tracer.check([(4, "a"), (5, "b"), (6, "old")], t)
    confirmed = set()
    for t in range(10, 16):
        if (height := tracer.next_height(7)) is not None:
            confirmed.update(tracer.check([(height, chain[height])], t))
    assert {(5, "b"), (6, "new")} <= confirmed


def traced_depth(samples, chain):
    """Return the depth bounds after ``samples`` of (tip, blocks read) and the search in ``chain``."""
    tracer, reorgs, previous = ReorgTracer(), Reorgs({}), None
    for t, (tip, points) in enumerate(samples):
        tracer.saw_tip(tip, t)
        tracer.check(points, t)
        if tip != previous:
            reorgs.record(t, ["n1"], [tip], tip)
        if points:
            reorgs.record(t, ["n1"], points)
        previous = tip
    for t in range(len(samples), len(samples) + 8):
        tracer.saw_tip(tip, t)
        if (height := tracer.next_height(tip[0])) is not None:
            tracer.check([(height, chain[height])], t)
            reorgs.record(t, ["n1"], [(height, chain[height])])
    assert tracer.next_height(tip[0]) is None
    return reorgs.depth("n1", 0, t, 1)[:2]


@pytest.mark.parametrize(("block_5", "bounds"), [("b5", (1, 2)), ("new5", (3, 3))])
@pytest.mark.parametrize(
    "reorg",
    [
        [((7, "new7"), [])],
        [((6, "b6"), [])],
        [((8, "b8"), []), ((8, "b8"), [(7, "new7")]), ((8, "b8"), [(8, "b8")])],
    ],
    ids=["same height", "shorter chain", "longer chain"],
)
def test_ancestor_search_ignores_a_block_that_may_have_been_read_after_the_reorg(reorg, block_5, bounds):
    # The node skips height 6, so the block that is read there later may be on the new chain already.
    before = [
        ((4, "b4"), []),
        ((5, "b5"), []),
        ((5, "b5"), [(4, "b4")]),
        ((7, "old7"), []),
        ((7, "old7"), [(5, "b5")]),
        ((7, "old7"), [(6, "b6")]),
    ]
    chain = {4: "b4", 5: block_5, 6: "b6", 7: "new7", 8: "b8"}
    assert traced_depth(before + reorg, chain) == bounds


def test_second_reorg_at_a_greater_height_is_traced_after_the_first_reorg_has_been_traced():
    tracer = ReorgTracer()
    for t, tip in enumerate([(4, "a"), (5, "old"), (5, "b"), (6, "c"), (7, "old"), (8, "e")]):
        tracer.saw_tip(tip, t)
    tracer.check([(5, "b"), (6, "c")], 5)
    tracer.check([(7, "d")], 6)
    assert tracer.next_height(8) == 4
    tracer.check([(4, "a")], 7)
    assert tracer.next_height(8) == 6
