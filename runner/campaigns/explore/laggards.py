"""Finds a node that was still behind when a trial's next schedule began. Pure.

Writes are read back only at the end of a trial. A later schedule, for example a restart, can repair a node
that would otherwise never have received them.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

from runner.campaigns.explore.pace import fault_span
from runner.evidence.observed.snapshot import Snapshot
from runner.judge.live.live_judge import LiveJudge
from runner.records.verdict import FaultVerdict
from runner.scenario.model import Scenario
from runner.state.occurrences import Event


class _Recovery(NamedTuple):
    """The pause between the end of a round's faults and the next round, in timeline seconds."""

    round_index: int
    healed_s: float
    next_round_s: float


def first_laggard(
    scenario: Scenario, events: Iterable[Event], rounds: Sequence[Sequence[FaultVerdict]]
) -> tuple[int, str] | None:
    """Find the first node that did not catch up between two rounds of faults; return (round index, node).

    A trial runs several fault schedules in turn, one per round, and ``rounds`` has the faults of each. For
    example, if the highest node is at height 40 when a round's faults end, each responding node must reach 40
    before the next round begins. Return None if all nodes always caught up.
    """
    recoveries = _recoveries(rounds)  # those that are still to be checked, in order
    # A judge without expectations only turns the journal's events into snapshots of the nodes.
    judge = LiveJudge(replace(scenario, expect=()))
    heights: dict[str, float] = {}
    height_at_heal = 0.0  # the network's highest block when the current round's faults ended
    for event in events:
        judge.feed(event)
        timeline_start, snapshot = judge.history.zero, judge.history.snapshot
        if event["event"] != "sample" or timeline_start is None or snapshot is None:
            continue
        if not recoveries:
            break
        index, healed_s, next_round_s = recoveries[0]
        elapsed_s = snapshot.t - timeline_start
        if elapsed_s >= next_round_s:
            # ``heights`` is still from the previous sample, the last before the next round.
            if behind := [node for node, height in heights.items() if height < height_at_heal]:
                return index, behind[0]
            recoveries.pop(0)
        heights = _heights(snapshot)
        if elapsed_s <= healed_s:
            height_at_heal = max(heights.values(), default=height_at_heal)
    return None


def _recoveries(rounds: Sequence[Sequence[FaultVerdict]]) -> list[_Recovery]:
    """Return the pause between each round of faults and the next, if the time spans of both are known."""
    return [
        _Recovery(round_index=index, healed_s=earlier.end, next_round_s=later.start)
        for index, (earlier, later) in enumerate(pairwise(map(fault_span, rounds)))
        if earlier and later
    ]


def _heights(snapshot: Snapshot) -> dict[str, float]:
    """Return the height of each node that responds and reports one."""
    facts = {name: node.facts.get("height") for name, node in snapshot.nodes.items() if node.answers}
    return {name: height for name, height in facts.items() if isinstance(height, int | float)}
