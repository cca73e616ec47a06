"""The API's loaders for commands: each prints all problems together, and exits with code 2."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from runner.api import loading
from runner.api.errors import SeatrialError
from runner.cli.shared import console


@contextmanager
def exit_on_input_error() -> Iterator[None]:
    """Print an error of the API, and exit with its code."""
    try:
        yield
    except SeatrialError as error:
        import typer  # a plain ``seatrial check`` runs without it

        console.print_error(error)
        raise typer.Exit(error.exit_code) from console.ReportedError("\n".join(error.reasons))


@contextmanager
def exit_on_setup_error() -> Iterator[None]:
    """Print a campaign's error, and exit with its code."""
    with exit_on_input_error(), loading.campaign_errors():
        yield


load = exit_on_input_error()(loading.load)
read = exit_on_input_error()(loading.read)
load_network = exit_on_input_error()(loading.load_network)
load_gate = exit_on_input_error()(loading.load_gate)
stored_scenario = exit_on_input_error()(loading.stored_scenario)
require_plannable = exit_on_input_error()(loading.require_plannable)
parse_pairs = exit_on_input_error()(loading.parse_pairs)
seconds = exit_on_input_error()(loading.wall_seconds)
run_folder = exit_on_input_error()(loading.find_run)


class GateFiles(NamedTuple):
    """A gate file, and the network file that replaces its network."""

    file: Path
    network: Path | None


def gate_of(file: Path, network: Path | None = None) -> GateFiles | None:
    """Return the gate that a file stands for: itself, or the standard gate on it. None for a scenario."""
    from runner.scenario.document.file_kinds import is_bare_network, is_gate, top_level_keys

    keys = top_level_keys(file)
    if is_bare_network(keys) and network is None:
        from runner.campaigns.gate.candidate.scope import standard_gate

        return GateFiles(standard_gate(), file)
    return GateFiles(file, network) if is_gate(keys) else None


def read_events(folder: Path) -> list[dict[str, Any]]:
    """Read a run's journal, ignoring a last line that was truncated when the run was killed.

    Exit with code 2 if the journal is corrupt.
    """
    from runner.records.journal import JournalError, Reader

    try:
        return list(Reader(folder / "journal.jsonl").events())
    except JournalError as error:
        console.fail(str(error))
