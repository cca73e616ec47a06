"""The most that each version could take in its ``overload`` steps."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import takewhile

from runner.judge.comparison.sides import Outcome
from runner.judge.excuses.host_stalls import HostStalls
from runner.records.comparison import FACTOR, MEASURES, Examined, Figure
from runner.records.events.workloads import OverloadEvent, OverloadResult, Peak
from runner.records.overloads import GENERATOR_LIMITS

MIN_SHARE = 0.05
CROWDING = 1.25
"""Reads and writes share the CPU. If one kind gains this much, that may be why the other has lost."""
Peaks = tuple[list[Peak], Peak]
"""Those of the previous version, and that of the candidate."""


def peaks(events: Sequence[OverloadEvent], stalls: HostStalls) -> Iterator[Outcome]:
    """Yield the figures of each workload and of the read calls."""
    rates, sizes = (_by_load([one for one in events if one["raises"] == kind]) for kind in ("rate", "size"))
    are_several = len({*rates, *sizes} - {""}) > 1
    measured = {
        load: ([one["peak"] for one in before], after["peak"])
        for load, (before, after) in rates.items()
        if all("peak" in one for one in (*before, after))
    }
    for load, (before, after) in rates.items():
        measure, of = "peak_writes" if load else "peak_reads", load * are_several
        if load in measured:
            others = [one for name, one in measured.items() if name != load]
            yield _peak(measure, of, *measured[load], others, _slowdown(events, stalls))
        else:
            yield Examined(measure, of, problem=_untried(*before, after))
    for load, (before, after) in sizes.items():
        yield _largest_value(load * are_several, before[-1], after)


def _by_load(events: Sequence[OverloadEvent]) -> dict[str, tuple[list[OverloadResult], OverloadResult]]:
    """Pair the results of the baselines with that of the first other step."""
    baselines = [one for event in events if event["baseline"] for one in event["results"]]
    later = next((event["results"] for event in events if not event["baseline"]), ())
    pairs = {one["load"]: ([own for own in baselines if own["load"] == one["load"]], one) for one in later}
    return {load: pair for load, pair in pairs.items() if pair[0]}


def _slowdown(events: Sequence[OverloadEvent], stalls: HostStalls) -> float:
    """Return how many times as much of its time the host gave the nodes in a baseline as afterwards."""

    def share(event: OverloadEvent) -> float:
        lost_s = stalls.lost_s(event["from"], event["from"] + event["seconds"])
        return max(MIN_SHARE, 1 - lost_s / event["seconds"])

    rising = [one for one in events if one["raises"] == "rate"]
    before = min(share(one) for one in rising if one["baseline"])
    return before / share(next(one for one in rising if not one["baseline"]))


def _untried(*results: OverloadResult) -> str:
    return next(one["untried"] for one in results if "untried" in one)


def _peak(
    measure: str, of: str, before: list[Peak], after: Peak, others: Sequence[Peaks], slowdown: float
) -> Outcome:
    """Compare with the lowest baseline, beyond the ratio between the baselines.

    That ratio shows the noise, and also how much an overload's data slows the next one down.
    """
    lowest, highest = min(one["rate"] for one in before), max(one["rate"] for one in before)
    if limit := GENERATOR_LIMITS.get(after["limit"]):
        return Examined(measure, of, problem=limit)
    gained = [one for one in others if _gain(*one) >= CROWDING]
    gain = max((_gain(*one) for one in gained), default=1.0)
    # A kind that only the candidate serves takes CPU time that the previous version had for this one.
    crowding = [one["rate"] for old, _ in gained for one in old]
    if min([lowest, *crowding]) < (MEASURES[measure].least or 0.0):
        return Examined(measure, of, problem="the previous version served next to nothing in an overload")
    floor = lowest - lowest / (FACTOR * gain * highest / lowest)
    is_explained = slowdown > 1 and lowest - after["rate"] * slowdown < floor
    doubt = "the host was busier in the candidate's overload" * is_explained
    return Figure(measure, of, (lowest,), (after["rate"],), max(floor, MEASURES[measure].floor), doubt)


def _gain(before: list[Peak], after: Peak) -> float:
    return after["rate"] / max(1.0, *(one["rate"] for one in before))


def _largest_value(of: str, before: OverloadResult, after: OverloadResult) -> Outcome:
    """A size that the candidate fails to store counts, even if it stores larger ones."""
    if "untried" in before or "untried" in after:
        return Examined("largest_value", of, problem=_untried(before, after))
    stored = max(takewhile(after["stored"].__contains__, after["sizes"]), default=0)
    sizes = (before["stored"][-1] / 1024,), (stored / 1024,)
    return Figure("largest_value", of, *sizes, MEASURES["largest_value"].floor)
