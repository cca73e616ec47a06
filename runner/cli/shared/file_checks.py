"""The work of ``seatrial check``. It does not import typer, so that editors and hooks get a quick result."""

from __future__ import annotations

import json as jsonlib
import os
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING

from runner.api.errors import InputError
from runner.api.loading import plan_problems, print_notes, sweep_problems
from runner.cli.shared import console, inputs
from runner.records import exit_codes
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.campaigns.gate.gate_file import LoadedGate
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
    """Print the errors and warnings of scenario, gate and network files, and return the exit code.

    ``network``, ``param`` and ``sets`` are the values of ``--network``, ``--param`` and ``--set``.
    """
    gates = {file: gate for file in files if (gate := inputs.gate_of(file, network))}
    scenario_files = [file for file in files if file not in gates]
    scenarios, problems = inputs.read(scenario_files, network=network, params=param, sets=sets)
    planning_problems, warnings = _check_plans(scenarios, network, param, sets)
    problems += planning_problems
    sizes = {str(file): _describe_size(scenario) for file, scenario in scenarios.items()}
    for file, gate in gates.items():
        if sets and not scenario_files:
            raise InputError(f"--set needs a scenario file, and {file} is not one")
        loaded = _read_gate(gate, param)
        file_problems, file_warnings, size = _check_gate(loaded)
        # A folder of scenarios is valid with its gate, even if the network does not support each of them.
        for problem in [one for one in problems if Path(one.file).resolve() in loaded.left_out_files]:
            problems.remove(problem)
            warnings.append({"file": problem.file, "text": problem.message})
        size = size if gate.file == file else f"the standard gate has {size}"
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
        file_problems, file_warnings = plan_problems(file, scenario)
        file_warnings = [*file_warnings, *_absent_deployment_files(scenario)]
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


def _read_gate(gate: inputs.GateFiles, param: Sequence[str]) -> LoadedGate:
    from runner.campaigns.gate.gate_file import read_gate

    loaded = read_gate(gate.file, network=gate.network, params=inputs.parse_pairs("--param", param))
    print_notes(loaded.notes)
    return loaded


def _check_gate(loaded: LoadedGate) -> tuple[list[Problem], Sequence[str], str]:
    """Return a gate's problems (including its scenarios'), warnings and size description."""
    from runner.campaigns.gate.baselines import check_configured_baseline
    from runner.reports.formatting import count

    if loaded.gate is None:
        return list(loaded.problems), (), ""
    warnings = [
        *loaded.warnings,
        # Requirements that this machine lacks only warn, because another machine may run the gate.
        *(requirement.message for requirement in loaded.missing),
        *check_configured_baseline(loaded.gate),
    ]
    problems: list[Problem] = []
    for scenario in loaded.scenarios.values():
        problems += plan_problems(Path(scenario.file), scenario)[0]
        warnings += _absent_deployment_files(scenario)
    size = f"{count(len(loaded.gate.series), 'scenario')}, {count(loaded.gate.trials(), 'trial')}"
    if loaded.gate.gaps:
        size += ", but would stop with 'cannot tell'; 'seatrial plan' shows what to add"
    if not all(scenario.network.surveyed for scenario in loaded.scenarios.values()):
        size += "; the nodes were not discovered, which 'seatrial plan' does"
    return list(dict.fromkeys(problems)), list(dict.fromkeys(warnings)), size


def _absent_deployment_files(scenario: Scenario) -> list[str]:
    """Warn of each local file that ``deploy`` names and that is missing. A build may still create it."""
    if not (deploy := scenario.network.deploy):
        return []
    return [
        f"'deploy.{key}' names {name}, which does not exist"
        for key in deploy.backend.files
        if key != "helm"  # a chart may be in a repository
        for name in getattr(deploy, key) or ()
        if "$" not in name
        and "://" not in name
        and not Path(scenario.folder, os.path.expanduser(name)).exists()
    ]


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
