"""The ``--allow-exec`` policy: a scenario runs external programs only with explicit permission."""

from __future__ import annotations

from runner.scenario import Problem
from runner.scenario.model import Scenario


def exec_problems(scenario: Scenario) -> list[Problem]:
    """Return a problem for each external program that needs ``--allow-exec``."""
    return [
        Problem(
            program.at.file,
            program.at.line,
            program.at.column,
            f"{program.kind} '{program.name}' runs external code "
            f"({program.runs}): allow it with --allow-exec",
        )
        for program in scenario.programs
    ]
