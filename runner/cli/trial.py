"""``seatrial run``: runs one or more trials and shows their progress."""

from __future__ import annotations

import json as jsonlib
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from runner.cli import console, source, verify
from runner.cli.exporting import exporting, heard, refuse_targets
from runner.cli.options import (
    AllowExec,
    Evidence,
    Export,
    Files,
    Image,
    JsonFlag,
    NetworkFile,
    NoColor,
    Params,
    Quiet,
    Seed,
    Sets,
    Sign,
)
from runner.cli.trials_over import Done, Options, finish, without
from runner.limits import MAX_JOBS, MAX_TRIALS
from runner.reports.wording import clean

if TYPE_CHECKING:
    from runner.engine.run import Outcome
    from runner.exporters.exports import Exports
    from runner.scenario.model import Scenario

Listener = Callable[[Mapping[str, Any]], None]

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial run halves.yaml\n"
    "  seatrial run halves.yaml --seed 7 --set network.nodes.count=20\n"
    "  seatrial run scenarios/devnet/*.yaml --jobs 2 --junit report.xml\n"
    "  seatrial run halves.yaml --repeat 30 --fail-fast --json > runs.json\n\n"
    "\b\nExit codes: 0 held, 1 violated, 2 bad input (nothing was started), 3 inconclusive,\n"
    "4 aborted or could not run, 5 something could not be healed; of several runs the first\n"
    "that applies of 5, 4, 1, 3, 0."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Run trials of scenario files.")(run)


def run(
    files: Files,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Folder in which run directories are made.")
    ] = Path("runs"),
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006 - typer copies it
    sets: Sets = [],  # noqa: B006
    keep: Annotated[
        bool, typer.Option("--keep", help="Leave the network running when the trial is over, until Ctrl-C.")
    ] = False,
    keep_on_violation: Annotated[
        bool, typer.Option("--keep-on-violation", help="The same, only if an expectation was violated.")
    ] = False,
    repeat: Annotated[
        int,
        typer.Option(
            "--repeat",
            metavar="N",
            min=1,
            max=MAX_TRIALS,
            help="Run each file N times (a seed that is given stays the same).",
        ),
    ] = 1,
    jobs: Annotated[
        int, typer.Option("--jobs", metavar="N", min=1, max=MAX_JOBS, help="Trials at the same time.")
    ] = 1,
    fail_fast: Annotated[
        bool, typer.Option("--fail-fast", help="Start no further trial after one that did not hold.")
    ] = False,
    timeout: Annotated[
        str | None,
        typer.Option("--timeout", metavar="DURATION", help="Heal and end a trial that takes longer."),
    ] = None,
    lease: Annotated[
        str | None,
        typer.Option(
            "--lease",
            metavar="DURATION",
            help="Faults heal by themselves when the runner is gone for so long (local: 30s, else 45s).",
        ),
    ] = None,
    junit: Annotated[
        Path | None,
        typer.Option("--junit", metavar="FILE", help="Also write a JUnit report of all trials there."),
    ] = None,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Say what would be done to whom, and do nothing.")
    ] = False,
    brief: Annotated[
        bool, typer.Option("--brief", help="End as soon as all that is awaited after faults has held.")
    ] = False,
    fail_early: Annotated[
        bool,
        typer.Option(
            "--fail-early", help="End as soon as an expectation is violated for good (so does --brief)."
        ),
    ] = False,
    undisturbed: Annotated[
        bool,
        typer.Option("--undisturbed", help="Leave the faults out: what fails then is none of their doing."),
    ] = False,
    evidence: Evidence = False,
    sign: Sign = None,
    export: Export = [],  # noqa: B006
    events: Annotated[int | None, typer.Option("--events", hidden=True)] = None,
    run_name: Annotated[str, typer.Option("--run-name", hidden=True)] = "",
    allow_exec: AllowExec = False,
    in_cluster: Annotated[
        bool,
        typer.Option("--in-cluster", help="The runner is in the cluster too, and goes on without this one."),
    ] = False,
    image: Image = "",
    json: JsonFlag = False,
    quiet: Quiet = False,
    no_color: NoColor = False,
) -> None:
    """Run trials: start the network, inject what the timeline says, judge, heal.

    Progress goes to standard error, the summary to standard output; with --json the content of verdict.json,
    or a list of them where more than one trial was asked for.
    """
    options = Options(
        out=out,
        seed=seed,
        keep="always" if keep else "on_violation" if keep_on_violation else "never",
        lease_s=None if lease is None else _lease(lease),
        timeout_s=None if timeout is None else source.seconds("--timeout", timeout),
        json=json,
        quiet=quiet,
        color=not no_color,
        early="decided" if brief else "violated" if fail_early else "",
        undisturbed=undisturbed,
        evidence=evidence or sign is not None,
        sign=sign,
        name=Path(run_name).name,
        allow_exec=allow_exec,
    )
    verify.refuse_key(sign)
    refuse_targets(export, json=json)
    allowed = allow_exec or dry_run
    scenarios = source.load(files, network=network, params=param, sets=sets, allow_exec=allowed)
    source.refuse_unplannable(zip(files, scenarios, strict=True), seed)
    if dry_run:
        _foretell(zip(files, scenarios, strict=True), seed)
        return
    also = {"--brief": brief, "--fail-early": fail_early, "--undisturbed": undisturbed}
    if in_cluster:
        from runner.cli import incluster

        if len(files) * repeat > 1 or options.keep != "never":
            console.fail("--in-cluster is for a single trial whose network is not kept")
        given = {"--seed": seed, "--timeout": timeout, "--lease": lease}
        words = [str(word) for option in given.items() if option[1] is not None for word in option]
        words += ["--allow-exec"] if allow_exec else []
        words += [w for w, wanted in also.items() if wanted]
        with exporting(export) as exports:
            incluster.run(scenarios[0], replace(options, exports=exports), words, image=image)
    if options.keep != "never" and len(files) * repeat > 1:
        console.fail("--keep and --keep-on-violation are for a single trial")
    work = [(file, scenario) for file, scenario in zip(files, scenarios, strict=True) for _ in range(repeat)]
    options = replace(options, several=len(work) > 1)
    interrupted = False
    if jobs > 1 and len(work) > 1:
        from runner.cli import parallel
        from runner.gates.gate_file import shared_network

        extra = [*(["--network", str(network)] if network else [])]
        extra += ["--allow-exec"] if allow_exec else []
        extra += [w for w, wanted in also.items() if wanted]
        extra += [w for p in param for w in ("--param", p)] + [w for s in sets for w in ("--set", s)]
        shared = [shared_network(s.network) for _, s in work]
        with exporting(export) as exports:
            done, interrupted = parallel.run_all(
                [f for f, _ in work], options, extra,
                jobs=jobs, fail_fast=fail_fast, shared=shared, heard=heard(exports),
            )  # fmt: skip
    else:
        with exporting(export, events) as exports:
            options = replace(options, exports=exports)
            done = _one_by_one([(str(f), s) for f, s in work], options, fail_fast=fail_fast)
    if junit is not None:
        _write_junit(junit, done, out)
    finish(done, options, interrupted=interrupted)


def _foretell(scenarios: Iterable[tuple[Path, Scenario]], seed: int | None) -> None:
    """Print each plan and the resources that its run would create."""
    from runner.cli.files import foretold, planned_of
    from runner.networks import drivers
    from runner.networks.base import NetworkError

    for file, scenario in scenarios:
        console.out(foretold(planned_of(file, scenario, seed), seed), end="")
        try:
            lines = drivers.foretell(scenario.network)
        except NetworkError as error:
            console.fail(str(error), console.ABORTED)
        console.out("\nwhat would be made there, and taken away again")
        for line in lines or ("nothing beside the nodes' processes on this machine",):
            console.out(f"  {clean(line)}")


def _lease(text: str) -> float:
    seconds = source.seconds("--lease", text)
    if seconds < 1:
        console.fail(f"--lease: '{text}' is shorter than a busy machine may pause a runner: at least 1s")
    return seconds


def engine(scenario: Scenario, options: Options, listener: Listener) -> Outcome:
    """Import and call ``run_scenario``; tests replace this function."""
    from runner.engine.run import RunOptions, run_scenario

    how = RunOptions(
        seed=options.seed,
        choices=options.choices,
        lease_s=options.lease_s,
        keep=options.keep,
        timeout_s=options.timeout_s,
        early=options.early,
        undisturbed=options.undisturbed,
        name=options.name,
        allow_exec=options.allow_exec,
    )
    return run_scenario(scenario, out=options.out, options=how, listener=listener)


def perform(label: str, scenario: Scenario, options: Options) -> Done:
    """Run one trial in this process, show its progress on stderr, and write its reports."""
    from runner.cli.showing import showing
    from runner.records.directory import DirectoryError
    from runner.records.journal import JournalError

    try:
        with showing(scenario, quiet=options.quiet, color=options.color) as listener:
            outcome = engine(scenario, options, _both(listener, options.exports))
    except (DirectoryError, JournalError) as error:
        return Done(label, console.ABORTED, None, None, no_directory(error))
    for problem in outcome.problems:
        console.note(clean(problem))
    if outcome.directory is None:
        return Done(label, outcome.exit_code, None, None, outcome.message)
    verdict = source.verdict_of(outcome.directory)
    events: list[dict[str, Any]] = []
    if verdict is None and outcome.verdict is not None:  # the run directory was lost meanwhile
        verdict = {**outcome.verdict.to_json(), "exit_code": outcome.exit_code}
    elif verdict is not None:
        verdict["exit_code"] = outcome.exit_code  # includes problems found during teardown
        events = _leave_reports(outcome.directory, scenario, verdict)
    if verdict is not None and options.exports is not None:
        options.exports.judged(verdict)
    interrupted = any(e["event"] == "end" and e.get("why") == "interrupt" for e in events)
    return Done(label, outcome.exit_code, verdict, outcome.directory, outcome.message, interrupted)


def _both(listener: Listener, exports: Exports | None) -> Listener:
    if exports is None:
        return listener

    def listen(event: Mapping[str, Any]) -> None:
        exports.feed(event)
        listener(event)

    return listen


def no_directory(error: Exception) -> str:
    """Format the error for a run directory that could not be created, with the remedy."""
    return f"{error}; choose another folder with --out"


def _one_by_one(work: list[tuple[str, Scenario]], options: Options, *, fail_fast: bool) -> list[Done]:
    done: list[Done] = []
    for number, (label, scenario) in enumerate(work, 1):
        if len(work) > 1 and not options.quiet:
            console.note(f"--- {label} ({number} of {len(work)})")
        done.append(perform(label, scenario, options))
        if done[-1].exit_code and fail_fast and number < len(work):
            console.note(f"seatrial: {len(work) - number} more not started (--fail-fast)")
            break
        if done[-1].interrupted:
            break
    return done


def _leave_reports(directory: Path, scenario: Scenario, verdict: dict[str, Any]) -> list[dict[str, Any]]:
    """Write the HTML, JUnit, SVG and Chaos Toolkit reports; return the run's events.

    A failure only warns, so the verdict is not lost.
    """
    from runner.chaostoolkit.journal import journal
    from runner.reports.junit import junit
    from runner.reports.page import FILE
    from runner.reports.page.run import page_of_run
    from runner.reports.picture import picture

    events = source.events_of(directory)
    try:
        (directory / "junit.xml").write_text(junit([verdict], took_s=[_took(events)]), encoding="utf-8")
        (directory / "picture.svg").write_text(picture(events, verdict), encoding="utf-8")
        text = jsonlib.dumps(journal(scenario, events, verdict), indent=2, ensure_ascii=False)
        (directory / "chaostoolkit-journal.json").write_text(text + "\n", encoding="utf-8")
        page = page_of_run(scenario, events, verdict, str(directory))
        (directory / FILE).write_text(page, encoding="utf-8")
    except Exception as error:
        console.note(f"seatrial: a report could not be written: {clean(str(error))}")
    return events


def _took(events: list[dict[str, Any]]) -> float:
    """Return a run's duration in seconds."""
    return float(events[-1]["t"]) if events else 0.0


def _write_junit(file: Path, done: list[Done], out: Path) -> None:
    from runner.reports.junit import junit

    verdicts = [d.verdict or without(d) for d in done]
    folders = [d.directory or out / str(v.get("run", "")) for d, v in zip(done, verdicts, strict=True)]
    took = [_took(source.events_of(f)) if (f / "journal.jsonl").is_file() else 0.0 for f in folders]
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(junit(verdicts, took_s=took), encoding="utf-8")
    except OSError as error:
        console.note(f"seatrial: {file} could not be written: {error.strerror}")
