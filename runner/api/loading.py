"""Input validation for the API and the command line. Imports are lazy, so that commands start quickly."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from runner.api.errors import InputError

if TYPE_CHECKING:
    from runner.scenario import Problem
    from runner.scenario.model import Scenario


def with_example_hint(problem: Problem) -> Problem:
    """Add the remedy if the problem's file is an example that has not been copied here."""
    from dataclasses import replace

    from runner.scenario import bundled_examples

    name = None if os.path.lexists(problem.file) else bundled_examples.example_with(Path(problem.file))
    if name is None:
        return problem
    return replace(problem, message=f"{problem.message}; copy this example with: seatrial init --from {name}")


def plan_problems(
    file: Path, scenario: Scenario, seed: int | None = None
) -> tuple[list[Problem], Sequence[str]]:
    """Return planning errors (empty selections, impossible times, exceeded limits) and warnings.

    Both are empty if the nodes have not been discovered.
    """
    from runner.networks.drivers import nodes_of
    from runner.plan.model import PlanError
    from runner.plan.planner import make
    from runner.plan.validate.unchecked_faults import all_warnings
    from runner.scenario import Problem

    if not scenario.network.surveyed:
        return [], ()
    drawn = seed if seed is not None else scenario.seed or 0
    try:
        return [], all_warnings(make(scenario, nodes_of(scenario.network), drawn))
    except PlanError as error:
        return [Problem(str(file), p.line, 1 if p.line else 0, str(p)) for p in error.problems], ()


def wall_seconds(option: str, text: str) -> float:
    """Parse an option's duration (``500ms``, ``10s``, ``2m``) into seconds. Raises InputError."""
    from pydantic_core import PydanticCustomError

    from faults.fields import parse_duration

    try:
        duration = parse_duration(text)
    except PydanticCustomError as error:
        raise InputError(f"{option}: {error.message()}") from None
    if duration.is_protocol or duration.seconds() <= 0:
        raise InputError(
            f"{option}: '{text}' must be a positive wall-clock duration, such as 500ms, 10s or 2m"
        )
    return duration.seconds()


def lease_seconds(option: str, text: str) -> float:
    """Parse the duration of a lease into seconds. Raises InputError."""
    seconds = wall_seconds(option, text)
    if seconds < 1:
        raise InputError(
            f"{option}: '{text}' is too short and could expire on a busy machine: use at least 1s"
        )
    return seconds


def find_run(run: Path) -> Path:
    """Resolve a run directory by path or by name under ``runs``. Raises InputError."""
    from runner.records.run_directory import RunDirectory

    for folder in (run, Path("runs") / run):
        if RunDirectory(folder).has_journal:
            return folder
    names = ("journal.jsonl", "journal.jsonl.xz", "verdict.json")
    if run.name in names and RunDirectory(run.parent).has_journal:
        return run.parent
    raise InputError(f"{run}: not a run directory (there is no journal.jsonl in it)")
