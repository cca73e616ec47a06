"""``seatrial up``, ``inject``, ``exec`` and ``down``: interactive use through the control socket."""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Annotated, Any

import typer

from runner.cli import console, injecting, source
from runner.cli.options import AllowExec, File, JsonFlag, NetworkFile, NoColor, Params, Seed, Sets
from runner.reports.wording import clean

DOWN_EPILOG = "\b\nExamples:\n  seatrial down\n  seatrial down --run runs/20261124-101500-halves"
UP_EPILOG = (
    "\b\nExamples:\n"
    "  seatrial up scenarios/devnet/halves.yaml\n"
    "  seatrial up my.yaml --set network.nodes.count=20\n\n"
    "\b\nThe network stays until Ctrl-C. From another terminal:\n"
    "  seatrial inject partition=halves for=10s\n"
    "  seatrial exec n1 -- ip address"
)
INJECT_EPILOG = (
    "\b\nExamples:\n"
    "  seatrial inject partition=halves for=10s\n"
    "  seatrial inject kill=n1 for=5s\n"
    "  seatrial inject '{for: 10s, clock: {of: n2, offset: +30s}}'\n\n"
    "\b\nExit code 0 if it was injected, 2 if that is no step, 4 if there is no such network or it refuses."
)
EXEC_EPILOG = (
    "\b\nExamples:\n"
    "  seatrial exec n1 -- ip address\n"
    "  seatrial exec n1 -- ping -c 3 10.77.0.2\n\n"
    "\b\nThe command runs inside the node's network namespace; its exit code is passed on (4: no such\n"
    "network or node)."
)
RunOption = Annotated[
    Path | None,
    typer.Option(
        "--run",
        metavar="RUN",
        envvar=injecting.RUN,
        help="The live network's run directory; without it the newest under runs/.",
    ),
]


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command(epilog=UP_EPILOG, short_help="Start a network and keep it until Ctrl-C.")(up)
    app.command(epilog=INJECT_EPILOG, short_help="Inject a fault into a live network.")(inject)
    app.command(epilog=DOWN_EPILOG, short_help="End a live network.")(down)
    app.command(
        "exec",
        short_help="Run a command inside a node's network.",
        epilog=EXEC_EPILOG,
        context_settings={"ignore_unknown_options": True},
    )(exec_)


def up(
    file: File,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Folder in which the run directory is made.")
    ] = Path("runs"),
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006 - typer copies it
    sets: Sets = [],  # noqa: B006
    allow_exec: AllowExec = False,
    no_color: NoColor = False,
) -> None:
    """Start a scenario's network, without its timeline, and keep it until Ctrl-C."""
    from runner.cli.showing import showing
    from runner.cli.trial import engine, no_directory
    from runner.cli.trials_over import Options
    from runner.plan import growing
    from runner.records.directory import DirectoryError
    from runner.records.journal import JournalError

    scenario = source.load([file], network=network, params=param, sets=sets, allow_exec=allow_exec)[0]
    bare = growing.bare(scenario)
    options = Options(out=out, seed=seed, keep="always", color=not no_color, allow_exec=allow_exec)
    try:
        with showing(bare, color=not no_color, live=False) as listener:
            outcome = engine(bare, options, _Up(listener, out))
    except (DirectoryError, JournalError) as error:
        console.fail(no_directory(error), console.ABORTED)
    for problem in outcome.problems:
        console.note(clean(problem))
    if outcome.message:
        console.note(f"seatrial: {clean(outcome.message)}")
    if not outcome.exit_code:
        console.note("the network is down")
    raise typer.Exit(outcome.exit_code)


class _Up:
    """Forwards events, but prints the nodes and their addresses instead of a verdict."""

    def __init__(self, listener: Callable[[Mapping[str, Any]], None], out: Path) -> None:
        self._listener = listener
        self._out = out
        self._run = ""
        self._nodes: list[Mapping[str, Any]] = []

    def __call__(self, event: Mapping[str, Any]) -> None:
        if event["event"] == "run":
            self._nodes = event.get("nodes", [])
            self._run = str(event.get("run", ""))
        if event["event"] == "kept":
            for node in self._nodes:
                console.out(f"{node['name']}  {node.get('address', '')}")
            console.note(
                "the network is up until Ctrl-C or 'seatrial down'; see also 'seatrial inject' and 'exec'\n"
                f"logs and journal: {clean(self._out / self._run)}"
            )
        elif event["event"] != "end" or event.get("why") != "plan":
            self._listener(event)


def inject(
    words: Annotated[
        list[str], typer.Argument(metavar="KEY=VALUE...", help="A step as on a timeline.", show_default=False)
    ],
    run: RunOption = None,
    seed: Seed = None,
    json: JsonFlag = False,
) -> None:
    """Inject a fault into a live network: now, or at a moment of its timeline ('at=end of split + 5s').

    It ends after its 'for', or with the network.
    """
    step = words[0] if injecting.is_whole(words) else injecting.written(source.pairs("inject", words))
    raise typer.Exit(injecting.inject(step, run, seed, json=json))


def exec_(
    node: Annotated[str, typer.Argument(metavar="NODE", show_default=False)],
    command: Annotated[list[str], typer.Argument(metavar="-- COMMAND...", show_default=False)],
    run: RunOption = None,
) -> None:
    """Run a command inside a node's network namespace, connected to this terminal."""
    folder = injecting.live_run(run)
    with _pipes(folder) as pipes:
        paths = {name: str(path) for name, path in pipes.items()}
        ends = _Ends(pipes)
        reply = injecting.ask(
            folder,
            {"do": "exec", "node": node, "argv": command, "cwd": os.getcwd(), "env": {}, **paths},
        )
        ends.relay()
        code = int(injecting.ask(folder, {"do": "wait", "pid": reply["pid"]}, within_s=None)["code"])
        ends.finish()
    raise typer.Exit(128 - code if code < 0 else code)


def down(run: RunOption = None) -> None:
    """End a live network that was started with 'up' or is kept, as Ctrl-C in its terminal does."""
    folder = injecting.live_run(run)
    injecting.ask(folder, {"do": "down"})
    console.out(f"{folder} is ending")


@contextmanager
def _pipes(run: str) -> Iterator[dict[str, Path]]:
    """Create temporary FIFOs for stdin, stdout and stderr in the run directory."""
    import shutil
    import tempfile

    folder = Path(tempfile.mkdtemp(prefix="exec-", dir=os.path.realpath(run)))
    try:
        paths = {name: folder / name for name in ("stdin", "stdout", "stderr")}
        for path in paths.values():
            os.mkfifo(path, 0o600)
        yield paths
    finally:
        shutil.rmtree(folder, ignore_errors=True)


class _Ends:
    """The client's ends of the FIFOs, opened before the command starts so that neither side blocks."""

    def __init__(self, paths: Mapping[str, Path]) -> None:
        self._paths = paths
        self._held = os.open(paths["stdin"], os.O_RDWR)
        self._readers = {
            name: os.open(paths[name], os.O_RDONLY | os.O_NONBLOCK) for name in ("stdout", "stderr")
        }
        self._threads: list[threading.Thread] = []

    def relay(self) -> None:
        """Start copying data; the command must have opened its ends."""
        writer = os.open(self._paths["stdin"], os.O_WRONLY)
        os.close(self._held)
        for name, fd in self._readers.items():
            os.set_blocking(fd, True)
            thread = threading.Thread(target=_copy, args=(fd, 1 if name == "stdout" else 2), daemon=True)
            thread.start()
            self._threads.append(thread)
        source_fd = sys.stdin.fileno() if sys.stdin else -1
        threading.Thread(target=_feed, args=(source_fd, writer), daemon=True).start()

    def finish(self) -> None:
        """Drain the remaining output, without waiting for children that keep the FIFOs open."""
        for thread in self._threads:
            thread.join(1.0)


def _copy(fd: int, to: int) -> None:
    with suppress(OSError):
        while data := os.read(fd, 1 << 16):
            os.write(to, data)
    os.close(fd)


def _feed(fd: int, writer: int) -> None:
    with suppress(OSError):
        while fd >= 0 and (data := os.read(fd, 1 << 16)):
            os.write(writer, data)
    os.close(writer)
