"""``seatrial watch``: runs trials continuously against a long-lived testnet."""

from __future__ import annotations

import json as jsonlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, NoReturn

import typer

from runner.api import output
from runner.api.export_targets import open_exports, outage_reporter, validate_targets
from runner.cli.shared import console, inputs
from runner.cli.shared.options import AllowExec, Export, JsonFlag, NetworkFile, Quiet
from runner.records import exit_codes
from runner.reports.formatting import clean, count

if TYPE_CHECKING:
    from datetime import datetime

    from runner.campaigns.model import Series
    from runner.campaigns.watch.history import HistoryEntry
    from runner.campaigns.watch.quiet_hours import QuietHours
    from runner.campaigns.watch.scheduler import WatchScheduler
    from runner.engine.early_end import EarlyEndMode
    from runner.exporters.dispatcher import Exports
    from runner.scenario.model import Scenario

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial watch halves.yaml kill-f.yaml --network testnet.yaml --every 1h\n"
    "  seatrial watch gates/launch.yaml --quiet-hours 22:00-06:00 --days mon-fri\n"
    "  seatrial watch halves.yaml --error-budget '2 in 24h' --error-budget '1h in 7d' --keep 10GB\n\n"
    "\b\nExit codes: 1 an error budget is spent, 2 bad input (nothing was started), 4 interrupted or could\n"
    "not continue, 5 a fault could not be healed. Run the same command again to resume."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Run trials continuously on a long-lived testnet.")(watch)


def watch(
    files: Annotated[
        list[Path],
        typer.Argument(metavar="FILE...", help="Scenario files, or one gate file.", show_default=False),
    ],
    every: Annotated[
        str,
        typer.Option("--every", metavar="DURATION", help="Pause between trials, with up to 10% jitter."),
    ] = "30m",
    quiet_hours: Annotated[
        list[str],
        typer.Option(
            "--quiet-hours",
            metavar="FROM-TO",
            help="Inject no faults during these hours, such as 22:00-06:00 (repeatable).",
            show_default=False,
        ),
    ] = [],  # noqa: B006 - typer copies it
    days: Annotated[
        str, typer.Option("--days", metavar="DAYS", help="Inject faults only on these days, such as mon-fri.")
    ] = "mon-sun",
    time_zone: Annotated[
        str,
        typer.Option(
            "--time-zone",
            metavar="ZONE",
            help="Time zone for --quiet-hours and --days, such as Europe/Berlin. Default: local time.",
            show_default=False,
        ),
    ] = "",
    error_budget: Annotated[
        list[str],
        typer.Option(
            "--error-budget",
            metavar="BUDGET",
            help="Stop at this limit on violated trials ('3 in 24h') or unhealthy time ('2h in 7d').",
        ),
    ] = ["3 in 24h"],  # noqa: B006
    keep: Annotated[
        list[str],
        typer.Option(
            "--keep",
            metavar="SIZE|DURATION",
            help="Journal retention. Above a size (10GB), old journals are compressed, then deleted; "
            "after a duration (14d), they are deleted. Verdicts are kept.",
        ),
    ] = ["10GB"],  # noqa: B006
    network: NetworkFile = None,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Directory for the trials; reuse it to resume.")
    ] = Path("runs/watch"),
    export: Export = [],  # noqa: B006
    allow_exec: AllowExec = False,
    json: JsonFlag = False,
    quiet: Quiet = False,
) -> None:
    """Run trials on an existing network, one at a time, until an error budget is spent.

    While the network is unhealthy, no faults are injected; it is polled until it recovers. With --json, each
    trial is printed as one line on standard output. A trial starts only if the scenario's longest trial so
    far would end before the quiet hours.
    """
    from runner.campaigns.scheduler import TrialProcesses
    from runner.campaigns.watch import options
    from runner.campaigns.watch.alert_deduplication import AlertDeduplicator
    from runner.campaigns.watch.history import History, HistoryError
    from runner.campaigns.watch.pacing import Pace
    from runner.campaigns.watch.preconditions import watched_network
    from runner.campaigns.watch.scheduler import WatchScheduler
    from runner.engine.run import RunOptions
    from runner.records.run_directory import DirectoryError

    validate_targets(export, json=json)
    every_s = _parse_option("--every", options.parse_seconds, every)
    hours, zone = _quiet_hours(quiet_hours, days, time_zone)
    budgets = [_parse_option("--error-budget", options.error_budget, text) for text in error_budget]
    retention = _parse_option("--keep", options.retention, keep)

    series, scenarios, early = _load_series(files, network, allow_exec=allow_exec)
    with inputs.exit_on_setup_error():
        shared_network = watched_network(series, scenarios)

    try:
        history = History(out, shared_network)
        with open_exports(export) as exports:
            time_limits_s = _time_limits_s(scenarios)
            scheduler = WatchScheduler(
                series,
                history,
                Pace(every_s, hours),
                budgets=budgets,
                kept=retention,
                limits=time_limits_s,
                options=RunOptions(early=early, allow_exec=allow_exec),
                on_trial=_trial_reporter(
                    len(history.past_trials), shared_network, outage_reporter(exports), json=json, quiet=quiet
                ),
                note=_note_printer(quiet=quiet),
                waits=_wait_exporter(exports),
                trials=lambda: TrialProcesses(AlertDeduplicator(exports.feed) if exports else None),
            )
            if not quiet:
                _print_header(len(history.past_trials), out, hours, zone, quiet_hours, days)
            scheduler.run()
            if exports:
                exports.emit("stopped", {"why": scheduler.spent or scheduler.ended_by})
    except (HistoryError, DirectoryError) as error:
        console.fail(str(error), exit_codes.ABORTED)
    _finish(scheduler)


def _parse_option[Value](
    option: str, parse: Callable[[str], Value] | Callable[[Sequence[str]], Value], raw_value: object
) -> Value:
    """Parse an option's value; exit if it is invalid."""
    try:
        return parse(raw_value)  # type: ignore[arg-type]
    except ValueError as error:
        console.fail(f"{option}: {error}")


def _quiet_hours(hours: Sequence[str], days: str, zone: str) -> tuple[QuietHours, str]:
    """Parse the schedule's options; return the schedule and the name of its time zone."""
    from runner.campaigns.watch import options
    from runner.campaigns.watch.quiet_hours import QuietHours

    time_zone, zone_name = _parse_option("--time-zone", options.zone, zone)
    spans = tuple(_parse_option("--quiet-hours", options.hours, text) for text in hours)
    return QuietHours(time_zone, spans, _parse_option("--days", options.days, days)), zone_name


def _load_series(
    files: Sequence[Path], network: Path | None, *, allow_exec: bool
) -> tuple[Sequence[Series], dict[str, Scenario], EarlyEndMode]:
    """Load one gate file or several scenario files for ``watch``; exit on bad input.

    Return the series of trials, their scenarios by name, and when a trial may end early.
    """
    from runner.campaigns.gate.gate_file import shared_network
    from runner.campaigns.model import Series
    from runner.scenario.document.file_kinds import is_gate, top_level_keys

    gates = [file for file in files if is_gate(top_level_keys(file))]
    if gates and len(files) > 1:
        console.fail(f"{gates[0]} is a gate file, which has its own scenarios: pass no other files with it")
    if gates:
        loaded_gate = inputs.load_gate(gates[0], network, allow_exec=allow_exec)
        assert loaded_gate.gate is not None
        early_end: EarlyEndMode = "decided" if loaded_gate.gate.brief else "violated"
        return (loaded_gate.gate.series, dict(loaded_gate.scenarios), early_end)
    loaded_scenarios = inputs.load(files, network=network, allow_exec=allow_exec)
    inputs.require_plannable(zip(files, loaded_scenarios, strict=True), seed=None)
    network_path = str(network.absolute()) if network else ""
    series = [
        Series(
            scenario.name, str(file.absolute()), network=network_path, shares=shared_network(scenario.network)
        )
        for file, scenario in zip(files, loaded_scenarios, strict=True)
    ]
    scenarios = {scenario.name: scenario for scenario in loaded_scenarios}
    if len(scenarios) < len(loaded_scenarios):
        console.fail("two scenarios have the same name: give each a unique 'name'")
    return series, scenarios, "violated"


def _time_limits_s(scenarios: Mapping[str, Scenario]) -> dict[str, float]:
    """Return the ``limits.time`` of each scenario that has one, in seconds."""
    return {
        name: scenario.limits.time.seconds(scenario.network.units)
        for name, scenario in scenarios.items()
        if scenario.limits.time
    }


def _note_printer(*, quiet: bool) -> Callable[[str], None]:
    """Return a callback that prints the scheduler's notes, or that discards them if ``quiet``."""

    def print_note(text: str) -> None:
        if not quiet:
            console.note(clean(text))

    return print_note


def _wait_exporter(exports: Exports | None) -> Callable[[datetime, str, str], None]:
    """Return a callback that exports the next trial's start time and the reason for waiting."""

    def export_wait(until: datetime, reason: str, detail: str) -> None:
        if exports:
            exports.emit("waiting", {"until": until.isoformat(), "why": reason, "detail": detail})

    return export_wait


def _trial_reporter(
    earlier_trials: int, network: str, report_outages: Callable[[], None], *, json: bool, quiet: bool
) -> Callable[[HistoryEntry], None]:
    """Return a callback that reports a finished trial, changed inputs and outages of export targets."""
    from runner.campaigns.gate.tally import short_list
    from runner.campaigns.watch.history import to_json

    print_result = output.trial_reporter(earlier_trials, quiet=quiet)

    def report_trial(entry: HistoryEntry) -> None:
        print_result(entry.result)
        if entry.changes:
            console.note(
                clean(f"seatrial: inputs changed before {entry.result.trial}: {short_list(entry.changes)}")
            )
        report_outages()
        if json:
            console.out(jsonlib.dumps(to_json(entry, network), ensure_ascii=False))

    return report_trial


def _print_header(
    earlier_trials: int, out: Path, hours: QuietHours, zone: str, quiet_hours: Sequence[str], days: str
) -> None:
    """Print the output directory, the schedule and its time zone.

    ``quiet_hours`` and ``days`` are the options as the user wrote them. ``hours`` is the parsed schedule, and
    ``zone`` the name of its time zone.
    """
    from runner.campaigns.watch.scheduler import wall_clock

    resumed = f"{count(earlier_trials, 'trial')} so far; " if earlier_trials else ""
    console.note(clean(f"{resumed}{out}"))
    local_time = f"{wall_clock().astimezone(hours.zone):%a %H:%M %Z}"
    quiet = f"quiet hours {', '.join(quiet_hours)}; " if quiet_hours else ""
    console.note(clean(f"{quiet}trials run {days}; time zone {zone} (now {local_time})"))


def _finish(scheduler: WatchScheduler) -> NoReturn:
    """Print why watching stopped, and exit with the matching code."""
    if scheduler.spent:
        console.fail(f"the error budget is spent: {scheduler.spent}", exit_codes.VIOLATED)
    console.fail(scheduler.ended_by, exit_codes.NOT_HEALED if scheduler.left_fault else exit_codes.ABORTED)
