"""Find, read and check the earlier gate that is the baseline for recovery-time regressions."""

from __future__ import annotations

import re
from pathlib import Path

from runner.campaigns import trial_identity
from runner.campaigns.gate import folder, state
from runner.campaigns.gate.folder import GateFolderError
from runner.campaigns.gate.gate_file import LAST, scenario_of
from runner.campaigns.gate.tally import incomparable, recoveries_of
from runner.campaigns.model import Baseline, Gate
from runner.campaigns.statistics import MIN_TRIALS
from runner.records.run_directory import folder_name
from runner.reports.formatting import count
from runner.scenario.document.secrets import conceal_params

NONE = "none"
"""The value of ``--baseline`` that overrides the gate file's baseline with none."""


def locate(named: str, gate: Gate, out: Path, own: Path | None = None) -> Path | None:
    """Return the baseline that ``named`` (a path, ``last`` or ``none``) selects. Raises GateFolderError.

    ``last`` is looked up in ``out``. ``own`` is this gate's folder, which cannot be its own baseline.
    """
    path = Path(named)
    if not named:
        return None
    # An existing file or folder takes precedence over the keyword of the same name.
    if named.lower() in (LAST, NONE) and not path.exists():
        return last_launched(out, gate.name, but=own) if named.lower() == LAST else None
    # The path may be a gate's folder, or the gate.json in it.
    if own is not None and own.resolve() in (path.resolve(), path.resolve().parent):
        raise GateFolderError(f"{path}: a gate cannot be its own baseline; name an earlier gate")
    return path


def last_launched(out: Path, name: str, but: Path | None = None) -> Path | None:
    """Return the folder of the latest gate of this name that launched, other than ``but``.

    A gate has launched if its decision was to release. Raises GateFolderError if a more recent gate of this
    name is unreadable: skipping it could disable the check for slower recoveries (``slower``).
    """
    # Folders are named DATE-TIME-NAME, with a number if that is taken. This identifies an unreadable gate.
    _date, _time, safe_name = folder_name(name).split("-", 2)
    folder_pattern = re.compile(rf"\d+-\d+-{re.escape(safe_name)}(-\d+)?")
    for path in sorted(filter(state.is_gate, out.glob("*/")), key=_natural_sort_key, reverse=True):
        if but is not None and path.samefile(but):
            continue
        try:
            stored = state.load(path)
        except GateFolderError as error:
            if folder_pattern.fullmatch(path.name):
                raise GateFolderError(f"{error}; remove that gate, or name the baseline") from None
            continue
        if stored.gate.name == name and _has_launched(stored):
            return path
    return None


def _natural_sort_key(path: Path) -> str:
    """Return a folder's name with its numbers zero-padded, so that ``-10`` sorts after ``-9``."""
    return re.sub(r"\d+", lambda number: number[0].zfill(12), path.name)


def _has_launched(stored: state.GateState) -> bool:
    """Return whether an earlier gate has finished with the decision to release (launch).

    The decision is recomputed from the gate's trials. If some of them are damaged or deleted, a launch that
    the gate recorded in its gate.json counts too. ``read`` decides later if such a gate is a usable baseline.
    """
    recorded = stored.cache  # the contents of gate.json, if there is one
    has_finished = recorded is None or recorded.is_over
    is_damaged_launch = bool(recorded and recorded.answer == "launch" and stored.history.problems)
    return (stored.decision.answer == "launch" or is_damaged_launch) and has_finished


def read(path: Path) -> Baseline:
    """Read a gate's folder, or a ``gate.json`` kept without its trials. Raises GateFolderError."""
    path = path.parent if path.name == folder.FILE and path.exists() else path
    has_trials = any((path / folder.TRIALS).glob("*/"))
    if has_trials:
        # A tally sums up the trials of one series. Its ``identity`` describes what those trials tested.
        gate_state = state.load(path)
        tallies = {tally.series.name: tally for tally in gate_state.decision.tallies}
        invalid = gate_state.decision.invalid  # why its trials cannot be pooled, or ""
        return Baseline(
            name=_name(path, gate_state.decision.answer),
            recoveries={name: tally.recoveries for name, tally in tallies.items()},
            identities={name: tally.identity for name, tally in tallies.items()},
            problem=f"the baseline is unusable: {invalid}" if invalid else "",
            params=conceal_params(gate_state.gate.params, keep=False),
        )
    # Without trials, use the results that gate.json records.
    stored = folder.read(path)
    names = [series.name for series in stored.gate.series]
    problem = f"the baseline is unusable: {stored.invalid}" if stored.invalid else ""
    if not stored.identities:
        problem = "the baseline's gate.json does not record its inputs; give the folder with its trials"
    recoveries = {
        series_name: recoveries_of(
            [result for result in stored.results if result.trial.series == series_name]
        )
        for series_name in names
    }
    return Baseline(
        _name(path, stored.answer),
        recoveries,
        stored.identities,
        problem,
        params=conceal_params(stored.gate.params, keep=False),
    )


def _name(path: Path, decision: str) -> str:
    """Return a baseline's display name, with its decision if that was not a launch."""
    return path.resolve().name + ("" if decision == "launch" else f" (its own decision: {decision})")


def check_configured_baseline(gate: Gate) -> list[str]:
    """Return warnings about the baseline that a gate file names; ``last`` is looked up in ``runs``."""
    try:
        path = locate(gate.baseline, gate, Path("runs"))
        if gate.baseline and not path:
            return []  # ``last`` has found no earlier launch here, which is not a mistake in the file
        baseline = read(path) if path else None
        return warnings(gate, baseline)
    except GateFolderError as error:
        return [f"baseline {error}"]


def warnings(gate: Gate, baseline: Baseline | None) -> list[str]:
    """Return warnings about the recovery-time regression rule (``slower``) before any trial has run."""
    if gate.rules.slower is None:
        return []
    if baseline is None:
        return ["there is no baseline, so 'slower' will not be applied; name one with --baseline"]
    warnings = []
    for series in gate.series:
        scenario = scenario_of(series)
        identity = trial_identity.of_scenario(scenario) if scenario else trial_identity.Identity()
        trial_counts = [len(times) for times in baseline.recoveries.get(series.name, {}).values()]
        problem = incomparable(baseline, series.name, identity)
        if not problem and min(trial_counts, default=MIN_TRIALS) < MIN_TRIALS:
            problem = (
                f"the baseline has {count(min(trial_counts), 'trial')}, and a comparison needs {MIN_TRIALS}"
            )
        if problem:
            warnings.append(
                f"'slower' cannot be evaluated for {series.name}: {problem}; the gate cannot launch. "
                f"Run the previous release with --baseline {NONE} to make a new baseline"
            )
    return warnings
