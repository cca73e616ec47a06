"""The API's loaders for commands: each prints all problems together, and exits with code 2."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from runner.api import loading
from runner.api.errors import SeatrialError
from runner.api.loading import plan_problems as plan_problems
from runner.api.loading import print_notes as print_notes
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


def is_gate(file: Path) -> bool:
    """Return whether a file is a gate file; parse it only if its first 64 KiB contain ``gate``."""
    try:
        with file.open("rb") as text:
            if b"gate" not in text.read(1 << 16):
                return False
    except OSError:
        return False
    from runner.scenario import loader
    from runner.scenario.document import yaml_parser

    with file.open("rb") as text:
        return loader.is_gate(yaml_parser.read(text.read(yaml_parser.MAX_BYTES + 1), str(file)).data)


def read_events(folder: Path) -> list[dict[str, Any]]:
    """Read a run's journal, ignoring a last line that was truncated when the run was killed.

    Exit with code 2 if the journal is corrupt.
    """
    from runner.records.journal import JournalError, Reader

    try:
        return list(Reader(folder / "journal.jsonl").events())
    except JournalError as error:
        console.fail(str(error))
