"""``seatrial sweep``: runs a parameter sweep of one scenario, and writes a table and a plot."""

from __future__ import annotations

import random
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, NoReturn

import typer

from runner.cli.shared import campaign_output, console, html_reports, inputs
from runner.cli.shared.export_targets import event_callback, open_exports, validate_targets
from runner.cli.shared.options import (
    AllowExec,
    Csv,
    Export,
    JsonFlag,
    KeepFailed,
    Markdown,
    NetworkFile,
    NoColor,
    Params,
    Plot,
    Quiet,
    Seed,
    Sets,
)
from runner.cli.shared.summary_output import print_summary, write_summary_files
from runner.limits import MAX_JOBS, MAX_TRIALS
from runner.records import exit_codes
from runner.reports.formatting import clean, count

if TYPE_CHECKING:
    from runner.campaigns.model import Gate, Result
    from runner.campaigns.scheduler import CampaignScheduler
    from runner.campaigns.sweep import Sweep, SweepFolder
    from runner.scenario.model import Scenario

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial sweep halves.yaml --sweep lasting=10s,30s,2m\n"
    "  seatrial sweep halves.yaml --budget 40         a sample of the values, 40 trials in all\n"
    "  seatrial sweep runs/20261221-101500-halves-sweep   resume after an interruption\n\n"
    "\b\nExit codes: 0 every combination had a conclusive trial, 2 bad input (nothing was started),\n"
    "3 a combination had none, 4 interrupted or could not run, 5 a fault could not be healed."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Run a parameter sweep, and write a table and a plot.")(sweep)


def sweep(
    file: Annotated[
        Path,
        typer.Argument(
            metavar="SCENARIO", help="A scenario file, or a sweep's folder to resume.", show_default=False
        ),
    ],
    values: Annotated[
        list[str],
        typer.Option(
            "--sweep",
            metavar="NAME=VALUE,…",
            help="Parameter values to test, instead of the scenario's 'sweep'.",
            show_default=False,
        ),
    ] = [],  # noqa: B006 - typer copies it
    times: Annotated[
        int | None,
        typer.Option(
            "--times",
            metavar="N",
            min=1,
            max=MAX_TRIALS,
            help="Trials per combination of values. Default: 5.",
        ),
    ] = None,
    budget: Annotated[
        str | None,
        typer.Option(
            "--budget",
            metavar="N|DURATION",
            help="Limit the number of trials or the total time, and test a sample of the combinations.",
            show_default=False,
        ),
    ] = None,
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006
    sets: Sets = [],  # noqa: B006
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Directory in which to create the sweep's folder.")
    ] = Path("runs"),
    jobs: Annotated[
        int,
        typer.Option("--jobs", metavar="N", min=1, max=MAX_JOBS, help="Number of trials to run in parallel."),
    ] = 1,
    brief: Annotated[
        bool, typer.Option("--brief", help="End each trial once all recovery expectations have held.")
    ] = False,
    csv: Csv = None,
    plot: Plot = None,
    markdown: Markdown = None,
    export: Export = [],  # noqa: B006
    allow_exec: AllowExec = False,
    keep_failed: KeepFailed = False,
    json: JsonFlag = False,
    quiet: Quiet = False,
    no_color: NoColor = False,
) -> None:
    """Run a scenario with every combination of the given parameter values.

    The sweep's folder also gets table.csv and plot.svg. Progress goes to standard error, the
    summary to standard output.
    """
    from runner.campaigns.chart_pins import ChartPins
    from runner.campaigns.scheduler import CampaignScheduler, TrialProcesses
    from runner.campaigns.sweep import SweepFolder
    from runner.campaigns.sweep_setup import load_resumed, require_same_inputs
    from runner.records.run_directory import DirectoryError

    validate_targets(export, json=json)
    done: tuple[Result, ...] = ()
    if file.is_dir():
        if any((values, budget, seed is not None, network, param, sets, brief)):
            console.fail(f"{file}: a resumed sweep keeps its original settings: only --times can change")
        with inputs.exit_on_setup_error():
            asked, done = load_resumed(file, times)
        path = file
    else:
        scenario = inputs.load(
            [file], network=network, params=param, sets=sets, allow_exec=allow_exec
        )[0]  # fmt: skip
        with inputs.exit_on_setup_error():
            asked = _SweepRequest(file, scenario, network, param, sets).sweep(
                values, times or 5, budget, seed
            )
        asked = replace(asked, brief=brief)
        path = _create_folder(out, asked)
    gate, folder = asked.gate(), SweepFolder(path, asked)
    if not quiet:
        console.note(clean(f"{_describe_size(asked, len(gate.series))}; {path}"))
    words = ["--allow-exec"] * allow_exec + ["--keep-failed"] * keep_failed
    with open_exports(export) as exports, inputs.exit_on_setup_error():
        gate = ChartPins(path).apply(gate, path)
        course = CampaignScheduler(
            gate,
            folder,
            parallel=jobs,
            results=done,
            words=[*words, *(["--seed", str(asked.seed)] if asked.seed is not None else [])],
            whole=True,
            told=campaign_output.trial_reporter(len(done), quiet=quiet),
            trials=lambda: TrialProcesses(event_callback(exports), side_by_side=jobs > 1),
            note=lambda text: None if quiet else console.note(clean(text)),
            prepare=lambda: require_same_inputs(gate, path, done),
            first_seed=asked.first_seed,
        )
        try:
            course.run()
        except DirectoryError as error:
            console.fail(str(error), exit_codes.ABORTED)
    _finish(folder, course, gate, csv=csv, plot=plot, markdown=markdown, json=json, color=not no_color)


@dataclass(frozen=True)
class _SweepRequest:
    """A scenario with its command-line overrides, before sweep values are applied."""

    file: Path
    scenario: Scenario
    network: Path | None
    params: list[str]
    sets: list[str]

    def sweep(self, values: list[str], times: int, budget: str | None, seed: int | None) -> Sweep:
        """Build the sweep; exit if a value is invalid for the scenario."""
        from runner.campaigns.gate.gate_file import shared_network
        from runner.campaigns.sweep import Sweep
        from runner.campaigns.sweep_setup import check_size, swept_values
        from runner.scenario.sweep import cells_to_check

        swept = swept_values(self.file, self.scenario, inputs.parse_pairs("--sweep", values))
        trials = int(budget) if budget and budget.isdecimal() else None
        has_no_seed = seed is None and self.scenario.seed is None
        asked = Sweep(
            self.scenario.name,
            str(self.file.absolute()),
            self.scenario.sha256,
            swept,
            times,
            trials,
            inputs.seconds("--budget", budget) if budget and trials is None else None,
            seed,
            str(self.network.absolute()) if self.network else "",
            inputs.parse_pairs("--param", self.params),
            inputs.parse_pairs("--set", self.sets),
            shared_network(self.scenario.network),
            first_seed=random.SystemRandom().randrange(1, 2**30) if has_no_seed else None,
        )
        check_size(asked, has_budget=budget is not None)
        for cell in cells_to_check(swept):
            self._validate(cell)
        return asked

    def _validate(self, cell: dict[str, str]) -> None:
        others = [p for p in self.params if p.partition("=")[0].strip() not in cell]
        given = [*others, *map("=".join, cell.items())]
        scenario = inputs.load([self.file], network=self.network, params=given, sets=self.sets)[0]
        inputs.require_plannable([(self.file, scenario)], None)


def _create_folder(out: Path, asked: Sweep) -> Path:
    from runner.campaigns.gate.folder import GateFolder, GateFolderError

    try:
        return GateFolder.create(out, asked.gate()).path
    except GateFolderError as error:
        console.fail(f"{error}; choose another folder with --out", exit_codes.ABORTED)


def _describe_size(asked: Sweep, chosen: int) -> str:
    """Describe the number of combinations and trials."""
    part = f"{chosen} of " if chosen < asked.combinations else ""
    each = f"{asked.times} trials each" if asked.times > 1 else "one trial each"
    return (
        f"{asked.name}: {part}{count(asked.combinations, 'combination')} of {', '.join(asked.values)}, {each}"
    )


def _finish(
    folder: SweepFolder,
    course: CampaignScheduler,
    gate: Gate,
    *,
    csv: Path | None,
    plot: Path | None,
    markdown: Path | None,
    json: bool,
    color: bool,
) -> NoReturn:
    """Write the reports, print the summary and exit."""
    from runner.campaigns.run_discovery import find
    from runner.campaigns.scheduler import TIME_LIMIT_REACHED
    from runner.campaigns.summary import summarize
    from runner.records.run_directory import DirectoryError

    is_spent, invalid = course.ended_by.startswith(TIME_LIMIT_REACHED), course.decision().invalid
    ended, path = invalid or ("" if is_spent else course.ended_by), folder.path
    try:
        folder.write(gate, course.decision(), course.results, is_over=not ended)
    except DirectoryError as error:
        ended = ended or str(error)
    found = summarize(find([path]))
    write_summary_files(found, csv=path / "table.csv", plot=path / "plot.svg", markdown=None)
    html_reports.write_summary(path, found)
    write_summary_files(found, csv=csv, plot=plot, markdown=markdown)
    print_summary({**found, "folder": str(path), "ended_by": ended}, json=json, color=color)
    if not json:
        console.out(clean(f"report.html, table.csv and plot.svg are in {path}"))
    if ended:
        remedy = "start a new sweep" if invalid else f"to resume: seatrial sweep {path}"
        console.note(clean(f"seatrial: {ended}; {remedy}"))
    told = {r.trial.series for r in course.results if r.counts}
    required = {r.trial.series for r in course.results} if is_spent else {s.name for s in gate.series}
    code = exit_codes.HELD if told and required <= told else exit_codes.INCONCLUSIVE
    left = any(r.exit_code == exit_codes.NOT_HEALED for r in course.results)
    raise typer.Exit(exit_codes.NOT_HEALED if left else exit_codes.ABORTED if ended else code)
