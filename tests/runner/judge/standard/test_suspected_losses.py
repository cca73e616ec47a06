"""Restarted nodes that pass their final block again at the pace of a new chain, with too few hashes."""

import pytest

from tests.builders.journals import Journal, World, names
from tests.runner.judge.test_release_defects import judged

pytestmark = [pytest.mark.long, pytest.mark.parametrize("kept", [3, 20, 41])]

NODES, STOP, START, END = names(3), 30.0, 32.0, 75.0
TOP, EPOCH = int(2 * STOP), 8


def verdict(kept, other_heads=(), derived=None):
    def report(t, node):
        height = kept + int(2 * (t - START)) if t > START else int(2 * t)
        final, is_below = (height - 1) // EPOCH * EPOCH, t > START and height < TOP + 2 * EPOCH
        return {
            "height": height,
            "head": None if is_below and height not in other_heads else [height, f"{height}{t > START}"],
            "finalized": None if is_below else [max(0, final), f"{final}{t > START}"],
        }

    journal = Journal(World(NODES, report), END)
    journal.kill(STOP, START, NODES, "crash")
    facts = {"height": "height", "head": ["head.0", "head.1"], "finalized": ["final.0", "final.1"]}
    return judged(journal, facts, derived)


def safety(result):
    found = {one.name: one.verdict for one in result.expectations}
    is_suspected = any(one.cause == "suspected" for one in result.not_checked)
    return found.get("no rollback"), found.get("no conflict"), is_suspected


@pytest.mark.sampled(1)
def test_one_other_head_may_be_an_orphan_but_two_prove_the_loss(kept):
    assert safety(verdict(kept, other_heads=[45])) == ("unknown", "unknown", True)
    assert safety(verdict(kept, other_heads=[45, 46])) == ("violated", "violated", False)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("derived", [{"idle": True}, {"unreported": ["nodes.finalized"]}], ids=str)
def test_the_suspicion_stands_although_the_steady_state_showed_no_new_final_block(kept, derived):
    assert safety(verdict(kept, derived=derived)) == ("unknown", "unknown", True)
