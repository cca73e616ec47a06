"""Runs a parameter sweep."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Unpack

from runner.advised_commands import command
from runner.api import arguments, html_reports, loading, output
from runner.api.arguments import Assignments, File
from runner.api.campaign_session import CampaignOptions, CampaignResult, Session, parse_budget
from runner.api.errors import InputError
from runner.api.study import QuantityArgument, Study
from runner.campaigns.gate.chart_pins import ChartPins
from runner.campaigns.gate.gate_file import scenario_of, shared_network
from runner.campaigns.gate.tally import short_list
from runner.campaigns.model import Gate, Result
from runner.campaigns.scheduler import TIME_LIMIT_REACHED, CampaignScheduler
from runner.campaigns.sweeps import sweep_setup
from runner.campaigns.sweeps.run_discovery import find
from runner.campaigns.sweeps.sweep import Sweep, SweepFolder
from runner.limits import MAX_TRIALS
from runner.networks import drivers
from runner.records import exit_codes
from runner.records.run_directory import DirectoryError
from runner.redaction import placeholders
from runner.reports import csv_table, plot
from runner.reports.formatting import count
from runner.reports.plot_cdf import plot_cdf
from runner.scenario.document.secrets import conceal_params, conceal_sets


def sweep(
    scenario: File,
    values: Mapping[str, object] | None = None,
    *,
    times: int | None = None,
    budget: int | str | None = None,
    seed: int | None = None,
    params: Assignments = None,
    overrides: Assignments = None,
    brief: bool = False,
    keep_failed: bool = False,
    quantities: Sequence[QuantityArgument] = (),
    statistic: str = "median",
    **options: Unpack[CampaignOptions],
) -> CampaignResult:
    """Run a scenario ``times`` (default: 5) with every combination of ``values``, or resume a sweep's folder.

    ``values`` maps parameters to lists, and defaults to the scenario's ``sweep``. ``quantities`` and
    ``statistic`` choose what the folder's plots and report show, as in ``Campaign.table``. Raises InputError
    or RunError. KeyboardInterrupt propagates after the heal.
    """
    session, study = Session(options), Study(quantities, statistic)
    path = arguments.path(scenario)
    times = arguments.integer("times", times, MAX_TRIALS)
    seed = arguments.integer("seed", seed)
    earlier_results: tuple[Result, ...] = ()  # those of a resumed sweep
    with loading.campaign_errors():
        if not path.is_dir():
            definition = _new_sweep(path, values, times or 5, budget, seed, params, overrides, session)
            definition = replace(definition, brief=brief)
            path = session.create_folder(definition.gate().name)
        elif any((values, budget, seed is not None, session.network, overrides, brief)):
            raise InputError(f"{path}: a resumed sweep keeps its original settings: only --times can change")
        else:
            definition, earlier_results = sweep_setup.load_resumed(path, times)
            given = loading.parse_pairs("--param", arguments.assignments("params", params))
            definition = sweep_setup.with_secrets(definition, given, path, allow_exec=session.allow_exec)
    gate = definition.gate()
    folder = SweepFolder(path, definition)
    jobs = session.parallel((series.name, scenario_of(series)) for series in gate.series)
    session.note(f"{_describe_size(definition, len(gate.series))}; {path}")
    with session.running():
        gate = ChartPins(path).apply(gate, path)
        scheduler = CampaignScheduler(
            gate,
            folder,
            parallel=jobs,
            options=session.trial_options(keep_failed=keep_failed, seed=definition.seed),
            whole=True,
            on_trial=output.trial_reporter(len(earlier_results), quiet=session.quiet),
            trials=lambda: session.processes(jobs),
            note=session.note,
            prepare=lambda: sweep_setup.require_same_inputs(gate, path),
            first_seed=definition.first_seed,
        )
        scheduler.run()
    concealed = [conceal_params(definition.params), conceal_sets(definition.sets), definition.values]
    secrets = {label: placeholders.placeholder(label) for label in placeholders.labels_in(concealed)}
    resume = command(
        "sweep",
        path,
        param=secrets,
        allow_exec=session.allow_exec,
        keep_failed=keep_failed,
        jobs=options.get("jobs"),
        quantity=[one for one in quantities if isinstance(one, str)],
        statistic=statistic != "median" and statistic,
    )
    return session.finish(_complete(folder, scheduler, gate, resume, study))


def _new_sweep(
    file: Path,
    values: Mapping[str, object] | None,
    times: int,
    budget: int | str | None,
    seed: int | None,
    params: Assignments,
    overrides: Assignments,
    session: Session,
) -> Sweep:
    """Build the definition of a new sweep, and check every value against the scenario in ``file``.

    ``values`` maps each swept parameter to its values, and ``times`` is the number of trials per combination.
    ``budget`` limits the number of trials or the time. ``params`` and ``overrides`` correspond to ``--param``
    and ``--set``.
    """
    network = session.network
    param_pairs, sets = arguments.assignments("params", params), arguments.assignments("overrides", overrides)
    (scenario,) = loading.load(
        [file], network=network, params=param_pairs, sets=sets, allow_exec=session.allow_exec
    )
    value_texts = _values_as_text(values)
    has_no_seed = seed is None and scenario.seed is None
    swept_values = sweep_setup.swept_values(file, scenario, value_texts)
    max_trials, max_time_s = parse_budget(None if budget == "" else budget)
    definition = Sweep(
        name=scenario.name,
        file=str(file.absolute()),
        sha256=scenario.sha256,
        values=swept_values,
        times=times,
        trials=max_trials,
        time_s=max_time_s,
        seed=seed,
        network=str(network.absolute()) if network else "",
        params=loading.parse_pairs("--param", param_pairs),
        sets=loading.parse_pairs("--set", sets),
        shares=shared_network(scenario.network),  # identifies the existing network, if the trials use one
        # Without a given seed, every combination counts its trials' seeds up from this random one.
        first_seed=random.SystemRandom().randrange(1, 2**30) if has_no_seed else None,
    )
    sweep_setup.check_size(definition, has_budget=bool(budget))
    loading.refuse(
        loading.sweep_problems(file, definition.values, network, definition.params, sets, drivers.survey)
    )
    return definition


def _values_as_text(values: Mapping[str, object] | None) -> dict[str, list[str] | str]:
    """Convert each swept parameter's value, or list of values, to text. Raises InputError."""
    plain_values = arguments.to_json(values or {})
    if not isinstance(plain_values, dict):
        raise InputError(f"values: expected a dict such as {{'loss': ['0%', '5%']}}, got {values!r}")
    return {
        name: [*map(arguments.text, value)] if isinstance(value, list) else arguments.text(value)
        for name, value in plain_values.items()
    }


def _describe_size(definition: Sweep, chosen: int) -> str:
    """Describe how many combinations a sweep runs (``chosen``), and how many trials of each."""
    subset = f"{chosen} of " if chosen < definition.combinations else ""
    trials_each = f"{definition.times} trials each" if definition.times > 1 else "one trial each"
    return (
        f"{definition.name}: {subset}{count(definition.combinations, 'combination')} of "
        f"{', '.join(definition.values)}, {trials_each}"
    )


def outcome_of(scheduler: CampaignScheduler, gate: Gate) -> tuple[int, str]:
    """Return a sweep's exit code, and why the sweep ended early (an empty string if it did not).

    A sweep only measures, so violated trials do not fail it. It succeeds if every combination of values has a
    conclusive trial. Running out of the time budget is a regular end, not an early one. ``gate`` is the sweep
    expressed as a gate, with one series of trials per combination.
    """
    is_budget_spent = scheduler.ended_by.startswith(TIME_LIMIT_REACHED)
    results = scheduler.results
    # ``invalid`` says why the trials cannot be pooled, if they cannot.
    ended_by = scheduler.decision().invalid or ("" if is_budget_spent else scheduler.ended_by)
    # Each series needs a conclusive trial, which is one that ``counts``.
    conclusive = {result.trial.series for result in results if result.counts}
    if is_budget_spent:  # the series that never ran are excused
        required = {result.trial.series for result in results}
    else:
        required = {series.name for series in gate.series}
    if any(result.exit_code == exit_codes.NOT_HEALED for result in results):
        return exit_codes.NOT_HEALED, ended_by
    if ended_by:
        return exit_codes.ABORTED, ended_by
    code = exit_codes.HELD if conclusive and required <= conclusive else exit_codes.INCONCLUSIVE
    return code, ended_by


def _complete(
    folder: SweepFolder, scheduler: CampaignScheduler, gate: Gate, resume: str, study: Study
) -> CampaignResult:
    """Write the sweep's state and reports, warn if it is incomplete, and return its result."""
    code, ended_by = outcome_of(scheduler, gate)
    path = folder.path
    invalid = scheduler.decision().invalid  # why the trials cannot be pooled, which rules out a resume
    try:
        folder.write(gate, scheduler.decision(), scheduler.results, is_over=not ended_by)
    except DirectoryError as error:
        code = exit_codes.worst([code, exit_codes.ABORTED])
        ended_by = ended_by or str(error)
    result = CampaignResult(path, code, ended_by)
    try:
        result.summary = study.summarize(find([path]))
    except InputError as error:  # the trials must not be lost over it
        result.exit_code = exit_codes.worst([code, exit_codes.INCONCLUSIVE])
        retry = command("summary", path, quantity="NAME")
        output.warn(f"{'; '.join(error.reasons)}; the trials are kept, so correct that and run: {retry}")
    shown = result.summary.get("selected", ())
    output.write(path / "table.csv", csv_table.render_csv(result.summary))
    output.write(path / "plot.svg", plot.plot(result.summary, quantities=shown))
    output.write(path / "cdf.svg", plot_cdf(result.summary, quantities=shown))
    html_reports.write_summary(path, result.summary)
    if ended_by:
        remedy = "start a new sweep" if invalid else f"to resume: {resume}"
        output.warn(f"{ended_by}; {remedy}")
    elif code == exit_codes.INCONCLUSIVE:
        # A series is one combination of values. A result ``counts`` if its trial was conclusive.
        conclusive = {finished.trial.series for finished in scheduler.results if finished.counts}
        incomplete = [series.name for series in gate.series if series.name not in conclusive]
        output.warn(f"no conclusive trial for {short_list(incomplete)}; the report gives the reasons")
    return result
