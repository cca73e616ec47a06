"""Options that several commands share."""

from __future__ import annotations

import logging
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any, Literal

import typer

from runner.cli.shared import console, control_client
from runner.limits import MAX_JOBS
from runner.records import own_files


def replacing(kind: own_files.Kind) -> Callable[[Path | None], Path | None]:
    """Return the callback of an option for an output file, which refuses a foreign file before any work."""
    return lambda file: _checked(file, lambda path: own_files.require_own(path, kind))


def _appending(file: Path | None) -> Path | None:
    return _checked(file, own_files.require_appendable)


def _checked(file: Path | None, require: Callable[[Path], None]) -> Path | None:
    try:
        if file is not None:
            require(file)
    except OSError as error:
        console.fail(f"{file}: {error.strerror}")
    return file


def _complete(incomplete: str) -> list[str]:
    """Return shell completions: the scenario files and directories with this prefix."""
    folder = Path(incomplete).parent if not incomplete.endswith("/") else Path(incomplete)
    try:
        entries = sorted(folder.iterdir())
    except OSError:
        return []
    names = [
        f"{path}/" if path.is_dir() else str(path)
        for path in entries
        if path.is_dir() or path.suffix in (".yaml", ".yml")
    ]
    return [name for name in names if name.startswith(incomplete)]


def _set_quiet(quiet: bool) -> bool:
    logging.getLogger("seatrial.progress").disabled = quiet
    return quiet


def parse_jobs(text: str | None) -> int | Literal["auto"] | None:
    """Convert the value of ``--jobs``. Raises BadParameter."""
    if text is None:
        return None
    if text == "auto":
        return "auto"
    if text.isdecimal() and 1 <= int(text) <= MAX_JOBS:
        return int(text)
    raise typer.BadParameter(f"expected 1 to {MAX_JOBS} or 'auto', got {text!r}", param_hint="'--jobs'")


Jobs = Annotated[
    str | None,
    typer.Option(
        "--jobs",
        metavar="N|auto",
        help=f"Number of trials to run in parallel (at most {MAX_JOBS}), or 'auto' for as many as fit on "
        "this machine. Default: 1, a gate's 'limits.parallel', or 'auto' for the standard gate.",
        show_default=False,
    ),
]


def _argument(metavar: str, text: str) -> Any:
    return typer.Argument(metavar=metavar, help=text, autocompletion=_complete, show_default=False)


Files = Annotated[list[Path], _argument("FILE...", "Scenario files.")]
AnyFiles = Annotated[list[Path], _argument("FILE...", "Scenario, gate or network files.")]
AnyFile = Annotated[Path, _argument("FILE", "A scenario, gate or network file.")]
ScenarioOrNetwork = Annotated[Path, _argument("FILE", "A scenario or network file.")]
File = Annotated[Path, _argument("FILE", "A scenario file.")]
RunFolder = Annotated[Path, typer.Argument(metavar="RUN", help="A run directory.", show_default=False)]
Seed = Annotated[
    int | None,
    typer.Option(
        "--seed",
        metavar="N",
        help="Random seed for target selection. Default: the scenario's 'seed', otherwise random.",
    ),
]
NetworkFile = Annotated[
    Path | None,
    typer.Option("--network", metavar="FILE", help="Use this network instead of the scenario's own."),
]
Params = Annotated[
    list[str],
    typer.Option("--param", metavar="NAME=VALUE", help="Set a scenario parameter.", show_default=False),
]
Sets = Annotated[
    list[str],
    typer.Option(
        "--set",
        metavar="PATH=VALUE",
        help="Override a value in the scenario file, such as network.nodes.count=20.",
        show_default=False,
    ),
]
Export = Annotated[
    list[str],
    typer.Option(
        "--export",
        metavar="TARGET",
        help="Stream trial events to a monitoring system: prometheus:PORT, otlp:URL, elasticsearch:URL, "
        "alertmanager:URL,MATCHERS, slack and others (docs/monitoring.md).",
        show_default=False,
    ),
]
KeepFailed = Annotated[
    bool,
    typer.Option(
        "--keep-failed", help="Keep the deployed network of a trial that did not hold, until 'seatrial heal'."
    ),
]
AllowExec = Annotated[
    bool,
    typer.Option(
        "--allow-exec",
        help="Allow the scenario to run external programs: observer commands, workload clients, "
        "deploy commands, predicate files, and Chaos Toolkit activities and probes.",
    ),
]
AllowPredicateFiles = Annotated[
    bool,
    typer.Option(
        "--allow-exec", help="Execute Python predicate files. Without it, their results are unknown."
    ),
]
Image = Annotated[
    str,
    typer.Option(
        "--image",
        metavar="IMAGE",
        help="Container image with Seatrial installed, for --in-cluster. Default: the agents' image.",
        show_default=False,
    ),
]
PodTemplate = Annotated[
    Path | None,
    typer.Option(
        "--pod-template",
        metavar="FILE",
        help="Pod manifest with resources, tolerations, pull secrets and the like, for --in-cluster. Its one "
        "container is the runner, which requests 250m of CPU by default. It does not apply to agent pods.",
    ),
]
PodTimeout = Annotated[
    str | None,
    typer.Option(
        "--pod-timeout", metavar="TIME", help="Time allowed for a pod of --in-cluster to start. Default: 3m."
    ),
]
Evidence = Annotated[
    bool,
    typer.Option("--evidence", help="Write a manifest of file hashes (evidence.json) for 'seatrial verify'."),
]
Sign = Annotated[
    Path | None,
    typer.Option(
        "--sign",
        metavar="KEY",
        help="Sign the manifest (evidence.json) with this SSH key; 'seatrial verify' checks it.",
        show_default=False,
    ),
]
JsonFlag = Annotated[bool, typer.Option("--json", help="Print the result as JSON.")]
Quiet = Annotated[
    bool,
    typer.Option("--quiet", "-q", help="Hide progress; print a verdict as one line.", callback=_set_quiet),
]
NoColor = Annotated[bool, typer.Option("--no-color", help="Disable colours (or set NO_COLOR).")]


RunOption = Annotated[
    Path | None,
    typer.Option(
        "--run",
        metavar="RUN",
        envvar=control_client.RUN_VARIABLE,
        help="Run directory of the live network. Default: the newest live run under runs/.",
    ),
]
Output = Annotated[
    Path | None,
    typer.Option("--output", "-o", metavar="FILE", help="Write to this file instead of standard output."),
]
Csv = Annotated[
    Path | None,
    typer.Option(
        "--csv",
        metavar="FILE",
        help="Also write a CSV file with one row per trial and expectation.",
        callback=replacing("table"),
    ),
]
Plot = Annotated[
    Path | None,
    typer.Option(
        "--plot", metavar="FILE", help="Also write an SVG plot to this file.", callback=replacing("plot")
    ),
]
Quantities = Annotated[
    list[str],
    typer.Option(
        "--quantity",
        metavar="NAME[:PHASE]",
        help="Show this quantity in the tables, plots and CSV file: recovery, delivery, propagation, "
        "propagation_50, propagation_100, outage, latency, latency_p95, latency_p99, lost_writes, "
        "a measured fact such as cpu_time or memory, or your own as FILE.py:FUNCTION. "
        "PHASE is before, during or after. Repeatable. Default: the main quantities that were measured.",
        show_default=False,
    ),
]
Statistic = Annotated[
    str,
    typer.Option(
        "--statistic", metavar="NAME", help="Estimate the median, the mean, or a percentile such as p90."
    ),
]
Markdown = Annotated[
    Path | None,
    typer.Option(
        "--markdown", metavar="FILE", help="Append the result to this Markdown file.", callback=_appending
    ),
]
Junit = Annotated[
    Path | None,
    typer.Option(
        "--junit",
        metavar="FILE",
        help="Also write a JUnit report of all trials to this file.",
        callback=replacing("junit"),
    ),
]
