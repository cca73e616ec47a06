"""The block time and the finality lag. Both belong to the whole chain, so only periods can compare them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from math import exp, sqrt
from statistics import median

from runner.judge.comparison.readings import Readings, changes
from runner.judge.comparison.sides import Outcome, Pair, Side
from runner.judge.comparison.trial import ComparedTrial
from runner.judge.signals.expressions import random_facts
from runner.records.comparison import Examined
from runner.scenario.standard.conditions import declared_blocks

MIN_BLOCKS = 3
SIGMAS = 2.5
"""How many standard deviations a difference must exceed. A second trial then has to confirm it."""
POLL_LAG_S = 1.5
"""How much older than the head the finalized block may look, only because it is polled less often."""


@dataclass(frozen=True)
class Blocks:
    """The blocks that the typical node of a side saw. ``interval_s`` is None if there were too few."""

    count: float = 0
    interval_s: float | None = None
    is_random: bool = False


def blocks_of(trial: ComparedTrial, readings: Readings, side: Side) -> Blocks:
    """Return a side's blocks. A chain that grows only with writes has no pace of its own."""
    if "on_demand" in declared_blocks(trial.scenario.network) or trial.index.derived.idle:
        return Blocks()
    is_random = not random_facts(trial.scenario).isdisjoint(("height", "head"))
    seen = [one for node in side.nodes if (one := _blocks(readings, node, side))]
    count = median(count for count, _ in seen) if seen else 0
    return Blocks(count, median(one for _, one in seen) if count >= MIN_BLOCKS else None, is_random)


def pace(trial: ComparedTrial, readings: Readings, network: Pair) -> Iterator[Outcome]:
    """Yield the figures of each layer's chain."""
    layers = readings.memory.layers.members
    for pair in [network.only(nodes, name) for name, nodes in layers.items()] or [network]:
        before, after = (blocks_of(trial, readings, side) for side in (pair.previous, pair.candidate))
        if before.interval_s is None:
            problem = "too few blocks" if before.count else "the chain has no pace of its own"
            yield Examined("block_time", pair.of, problem=problem)
            continue
        noise = exp(SIGMAS * sqrt(1 / before.count + 1 / max(1, after.count))) - 1 if before.is_random else 0
        interval = partial(_interval_s, readings)
        yield pair.figure("block_time", interval, "no height was reported", noise * before.interval_s)
        if "finalized" in readings.memory.known:
            problem = "finality did not advance twice, in the units of the head"
            lag = partial(_finality_lag, readings, pair.previous)
            yield pair.figure("finality_lag", lag, problem, POLL_LAG_S / before.interval_s)


def _blocks(readings: Readings, node: str, side: Side) -> tuple[float, float] | None:
    """Return how many blocks a node added, and their mean interval."""
    count = timed = timed_s = length_s = 0.0
    for span in side.spans:
        heights = list(changes(readings.series("height", node), span))
        if not heights:
            return None
        count += heights[-1][1] - heights[0][1]
        length_s += span[1] - span[0]
        if len(heights) > 2:  # from the first new block to the last, which leaves out two partial intervals
            timed += heights[-1][1] - heights[1][1]
            timed_s += heights[-1][0] - heights[1][0]
    # The partial intervals cannot be longer than whole ones, unless the chain paused in them.
    return count, max(timed_s / timed if timed > 0 else 0.0, length_s / (max(count, 0) + 1))


def _interval_s(readings: Readings, node: str, side: Side) -> float | None:
    blocks = _blocks(readings, node, side)
    return blocks[1] if blocks else None


def _finality_lag(readings: Readings, previous: Side, node: str, side: Side) -> float | None:
    """Return the median distance from the finalized block to each new head."""
    declared = readings.memory.layers.of(node)
    fact = declared.in_head_units("finalized")
    if len({declared.units[one] for one in ("height", fact) if one in declared.units}) > 1:
        return None
    finalized = readings.series(fact, node)
    if len(list(changes(finalized, previous.spans[0]))) <= 2:  # a young chain's lag only grows
        return None
    heads = changes(readings.series("height", node), side.spans[0])
    lags = [max(0, height - final) for t, height in heads if (final := finalized.at(t)) is not None]
    return median(lags) if lags else None
