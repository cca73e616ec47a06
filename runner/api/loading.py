"""Input validation for the API and the command line. Imports are lazy, so that commands start quickly."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from runner.api.errors import InputError, RunError
from runner.api.output import note
from runner.redaction.advice import secrets_request
from runner.redaction.names import may_name_secret

if TYPE_CHECKING:
    from runner.campaigns.gate.gate_file import LoadedGate
    from runner.networks.kubernetes.job import PodOptions
    from runner.scenario import Problem
    from runner.scenario.loader import Discovery
    from runner.scenario.model import Network, Scenario


@contextmanager
def campaign_errors() -> Iterator[None]:
    """Raise the errors of lower layers as InputError or RunError."""
    from runner.campaigns.errors import SetupError
    from runner.networks.base import NetworkError
    from runner.records.run_directory import DirectoryError

    try:
        yield
    except SetupError as error:
        raise InputError(str(error), problems=error.problems) from None
    except (NetworkError, DirectoryError) as error:
        raise RunError(str(error)) from None


def load(
    files: Sequence[Path],
    *,
    network: Path | None = None,
    params: Sequence[str] = (),
    sets: Sequence[str] = (),
    survey: Discovery | None = None,
    allow_exec: bool | None = None,
    accepts_network: bool = False,
) -> list[Scenario]:
    """Load scenario files in the given order. Raises InputError with all problems, or RunError.

    ``survey`` (default: the driver's) discovers the nodes of a network defined by selectors. ``allow_exec``
    has three values:

    - True: predicate files are executed.
    - False: every external program is a problem, so that all are listed before the engine refuses one.
    - None: nothing is executed and nothing is refused, for commands that only read the scenario.

    With ``accepts_network``, a network file is loaded as a scenario without steps.
    """
    from runner.engine.exec_policy import exec_problems
    from runner.networks import drivers

    survey = survey or drivers.survey
    with campaign_errors():
        scenarios, problems = read(
            files,
            network=network,
            params=params,
            sets=sets,
            survey=survey,
            allow_exec=bool(allow_exec),
            accepts_network=accepts_network,
        )
    if allow_exec is False:
        problems += [problem for scenario in scenarios.values() for problem in exec_problems(scenario)]
    refuse(problems)
    return [scenarios[file] for file in files]


def read(
    files: Sequence[Path],
    *,
    network: Path | None,
    params: Sequence[str],
    sets: Sequence[str],
    survey: Discovery | None = None,
    allow_exec: bool = False,
    accepts_network: bool = False,
) -> tuple[dict[Path, Scenario], list[Problem]]:
    """Return the valid scenarios and the problems of the others, reading each file once.

    ``network``, ``params`` and ``sets`` are the values of ``--network``, ``--param`` and ``--set``.
    ``survey`` discovers the nodes of a network defined by selectors, and may raise NetworkError.
    """
    from runner.scenario import load
    from runner.scenario.document.file_kinds import is_bare_network, top_level_keys

    values = parse_pairs("--param", params)
    parse_pairs("--set", sets)  # only checks the syntax
    scenarios: dict[Path, Scenario] = {}
    problems: list[Problem] = []
    notes: tuple[str, ...] = ()
    for file in dict.fromkeys(files):
        is_network = accepts_network and network is None and is_bare_network(top_level_keys(file))
        loaded = load(
            {"seatrial": 2} if is_network else file, file=str(file), network=file if is_network else network,
            params=values, sets=sets, survey=survey, allow_exec=allow_exec,
        )  # fmt: skip
        if loaded.notes and tuple(loaded.notes) != notes:  # do not repeat the notes that were just printed
            notes = tuple(loaded.notes)
            print_notes(notes)
        problems += [with_example_hint(problem) for problem in loaded.problems]
        if loaded.scenario is not None:
            scenarios[file] = loaded.scenario
    return scenarios, problems


def load_network(file: Path, params: Sequence[str] = (), *, survey: Discovery | None = None) -> Network:
    """Load a network file, discovering its nodes only if ``survey`` is given. Raises InputError, RunError."""
    from runner.scenario import load

    values = parse_pairs("--param", params)
    scenario = {"seatrial": 1, "parameters": values, "network": str(file.absolute())}
    with campaign_errors():
        loaded = load(scenario, params=values, file=str(file), survey=survey)
    print_notes(loaded.notes)
    if loaded.scenario is None:
        raise InputError(problems=loaded.problems)
    return loaded.scenario.network


def load_gate(
    file: Path,
    network: Path | None,
    *,
    allow_exec: bool | None,
    survey: Discovery | None = None,
    params: Mapping[str, str] | None = None,
    only: Sequence[str] = (),
    label: str = "",
) -> LoadedGate:
    """Load and validate a gate file, which warnings call ``label``. Raises InputError or RunError.

    ``allow_exec`` is as for ``load``. With None, the gate is only previewed: what this machine lacks is a
    warning, and the caller shows the gate's scope.
    """
    from runner.campaigns.gate.gate_file import read_gate
    from runner.campaigns.gate.warnings import scope_warnings
    from runner.engine.exec_policy import exec_problems
    from runner.networks import drivers
    from runner.scenario.document.secrets import conceal_params

    with campaign_errors():
        loaded_gate = read_gate(
            file, network=network, survey=survey or drivers.survey, allow_exec=bool(allow_exec),
            params=params, only=only,
        )  # fmt: skip
    print_notes(loaded_gate.notes)
    problems, warnings = list(loaded_gate.problems), list(loaded_gate.warnings)
    if allow_exec is None:
        shown = set(scope_warnings(loaded_gate.gate)) if loaded_gate.gate else set()
        warnings = [warning for warning in warnings if warning not in shown]
        warnings += [requirement.message for requirement in loaded_gate.missing]
    else:
        problems += loaded_gate.missing
    if allow_exec is False:
        problems += [
            problem for scenario in loaded_gate.scenarios.values() for problem in exec_problems(scenario)
        ]
    for scenario in loaded_gate.scenarios.values():
        planning_errors, _warnings = plan_problems(Path(scenario.file), scenario)
        problems += planning_errors
    refuse(problems)
    for scenario in loaded_gate.scenarios.values():
        require_secrets(scenario)
    print_notes(f"{label or file}: warning: {warning}" for warning in warnings)
    assert loaded_gate.gate is not None
    # A gate stores and prints its own ``params``. Its trials use those of their series.
    gate = replace(loaded_gate.gate, params=conceal_params(loaded_gate.gate.params))
    return replace(loaded_gate, gate=gate)


def require_secrets(scenario: Scenario, again: Callable[..., str] | None = None) -> None:
    """Raise InputError if the scenario has placeholders without values; see ``secrets_request``."""
    from runner.redaction import placeholders

    if labels := placeholders.missing(scenario.secrets):
        raise InputError(secrets_request(labels, again))


def stored_scenario(folder: Path, *, allow_exec: bool | None = None, params: Sequence[str] = ()) -> Scenario:
    """Load the resolved scenario stored in a run directory. ``params`` can supply its secrets."""
    from runner.records.run_directory import RunDirectory

    return load([RunDirectory(folder).scenario], allow_exec=allow_exec, params=params)[0]


def print_notes(lines: Iterable[str]) -> None:
    """Print the loader's notes on values that it looked up."""
    for line in lines:
        note(line)


def refuse(problems: Sequence[Problem]) -> None:
    """Raise InputError if there are problems."""
    if problems:
        raise InputError(problems=dict.fromkeys(problems))


def require_plannable(scenarios: Iterable[tuple[Path, Scenario]], seed: int | None) -> None:
    """Raise InputError if a scenario cannot be planned."""
    problems: list[Problem] = []
    for file, scenario in dict(scenarios).items():  # plan each file only once
        planning_errors, _warnings = plan_problems(file, scenario, seed)
        problems += planning_errors
    refuse(problems)


def sweep_problems(
    file: Path,
    values: Mapping[str, Sequence[str]],
    network: Path | None,
    params: Mapping[str, str],
    sets: Sequence[str],
    survey: Discovery | None = None,
) -> list[Problem]:
    """Load and plan a scenario with the values of a sweep. Each problem names values that cause it."""
    from runner.scenario import load
    from runner.scenario.document.sweep import cells_to_check

    first_cause: dict[Problem, str] = {}  # problem → the first combination of values that causes it
    for combination in cells_to_check(values):
        loaded = load(file, params={**params, **combination}, sets=sets, network=network, survey=survey)
        if loaded.scenario:
            problems, _warnings = plan_problems(file, loaded.scenario)
        else:
            problems = loaded.problems
        for problem in problems:
            first_cause.setdefault(
                problem, ", ".join(f"{name}={value}" for name, value in combination.items())
            )
    return [
        replace(problem, message=f"{problem.message} (in the sweep, at {cause})")
        for problem, cause in first_cause.items()
    ]


def parse_pairs(option: str, texts: Sequence[str]) -> dict[str, str]:
    """Parse ``NAME=VALUE`` arguments. For a repeated name the last value wins, with a warning."""
    pairs: dict[str, str] = {}
    for text in texts:
        name, equals, value = text.partition("=")
        if not equals or not (name := name.strip()):
            first_word = re.split(r"[\s:]", text)[0]
            shown = f"{first_word}…" if first_word != text and may_name_secret(first_word) else text
            raise InputError(f"{option} {shown}: expected {'PATH' if option == '--set' else 'NAME'}=VALUE")
        previous_value = pairs.pop(name, value)  # removing it moves a repeated name to the end
        if previous_value != value:
            is_hidden = may_name_secret(name) or any(mark in value for mark in "@=:")
            shown = "the last value" if is_hidden else f"'{value}'"
            note(f"{option} {name} is given more than once: using {shown}")
        pairs[name] = value
    return pairs


def with_example_hint(problem: Problem) -> Problem:
    """Add the remedy if the problem's file is an example that has not been copied here."""
    from dataclasses import replace

    from runner.scenario.files import bundled_examples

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
    effective_seed = seed if seed is not None else (scenario.seed or 0)
    try:
        return [], all_warnings(make(scenario, nodes_of(scenario.network), effective_seed))
    except PlanError as error:
        planning_errors = [
            Problem(str(file), line=problem.line, column=1 if problem.line else 0, message=str(problem))
            for problem in error.problems
        ]
        return planning_errors, ()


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


def pod_options(template: Path | None, timeout: str | None) -> PodOptions:
    """Parse ``--pod-template`` and ``--pod-timeout``. Raises InputError."""
    from runner.networks.kubernetes import pod_template
    from runner.networks.kubernetes.job import START_WITHIN_S, PodOptions

    within_s = START_WITHIN_S if timeout is None else wall_seconds("--pod-timeout", timeout)
    try:
        return PodOptions(pod_template.read(template) if template else {}, within_s)
    except ValueError as error:
        raise InputError(f"--pod-template: {error}") from None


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
