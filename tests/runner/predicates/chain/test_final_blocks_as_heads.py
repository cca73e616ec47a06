"""Final blocks after a restart of all nodes, if the query by height gives only ``head``."""

from random import Random

import pytest

from tests.builders.polled_chains import PolledChains
from tests.runner.predicates.chain.test_chain_history import VIOLATED, result

pytestmark = [pytest.mark.long, pytest.mark.parametrize("seed", range(12))]

CRASH = 10


def restarted(seed, lost_final, report=lambda height, digest: (height, digest), *, audits=True):
    rng = Random(seed)
    rate, lag, checkpoint = rng.choice([2, 6, 50]), rng.randint(1, 4), rng.choice([1, 1, 4])
    silent_s, without_final_s = rng.choice([(0, 0), (0, 8), (8, 8)] if audits else [(8, 8)])
    kept, back = (rate * CRASH - lag) // checkpoint * checkpoint - lost_final, CRASH + 3.2

    def tip(node, t):
        if t <= CRASH:
            return int(rate * t)
        return kept + int(rate * (t - back)) if t > back + silent_s else None

    def block(node, height, t):
        return f"{'new' if t > CRASH and height > kept else 'old'}{height}"

    def final(node, t):
        height = max(kept if t > CRASH else 0, (tip(node, t) - lag) // checkpoint * checkpoint)
        return None if CRASH < t < back + without_final_s else report(height, block(node, height, t))

    chains = PolledChains(block, tip, fact="head", final=final)
    chains.write("step", trial="hit", start=CRASH + 0.2, end=back)
    chains.run(CRASH + 3)
    for node in chains.names:
        chains.write("started", node=node, why="restart")
    chains.run(40)
    if audits:
        chains.write("audit", fact="head", nodes=chains.audit())
    return {result(chains, {check: "finalized"}) for check in ("never_back", "no_conflict")}


@pytest.mark.sampled(6)
@pytest.mark.parametrize("lost_final", [1, 3])
def test_a_replaced_final_block_is_a_rollback_and_a_conflict(seed, lost_final):
    assert restarted(seed, lost_final) == {VIOLATED}


def test_the_block_is_read_again_before_the_final_audit(seed):
    assert restarted(seed, 1, audits=False) == {VIOLATED}


REPORTS = {
    "like head": lambda height, digest: (height, digest),
    "another hash": lambda height, digest: (height, f"state of {digest}"),
    "another number": lambda height, digest: (height + 1, digest),
    "the same number only once": lambda height, digest: (max(0, 2 * height - 1), digest),
}


@pytest.mark.sampled(8)
@pytest.mark.parametrize("report", REPORTS)
def test_losing_all_blocks_above_the_final_one_is_neither(seed, report):
    assert VIOLATED not in restarted(seed, 0, REPORTS[report])
