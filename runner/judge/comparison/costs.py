"""What each version's nodes use, whether that keeps growing, and how long they take to start."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from statistics import median

from runner.judge.comparison.pace import blocks_of
from runner.judge.comparison.readings import Readings, rate, values
from runner.judge.comparison.sides import Outcome, Pair, Side, groups
from runner.judge.comparison.trial import ComparedTrial
from runner.records.comparison import FACTOR, MEASURES, Examined, Figure

RATES = {
    "cpu": ("cpu_time", 100.0),
    "traffic": ("bytes_sent", 1e-3),
    "disk_growth": ("disk_usage", 1e-3),
    "disk_writes": ("disk_written", 1e-3),
    "log": ("log_size", 1e-3),
}
"""Measure → its fact, and the factor that gives the measure's unit."""
LEVELS = {
    "memory": ("memory", 1e-6, "memory_leak"),
    "open_files": ("open_files", 1.0, "file_leak"),
    "threads": ("threads", 1.0, "thread_leak"),
}
"""The same, with the measure of its growth."""
PERIODS_FLOOR = {"log": 0.5}
"""The excess that a change of the host's load commonly causes, because slow nodes log warnings."""
LEADER = "leader"
_UNSEEN = "Seatrial cannot measure it at these nodes"
_NO_HALVES = "no conclusive comparison ran both versions side by side"
_HALT = "after a planned halt, the two versions' processes differ in age"


def costs(trial: ComparedTrial, readings: Readings) -> Iterator[Outcome]:
    """Yield the figures of each group. A leader does more work, so it is compared only with a leader."""
    for group in groups(trial):
        sides = group.previous, group.candidate
        followers = Pair(group.of, *map(readings.followers, sides))
        leaders = Pair(f"{group.of} {LEADER}".strip(), *map(readings.leaders, sides))
        is_single = len(group.previous.nodes) == 1 and trial.design == "periods"
        if is_single:
            followers = group
        has_leaders = not is_single and leaders.previous.nodes and leaders.candidate.nodes
        if followers.previous.nodes and followers.candidate.nodes:
            rates = _rates(trial, readings, followers)
            if has_leaders and trial.design == "periods":
                rates = _without_catching_up(rates, _rates(trial, readings, leaders))
            yield from rates
            yield from _levels(trial, readings, followers, has_leaks=is_single or trial.design == "halves")
        elif followers.candidate.nodes and trial.design == "halves":
            # Of three nodes, the only previous one may lead. It holds no less than a follower would.
            yield from _levels(trial, readings, replace(followers, previous=group.previous), has_leaks=True)
        if group.previous.periods[0].step:
            yield group.figure("restart_time", partial(_start_s, trial), "no start was seen")
        else:
            yield Examined("restart_time", group.of, problem="the previous version is not restarted")


def _rates(trial: ComparedTrial, readings: Readings, pair: Pair) -> Iterator[Outcome]:
    before, after = (blocks_of(trial, readings, side) for side in (pair.previous, pair.candidate))
    # A faster chain may cost more per second. A slower one is a difference in pace, not in each cost too.
    per_block = 1.0
    if before.interval_s and after.interval_s and not before.is_random:
        per_block = min(1.0, after.interval_s / before.interval_s)

    def typical(fact: str, scale: float, node: str, side: Side) -> float | None:
        known = [
            one for span in side.slices if (one := rate(readings.measured(fact, node), span)) is not None
        ]
        factor = scale * (per_block if side is pair.candidate else 1.0)
        return max(0.0, median(known)) * factor if 2 * len(known) > len(side.slices) else None

    for measure, (fact, scale) in RATES.items():
        if fact == "disk_written" and trial.design == "periods":
            # The kernel counts whole pages of its cache, whose size grows with the files.
            yield Examined(measure, pair.of, problem=_NO_HALVES)
        else:
            floor = PERIODS_FLOOR.get(measure, 0.0) if trial.design == "periods" else 0.0
            yield pair.figure(measure, partial(typical, fact, scale), _UNSEEN, floor)


def _without_catching_up(followers: Iterable[Outcome], leader: Iterable[Outcome]) -> Iterator[Outcome]:
    """Yield both, allowing for a follower that was cut off: it and its leader may be busy for a long time."""
    for own, led in zip(followers, leader, strict=True):
        if not isinstance(own, Figure):
            yield own
            continue
        sides = own.previous, own.candidate
        previous, candidate = ((*sorted(values)[: max(1, len(values) - 1)],) for values in sides)
        yield replace(own, previous=previous, candidate=candidate)
        if isinstance(led, Figure):
            spread = max(max(values) - min(values) for values in sides)
            yield replace(led, floor=max(led.floor, FACTOR * spread))


def _levels(trial: ComparedTrial, readings: Readings, pair: Pair, *, has_leaks: bool) -> Iterator[Outcome]:
    """Compare the lowest values, because garbage and passing connections make the others spike."""

    def lows(fact: str, scale: float, node: str, side: Side) -> list[tuple[float, float]]:
        found = (
            (span, min(values(readings.measured(fact, node), span), default=None)) for span in side.slices
        )
        return [(span[0], low * scale) for span, low in found if low is not None]

    def level(fact: str, scale: float, node: str, side: Side) -> float | None:
        return own[-1][1] if (own := lows(fact, scale, node, side)) else None

    def growth(fact: str, scale: float, node: str, side: Side) -> float | None:
        if len(own := lows(fact, scale, node, side)) < len(side.slices):
            return None
        end, last = own[-1]
        whole, late = (60 * (last - low) / (end - start) for start, low in (own[0], own[len(own) // 2 - 1]))
        return max(0.0, min(whole, 2 * late))  # a warm-up fades

    for measure, (fact, scale, leak) in LEVELS.items():
        if not pair.previous.periods[0].step:
            yield from (Examined(name, pair.of, problem=_HALT) for name in (measure, leak))
            continue
        yield pair.figure(measure, partial(level, fact, scale), _UNSEEN)
        if has_leaks:
            minutes = (pair.candidate.slices[-1][0] - pair.candidate.slices[0][0]) / 60
            floor = MEASURES[leak].floor / min(1.0, minutes)  # at least the growth of a whole minute
            yield pair.figure(leak, partial(growth, fact, scale), _UNSEEN, floor)
        else:
            yield Examined(leak, pair.of, problem=_NO_HALVES)


def _start_s(trial: ComparedTrial, node: str, side: Side) -> float | None:
    """Return how long a node took to respond and be ready, at its last start before the periods."""
    starts = [one for one in trial.index.states.starts(node) if one.began < side.periods[0].since]
    if not starts or (ready := max(starts[-1].responded, starts[-1].ready)) > side.periods[0].until:
        return None
    return ready - starts[-1].began
