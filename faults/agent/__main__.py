"""The agent's entry point: ``[sys.executable, "-E", "-s", ".../faults/agent/__main__.py", …]``.

When started by path, the agent needs no installation and no environment variables, so any of the host's
interpreters can run it. ``-I -S`` saves a few milliseconds of start-up.

- ``[--state DIR] [--within RUN] [--project FOLDER]``: run a local agent in new namespaces, on stdin and
  stdout, until EOF. DIR holds the undo records of changes that outlive the namespaces. RUN is the folder of
  the nodes' data, and FOLDER is their working directory. With both, they get private temporary folders.
- ``attach --state DIR --run ID [--owner TEXT]``: relay stdin and stdout to this host's daemon, starting the
  daemon if necessary.
- ``heal --state DIR [--within RUNS]``: apply the undo records in DIR and print the result as JSON; with RUNS,
  only if they are of a run in that directory of the runner's machine.

Exit codes: 0 for success, 64 for a usage error, 69 for missing kernel support or permissions (with a one-line
remedy on stderr), 70 for an internal error.
"""

from __future__ import annotations

import os
import sys

USAGE, FORBIDDEN, BROKEN = 64, 69, 70
_USAGE = "usage: [--state DIR] | attach --state DIR --run ID [--owner TEXT] | heal --state DIR [--within DIR]"
_REQUIRED_OPTIONS = {"lab": set[str](), "attach": {"--state", "--run"}, "heal": {"--state"}}


def _set_import_path() -> None:
    """Make ``faults`` importable, and remove the script's directory from ``sys.path``."""
    script_folder = os.path.dirname(os.path.abspath(__file__))
    if sys.path and os.path.abspath(sys.path[0]) == script_folder:
        del sys.path[0]
    root = os.path.dirname(os.path.dirname(script_folder))
    # After the standard library, but before site-packages, which may hold another version of ``faults``.
    site_indices = [
        i for i, entry in enumerate(sys.path) if entry.endswith(("site-packages", "dist-packages"))
    ]
    sys.path.insert(min(site_indices, default=len(sys.path)), root)


def _print_error(text: str) -> None:
    sys.stderr.write(f"seatrial: {text}\n")
    sys.stderr.flush()


def _parse_arguments(arguments: list[str]) -> tuple[str, dict[str, str]]:
    """Parse ``[COMMAND] --option value …``. The default command, ``lab``, runs a local agent.

    Raises ValueError for an unknown command or option, or a missing value or required option.
    """
    command = arguments.pop(0) if arguments and not arguments[0].startswith("-") else "lab"
    if len(arguments) % 2:
        raise ValueError
    options = dict(zip(arguments[::2], arguments[1::2]))
    unknown = options.keys() - {"--state", "--run", "--owner", "--within", "--project"}
    if command not in _REQUIRED_OPTIONS or unknown or not _REQUIRED_OPTIONS[command] <= options.keys():
        raise ValueError
    return command, options


def _attach(folder: str, run: str, owner: str) -> int:
    """Relay stdin and stdout to this host's daemon, and return the exit code."""
    from faults.agent.host.capabilities import missing
    from faults.agent.host.state_folder import FolderError, StateFolder
    from faults.agent.host.stdio_proxy import ProxyError, run_proxy

    if missing_support := missing():
        _print_error(missing_support)
        return FORBIDDEN
    try:
        run_proxy(StateFolder(folder), run, owner)
    except FolderError as problem:
        _print_error(str(problem))
        return FORBIDDEN
    except (ProxyError, OSError) as problem:
        _print_error(str(problem))
        return BROKEN
    return 0


def _lab(state: str | None, run_folder: str | None, project: str | None) -> int:
    """Run a local agent in new namespaces. Return an exit code only if the state folder is unusable."""
    from functools import partial

    from faults.agent.host.local_startup import boot
    from faults.agent.host.state_folder import FolderError, StateFolder
    from faults.agent.server.main_process import serve

    try:
        folder = StateFolder(state) if state is not None else None
    except FolderError as problem:
        _print_error(str(problem))
        return FORBIDDEN
    boot(partial(serve, folder=folder.path if folder else None), folder, run_folder, project)


def _heal(folder: str, within: str | None) -> int:
    """Apply the undo records in ``folder``, print the result as JSON, and return the exit code.

    With ``within``, a directory of runs, the records are applied only if they belong to a run in it.
    """
    import json

    from faults.agent.host.heal import heal
    from faults.agent.host.state_folder import FolderError

    try:
        print(json.dumps(heal(folder, within)))
    except FolderError as problem:
        _print_error(str(problem))
        return FORBIDDEN
    except OSError as problem:
        _print_error(str(problem))
        return BROKEN
    return 0


def main() -> None:
    """Run the command given on the command line."""
    _set_import_path()
    try:
        command, options = _parse_arguments(sys.argv[1:])
    except ValueError:
        _print_error(_USAGE)
        sys.exit(USAGE)
    state = options.get("--state")
    # The other commands require ``--state``, so the test for None only narrows the type.
    if command == "lab" or state is None:
        sys.exit(_lab(state, options.get("--within"), options.get("--project")))
    if command == "attach":
        sys.exit(_attach(state, options["--run"], options.get("--owner", "")))
    sys.exit(_heal(state, options.get("--within")))


if __name__ == "__main__":
    main()
