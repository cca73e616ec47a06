"""The search for the common ancestor of a reorg."""

from runner.engine.observe.reorg_tracer import ReorgTracer


def test_a_second_reorg_does_not_end_the_search_for_the_first():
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
