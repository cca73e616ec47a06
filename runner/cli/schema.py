"""``seatrial schema``: prints the JSON Schema of scenario files."""

from __future__ import annotations

import json as jsonlib
from typing import TYPE_CHECKING

import typer

from runner.cli.shared import console

if TYPE_CHECKING:
    pass

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial schema > seatrial.schema.json\n\n"
    "\b\nEditors with a YAML language server use the schema if a file begins with\n"
    "  # yaml-language-server: $schema=./seatrial.schema.json"
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG)(schema)


def schema() -> None:
    """Print the JSON Schema of scenario files, for editors."""
    from runner.scenario.reference import json_schema

    console.out(jsonlib.dumps(json_schema.schema(), indent=2, ensure_ascii=False))
