"""Bounds on the depth of reorgs, from lists of recent blocks."""

import pytest

from runner.evidence.observed.reorgs import Reorgs


def reported(heights):
    """Return the reorgs of a node that reports its three newest blocks once per second."""
    reorgs = Reorgs({})
    for t, height in enumerate(heights):
        recent = [(h, f"b{h}") for h in range(height - 2, height + 1)]
        reorgs.record(t, ["n1"], recent, recent[-1])
    return reorgs


@pytest.mark.parametrize(("resumes_at", "since", "most"), [(11, 0, 0), (20, 0, 9), (20, 10, 0)])
def test_unobserved_heights_raise_the_upper_bound_of_the_reorg_depth(resumes_at, since, most):
    reorgs = reported([*range(5, 10), *range(resumes_at, resumes_at + 20)])
    assert reorgs.depth("n1", since, 24, 1)[:2] == (0, most)


def test_reorg_is_ruled_out_if_the_former_chain_tip_has_the_same_hash_when_read_again():
    reorgs = reported([*range(5, 10), *range(20, 40)])
    reorgs.record(24, ["n1"], [(9, "b9")])
    assert reorgs.depth("n1", 0, 24, 1).most == 0
