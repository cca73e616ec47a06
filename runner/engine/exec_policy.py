"""The ``--allow-exec`` policy: a scenario runs external programs only with explicit permission."""

from __future__ import annotations

from runner.scenario import Problem
from runner.scenario.model import Scenario


def exec_problems(scenario: Scenario) -> list[Problem]:
    """Return a problem for each external program that needs ``--allow-exec``."""
    return [
        Problem(
            p.at.file,
            p.at.line,
            p.at.column,
            f"{p.kind} '{p.name}' runs external code ({p.runs}): allow it with --allow-exec",
        )
        for p in scenario.programs
    ]
