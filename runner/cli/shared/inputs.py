"""Loads command inputs: scenario files, option values and run directories.

All problems are reported together, with exit code 2.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.api.errors import InputError
from runner.api.loading import find_run, wall_seconds, with_example_hint
from runner.api.loading import plan_problems as plan_problems
from runner.cli.shared import console
from runner.records import exit_codes
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.campaigns.gate.gate_file import LoadedGate
    from runner.scenario import Problem
    from runner.scenario.loader import Discovery
    from runner.scenario.model import Network, Scenario


def load(
    files: Sequence[Path],
    *,
    network: Path | None = None,
    params: Sequence[str] = (),
    sets: Sequence[str] = (),
    survey: Discovery | None = None,
    allow_exec: bool | None = None,
) -> list[Scenario]:
    """Load scenario files in the given order; a file may be repeated.

    If any file has problems, print them all and exit with code 2. ``survey`` (default: the driver's)
    discovers the nodes of a network defined by selectors; if discovery fails, exit with code 4.

    With ``allow_exec``, predicate files are executed. If it is False, every external program is a problem, so
    that all are listed before the engine refuses one. None does neither, for commands that only read.
    """
    from runner.engine.exec_policy import exec_problems
    from runner.networks import drivers
    from runner.networks.base import NetworkError

    try:
        found, problems = read(
            files,
            network=network,
            params=params,
            sets=sets,
            survey=survey or drivers.survey,
            allow_exec=bool(allow_exec),
        )
    except NetworkError as error:
        console.fail(clean(str(error)), exit_codes.ABORTED)
    if allow_exec is False:
        problems += [p for scenario in found.values() for p in exec_problems(scenario)]
    for problem in problems:
        console.note(clean(str(problem)))
    if problems:
        raise _bad_input()
    return [found[file] for file in files]


def is_gate(file: Path) -> bool:
    """Return whether a file is a gate file; parse it only if it contains the word ``gate``."""
    try:
        with file.open("rb") as text:
            if b"gate" not in text.read(1 << 16):
                return False
    except OSError:
        return False
    from runner.scenario import loader, yaml_parser

    with file.open("rb") as text:
        return loader.is_gate(yaml_parser.read(text.read(yaml_parser.MAX_BYTES + 1), str(file)).data)


def read(
    files: Sequence[Path],
    *,
    network: Path | None,
    params: Sequence[str],
    sets: Sequence[str],
    survey: Discovery | None = None,
    allow_exec: bool = False,
) -> tuple[dict[Path, Scenario], list[Problem]]:
    """Return the valid scenarios and the problems of the others, reading each file once.

    Raises NetworkError if ``survey`` does.
    """
    from runner.scenario import load

    values = parse_pairs("--param", params)
    parse_pairs("--set", sets)
    found: dict[Path, Scenario] = {}
    problems: list[Problem] = []
    told: tuple[str, ...] = ()
    for file in dict.fromkeys(files):
        loaded = load(file, params=values, sets=sets, network=network, survey=survey, allow_exec=allow_exec)
        if loaded.told and tuple(loaded.told) != told:
            told = tuple(loaded.told)
            print_notes(told)
        problems += [with_example_hint(problem) for problem in loaded.problems]
        if loaded.scenario is not None:
            found[file] = loaded.scenario
    return found, problems


def load_network(file: Path, params: Sequence[str] = (), *, survey: Discovery | None = None) -> Network:
    """Load a network file, discovering its nodes only if ``survey`` is given.

    Exit if the file is invalid or discovery fails.
    """
    from runner.networks.base import NetworkError
    from runner.scenario import load

    values = parse_pairs("--param", params)
    scenario = {"seatrial": 1, "parameters": values, "network": str(file.absolute())}
    try:
        loaded = load(scenario, params=values, file=str(file), survey=survey)
    except NetworkError as error:
        console.fail(clean(str(error)), exit_codes.ABORTED)
    print_notes(loaded.told)
    for problem in loaded.problems:
        console.note(clean(str(problem)))
    if loaded.scenario is None:
        raise _bad_input()
    return loaded.scenario.network


def print_notes(lines: Iterable[str]) -> None:
    """Print the loader's notes on values that it looked up."""
    for line in lines:
        console.note(clean(line))


def require_plannable(scenarios: Iterable[tuple[Path, Scenario]], seed: int | None) -> None:
    """Exit with code 2, before anything starts, if a scenario cannot be planned."""
    problems = [
        p for file, scenario in dict(scenarios).items() for p in plan_problems(file, scenario, seed)[0]
    ]
    for problem in problems:
        console.note(clean(str(problem)))
    if problems:
        raise _bad_input()


def parse_pairs(option: str, texts: Sequence[str]) -> dict[str, str]:
    """Parse ``NAME=VALUE`` arguments. For a repeated name the last value wins, with a warning."""
    out: dict[str, str] = {}
    for text in texts:
        name, equals, value = text.partition("=")
        if not equals or not name.strip():
            console.fail(f"{option} {text}: expected {'PATH' if option == '--set' else 'NAME'}=VALUE")
        name = name.strip()
        if out.get(name, value) != value:
            console.note(f"{option} {name} is given more than once: using '{clean(value)}'")
        out[name] = value
    return out


def seconds(option: str, text: str) -> float:
    """Parse an option's duration (``500ms``, ``10s``, ``2m``) into seconds."""
    with exit_on_input_error():
        return wall_seconds(option, text)


def run_folder(run: Path) -> Path:
    """Resolve a run directory by path or by name under ``runs``; exit with code 2 if not found."""
    with exit_on_input_error():
        return find_run(run)


@contextmanager
def exit_on_input_error() -> Iterator[None]:
    """Print the API's ``InputError`` and exit with code 2."""
    try:
        yield
    except InputError as error:
        console.fail(str(error))


def read_events(folder: Path) -> list[dict[str, Any]]:
    """Read a run's journal, ignoring a last line that was truncated when the run was killed.

    Exit with code 2 if the journal is corrupt.
    """
    from runner.records.journal import JournalError, Reader

    try:
        return list(Reader(folder / "journal.jsonl").events())
    except JournalError as error:
        console.fail(str(error))


@contextmanager
def exit_on_setup_error() -> Iterator[None]:
    """Print a campaign's ``SetupError`` and exit with code 2."""
    from runner.campaigns.errors import SetupError

    try:
        yield
    except SetupError as error:
        for problem in error.problems:
            console.note(clean(problem))
        console.fail(str(error))


def stored_scenario(folder: Path, *, allow_exec: bool | None = None) -> Scenario:
    """Load the resolved scenario stored in a run directory."""
    from runner.records.run_directory import RunDirectory

    return load([RunDirectory(folder).scenario], allow_exec=allow_exec)[0]


def load_gate(
    file: Path, network: Path | None, *, allow_exec: bool, survey: Discovery | None = None
) -> LoadedGate:
    """Load and validate a gate file; exit if it has problems."""
    from runner.campaigns.gate.gate_file import read_gate
    from runner.engine.exec_policy import exec_problems
    from runner.networks import drivers
    from runner.networks.base import NetworkError

    try:
        read = read_gate(file, network=network, survey=survey or drivers.survey, allow_exec=allow_exec)
    except NetworkError as error:
        console.fail(clean(str(error)), exit_codes.ABORTED)
    print_notes(read.told)
    problems = [*read.problems, *read.missing]
    if not allow_exec:
        problems += [p for s in read.scenarios.values() for p in exec_problems(s)]
    problems += [p for s in read.scenarios.values() for p in plan_problems(Path(s.file), s)[0]]
    for problem in dict.fromkeys(problems):
        console.note(clean(str(problem)))
    if problems:
        raise _bad_input() from console.ReportedError("\n".join(map(str, problems)))
    for warning in read.warnings:
        console.note(clean(f"{file}: warning: {warning}"))
    return read


def _bad_input() -> Exception:
    import typer  # a plain ``seatrial check`` runs without it

    return typer.Exit(exit_codes.BAD_INPUT)
