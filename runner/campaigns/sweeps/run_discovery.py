"""Finds and reads run folders, whether standalone or part of a gate or sweep.

An unreadable folder is listed with the reason and is never fatal.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from runner.campaigns.gate import state
from runner.campaigns.gate.decision import Decision
from runner.campaigns.gate.folder import GateFolderError
from runner.campaigns.model import Result
from runner.campaigns.sweeps.measurements import measure
from runner.campaigns.trial_identity import Identity, of_run
from runner.campaigns.trials import trial_records, trial_results
from runner.campaigns.trials.history import read_history
from runner.input_files import read_json
from runner.records.journal import JournalError, Reader
from runner.records.run_directory import RunDirectory
from runner.records.verdict import Verdict, VerdictError
from runner.scenario.document import yaml_parser
from runner.scenario.document.overrides import read_file
from runner.scenario.document.parameters import format_scalar
from runner.scenario.problems import Problem
from runner.scenario.resolved_keys import RESOLVED

MAX_DEPTH = 4
"""Maximum search depth; ``runs/<gate>/trials/<run>`` takes three levels."""
PROGRAMS_LOOKAHEAD = 100
"""Number of events after the steady state within which ``programs`` is expected."""
_METADATA_KEYS = frozenset({"seatrial", "name", "about", "seed", "parameters", "sweep", RESOLVED})


@dataclass(frozen=True)
class RunRecord:
    """A run with a verdict.

    ``conditions`` holds the paths and values of its resolved scenario, without labels and discovered nodes.
    """

    folder: Path
    verdict: Verdict
    parameters: Mapping[str, str]
    conditions: Mapping[str, str]
    header: Mapping[str, Any]
    took_s: float = 0.0
    is_blamed: bool = False
    """Whether its campaign counts it as violated, for example because it left the network unhealthy."""
    identity: Identity = field(default_factory=Identity)
    is_brief: bool = False

    @property
    def scenario(self) -> str:
        """The scenario's name."""
        return str(self.verdict.scenario.get("name", ""))

    @property
    def undisturbed(self) -> bool:
        """Whether the run was a control trial, without faults."""
        return self.verdict.undisturbed

    @property
    def outcome(self) -> str:
        """The verdict, as its campaign counts it."""
        return "violated" if self.is_blamed else self.verdict.verdict


@dataclass
class FoundRuns:
    """The runs found in some folders, and the unreadable paths with their reasons."""

    records: list[RunRecord] = field(default_factory=list)
    unread: dict[str, str] = field(default_factory=dict)
    gates: dict[str, Decision] = field(default_factory=dict)
    """The decision of each gate among the folders."""


def find(paths: Sequence[Path]) -> FoundRuns:
    """Find all runs in and below these folders."""
    discovered, visited = FoundRuns(), set[Path]()
    for path in paths:
        if not os.path.exists(path):
            discovered.unread[str(path)] = "there is no such folder"
            continue
        # Every run that the search finds is added to ``visited``, and every problem to ``unread``.
        count_before = len(visited) + len(discovered.unread)
        folder = path if path.is_dir() else path.parent
        _search_folder(folder, discovered, visited, campaign_results=None, levels_left=MAX_DEPTH)
        if len(visited) + len(discovered.unread) == count_before:
            discovered.unread[str(path)] = "the folder contains no runs, or only runs already listed"
    _drop_copies(discovered)
    return discovered


def _drop_copies(discovered: FoundRuns) -> None:
    """Keep one folder of each run: if copies disagree, the one with the worst outcome."""
    unique_records: dict[str, RunRecord] = {}
    # Visit violated runs first, then inconclusive ones, then held ones.
    for record in sorted(discovered.records, key=lambda r: (r.outcome != "violated", r.outcome == "held")):
        # Copies share a name, seed and wall-clock start time. A run without that time counts as unique.
        started = record.header.get("wall") or record.folder
        run_key = f"{record.verdict.run} {record.verdict.seed} {started}"
        first = unique_records.setdefault(run_key, record)
        if first is not record:
            discovered.unread[str(record.folder)] = f"the run is a copy of {first.folder}"
    # Filter the original list, so that the records keep their order.
    folders = {record.folder for record in unique_records.values()}
    discovered.records = [record for record in discovered.records if record.folder in folders]


def _search_folder(
    folder: Path,
    discovered: FoundRuns,
    visited: set[Path],
    campaign_results: Mapping[str, Result] | None,
    levels_left: int,
) -> None:
    """Search a folder recursively for runs. Inside a campaign, only runs in ``campaign_results`` count."""
    try:
        subfolders, campaign_results = _read_run_or_list(folder, discovered, visited, campaign_results)
    except OSError as error:
        discovered.unread[str(folder)] = f"the folder cannot be read: {error.strerror}"
        return
    if not levels_left:
        return
    for path in subfolders:
        _search_folder(path, discovered, visited, campaign_results, levels_left - 1)


def _read_run_or_list(
    folder: Path, discovered: FoundRuns, visited: set[Path], campaign_results: Mapping[str, Result] | None
) -> tuple[Sequence[Path], Mapping[str, Result] | None]:
    """Visit one folder in the search for runs, and return what to search next. Raises OSError.

    A run's folder is added to ``discovered``, and has no subfolders to search. For any other folder, return
    its subfolders and the campaign results that apply to them.

    ``campaign_results`` has the results of the enclosing gate or sweep by run name, or is None outside a
    campaign. A run that is missing from them has not finished.
    """
    run = RunDirectory(folder)
    if run.has_journal or run.verdict.exists():
        if (resolved := folder.resolve()) not in visited:
            visited.add(resolved)
            if campaign_results is None or folder.name in campaign_results:
                _add_run(run, discovered, campaign_results[folder.name] if campaign_results else None)
            else:
                discovered.unread.setdefault(str(folder), "the trial was interrupted or is still running")
        return (), campaign_results
    if any((folder / name).exists() for name in (*trial_records.CAMPAIGN_FILES, trial_records.FOLDER)):
        campaign_results = _campaign_results(folder, discovered)
    return sorted(p for p in folder.iterdir() if p.is_dir()), campaign_results


def _campaign_results(folder: Path, discovered: FoundRuns) -> dict[str, Result] | None:
    """Derive the results of a gate or sweep by run; add its decision and lost trials to ``discovered``."""
    try:
        if state.is_gate(folder):
            gate = state.load(folder)
            history = gate.history
            discovered.gates[str(folder)] = gate.decision
        else:
            history = read_history(folder)
    except GateFolderError as error:
        discovered.unread[str(folder)] = f"{error}; its runs are counted individually"
        return None
    if history.problems:
        discovered.unread[str(folder)] = "; ".join(history.problems)
    for repeat in history.on_previous:
        discovered.unread[str(folder / trial_records.TRIALS / repeat.run)] = "it ran the previous version"
    results = history.results
    lost_trials = (result for result in results if not result.run)
    for result in lost_trials:
        discovered.unread[f"{folder}: {result.trial}"] = result.reasons[0]
    return {r.run: r for r in results if r.run}


def _add_run(run: RunDirectory, discovered: FoundRuns, campaign_result: Result | None) -> None:
    """Add a run's record to ``discovered``, or else the reason why it cannot be read."""
    try:
        discovered.records.append(_read_record(run, campaign_result))
    except (OSError, ValueError, VerdictError, JournalError) as error:
        discovered.unread[str(run.path)] = _unreadable_reason(run, error)


def _unreadable_reason(run: RunDirectory, error: Exception) -> str:
    if not run.verdict.exists():
        return "the run has no verdict: it is still running or was killed (try 'seatrial judge')"
    return str(error).removeprefix(f"{run.path}/")


def _read_record(run: RunDirectory, campaign_result: Result | None) -> RunRecord:
    """Read a run's folder. ``campaign_result`` is its result in the enclosing gate or sweep, if any."""
    verdict = Verdict.from_json(read_json(run.verdict))
    _validate_verdict(verdict)
    document = _read_scenario(run.scenario)
    resolved = document.get(RESOLVED)
    parameters = resolved.get("parameters") if isinstance(resolved, dict) else None
    return RunRecord(
        folder=run.path,
        verdict=verdict,
        parameters=(
            {str(k): format_scalar(v) for k, v in parameters.items()} if isinstance(parameters, dict) else {}
        ),
        conditions=dict(_leaves({k: v for k, v in document.items() if k not in _METADATA_KEYS})),
        header=_header(run),
        took_s=trial_results.run_duration_s(run),
        # The campaign counts the trial as violated if it is conclusive (``counts``) and did not hold.
        is_blamed=campaign_result is not None and campaign_result.counts and not campaign_result.held,
        identity=of_run(run.path),
        is_brief=trial_results.is_brief(run),
    )


def _validate_verdict(verdict: Verdict) -> None:
    """Raise VerdictError if the values needed for aggregation are invalid."""
    durations_s: list[object] = [verdict.sampled_s]
    for expectation in verdict.expectations:
        durations_s += [expectation.recovery_s, expectation.within_s]
    names = [expectation.name for expectation in verdict.expectations]
    if (
        verdict.verdict not in ("held", "violated", "inconclusive")
        or any(not isinstance(duration_s, int | float | None) for duration_s in durations_s)
        or not isinstance(verdict.scenario, dict)
        or any(not isinstance(name, str) for name in names)
    ):
        raise VerdictError("the verdict is damaged: it has invalid values")
    measure(verdict)  # raises VerdictError if a figure is damaged


def _header(run: RunDirectory) -> dict[str, Any]:
    """Return the journal's ``run`` event, merged with the later ``programs`` event.

    To avoid reading the whole journal, give up ``PROGRAMS_LOOKAHEAD`` events after the steady state.
    """
    header: dict[str, Any] = {}
    has_reached_steady_state = False
    events_left = PROGRAMS_LOOKAHEAD
    for event in Reader(run.journal).events():
        if event["event"] == "run":  # repeated once more details are known; keep the first wall-clock time
            header = {**event, "wall": header.get("wall", event.get("wall"))}
        elif event["event"] == "programs":
            return {**header, "programs": _programs(event.get("programs"))}
        elif event["event"] == "steady":
            has_reached_steady_state = True
        if has_reached_steady_state:
            events_left -= 1
        if not events_left:
            break
    return header


def _programs(value: Any) -> list[dict[str, Any]]:
    """Return the entries that name a program."""
    entries = value if isinstance(value, list) else []
    return [p for p in entries if isinstance(p, dict) and isinstance(p.get("program"), str)]


def _read_scenario(file: Path) -> dict[str, Any]:
    """Parse a stored scenario without validating it. Raises ValueError."""
    problems: list[Problem] = []
    raw = read_file(file, file.name, problems)
    document = yaml_parser.read(raw, file.name) if raw is not None else None
    if document:
        problems += document.problems
    if problems:
        raise ValueError(str(problems[0]))
    if document is None or not isinstance(document.data, dict):
        raise ValueError(f"{file.name}: not a valid scenario")
    return document.data


def _leaves(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield leaf paths and values in the syntax of ``--set``."""
    if isinstance(value, dict) and value:
        for key, inner in value.items():
            if key != "found":  # the discovered nodes are not a setting
                yield from _leaves(inner, f"{path}.{key}" if path else str(key))
    elif isinstance(value, list) and value:
        for index, inner in enumerate(value):
            yield from _leaves(inner, f"{path}.{index}")
    else:
        yield path, format_scalar(value)


def fingerprint(conditions: Mapping[str, str]) -> str:
    """Return a short hash of a run's scenario settings."""
    return hashlib.sha256(json.dumps(sorted(conditions.items())).encode()).hexdigest()[:7]
