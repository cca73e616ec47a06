"""Registers all ``seatrial`` commands.

Each module holds one command and imports lazily, so that ``--help`` loads nothing heavy.
"""

from __future__ import annotations

from collections.abc import Sequence
from importlib import import_module
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from runner.cli.shared import console

EXIT_CODES = (
    "\b\nExit codes: 0 held, 1 violated, 2 bad input (nothing was started), 3 inconclusive,\n"
    "4 aborted or could not run, 5 a fault could not be healed."
)
BEFORE_A_RUN = (
    "\b\nBefore a run (none of these injects a fault):\n"
    "  check finds mistakes in the file. It starts no nodes.\n"
    "  plan shows which fault hits which nodes, and when. It starts no nodes.\n"
    "  probe starts or connects to the nodes, and sends real queries and writes."
)
EXAMPLES = (
    "\b\nExamples:\n"
    "  seatrial doctor                                  check this machine's capabilities\n"
    "  seatrial init --from devnet                      copy the built-in examples\n"
    "  seatrial run scenarios/devnet/halves.yaml        test a network partition\n"
    "  seatrial explain partition                       show a fault's reference"
)

GROUPS = {
    "Everyday commands": ("init", "check", "plan", "probe", "run", "gate"),
    "Write a scenario": ("explain", "list", "schema"),
    "Run many trials": ("explore", "sweep", "watch"),
    "Examine results": ("report", "summary", "facts", "judge", "replay", "verify"),
    "Work on a live network": ("up", "inject", "exec", "down"),
    "Set up and clean up": ("doctor", "heal", "kube", "dashboard"),
    "Convert to and from other tools": ("export", "import"),
}
COMMANDS = tuple(command for group in GROUPS.values() for command in group)
"""The commands in the order of the help text. Each has a module of the same name."""


class _Commands(TyperGroup):
    """Lists the commands by task, and reports the errors of the API that they call."""

    def invoke(self, ctx: Any) -> Any:
        """Run the command, and turn an error of the API into its message and exit code."""
        try:
            return super().invoke(ctx)
        except typer.Exit:
            raise
        except Exception as error:
            from runner.api.errors import SeatrialError

            if not isinstance(error, SeatrialError):
                raise
            console.print_error(error)
            raise typer.Exit(error.exit_code) from error

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """Write one section per task. Typer's own panels need Rich, which is slow to import."""
        width = max(map(len, COMMANDS))
        help_width = formatter.width - width - 6  # leave room for the indent and the column spacing
        for title, names in GROUPS.items():
            listed = [name for name in names if name in self.commands]
            if listed:
                with formatter.section(title):
                    formatter.write_dl(
                        [
                            (name.ljust(width), self.commands[name].get_short_help_str(help_width))
                            for name in listed
                        ]
                    )


def _version(requested: bool) -> None:
    """Print the version and exit, if ``--version`` was given."""
    if requested:
        from runner import __version__

        console.out(f"seatrial {__version__}")
        raise typer.Exit


def seatrial(
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Print the version and exit.")
    ] = False,
) -> None:
    """Chaos engineering for peer-to-peer and blockchain networks.

    Seatrial injects faults, verifies that they took effect and were removed, and checks safety and recovery.
    """


def app_with_commands(names: Sequence[str]) -> typer.Typer:
    """Return an app with only the named commands, or with all if none matches.

    Importing and building every command takes longer than running most of them.
    """
    app = typer.Typer(
        name="seatrial",
        cls=_Commands,
        no_args_is_help=True,
        rich_markup_mode=None,
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
        epilog=f"{BEFORE_A_RUN}\n\n{EXAMPLES}\n\n{EXIT_CODES}",
    )
    app.callback()(seatrial)
    requested_commands = [name for name in COMMANDS if name in names]
    for command in requested_commands or COMMANDS:
        module = "import_" if command == "import" else command
        import_module(f"runner.cli.{module}").register(app)
    return app


def __getattr__(name: str) -> typer.Typer:
    """Build the attribute ``app``, which has all commands, on first use."""
    if name != "app":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    app = globals()["app"] = app_with_commands(COMMANDS)
    return app
