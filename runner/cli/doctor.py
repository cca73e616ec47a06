"""``seatrial doctor``: reports a host's capabilities and how to enable the missing ones.

Each probe exercises the real mechanism and cleans up afterwards.
"""

from __future__ import annotations

import json as jsonlib
import sys
from collections.abc import Iterable, Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from runner.cli.shared import console, inputs
from runner.cli.shared.options import JsonFlag, NoColor, Params
from runner.networks.capability import Capability
from runner.records import exit_codes
from runner.reports.formatting import clean

EPILOG = (
    "\b\nExamples:\n  seatrial doctor\n  seatrial doctor --json\n"
    "  seatrial doctor --driver kubernetes --network testnet.yaml\n\n"
    "\b\nExit codes: 0 trials can run, 4 a required capability is missing."
)
LOCAL_DRIVER = "local"
"""The driver that depends on this machine's capabilities."""


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Check whether this machine or a cluster can run trials.")(doctor)


def doctor(
    driver: Annotated[
        str,
        typer.Option(
            "--driver",
            metavar="NAME",
            help="Driver to check, such as 'local' (this machine), 'kubernetes' or 'ssh'.",
        ),
    ] = LOCAL_DRIVER,
    network: Annotated[
        Path | None,
        typer.Option("--network", metavar="FILE", help="Also check this network's nodes and their hosts."),
    ] = None,
    json: JsonFlag = False,
    no_color: NoColor = False,
    param: Params = [],  # noqa: B006
) -> None:
    """Check the capabilities of this machine or a cluster, and show how to enable missing ones."""
    from runner.engine.diagnostics.machine import check_machine

    findings = (
        check_machine()
        if driver == LOCAL_DRIVER and network is None
        else list(_check_driver(driver, network, param))
    )
    can_run = all(finding.ok for finding in findings if finding.needed)
    if json:
        data = {driver: can_run, "findings": [{**asdict(one), "title": one.name} for one in findings]}
        console.out(jsonlib.dumps(data, indent=2, ensure_ascii=False))
    else:
        _print(findings, can_run, driver, color=not no_color)
    raise typer.Exit(exit_codes.HELD if can_run else exit_codes.ABORTED)


def _check_driver(driver: str, file: Path | None, params: list[str]) -> Iterator[Capability]:
    """Yield the capabilities of a driver other than ``local``, then those of the network's hosts."""
    from runner.engine.diagnostics.hosts import check_hosts, node_term, settings_for_used_hosts
    from runner.networks import drivers
    from runner.networks.drivers import DRIVERS

    if driver not in DRIVERS:
        console.fail(f"unknown driver '{driver}': expected one of {', '.join(DRIVERS)}")
    if driver == LOCAL_DRIVER:
        console.fail("--network needs the driver of an existing network: add, for example, --driver ssh")
    network = None if file is None else inputs.load_network(file, params)
    if network is not None and network.driver != driver:
        console.fail(f"{file}: its driver is '{network.driver}': use --driver {network.driver}")
    can_run = True
    for finding in drivers.examine(driver, settings_for_used_hosts(network) if network else {}):
        can_run = can_run and (finding.ok or not finding.needed)
        yield finding
    if can_run and file is None:
        hint = "add --network FILE to discover a network's nodes and check their hosts"
        yield Capability(
            f"{node_term(driver)} and hosts", ok=False, needed=False, detail="not checked", remedy=hint
        )
    elif can_run and file is not None and network is not None:
        # Unless the network's nodes are already known (``surveyed``), load it again with node discovery.
        yield from check_hosts(
            network if network.surveyed else inputs.load_network(file, params, survey=drivers.survey)
        )


def _print(findings: Iterable[Capability], can_run: bool, driver: str, *, color: bool) -> None:
    """Print the required capabilities, then the optional ones, then whether trials can run."""
    from runner.networks import drivers

    paint = console.paint(sys.stdout, wanted=color)
    all_findings = list(findings)
    location = drivers.driver_keys(driver).where
    for needed, title in ((True, f"Required for trials {location}:"), (False, "Optional:")):
        section = [finding for finding in all_findings if finding.needed is needed]
        if section:
            console.out(title)
        for finding in section:
            mark = (
                paint("ok     ", "green") if finding.ok else paint("missing", "red" if needed else "yellow")
            )
            console.out(f"  {mark}  {finding.name}: {clean(finding.detail)}")
            if not finding.ok and finding.remedy:
                console.out(f"           {finding.remedy}")
        console.out()
    console.out(
        f"Trials can run {location}."
        if can_run
        else f"Trials cannot run {location}: see what is missing above."
    )
