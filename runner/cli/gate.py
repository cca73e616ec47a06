"""``seatrial gate``: runs many trials and decides whether a release may launch."""

from __future__ import annotations

import json as jsonlib
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import typer

from runner.api import output
from runner.api.arguments import Pairs
from runner.api.errors import CampaignInterrupt
from runner.api.export_targets import validate_targets
from runner.cli.shared import console, inputs
from runner.cli.shared.options import (
    AllowExec,
    Export,
    Image,
    Jobs,
    JsonFlag,
    Junit,
    KeepFailed,
    Markdown,
    NetworkFile,
    NoColor,
    Params,
    PodTemplate,
    PodTimeout,
    Quiet,
    Sign,
    parse_jobs,
)

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial gate --network network.yaml          run the standard gate\n"
    "  seatrial gate --network network.yaml --budget 30m\n"
    "  seatrial gate --network network.yaml --only crash-all --param new=./fixed\n"
    "  seatrial gate gates/launch.yaml\n"
    "  seatrial gate gates/launch.yaml --baseline last --junit report.xml\n"
    "  seatrial gate gates/upgrade.yaml --param old=1.4.0 --param new=1.5.0\n"
    "  seatrial gate runs/20261221-101500-launch     resume after an interruption\n\n"
    "\b\nExit codes: 0 launch, 1 do not launch, 2 bad input (nothing was started), 3 cannot tell,\n"
    "4 interrupted, 5 a fault could not be healed."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Run a release gate and decide whether to launch.")(gate)


def gate(
    file: Annotated[
        Path | None,
        typer.Argument(
            metavar="[GATE]",
            help="A gate file, or a gate's folder to resume. Default: the standard gate, on --network.",
            show_default=False,
        ),
    ] = None,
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
    jobs: Jobs = None,
    whole: Annotated[
        bool, typer.Option("--all", help="Run every trial, even after the decision is certain.")
    ] = False,
    budget: Annotated[
        str | None,
        typer.Option(
            "--budget",
            metavar="DURATION",
            help="Keep testing until the gate has run for this long in all: lengthen the long trial, repeat "
            "the scenarios, and search. The gate's own trials always run to their end.",
            show_default=False,
        ),
    ] = None,
    only: Annotated[
        list[str],
        typer.Option(
            "--only",
            metavar="SCENARIO",
            help="Run only this scenario, such as to try a fix. Repeatable. The gate then never launches.",
            show_default=False,
        ),
    ] = [],  # noqa: B006
    allow_same: Annotated[
        bool,
        typer.Option("--allow-same", help="Accept a candidate that is identical to the previous version."),
    ] = False,
    junit: Junit = None,
    markdown: Markdown = None,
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
    param: Params = [],  # noqa: B006
) -> None:
    """Run the trials of a gate until its decision is certain: launch, do not launch, or cannot tell.

    Progress goes to standard error, and the decision (with --json, gate.json) to standard output.
    """
    from runner.api import gates
    from runner.reports import gate as report
    from runner.reports.junit import gate_junit

    with _errors_as_json(file, json=json), inputs.exit_on_input_error():
        validate_targets(export, json=json)
        cluster = gates.InCluster(context, image, pod_template, pod_timeout) if in_cluster else None
        try:
            result = gates.gate(
                file, baseline=baseline, run_all=whole, sign=sign, keep_failed=keep_failed, out=out,
                in_cluster=cluster, network=network, jobs=parse_jobs(jobs), export=export,
                allow_exec=allow_exec, progress=not quiet, params=Pairs(param), allow_same=allow_same,
                budget=budget, only=only,
            )  # fmt: skip
        except CampaignInterrupt as interrupt:
            result = interrupt.result
    if markdown is not None:
        output.append(markdown, report.markdown(result.data, result.folder))
    if junit is not None:
        output.write(junit, gate_junit(result.data, result.folder))
    if json:
        console.out(jsonlib.dumps(result.data, indent=2, ensure_ascii=False))
    else:
        width, _ = console.size()
        paint = console.paint(sys.stdout, wanted=not no_color)
        text = report.render_text(result.data, directory=str(result.folder), width=width, paint=paint)
        console.out(text, end="")
    raise typer.Exit(result.exit_code)


@contextmanager
def _errors_as_json(file: Path | None, *, json: bool) -> Iterator[None]:
    """With ``--json``, also report a fatal error as a document in the format of ``gate.json``."""
    from runner.campaigns.gate.folder import undecided_json

    try:
        yield
    except typer.Exit as ended:
        if json and isinstance(ended.__cause__, console.ReportedError):
            data = undecided_json(str(file.absolute()) if file else "", str(ended.__cause__).splitlines())
            console.out(jsonlib.dumps(data, indent=2, ensure_ascii=False))
        raise
