"""Two miners that find a block at once have not split the chain. Any other fork still fails the recovery."""

import pytest

from runner.judge.judge import judge
from runner.scenario import load
from tests.builders.journals import Journal, World, names

NODES = names(3)
BLOCK_S, HEAL, END = 4, 22, 47.5
TIP = int(END / BLOCK_S)


@pytest.mark.parametrize(
    ("fork", "heal", "is_random", "agrees"),
    [
        (TIP, HEAL, True, True),
        (TIP, HEAL, False, False),
        (TIP - 1, HEAL, True, True),
        (TIP - 2, HEAL, True, False),
        (TIP, BLOCK_S * TIP - 2, True, False),
    ],
    ids=["tie", "regular blocks", "two blocks deep", "three blocks deep", "no common block since the fault"],
)
def test_only_a_tie_on_a_new_common_block_agrees(fork, heal, is_random, agrees):
    def facts(t, node):
        height = int(t / BLOCK_S)
        return {"head": [height, f"{'b' if node == 'n1' and height >= fork else 'a'}{height}"]}

    observe = {"http": "/", "ports": {"api": 80}, "facts": {"head": ["height", "hash"]}}
    observe |= {"random": ["head"]} if is_random else {}
    network = {"driver": "local", "nodes": {"count": 3, "run": ["x"]}, "observe": observe, "recovery": "4s"}
    timeline = [{"for": "2s", "kill": "n2", "name": "crash"}]
    waiver = {"check": "progress", "reason": "not the subject"}
    scenario = load({"seatrial": 2, "network": network, "timeline": timeline, "waive": waiver}).scenario
    verdict = judge(scenario, Journal(World(NODES, facts), END).kill(heal - 2, heal, ["n2"]).events())
    assert {one.verdict == "held" for one in verdict.expectations if one.phase == "after"} == {agrees}
