"""Judges cells. Those with the same world share one journal."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any

from runner.judge.judge import judge
from runner.networks.drivers import nodes_of
from runner.plan.planner import make
from runner.scenario.loader import Loaded, load
from runner.scenario.model import Scenario
from tests.truth.faults import Event
from tests.truth.matrix.cells import ANY, Cell
from tests.truth.matrix.journal import record
from tests.truth.matrix.networks import document, is_paired
from tests.truth.matrix.pairs import Pair
from tests.truth.matrix.world import World
from tests.truth.properties import is_error


def by_world(cells: Iterable[Cell]) -> list[list[Cell]]:
    """Group the cells that are judged by their journal."""
    groups = defaultdict(list)
    for cell in cells:
        if cell.expected:
            groups[cell.row.topic, cell.situation, cell.defects].append(cell)
    return list(groups.values())


def load_scenario(cells: Sequence[Cell]) -> Loaded:
    """Load the scenario of cells that share a world."""
    expect = [cell.expectation() | {"name": f"cell{i}"} for i, cell in enumerate(cells)]
    scenario = document(cells[0].row.topic, cells[0].situation, expect)
    return load(json.loads(json.dumps(scenario)), allow_exec=True)


def simulate_world(cells: Sequence[Cell]) -> tuple[Scenario, list[Event]]:
    """Return the scenario and the journal of cells that share a world."""
    first, loaded = cells[0], load_scenario(cells)
    assert loaded.scenario is not None, (str(first), loaded.problems)
    paired = is_paired(first.row.topic, first.situation)
    world = World(first.situation, first.defects, paired=paired, slots=first.row.topic == "slots")
    plan = make(loaded.scenario, nodes_of(loaded.scenario.network), seed=0)
    return loaded.scenario, record(loaded.scenario, plan, world)


def judge_world(cells: Sequence[Cell]) -> list[tuple[str, str]]:
    """Return the verdict and the reason of each cell. An exception in a predicate gives ``error``."""
    results = judge(*simulate_world(cells), stages=False).expectations
    return [("error" if is_error(one.reason) else one.verdict, one.reason) for one in results]


def failures(
    cells: Iterable[Cell], pairs: Sequence[Pair] = (), each: Callable[..., Iterable[Any]] = map
) -> tuple[list[str], list[str]]:
    """Describe the wrong cells and the broken pairs. ``each`` may be a parallel ``map``."""

    def key(cell: Cell) -> Cell:
        return replace(cell, expected=ANY)

    judged = [cell for cell in cells if cell.expected]
    paired = (cell for pair in pairs for cell in (pair.one, pair.other))
    groups, results = by_world(dict.fromkeys(map(key, (*judged, *paired)))), {}
    for group, verdicts in zip(groups, each(judge_world, groups), strict=True):
        results.update(zip(group, verdicts, strict=True))
    wrong, broken = [], []
    for cell in judged:
        verdict, reason = results[key(cell)]
        if verdict not in cell.expected:
            wrong.append(f"{cell}: {verdict}, not {' or '.join(cell.expected)}: {reason}")
    for pair in pairs:
        (one, why), (other, reason) = results[key(pair.one)], results[key(pair.other)]
        if pair.is_broken(one, other):
            broken.append(f"{pair}: {other}, not {one}: {reason} | {why}")
    return wrong, broken
