"""``seatrial judge`` and ``seatrial replay``: re-judge a stored run, or rerun it with the same targets."""

from __future__ import annotations

import json as jsonlib
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from runner.cli import console, source
from runner.cli.options import AllowExec, JsonFlag, NoColor, Quiet, RunFolder

if TYPE_CHECKING:
    from faults.fault import NodeInfo
    from runner.scenario.loading import Survey
    from runner.scenario.model import Network, Scenario

JUDGE_EPILOG = (
    "\b\nExamples:\n"
    "  seatrial judge runs/20261124-101500-halves\n"
    "  seatrial judge runs/20261124-101500-halves --scenario stricter.yaml --json\n\n"
    "\b\nExit codes are those of 'seatrial run'. The journal is the only input: expectations\n"
    "about what was not recorded are unknown. The run directory is left as it is."
)
REPLAY_EPILOG = (
    "\b\nExamples:\n"
    "  seatrial replay runs/20261124-101500-halves\n\n"
    "\b\nThe same scenario, seed and choices on a new network; what the network does may differ."
)


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command(epilog=JUDGE_EPILOG)(judge)
    app.command(epilog=REPLAY_EPILOG, short_help="Run a trial again, hitting the same nodes.")(replay)


def judge(
    run: RunFolder,
    scenario: Annotated[
        Path | None,
        typer.Option("--scenario", metavar="FILE", help="Judge by the expectations of this file instead."),
    ] = None,
    json: JsonFlag = False,
    quiet: Quiet = False,
    no_color: NoColor = False,
) -> None:
    """Judge a run again from its journal alone."""
    from runner.judge.judge import judge as judged
    from runner.records.journal import JournalError, Reader
    from runner.reports import summary

    folder = source.run_folder(run)
    journal = Reader(folder / "journal.jsonl")
    chosen = source.load([scenario], survey=_who_was_there(folder))[0] if scenario else scenario_of(folder)
    try:
        verdict = judged(chosen, journal).to_json()
    except JournalError as error:
        text = str(error)
        console.fail(text if text.startswith(f"{journal.path}:") else f"{journal.path}: {text}")
    if json:
        console.out(jsonlib.dumps(verdict, indent=2, ensure_ascii=False))
    else:
        paint = console.paint(sys.stdout, wanted=not no_color)
        width, height = console.size()
        if quiet:
            console.out(summary.one_line(verdict, str(folder), paint))
        else:
            text = summary.summary(verdict, directory=str(folder), width=width, height=height, paint=paint)
            console.out(text, end="")
    raise typer.Exit(int(verdict["exit_code"]))


def replay(
    run: RunFolder,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Folder in which run directories are made.")
    ] = Path("runs"),
    allow_exec: AllowExec = False,
    json: JsonFlag = False,
    quiet: Quiet = False,
    no_color: NoColor = False,
) -> None:
    """Run a trial again: the same scenario, the same seed, the same nodes hit."""
    from runner.cli.trial import perform
    from runner.cli.trials_over import Options, finish

    folder = source.run_folder(run)
    events = source.events_of(folder)
    scenario = scenario_of(folder, allow_exec=allow_exec)
    options = Options(
        out=out,
        seed=next((int(e["seed"]) for e in events if e["event"] == "run"), None),
        json=json,
        quiet=quiet,
        color=not no_color,
        choices=choices_of(events),
        allow_exec=allow_exec,
    )
    finish([perform(str(run), scenario, options)], options)


def scenario_of(folder: Path, *, allow_exec: bool = True) -> Scenario:
    """Load the resolved scenario stored in a run directory."""
    from runner.records.directory import RunDirectory

    return source.load([RunDirectory(folder).scenario], allow_exec=allow_exec)[0]


def _who_was_there(folder: Path) -> Survey:
    """Return a node discovery function that reports the stored run's nodes."""

    def survey(network: Network, /, *, folder: str) -> Mapping[str, Sequence[NodeInfo]]:
        from runner.networks.drivers import nodes_of

        nodes = nodes_of(had.network)
        return {group.name: [n for n in nodes if n.group == group.name] for group in network.groups}

    had = scenario_of(folder)
    return survey


def choices_of(events: list[dict[str, Any]]) -> dict[str, Any]:
    """Read each fault's targets from the journal: trial name → ``faults.fault.Chosen``."""
    from faults.fault import Chosen

    return {
        str(e["trial"]): Chosen(
            tuple(e["targets"]),
            sides={k: tuple(v) for k, v in (e.get("sides") or {}).items()},
            draws=e.get("draws") or {},
        )
        for e in events
        if e["event"] == "step"
    }
