"""``seatrial gate``: runs many trials and decides whether a release may launch."""

from __future__ import annotations

import json as jsonlib
import sys
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from runner.cli.shared import campaign_output, console, html_reports, inputs, manifest
from runner.cli.shared.export_targets import event_callback, open_exports, validate_targets
from runner.cli.shared.options import (
    AllowExec,
    Export,
    Image,
    JsonFlag,
    KeepFailed,
    NetworkFile,
    NoColor,
    PodTemplate,
    PodTimeout,
    Quiet,
    Sign,
)
from runner.limits import MAX_JOBS
from runner.records import exit_codes
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from runner.campaigns.gate.folder import GateFolder
    from runner.campaigns.gate.gate_file import LoadedGate
    from runner.campaigns.model import Gate
    from runner.campaigns.scheduler import CampaignScheduler, TrialProcesses
    from runner.campaigns.trial_processes import EventCallback

    PoolFactory = Callable[[EventCallback | None, Path], TrialProcesses]

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial gate gates/launch.yaml\n"
    "  seatrial gate gates/launch.yaml --baseline last --junit report.xml\n"
    "  seatrial gate runs/20261221-101500-launch     resume after an interruption\n\n"
    "\b\nExit codes: 0 launch, 1 do not launch, 2 bad input (nothing was started), 3 cannot tell,\n"
    "4 interrupted, 5 a fault could not be healed."
)
CODES = {
    "launch": exit_codes.HELD,
    "do not launch": exit_codes.VIOLATED,
    "cannot tell": exit_codes.INCONCLUSIVE,
}


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Run a release gate and decide whether to launch.")(gate)


def gate(
    file: Annotated[
        Path,
        typer.Argument(metavar="GATE", help="A gate file, or a gate's folder to resume.", show_default=False),
    ],
    baseline: Annotated[
        str | None,
        typer.Option(
            "--baseline",
            metavar="GATE",
            help="Compare recovery with this earlier gate: a folder, 'last' (the last launch) or 'none'.",
            show_default=False,
        ),
    ] = None,
    network: NetworkFile = None,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Directory in which to create the gate's folder.")
    ] = Path("runs"),
    jobs: Annotated[
        int | None,
        typer.Option(
            "--jobs",
            metavar="N",
            min=1,
            max=MAX_JOBS,
            help="Number of trials to run in parallel.",
            show_default=False,
        ),
    ] = None,
    whole: Annotated[
        bool, typer.Option("--all", help="Run every trial, even after the decision is certain.")
    ] = False,
    junit: Annotated[
        Path | None, typer.Option("--junit", metavar="FILE", help="Also write a JUnit report to this file.")
    ] = None,
    markdown: Annotated[
        Path | None,
        typer.Option("--markdown", metavar="FILE", help="Append the decision to this Markdown file."),
    ] = None,
    sign: Sign = None,
    export: Export = [],  # noqa: B006 - typer copies it
    allow_exec: AllowExec = False,
    keep_failed: KeepFailed = False,
    in_cluster: Annotated[
        bool,
        typer.Option("--in-cluster", help="Run trials in Kubernetes pods; --jobs sets the number of pods."),
    ] = False,
    image: Image = "",
    pod_template: PodTemplate = None,
    pod_timeout: PodTimeout = None,
    context: Annotated[
        str,
        typer.Option(
            "--context",
            metavar="NAME",
            help="Kubeconfig context for --in-cluster, if no network specifies one.",
            show_default=False,
        ),
    ] = "",
    json: JsonFlag = False,
    quiet: Quiet = False,
    no_color: NoColor = False,
) -> None:
    """Run the trials of a gate until its decision is certain: launch, do not launch, or cannot tell.

    Progress goes to standard error, and the decision (with --json, gate.json) to standard output.
    """
    from runner.campaigns import resume
    from runner.campaigns.chart_pins import ChartPins
    from runner.campaigns.gate.folder import GateFolder
    from runner.campaigns.gate.preparation import choose_baseline, load_resumed, resumed_network
    from runner.campaigns.scheduler import CampaignScheduler, TrialProcesses

    with _errors_as_json(file, json=json), inputs.exit_on_setup_error():
        if in_cluster and keep_failed:
            console.fail("--keep-failed cannot be used with --in-cluster: replay the failed trial instead")
        manifest.validate_key(sign)
        validate_targets(export, json=json)
        own, stored = load_resumed(file)
        if stored:
            network = resumed_network(stored.gate, network)
        pins, source = ChartPins(own), Path(stored.gate.file) if stored else file
        read = inputs.load_gate(source, network, allow_exec=allow_exec, survey=pins.survey)
        assert read.gate is not None
        if stored and stored.gate.sha256 != read.gate.sha256:
            console.fail(f"{stored.gate.file} has changed since the gate started; start a new gate")
        asked, before = choose_baseline(baseline or "", read.gate, out, own, stored, note=_warn)
        parallel, pods = jobs or asked.parallel, None
        if in_cluster:
            pods, image = _pod_pool_factory(
                read, pod_template, pod_timeout, context=context, image=image, parallel=parallel
            )
            asked = replace(asked, image=image)
        folder = GateFolder(own) if own else _create_folder(out, asked)
        asked = pins.apply(asked, folder.path, read.scenarios)
        listed = stored.cache.results if stored and stored.cache else ()
        if not quiet:
            console.note(f"{clean(asked.name)}: {asked.trials()} trials; {folder.path}")
        with open_exports(export) as exports:
            feed = event_callback(exports)
            course = CampaignScheduler(
                asked, folder, parallel=parallel, baseline=before, results=listed, whole=whole,
                words=["--allow-exec"] * allow_exec + ["--keep-failed"] * keep_failed,
                told=campaign_output.trial_reporter(
                    len(stored.history.results) if stored else 0, quiet=quiet
                ),
                note=(lambda text: None) if quiet else lambda text: console.note(clean(text)),
                trials=lambda: (
                    pods(feed, folder.path) if pods else TrialProcesses(feed, side_by_side=parallel > 1)
                ),
                prepare=lambda: resume.prepare_gate(asked, folder.path, before, listed),
            )  # fmt: skip
            data = _run(asked, course, folder)
            if stored and data["answer"] == "launch" and len(data["trials"]) == len(stored.history.results):
                console.note("seatrial: no trial was left to run; the decision is about the recorded inputs")
            if exports:
                exports.emit("gate", {key: data[key] for key in ("gate", "answer", "reasons")})
        _finish(folder, data, junit=junit, markdown=markdown, sign=sign, json=json, color=not no_color)


@contextmanager
def _errors_as_json(file: Path, *, json: bool) -> Iterator[None]:
    """With ``--json``, also report a fatal error as a document in the format of ``gate.json``."""
    from runner.campaigns.gate.folder import undecided_json

    try:
        yield
    except typer.Exit as ended:
        if json and isinstance(ended.__cause__, console.ReportedError):
            data = undecided_json(str(file.absolute()), str(ended.__cause__).splitlines())
            console.out(jsonlib.dumps(data, indent=2, ensure_ascii=False))
        raise


def _run(gate: Gate, course: CampaignScheduler, folder: GateFolder) -> dict[str, Any]:
    """Run a gate's trials, store its decision, and return the content of ``gate.json``."""
    from runner.campaigns.gate import state
    from runner.campaigns.gate.folder import GateFolderError, to_json
    from runner.networks.base import NetworkError
    from runner.records.run_directory import DirectoryError, RunDirectory
    from runner.reports.gate import markdown

    try:
        course.run()
        final = state.load(folder.path)  # the folder decides, also if it changed while the gate ran
        # More trials cannot repair an invalid gate, so it is over.
        ended_by = "" if course.ended_by == course.decision().invalid else course.ended_by
        data = to_json(gate, final.decision, final.history.results, is_over=not ended_by, ended_by=ended_by)
        folder.store(data)
        RunDirectory(folder.path).write(folder.path / "summary.md", markdown(data))
    except GateFolderError as error:
        console.fail(str(error))
    except (NetworkError, DirectoryError) as error:
        remedy = f"; to resume: seatrial gate {folder.path}" if state.is_gate(folder.path) else ""
        console.fail(f"{error}{remedy}", exit_codes.ABORTED)
    return data


def _pod_pool_factory(
    read: LoadedGate, template: Path | None, timeout: str | None, *, context: str, image: str, parallel: int
) -> tuple[PoolFactory, str]:
    """Return a worker pod pool factory and its image. Raises SetupError if trials cannot run in pods."""
    from runner.campaigns.cluster import pod_pool
    from runner.cli.shared.cluster_trial import pod_options
    from runner.networks.base import NetworkError

    assert read.gate is not None
    options = pod_options(template, timeout)
    try:
        place = pod_pool.pod_settings(
            read.gate, read.scenarios, context=context, image=image, parallel=parallel, options=options
        )
    except NetworkError as error:
        console.fail(clean(str(error)), exit_codes.ABORTED)
    return lambda heard, folder: pod_pool.PodPool(place, heard, warn=_warn, folder=folder), place.image


def _create_folder(out: Path, gate: Gate) -> GateFolder:
    from runner.campaigns.gate.folder import GateFolder, GateFolderError

    try:
        return GateFolder.create(out, gate)
    except GateFolderError as error:
        console.fail(f"{error}; choose another folder with --out", exit_codes.ABORTED)


def _finish(
    folder: GateFolder,
    data: dict[str, Any],
    *,
    junit: Path | None,
    markdown: Path | None,
    sign: Path | None,
    json: bool,
    color: bool,
) -> None:
    """Write the reports and the manifest, print the decision, and exit with its code."""
    from runner.reports import gate as report
    from runner.reports.junit import gate_junit

    html_reports.write_gate(folder.path, data)
    if markdown is not None:
        campaign_output.append(markdown, report.markdown(data))
    if junit is not None:
        campaign_output.write(junit, gate_junit(data))
    is_complete = data["over"] and manifest.write(folder.path, sign)
    if json:
        console.out(jsonlib.dumps(data, indent=2, ensure_ascii=False))
    else:
        width, _ = console.size()
        paint = console.paint(sys.stdout, wanted=color)
        console.out(report.render_text(data, directory=str(folder.path), width=width, paint=paint), end="")
    is_spent = any(r["rule"] == "inconclusive" and r["status"] != "passed" for r in data["rules"])
    if data["invalid"] or (is_spent and not is_complete):
        console.note(
            clean(f"seatrial: this gate can no longer launch; start again: seatrial gate {data['file']}")
        )
    elif not is_complete:
        console.note(f"seatrial: to resume: seatrial gate {folder.path}")
    left = any(trial["exit_code"] == exit_codes.NOT_HEALED for trial in data["trials"])
    code = exit_codes.NOT_HEALED if left else CODES[data["answer"]]
    if not is_complete and code in (exit_codes.HELD, exit_codes.INCONCLUSIVE):
        code = exit_codes.ABORTED
    raise typer.Exit(code)


def _warn(text: str) -> None:
    console.note(clean(f"seatrial: {text}"))
