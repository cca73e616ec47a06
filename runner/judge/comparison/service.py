"""The latency of writes, and how many of them failed or never reached a block."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import sqrt
from statistics import median

from runner.evidence.findings.spans import Span
from runner.judge.comparison.pace import SIGMAS, Blocks, blocks_of
from runner.judge.comparison.readings import Readings
from runner.judge.comparison.sides import Outcome, Pair, Side, groups
from runner.judge.comparison.trial import ComparedTrial
from runner.records.comparison import Examined
from runner.workload.history import Tally, WorkloadHistory, tally
from runner.workload.never_included import never_included

MIN_WRITES = 10
MIN_TAIL_WRITES = 20
"""In each slice of a period."""
TAIL, MIN_TAIL_COUNT = 0.02, 2
"""The tail is the slowest 2% of a slice's writes, and at least two."""
MISSED_BLOCK = 1.25
"""In block intervals, how much longer a write that waits for a block takes if it just misses one."""
PERIODS_FLOOR = {"latency": 10.0, "tail_latency": 100.0}
"""The excess in ms that a change of the host's load between two periods commonly causes."""
MIN_FAILURES = 4


def service(trial: ComparedTrial, readings: Readings, network: Pair) -> Iterator[Outcome]:
    """Yield the figures of each workload: at all its nodes in periods, and at each group side by side."""
    if not trial.index.loads:
        yield Examined("latency", problem="there is no workload")
    for name, load in trial.index.loads.items():
        for part in [network] if trial.design == "periods" else groups(trial):
            pair = part.only(
                load.streams, " at ".join(filter(None, [name * (len(trial.index.loads) > 1), part.of]))
            )
            if trial.design == "halves":
                pair = Pair(pair.of, *(readings.followers(side) for side in (pair.previous, pair.candidate)))
            if pair.previous.nodes and pair.candidate.nodes:
                floors = PERIODS_FLOOR if trial.design == "periods" else {}
                blocks = blocks_of(trial, readings, pair.previous)
                yield _latency(load, pair, blocks, floors.get("latency", 0.0))
                yield _tail_latency(load, pair, blocks, floors.get("tail_latency", 0.0))
                yield _failed(load, pair)
                yield _never_included(load, pair)


def _writes(load: WorkloadHistory, side: Side, spans: Sequence[Span] = ()) -> Tally:
    return tally((load.streams[node], *span) for node in side.nodes for span in spans or _spans(load, side))


def _spans(load: WorkloadHistory, side: Side) -> list[Span]:
    """Return the periods without their ends, whose writes may have met the next step."""
    usual_s = (_writes(load, side, side.spans).quantile_ms(0.9) or 1000 * load.timeout) / 1000
    return [(start, end - min(2 * usual_s, (end - start) / 3)) for start, end in side.spans]


def _latency(load: WorkloadHistory, pair: Pair, blocks: Blocks, floor: float) -> Outcome:
    before, after = _writes(load, pair.previous), _writes(load, pair.candidate)
    if min(before.acknowledged, after.acknowledged) < MIN_WRITES:
        return Examined("latency", pair.of, problem="too few writes were acknowledged")
    noise = _median_error(before, blocks, +1) + _median_error(after, blocks, -1)
    if blocks.interval_s:
        # Regular writes meet regular blocks at fixed phases, which differ between nodes and periods.
        phase_ms = 1000 * min(blocks.interval_s, load.every) / 2
        noise = max(noise, min(phase_ms, before.median_ms or 0.0))

    def median_ms(node: str, side: Side) -> float | None:
        return _writes(load, replace(side, nodes=(node,))).median_ms

    return pair.figure("latency", median_ms, "too few writes were acknowledged", max(floor, noise))


def _median_error(writes: Tally, blocks: Blocks, direction: int) -> float:
    """Return how far the true median may lie above or below the measured one."""
    # All writes that wait for one random block share its luck.
    count = max(1, min(writes.acknowledged, blocks.count)) if blocks.is_random else writes.acknowledged
    bound = writes.quantile_ms(min(1.0, max(0.0, 0.5 + direction * SIGMAS / sqrt(8 * count))))
    return abs((bound or 0.0) - (writes.median_ms or 0.0))


def _tail_latency(load: WorkloadHistory, pair: Pair, blocks: Blocks, floor: float) -> Outcome:
    """Compare the tails of the typical slice, because one pause of the host delays many writes."""
    sides = [
        [_writes(load, side, [span]) for span in side.slices] for side in (pair.previous, pair.candidate)
    ]
    fewest = min(median(one.acknowledged for one in slices) for slices in sides)
    if fewest < MIN_TAIL_WRITES or blocks.is_random:
        problem = "the blocks are random" if blocks.is_random else "too few writes were acknowledged"
        return Examined("tail_latency", pair.of, problem=problem)
    share = 1 - max(TAIL, MIN_TAIL_COUNT / fewest)
    before, after = ([one.quantile_ms(share) or 1000 * load.timeout for one in slices] for slices in sides)
    noise = median(abs(one - median(before)) for one in before) * SIGMAS
    missed_block_ms = min(1000 * MISSED_BLOCK * (blocks.interval_s or 0.0), median(before))
    floor = max(floor, noise, missed_block_ms)
    return pair.figure_of("tail_latency", [median(before)], [median(after)], "", floor)


def _failed(load: WorkloadHistory, pair: Pair) -> Outcome:
    before, after = (_writes(load, side) for side in (pair.previous, pair.candidate))
    counts = [(one.codes.total(), one.refused + one.unknown) for one in (before, after)]
    return _frequency("failed_writes", pair, *counts, problem="too few writes were sent")


def _never_included(load: WorkloadHistory, pair: Pair) -> Outcome:
    counts = []
    for side in (pair.previous, pair.candidate):
        known = (never_included(load, node, *span) for node in side.nodes for span in side.spans)
        due, never = zip((0, 0), *filter(None, known), strict=True)
        counts.append((sum(due), sum(never)))
    return _frequency("never_included", pair, *counts, problem="too few writes were read back")


def _frequency(
    measure: str, pair: Pair, before: tuple[int, int], after: tuple[int, int], *, problem: str
) -> Outcome:
    """Compare two counts, each as (all writes, the bad ones)."""
    if min(before[0], after[0]) < MIN_WRITES:
        return Examined(measure, pair.of, problem=problem)
    previous, candidate = before[1] / before[0], after[1] / after[0]
    error = sqrt(previous * (1 - previous) * (1 / before[0] + 1 / after[0]))
    floor = SIGMAS * error + (MIN_FAILURES - 0.5) / after[0]
    return pair.figure_of(measure, [100 * previous], [100 * candidate], problem, 100 * floor)
