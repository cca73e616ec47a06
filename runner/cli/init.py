"""``seatrial init``: writes a first scenario or copies an example."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from runner.advised_commands import command
from runner.cli.shared import console
from runner.reports.formatting import clean

if TYPE_CHECKING:
    pass

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial init my.yaml && seatrial run my.yaml\n"
    "  seatrial init --from etcd && seatrial run scenarios/etcd/halves.yaml"
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG)(init)


def init(
    file: Annotated[
        Path | None,
        typer.Argument(
            metavar="[PATH]",
            help="File to write, or '-' for standard output (default: scenario.yaml). "
            "With --from, the folder in which to create the example's folder (default: scenarios).",
            show_default=False,
        ),
    ] = None,
    example: Annotated[
        str | None,
        typer.Option("--from", metavar="NAME", help="Copy an example, such as devnet, etcd or cometbft."),
    ] = None,
) -> None:
    """Write a first scenario, or copy an example. Existing files are never overwritten."""
    if example is None:
        _write_starter_scenario(file or Path("scenario.yaml"))
    else:
        _copy_example(example, file)


def _copy_example(name: str, destination: Path | None) -> None:
    """Copy a bundled example into a folder and print the next steps; exit if that fails."""
    from runner.reports.formatting import count
    from runner.scenario.files import bundled_examples

    if str(destination) == "-":
        console.fail("--from copies several files, so it cannot write to standard output; name a folder")
    destination = destination or bundled_examples.FOLDER
    try:
        copied = bundled_examples.copy(name, destination)
    except bundled_examples.ExampleError as error:
        console.fail(clean(str(error)))
    except OSError as error:
        console.fail(clean(f"{error.filename or destination}: {error.strerror}"))
    console.out(f"example '{name}' is in {destination / name} ({count(len(copied), 'new file')})")
    readme = destination / name / "README.md"
    if readme.exists():
        console.out(f"{readme} explains what to install and how to run it")
    console.out(f"list the scenarios with: {command('list', destination)}")


def _write_starter_scenario(file: Path) -> None:
    """Write the starter scenario to a new file, or to standard output for ``-``; exit if that fails."""
    from runner.scenario.files import starter_template

    text = starter_template.text()
    if str(file) == "-":
        console.out(text, end="")
        return
    try:
        with file.open("x", encoding="utf-8") as stream:
            stream.write(text)
    except FileExistsError:
        console.fail(
            f"{file} already exists and was not overwritten; choose another file, or '-' for standard output"
        )
    except OSError as error:
        console.fail(f"{file}: {error.strerror}")
    console.out(f"{file} written; to see what it would do: {command('plan', file)}")
    console.out(f"to run it: {command('run', file)}")
