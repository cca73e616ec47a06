"""``seatrial run``: runs one or more trials and shows their progress."""

from __future__ import annotations

import json as jsonlib
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from runner.api import manifest
from runner.api.export_targets import event_callback, open_exports, validate_targets
from runner.api.loading import lease_seconds
from runner.api.trial import TrialResult
from runner.cli.shared import console, inputs
from runner.cli.shared.options import (
    AllowExec,
    Evidence,
    Export,
    Files,
    Image,
    JsonFlag,
    Junit,
    KeepFailed,
    NetworkFile,
    NoColor,
    Params,
    PodTemplate,
    PodTimeout,
    Quiet,
    Seed,
    Sets,
    Sign,
)
from runner.cli.shared.plan_preview import format_plan, make_plan
from runner.cli.shared.trial_results import TrialOptions, finish
from runner.cli.shared.trial_runner import run_trial
from runner.limits import MAX_JOBS, MAX_TRIALS
from runner.records import exit_codes
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.engine.trial_request import TrialRequest
    from runner.scenario.model import Scenario


EPILOG = (
    "\b\nExamples:\n"
    "  seatrial run halves.yaml\n"
    "  seatrial run halves.yaml --seed 7 --set network.nodes.count=20\n"
    "  seatrial run scenarios/devnet/*.yaml --jobs 2 --junit report.xml\n"
    "  seatrial run halves.yaml --repeat 30 --fail-fast --json > runs.json\n\n"
    "\b\nExit codes: 0 held, 1 violated, 2 bad input (nothing was started), 3 inconclusive,\n"
    "4 aborted or could not run, 5 a fault could not be healed.\n"
    "With several trials, the order of precedence is 5, 4, 1, 3, 0."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Run trials of scenario files.")(run)


def run(
    files: Files,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Directory in which to create run directories.")
    ] = Path("runs"),
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006 - typer copies it
    sets: Sets = [],  # noqa: B006
    keep: Annotated[
        bool, typer.Option("--keep", help="Leave the network running when the trial is over, until Ctrl-C.")
    ] = False,
    keep_on_violation: Annotated[
        bool,
        typer.Option("--keep-on-violation", help="Like --keep, but only if an expectation was violated."),
    ] = False,
    repeat: Annotated[
        int,
        typer.Option(
            "--repeat",
            metavar="N",
            min=1,
            max=MAX_TRIALS,
            help="Run each file N times. An explicit seed is reused for every trial.",
        ),
    ] = 1,
    jobs: Annotated[
        int,
        typer.Option("--jobs", metavar="N", min=1, max=MAX_JOBS, help="Number of trials to run in parallel."),
    ] = 1,
    fail_fast: Annotated[
        bool, typer.Option("--fail-fast", help="Start no further trial after one that did not hold.")
    ] = False,
    timeout: Annotated[
        str | None,
        typer.Option(
            "--timeout",
            metavar="DURATION",
            help="Heal and abort a trial after this time, unless only its final reads and final stop remain.",
        ),
    ] = None,
    lease: Annotated[
        str | None,
        typer.Option(
            "--lease",
            metavar="DURATION",
            help="Heal faults automatically after the runner has been unreachable for this long. "
            "Default: 30s for local networks, otherwise 45s.",
        ),
    ] = None,
    junit: Junit = None,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Print the planned faults and targets without running.")
    ] = False,
    brief: Annotated[
        bool,
        typer.Option(
            "--brief", help="End the trial once the network has recovered, and miss any later relapse."
        ),
    ] = False,
    fail_early: Annotated[
        bool,
        typer.Option(
            "--fail-early", help="End the trial at the first definite violation (implied by --brief)."
        ),
    ] = False,
    undisturbed: Annotated[
        bool,
        typer.Option("--undisturbed", help="Run a control trial, which injects no faults."),
    ] = False,
    evidence: Evidence = False,
    sign: Sign = None,
    export: Export = [],  # noqa: B006
    events: Annotated[int | None, typer.Option("--events", hidden=True)] = None,
    run_name: Annotated[str, typer.Option("--run-name", hidden=True)] = "",
    allow_exec: AllowExec = False,
    keep_failed: KeepFailed = False,
    in_cluster: Annotated[
        bool,
        typer.Option("--in-cluster", help="Run as a Kubernetes Job that continues if you disconnect."),
    ] = False,
    image: Image = "",
    pod_template: PodTemplate = None,
    pod_timeout: PodTimeout = None,
    json: JsonFlag = False,
    quiet: Quiet = False,
    verbose: Annotated[
        bool,
        typer.Option(
            "--verbose", "-v", help="Print the evidence behind the verdict, and write logs/diagnostic.log."
        ),
    ] = False,
    no_color: NoColor = False,
    blind_spots: Annotated[
        bool, typer.Option("--blind-spots", help="Find a held run's blind spots even if the run is large.")
    ] = False,
    needs_all_checks: Annotated[bool, typer.Option("--needs-all-checks", hidden=True)] = False,
    gate_needs: Annotated[str, typer.Option("--gate-needs", hidden=True)] = "null",
) -> None:
    """Run trials: start the network, inject the timeline's faults, heal them and report a verdict.

    Progress goes to standard error, the summary to standard output. With --json, the output is the content of
    verdict.json, or a list of verdicts if several trials were requested.
    """
    options = TrialOptions(
        out=out,
        seed=seed,
        keep="always" if keep else "on_violation" if keep_on_violation else "never",
        lease_s=None if lease is None else _parse_lease(lease),
        timeout_s=None if timeout is None else inputs.seconds("--timeout", timeout),
        json=json,
        quiet=quiet,
        verbose=verbose,
        color=not no_color,
        # When the trial may end early: once its verdict is decided, only once it is violated, or never.
        early="decided" if brief else "violated" if fail_early else "",
        undisturbed=undisturbed,
        evidence=evidence or sign is not None,
        sign=sign,
        name=Path(run_name).name,
        allow_exec=allow_exec,
        keep_failed=keep_failed,
        blind_spots=blind_spots,
        junit=junit,
        needs_all_checks=needs_all_checks,
        gate_needs=jsonlib.loads(gate_needs),
        phase=None if repeat > 1 or run_name else 0.0,  # only a gate's trials are named
        watches_deadline=not (brief or run_name),
    )
    manifest.validate_key(sign)
    validate_targets(export, json=json)
    # None: a dry run executes nothing, so external programs need no permission.
    allowed = None if dry_run and not allow_exec else allow_exec
    scenarios = inputs.load(files, network=network, params=param, sets=sets, allow_exec=allowed)
    inputs.require_plannable(zip(files, scenarios, strict=True), seed)
    if dry_run:
        _print_dry_run(zip(files, scenarios, strict=True), seed, network=network, params=param, sets=sets)
        return
    if in_cluster:
        if len(files) * repeat > 1 or options.keep != "never" or keep_failed:
            console.fail(
                "--in-cluster runs a single trial, and cannot be used with --keep, --keep-on-violation "
                "or --keep-failed"
            )
        # This call exits with the trial's code, so the local runs below are not reached.
        _run_in_cluster(scenarios[0], options, export, image, pod_template, pod_timeout)
    if options.keep != "never" and len(files) * repeat > 1:
        console.fail("--keep and --keep-on-violation are for a single trial")
    trials = [
        (file, scenario) for file, scenario in zip(files, scenarios, strict=True) for _ in range(repeat)
    ]
    options = replace(options, several=len(trials) > 1)
    interrupted = False
    if jobs > 1 and len(trials) > 1:
        from runner.engine.trial_request import TrialRequest

        # The request that all trials share; each trial fills in its own scenario.
        template = TrialRequest(
            scenario="",
            out=str(out),
            options=options.engine,
            network=str(network or ""),
            params=inputs.parse_pairs("--param", param),
            sets=inputs.parse_pairs("--set", sets),
            verbose=verbose,
        )
        results, interrupted = _run_in_parallel(
            trials, options, template, export, jobs=jobs, fail_fast=fail_fast
        )
    else:
        with open_exports(export, events) as exports:
            options = replace(options, exports=exports)
            labelled_trials = [(str(file), scenario) for file, scenario in trials]
            results = _run_serially(labelled_trials, options, fail_fast=fail_fast)
    finish(results, options, interrupted=interrupted)


def _print_dry_run(scenarios: Iterable[tuple[Path, Scenario]], seed: int | None, **flags: Any) -> None:
    """Print each plan and the resources that its run would create."""
    from runner.networks import drivers
    from runner.networks.base import NetworkError

    for file, scenario in scenarios:
        console.out(format_plan(make_plan(file, scenario, seed), seed, **flags), end="")
        try:
            lines = drivers.planned_resources(scenario.network)
        except NetworkError as error:
            console.fail(str(error), exit_codes.ABORTED)
        console.out("\ntemporary resources that the run would create")
        for line in lines or ("only the node processes on this machine",):
            console.out(f"  {clean(line)}")


def _parse_lease(text: str) -> float:
    with inputs.exit_on_input_error():
        return lease_seconds("--lease", text)


def _run_serially(
    trials: list[tuple[str, Scenario]], options: TrialOptions, *, fail_fast: bool
) -> list[TrialResult]:
    """Run labelled scenarios in turn. Stop at an interrupt, or with ``fail_fast`` at a failure."""
    results: list[TrialResult] = []
    for number, (label, scenario) in enumerate(trials, 1):
        if len(trials) > 1 and not options.quiet:
            console.note(f"--- {label} ({number} of {len(trials)})")
        results.append(run_trial(label, scenario, options))
        if results[-1].exit_code and fail_fast and number < len(trials):
            console.note(f"seatrial: {len(trials) - number} more not started (--fail-fast)")
            break
        if results[-1].interrupted:
            break
    return results


def _run_in_parallel(
    trials: list[tuple[Path, Scenario]],
    options: TrialOptions,
    template: TrialRequest,
    export: Export,
    *,
    jobs: int,
    fail_fast: bool,
) -> tuple[list[TrialResult], bool]:
    """Run up to ``jobs`` trials at a time; return their results and whether a signal stopped them.

    ``template`` has the settings that all trials share, and ``export`` the targets of ``--export``.
    """
    from runner.campaigns.gate.gate_file import shared_network
    from runner.cli.shared import parallel_trials

    # Trials that use the same existing network must run one after another.
    shared_networks = [shared_network(scenario.network) for _, scenario in trials]
    with open_exports(export) as exports:
        return parallel_trials.run_all(
            [file for file, _ in trials],
            options,
            extra=(),
            template=template,
            jobs=jobs,
            fail_fast=fail_fast,
            shared=shared_networks,
            heard=event_callback(exports),
        )


def _run_in_cluster(
    scenario: Scenario,
    options: TrialOptions,
    export: Export,
    image: Image,
    pod_template: PodTemplate,
    pod_timeout: PodTimeout,
) -> None:
    """Run one trial as a Kubernetes Job, and exit with its code.

    The last four arguments are the values of the command-line options with the same names.
    """
    from runner.cli.shared import cluster_trial
    from runner.engine.trial_request import flags_of

    flags = flags_of(options.engine, verbose=options.verbose)
    pod = cluster_trial.pod_options(pod_template, pod_timeout)
    with open_exports(export) as exports:
        cluster_trial.run(scenario, replace(options, exports=exports), flags, image=image, pod=pod)
