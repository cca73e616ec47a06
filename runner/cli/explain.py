"""``seatrial explain``: reference for faults, predicates, scenario fields and the devnet."""

from __future__ import annotations

import json as jsonlib
from typing import Annotated

import typer

from runner.cli.shared import console
from runner.cli.shared.options import JsonFlag

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial explain                    list all topics\n"
    "  seatrial explain partition          a fault, its fields, its short form\n"
    "  seatrial explain targets            how to select nodes\n"
    "  seatrial explain observe            how nodes are polled, and the observer presets\n"
    "  seatrial explain devnet --json      the built-in network's planted bugs"
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Show the reference for a fault, predicate or field.")(explain)


def explain(
    topic: Annotated[
        list[str],
        typer.Argument(
            metavar="[TOPIC]",
            help="A fault, predicate, scenario section, field or value type, or 'devnet'.",
            show_default=False,
        ),
    ] = [],  # noqa: B006 - typer copies it
    json: JsonFlag = False,
) -> None:
    """Show the reference for a fault, predicate, scenario section or value type, or the built-in network."""
    from runner.reports.text_wrap import wrap
    from runner.scenario.reference import explain as explaining

    try:
        explanation = explaining.explain(" ".join(topic)) if topic else explaining.topics()
    except explaining.UnknownTopic as error:
        console.fail(f"{error}; 'seatrial explain' lists all topics")
    if json:
        console.out(jsonlib.dumps(explanation, indent=2, ensure_ascii=False))
    elif explanation.get("kind") == "preset":
        console.out(explaining.text(explanation), end="")  # not wrapped, so it can be copied
    else:
        width, _ = console.size()
        console.out(wrap(explaining.text(explanation), width), end="")
