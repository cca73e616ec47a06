"""``seatrial explore``: searches for a fault schedule that violates a scenario's expectations."""

from __future__ import annotations

import json as jsonlib
import random
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NoReturn

import typer

from runner.cli.shared import console, html_reports, inputs
from runner.cli.shared.export_targets import event_callback, open_exports, validate_targets
from runner.cli.shared.options import AllowExec, Export, JsonFlag, NetworkFile, Params, Quiet, Seed, Sets
from runner.limits import MAX_JOBS
from runner.records import exit_codes
from runner.reports.formatting import clean, count
from runner.reports.html import FILE

if TYPE_CHECKING:
    from runner.campaigns.explore.search import Counterexample, Search
    from runner.campaigns.explore.tally import SearchTally

SIMULATIONS = 80
"""Number of schedules to simulate first, if the network is the devnet."""
PER_NETWORK = 10
EPILOG = (
    "\b\nExamples:\n"
    "  seatrial explore scenarios/devnet/explore.yaml\n"
    "  seatrial explore halves.yaml --budget 30m --jobs 4 --keep-going\n"
    "  seatrial explore halves.yaml --faults mine.yaml     generate schedules from these steps\n\n"
    "\b\nExit codes: 0 no violation found, 1 violation found (see found.yaml), 2 bad input,\n"
    "3 inconclusive, 4 interrupted or could not run,\n5 a fault could not be healed."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Search for a failing fault schedule, and shrink it.")(explore)


def explore(
    file: Annotated[
        Path,
        typer.Argument(
            metavar="SCENARIO",
            help="Scenario that defines the network and expectations. Its timeline is ignored.",
            show_default=False,
        ),
    ],
    budget: Annotated[
        str,
        typer.Option("--budget", metavar="N|DURATION", help="Number of schedules to try, or a time limit."),
    ] = "40",
    faults: Annotated[
        Path | None,
        typer.Option(
            "--faults",
            metavar="FILE",
            help="File of candidate steps; {any: [...]} lists alternative values.",
            show_default=False,
        ),
    ] = None,
    steps: Annotated[
        int, typer.Option("--steps", metavar="N", min=1, max=8, help="Maximum number of steps per schedule.")
    ] = 3,
    jobs: Annotated[
        int,
        typer.Option("--jobs", metavar="N", min=1, max=MAX_JOBS, help="Number of trials to run in parallel."),
    ] = 1,
    per_network: Annotated[
        int | None,
        typer.Option(
            "--per-network",
            metavar="N",
            min=1,
            max=50,
            help=f"Number of schedules that one trial runs in turn. Default: {PER_NETWORK}; 1 on an existing "
            "network or with limits.time.",
            show_default=False,
        ),
    ] = None,
    keep_going: Annotated[
        bool, typer.Option("--keep-going", help="Continue after a finding, and group duplicates.")
    ] = False,
    reset: Annotated[
        str,
        typer.Option(
            "--reset",
            metavar="COMMAND",
            help="Command that resets an existing network between trials.",
            show_default=False,
        ),
    ] = "",
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006
    sets: Sets = [],  # noqa: B006
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Directory in which to create the search's folder.")
    ] = Path("runs"),
    export: Export = [],  # noqa: B006
    allow_exec: AllowExec = False,
    json: JsonFlag = False,
    quiet: Quiet = False,
) -> None:
    """Run random fault schedules until one violates an expectation, then shrink that schedule.

    The scenario's 'before', 'after' and 'always' expectations are checked. Progress goes to standard error.
    """
    from runner.campaigns.explore.inputs import load_space, parse_reset, why_no_disk_faults
    from runner.campaigns.explore.search import Interrupted, Search, SearchError
    from runner.campaigns.explore.tally import read_tally
    from runner.campaigns.gate.folder import GateFolder, GateFolderError
    from runner.campaigns.gate.gate_file import shared_network
    from runner.campaigns.model import Gate
    from runner.campaigns.run_discovery import find
    from runner.campaigns.summary import summarize
    from runner.campaigns.trial_processes import Processes
    from runner.records.run_directory import DirectoryError

    validate_targets(export, json=json)
    scenario = inputs.load([file], network=network, params=param, sets=sets, allow_exec=allow_exec)[0]
    most = int(budget) if budget.isdecimal() else None
    within_s = inputs.seconds("--budget", budget) if most is None else None
    shared = shared_network(scenario.network)
    with inputs.exit_on_setup_error():
        space = load_space(faults, steps, scenario)
        reset_command = parse_reset(reset) if shared else None
    if reset and not shared:
        console.note("--reset is ignored, because each trial starts its own network")
    try:
        folder = GateFolder.create(out, Gate(f"{scenario.name} explored", ())).path
    except GateFolderError as error:
        console.fail(f"{error}; choose another folder with --out", exit_codes.ABORTED)
    search = Search(
        scenario,
        space,
        folder,
        seed if seed is not None else random.SystemRandom().randrange(2**31),
        1 if shared else jobs,
        ["--allow-exec"] if allow_exec else [],
        reset_command,
        (lambda text: None) if quiet else lambda text: console.note(clean(text)),
        per_network=per_network or (1 if shared or scenario.limits.time else PER_NETWORK),
        keep_going=keep_going,
    )
    if not faults and (why := why_no_disk_faults(scenario.network)):
        search.coverage.skipped.append(f"disk faults except wipes: {why}")
    try:
        with open_exports(export) as exports:
            search.processes = lambda: Processes(event_callback(exports), side_by_side=search.parallel > 1)
            found = search.run(most=most, within_s=within_s, rehearsals=SIMULATIONS)
    except Interrupted as ended:
        _abort(f"interrupted ({ended})", folder, exit_codes.ABORTED)
    except SearchError as error:
        _abort(str(error), folder, error.exit_code)
    except (DirectoryError, OSError) as error:
        _abort(str(error), folder, exit_codes.ABORTED)
    html_reports.write_summary(folder, summarize(find([folder])))
    tally = read_tally(folder, search.evidence_gap(), search.speculative_kinds())
    console.out(_as_json(found, search, tally) if json else _as_text(found, search, tally))
    raise typer.Exit(
        exit_codes.VIOLATED if found else exit_codes.INCONCLUSIVE if tally.doubt else exit_codes.HELD
    )


def _abort(reason: str, folder: Path, code: int) -> NoReturn:
    """End the command, and report what the search had seen by then."""
    from runner.campaigns.explore.search import FOUND
    from runner.campaigns.explore.tally import read_tally

    finding = f"; {FOUND} in that folder has a failing schedule" if (folder / FOUND).exists() else ""
    console.fail(f"{reason}; the trials so far ({read_tally(folder)}) are in {folder}{finding}", code)


def _as_json(found: Counterexample | None, search: Search, tally: SearchTally) -> str:
    data: dict[str, Any] = {
        "schema": 0,
        "found": found.to_json() if found else None,
        "trials": search.trials,
        "seed": search.seed,
        "folder": str(search.folder),
        "outcomes": tally.outcomes,
        "inconclusive_reason": None if found else tally.doubt or None,
        **search.to_json(),
    }
    return jsonlib.dumps(data, indent=2, ensure_ascii=False)


def _as_text(found: Counterexample | None, search: Search, tally: SearchTally) -> str:
    from runner.chaostoolkit.translation.yaml_writer import flow

    trials, page = count(search.trials, "trial"), search.folder / FILE
    faults = search.coverage.faults.values()
    lines = [
        f"ran {count(search.coverage.schedules, 'schedule')} with "
        f"{count(sum(row.injected for row in faults), 'fault')} "
        f"({sum(row.verified for row in faults)} verified)"
    ]
    if unverified := search.coverage.unverified():
        lines.append(f"unverified, so not tested: {', '.join(f'{k} ({n})' for k, n in unverified.items())}")
    lines += [f"skipped: {reason}" for reason in search.coverage.skipped]
    if found is None and tally.doubt:
        lines.append(f"INCONCLUSIVE ({tally}): {tally.doubt}; {page}")
    elif found is None:
        scope = " under the verified faults" if unverified else ""
        lines.append(f"no violation found in {trials} ({tally}){scope}; {page}")
    for one in search.findings:
        lines += [f"VIOLATED by this schedule ({trials}):", *(f"  - {flow(step)}" for step in one.timeline)]
        lines += [one.reason, f"the violation was reproduced in {one.broke} of {one.tried} reruns"]
        if one.duplicates:
            lines.append(f"{count(one.duplicates, 'other schedule')} had the same symptom")
        if one.hazards:
            lines.append(f"beyond the usual fault model ({', '.join(one.hazards)}): this need not be a bug")
        lines.append(str(one.file))
    return "\n".join(map(clean, lines))
