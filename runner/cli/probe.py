"""``seatrial probe``: tries a scenario's observers and workloads once against live nodes."""

from __future__ import annotations

import json as jsonlib
import sys
from dataclasses import asdict, replace
from typing import Annotated

import typer

from runner.cli.shared import console, inputs
from runner.cli.shared.options import (
    AllowExec,
    JsonFlag,
    NetworkFile,
    NoColor,
    Params,
    ScenarioOrNetwork,
    Sets,
)
from runner.reports.formatting import clean

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial probe network.yaml\n"
    "  seatrial probe my.yaml --node n2 --full\n"
    "  seatrial probe my.yaml --no-workload --json\n\n"
    "\b\nExit codes: 0 every request succeeded and every fact has a value, 1 otherwise,\n"
    "2 bad input, 4 the network could not be started or reached."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Try the queries and workload on running nodes.")(probe)


def probe(
    file: ScenarioOrNetwork,
    node: Annotated[
        list[str],
        typer.Option(
            "--node",
            metavar="NAME",
            help="Probe this node; repeatable. Default: the first ten nodes of each group.",
            show_default=False,
        ),
    ] = [],  # noqa: B006 - typer copies it
    wait: Annotated[
        str | None,
        typer.Option(
            "--wait",
            metavar="DURATION",
            help="Retry failing observers and read-backs for this long. "
            "Default: 30s for nodes to start, then 5s for facts, and 'find.within' for a write.",
        ),
    ] = None,
    no_workload: Annotated[bool, typer.Option("--no-workload", help="Send no write.")] = False,
    full: Annotated[bool, typer.Option("--full", help="Show every node, and longer responses.")] = False,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006
    sets: Sets = [],  # noqa: B006
    allow_exec: AllowExec = False,
    json: JsonFlag = False,
    no_color: NoColor = False,
) -> None:
    """Start or connect to a network, and show each request, response and extracted fact.

    No fault is injected. Each workload sends a write to each node, and reads one back from each. For a
    missing fact, the nearest path in the response is suggested. Credentials are redacted.

    A write is tried up to three times per node, and a key that was never sent must not be found. For a client
    program, only the outcome is shown. Groups with 'waits' are not probed by default.

    With --json, the output is {ok, requests, problems, advice}. Each request has node, role, request, status,
    response, facts, missing (a reason and a suggestion for each fact), outcome, error, ok, and
    declined (only other nodes accepted the write).
    """
    from runner.engine.probe import session
    from runner.reports.probe_report import format_probe

    wait_s = None if wait is None else inputs.seconds("--wait", wait)
    scenario = inputs.load([file], network=network, params=param, sets=sets, accepts_network=True)[0]
    scenario = replace(scenario, workload=()) if no_workload else scenario
    result = session.probe(
        scenario,
        nodes=node,
        wait_s=wait_s,
        allow_exec=allow_exec,
        progress=lambda text: console.note(clean(text)),
    )
    if json:
        rows = [{**asdict(exchange), "ok": exchange.ok} for exchange in result.exchanges]
        data = {"ok": not result.exit_code, "requests": rows, "problems": result.problems}
        console.out(jsonlib.dumps({**data, "advice": result.advice}, indent=2))
    elif result.exchanges:
        console.out(format_probe(result.exchanges, console.paint(sys.stdout, wanted=not no_color), full=full))
    for text in result.advice:
        console.note(f"seatrial: warning: {clean(text)}")
    for problem in result.problems:
        console.note(f"seatrial: {clean(problem)}")
    if result.logs:
        console.note(f"logs: {result.logs}")
    raise typer.Exit(result.exit_code)
