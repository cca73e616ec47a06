"""``seatrial exec``: runs a command in a node's network namespace."""

from __future__ import annotations

import os
from typing import Annotated

import typer

from runner.cli.shared import control_client
from runner.cli.shared.options import RunOption

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial exec n1 -- ip address\n"
    "  seatrial exec n1 -- ping -c 3 10.77.0.2\n\n"
    "\b\nThe command runs inside the node's network namespace; Seatrial exits with its exit code,\n"
    "or with 4 if the network or node does not exist."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(
        "exec",
        short_help="Run a command in a node's network namespace.",
        epilog=EPILOG,
        context_settings={"ignore_unknown_options": True},
    )(exec_)


def exec_(
    node: Annotated[str, typer.Argument(metavar="NODE", show_default=False)],
    command: Annotated[list[str], typer.Argument(metavar="-- COMMAND...", show_default=False)],
    run: RunOption = None,
) -> None:
    """Run a command inside a node's network namespace, connected to this terminal."""
    from runner.engine.exec_fifos import FifoRelay, create_fifos

    folder = control_client.live_run(run)
    with create_fifos(folder) as pipes:
        # The runner starts the command with these FIFOs as its standard streams, and the relay connects them
        # to this terminal.
        paths = {name: str(path) for name, path in pipes.items()}
        relay = FifoRelay(pipes)
        reply = control_client.send_request(
            folder,
            {"do": "exec", "node": node, "argv": command, "cwd": os.getcwd(), "env": {}, **paths},
        )
        relay.relay()
        exit_reply = control_client.send_request(folder, {"do": "wait", "pid": reply["pid"]}, within_s=None)
        code = int(exit_reply["code"])  # minus the signal's number if a signal ended the command
        relay.finish()
    raise typer.Exit(128 - code if code < 0 else code)  # like a shell: 128 + the signal's number
