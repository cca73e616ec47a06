"""The ``seatrial`` entry point and top-level exception handler.

Typer is imported lazily, so that ``seatrial inject`` and a plain ``seatrial check`` do not wait for it.
"""

from __future__ import annotations

import atexit
import gc
import os
import sys

from runner.cli.shared import console, control_client
from runner.records import exit_codes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_SHORT_COMMANDS = ("--help", "-h", "check", "explain", "init", "list", "plan", "schema")
"""Short-lived commands that import many modules and produce little garbage."""
_GC_THRESHOLD = 200_000
"""GC threshold for those commands and ``gate``; with the default, collection takes a tenth of their time."""
_CTRL_C_CODE = 130
"""The exit code that typer returns for Ctrl-C."""
_NEED_LINUX = (
    "doctor",
    "down",
    "exec",
    "explore",
    "gate",
    "heal",
    "inject",
    "probe",
    "replay",
    "run",
    "sweep",
    "up",
    "watch",
)


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the command and exit with its code. User errors never show a traceback."""
    atexit.register(gc.freeze)  # skips a full garbage collection at shutdown
    console.reopen_closed_streams()
    if arguments is None and sys.argv[1:2] == ["gate"]:
        from runner.campaigns.trials.trial_fork import ForkedTrial

        ForkedTrial.is_allowed = True
        gc.set_threshold(_GC_THRESHOLD)
    code = _run(_expand_home(sys.argv[1:] if arguments is None else arguments))
    console.flush(sys.stderr)
    is_output_complete = console.flush(sys.stdout)
    # A command whose output was lost, for example on a full disk, must not report success.
    sys.exit(exit_codes.ABORTED if code == exit_codes.HELD and not is_output_complete else code)


def _expand_home(arguments: Sequence[str]) -> list[str]:
    """Expand the tilde in ``--out=~/runs``, as the shell does for ``--out ~/runs``."""
    expanded = list(arguments)
    for index, argument in enumerate(expanded):
        name, _, value = argument.partition("=")
        if argument == "--":
            break
        # The other arguments of 'exec' belong to the command that runs in the node.
        if name.startswith("--") and value.startswith("~") and (expanded[0] != "exec" or name == "--run"):
            expanded[index] = f"{name}={os.path.expanduser(value)}"
    return expanded


def _run(arguments: list[str]) -> int:
    """Run a command and return its exit code, turning exceptions into messages.

    A command's ``result`` is its exit code; anything but an integer means success.
    """
    needs_linux = (
        arguments and arguments[0] in _NEED_LINUX and {"--help", "-h", "--dry-run"}.isdisjoint(arguments)
    )
    if needs_linux and not _on_linux():
        return _report_unsupported_system()
    try:
        result: object = control_client.try_fast_inject(arguments)
        if result is None:  # the fast path for ``inject`` does not apply
            result = _dispatch(arguments)
    except KeyboardInterrupt:
        result = _CTRL_C_CODE
    except Exception as error:
        # Expected errors are recognised by their attributes, so that typer need not be imported here.
        if not hasattr(error, "exit_code"):
            return _report_internal_error(error)
        if hasattr(error, "show"):  # a usage error
            error.show()
            return exit_codes.BAD_INPUT
        from runner.api.errors import SeatrialError

        if isinstance(error, SeatrialError):  # any other error has been printed
            console.print_error(error)
        result = error.exit_code
    if result == _CTRL_C_CODE:
        console.note("seatrial: interrupted")
        return exit_codes.ABORTED
    return result if isinstance(result, int) else exit_codes.HELD


def _dispatch(arguments: list[str]) -> object:
    """Parse and run a command. A ``check`` without options bypasses typer, which is slow to import."""
    if not arguments or arguments[0] in _SHORT_COMMANDS:
        gc.set_threshold(_GC_THRESHOLD)
        os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "1")  # skips a scan of all installed packages
    is_check_with_files = arguments[:1] == ["check"] and len(arguments) > 1
    if is_check_with_files and not any(argument.startswith("-") for argument in arguments):
        from pathlib import Path

        from runner.cli.shared.file_checks import check_files

        return check_files([Path(argument) for argument in arguments[1:]])
    import typer.main

    from runner.cli.app import app_with_commands

    return typer.main.get_command(app_with_commands(arguments[:1])).main(
        arguments, prog_name="seatrial", standalone_mode=False
    )


def _on_linux() -> bool:
    return sys.platform == "linux"


def _report_unsupported_system() -> int:
    """Print that the command needs Linux, and return the exit code."""
    system = {"darwin": "macOS", "win32": "Windows"}.get(sys.platform, sys.platform)
    console.note(
        f"seatrial: this command needs Linux, and this system is {system}; "
        "run Seatrial in a Linux virtual machine or container (see docs/installation.md)"
    )
    return exit_codes.ABORTED


def _report_internal_error(error: Exception) -> int:
    """Print an unexpected exception, and return the exit code."""
    if os.environ.get("SEATRIAL_DEBUG"):
        import traceback

        traceback.print_exception(error)
    elif not _on_linux() and isinstance(error, ImportError | AttributeError):
        return _report_unsupported_system()  # a Linux-only part of the standard library
    else:
        from runner.reports.formatting import clean

        text = clean(str(error)) or "no message"
        console.note(
            f"seatrial: {type(error).__name__}: {text} (internal error; set SEATRIAL_DEBUG=1 for a traceback)"
        )
    return exit_codes.ABORTED


if __name__ == "__main__":
    main()
