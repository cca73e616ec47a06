"""``seatrial init``: writes the first files of a project, or copies an example."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from runner.advised_commands import command
from runner.cli.shared import console
from runner.reports.formatting import clean

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial init       network.yaml and client.py for your own program, and scenario.yaml\n"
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
            help="Write only a scenario, to this file, or '-' for standard output. "
            "With --from, the folder in which to create the example's folder (default: scenarios).",
            show_default=False,
        ),
    ] = None,
    example: Annotated[
        str | None,
        typer.Option("--from", metavar="NAME", help="Copy an example, such as devnet, etcd or cometbft."),
    ] = None,
) -> None:
    """Write starter files, or copy an example. Existing files are never overwritten."""
    if example is not None:
        _copy_example(example, file)
    elif file is not None:
        _write_starter_scenario(file)
    else:
        _write_project()


def _write_project() -> None:
    """Write those of a project's files that the working directory lacks; exit if it has them all."""
    from runner.scenario.files import starter_template

    next_steps = {
        "scenario.yaml": f"to try the built-in network: {command('run', 'scenario.yaml')}",
        "network.yaml": f"describe your nodes in it, then: {command('check', 'network.yaml')}",
        "client.py": "fill in how to sign, send and look up a transaction",
    }
    is_new = {name: _create(Path(name), text) for name, text in starter_template.project().items()}
    if not any(is_new.values()):
        console.fail(f"{', '.join(is_new)} already exist and were not overwritten; use an empty folder")
    for name, next_step in next_steps.items():
        console.out(f"{name} written; {next_step}" if is_new[name] else f"{name} already exists and was kept")


def _create(file: Path, text: str) -> bool:
    """Write a new file, or return False if it exists; exit if it cannot be written."""
    try:
        with file.open("x", encoding="utf-8") as stream:
            stream.write(text)
    except FileExistsError:
        return False
    except OSError as error:
        console.fail(f"{file}: {error.strerror}")
    return True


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
    if not _create(file, text):
        console.fail(
            f"{file} already exists and was not overwritten; choose another file, or '-' for standard output"
        )
    console.out(f"{file} written; to see what it would do: {command('plan', file)}")
    console.out(f"to run it: {command('run', file)}")
