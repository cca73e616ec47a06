"""Recording identical block reports in a batch equals recording them node by node."""

import random

import pytest

from runner.evidence.finality.blocks.block_ledger import Ledger

NODES = [f"n{i}" for i in range(1, 7)]


def random_samples(seed):
    """Generate samples of node groups whose chains grow, fork, roll back, skip heights or stall."""
    rng = random.Random(seed)
    forks = rng.choice([0.0, 0.0, 0.02, 0.2])
    sides, heights = dict.fromkeys(NODES, "a"), dict.fromkeys(NODES, 0)
    for t in range(40):
        by_report = {}
        for node in NODES:
            if rng.random() < forks:
                sides[node] = rng.choice("ab")
                heights[node] = max(0, heights[node] - rng.randrange(3))
            before = heights[node]
            heights[node] += rng.choice([0, 1, 1, 1, 1, 2, 5])
            start = rng.choice([before + 1, heights[node]])
            points = [(h, f"{sides[node] if h > 8 else 'a'}{h}") for h in range(start, heights[node] + 1)]
            tip = (heights[node], f"{sides[node] if heights[node] > 8 else 'a'}{heights[node]}")
            points = points or [tip]
            by_report.setdefault((tuple(points), tip if rng.random() < 0.95 else None), []).append(node)
        yield from ((float(t), nodes, list(points), tip) for (points, tip), nodes in by_report.items())


def known(ledger):
    """Return the ledger's state, without lazily computed values."""
    ledger.flush()
    return {name: value for name, value in vars(ledger).items() if name[0] != "_"}, ledger.shared_heights(
        set(ledger.latest)
    )


@pytest.mark.parametrize("seed", range(60))
def test_ledger_is_the_same_whether_nodes_are_recorded_in_a_batch_or_one_by_one(seed):
    together, single = Ledger(), Ledger()
    for t, nodes, points, tip in random_samples(seed):
        replaced = list(together.record_all(t, nodes, points, tip))
        each = [(n, found) for n in nodes if (found := single.record(t, n, points, tip)) is not None]
        assert replaced == each, f"seed {seed} at {t}"
        assert known(together) == known(single), f"seed {seed} at {t}"
