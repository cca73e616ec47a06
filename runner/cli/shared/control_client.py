"""``seatrial inject``: sends a step as text to the runner of a live network, which parses it.

Importing typer takes longer than injecting the fault, so this fast path parses simple command lines itself
and keeps imports minimal.
"""

from __future__ import annotations

import os

from runner.cli.shared import console
from runner.engine.control.client import ControlError, newest_live_run, request
from runner.records import exit_codes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any

RUN_VARIABLE = "SEATRIAL_RUN"
"""The environment variable with the live network's run directory."""


def try_fast_inject(arguments: Sequence[str]) -> int | None:
    """Run a simple ``inject`` command and return its exit code; None defers to the full parser."""
    if arguments[:1] != ["inject"]:
        return None
    options = {"--run": os.environ.get(RUN_VARIABLE), "--seed": None}
    step_arguments = []
    json = False
    remaining = iter(arguments[1:])
    for argument in remaining:
        name, equals, value = argument.partition("=")
        if name in options:
            options[name] = value if equals else next(remaining, "")
            if not options[name]:
                return None
        elif argument == "--json":
            json = True
        elif argument.startswith("-"):
            return None
        else:
            step_arguments.append(argument)
    step, seed = _step_text(step_arguments), options["--seed"]
    is_seed_valid = seed is None or (seed.isascii() and seed.isdigit())
    if step is None or not is_seed_valid:
        return None
    return inject(step, options["--run"], None if seed is None else int(seed), json=json)


def _step_text(arguments: Sequence[str]) -> str | None:
    """Convert arguments to a step's text; return None for malformed or duplicate keys."""
    if is_mapping(arguments):
        return arguments[0]
    values: dict[str, str] = {}
    for argument in arguments:
        name, equals, value = argument.partition("=")
        name = name.strip()
        if not equals or not name or name in values:
            return None
        values[name] = value
    return format_step(values) if values else None


def is_mapping(words: Sequence[str]) -> bool:
    """Return whether the arguments are one ``{…}`` mapping rather than ``KEY=VALUE`` pairs."""
    return len(words) == 1 and words[0].lstrip().startswith("{")


def format_step(values: Mapping[str, str]) -> str:
    """Format keys and values, which are already in scenario syntax, as a YAML step."""
    return "\n".join(f"{key}: {value}" for key, value in values.items())


def inject(step: str, run: str | os.PathLike[str] | None, seed: int | None, *, json: bool) -> int:
    """Inject a step given in timeline syntax, print its targets and return the exit code."""
    reply = send_request(live_run(run), {"do": "inject", "step": step, "seed": seed})
    if json:
        from json import dumps

        console.out(dumps(reply, ensure_ascii=False))
        return exit_codes.HELD
    from runner.reports.formatting import clean, format_names

    # ``trial`` names the fault's occurrence, and ``waits`` describes what must happen before it starts.
    if reply.get("waits"):
        console.out(f"{reply['trial']} is scheduled: it waits for {clean(reply['waits'])}")
    else:
        targets = reply.get("targets") or ()
        target_list = f": {format_names(targets)}" if targets else ""
        console.out(f"injected {reply.get('trial', 'the fault')}{target_list}")
    return exit_codes.HELD


def live_run(run: str | os.PathLike[str] | None) -> str:
    """Return the given run directory, or the newest under ``runs`` with a live control socket.

    A socket file alone is not enough, because a killed runner leaves one behind.
    """
    if run is not None:
        return os.fspath(run) if os.path.exists(run) else os.path.join("runs", run)
    live = newest_live_run("runs")
    if live is None:
        console.fail(
            "no live network under runs/: start one with 'seatrial up FILE', or name it with --run",
            exit_codes.ABORTED,
        )
    return live


def send_request(run: str, message: Mapping[str, Any], within_s: float | None = 30.0) -> Mapping[str, Any]:
    """Send a control request; exit if the network is not running or refuses it."""
    try:
        return request(run, message, within_s=within_s)
    except ControlError as error:
        console.fail(str(error), exit_codes.BAD_INPUT if error.refused else exit_codes.ABORTED)
