"""The work of ``seatrial check``. It does not import typer, so that editors and hooks get a quick result."""

from __future__ import annotations

import json as jsonlib
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING

from runner.api.loading import sweep_problems
from runner.cli.shared import console, inputs
from runner.records import exit_codes
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.scenario import Problem
    from runner.scenario.model import Scenario


def check_files(
    files: Sequence[Path],
    network: Path | None = None,
    param: Sequence[str] = (),
    sets: Sequence[str] = (),
    *,
    json: bool = False,
) -> int:
    """Print the errors and warnings of scenario and gate files, and return the exit code.

    ``network``, ``param`` and ``sets`` are the values of ``--network``, ``--param`` and ``--set``.
    """
    gates = [file for file in files if inputs.is_gate(file)]
    scenario_files = [file for file in files if file not in gates]
    scenarios, problems = inputs.read(scenario_files, network=network, params=param, sets=sets)
    planning_problems, warnings = _check_plans(scenarios, network, param, sets)
    problems += planning_problems
    sizes = {str(file): _describe_size(scenario) for file, scenario in scenarios.items()}
    for file in gates:
        file_problems, file_warnings, size = _check_gate(file, network, param)
        problems += file_problems
        warnings += [{"file": str(file), "text": text} for text in file_warnings]
        if not file_problems:
            sizes[str(file)] = size
    if json:
        rows = [asdict(problem) for problem in problems]
        console.out(jsonlib.dumps({"problems": rows, "warnings": warnings}, indent=2, ensure_ascii=False))
    else:
        _print_results(problems, warnings, sizes)
    return exit_codes.BAD_INPUT if problems else exit_codes.HELD


def _check_plans(
    scenarios: Mapping[Path, Scenario], network: Path | None, param: Sequence[str], sets: Sequence[str]
) -> tuple[list[Problem], list[dict[str, str]]]:
    """Plan each scenario and its sweep, and return the problems and the warnings.

    ``network``, ``param`` and ``sets`` are the values of ``--network``, ``--param`` and ``--set``.
    """
    problems: list[Problem] = []
    warnings: list[dict[str, str]] = []
    plannable: dict[Path, Scenario] = {}
    for file, scenario in scenarios.items():
        file_problems, file_warnings = inputs.plan_problems(file, scenario)
        problems += file_problems
        warnings += [{"file": str(file), "text": text} for text in file_warnings]
        if not file_problems:
            plannable[file] = scenario
    for file, scenario in plannable.items():
        if scenario.sweep:
            problems += sweep_problems(
                file, scenario.sweep, network, inputs.parse_pairs("--param", param), sets
            )
    return problems, warnings


def _print_results(
    problems: Sequence[Problem], warnings: Sequence[dict[str, str]], sizes: dict[str, str]
) -> None:
    """Print the problems and warnings, then an "ok" line for each valid file.

    ``sizes`` maps each file's name to a description of its size, such as its number of nodes.
    """
    for problem in problems:
        console.note(clean(str(problem)))
    for warning in warnings:
        console.note(clean(f"{warning['file']}: warning: {warning['text']}"))
    invalid_files = {problem.file for problem in problems}
    for name, size in sizes.items():
        if name not in invalid_files:
            console.out(f"{name}: ok ({size})")


def _check_gate(
    file: Path, network: Path | None, param: Sequence[str]
) -> tuple[list[Problem], Sequence[str], str]:
    """Return a gate file's problems (including its scenarios'), warnings and size description."""
    from runner.campaigns.gate.baselines import check_configured_baseline
    from runner.campaigns.gate.gate_file import read_gate
    from runner.reports.formatting import count

    loaded = read_gate(file, network=network, params=inputs.parse_pairs("--param", param))
    inputs.print_notes(loaded.notes)
    if loaded.gate is None:
        return list(loaded.problems), (), ""
    warnings = [
        *loaded.warnings,
        # Requirements that this machine lacks only warn, because another machine may run the gate.
        *(requirement.message for requirement in loaded.missing),
        *check_configured_baseline(loaded.gate),
    ]
    plan_problems: list[Problem] = []
    for scenario in loaded.scenarios.values():
        scenario_problems, _ = inputs.plan_problems(Path(scenario.file), scenario)
        plan_problems += scenario_problems
    return (
        plan_problems,
        warnings,
        f"{count(len(loaded.gate.series), 'scenario')}, {count(loaded.gate.trials(), 'trial')}",
    )


def _describe_size(scenario: Scenario) -> str:
    """Describe a scenario's numbers of nodes, faults, activities and expectations."""
    from runner.reports.formatting import count

    nodes = sum(len(group.members) for group in scenario.network.groups)
    standard = len(scenario.expect) - len(scenario.explicit)
    activities = sum(step.kind == "activity" for step in scenario.timeline)
    return ", ".join(
        (
            count(nodes, "node") if scenario.network.surveyed else "nodes discovered at run time",
            count(len(scenario.timeline) - activities, "fault"),
            *([count(activities, "activity", "activities")] if activities else []),
            *([count(len(scenario.explicit), "expectation")] if scenario.explicit or not standard else []),
            *([count(standard, "standard check")] if standard else []),
        )
    )
