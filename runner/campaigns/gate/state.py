"""The state of a stored gate, derived from its definition and its trial folders.

``definition.json`` holds the gate file's rules and a copy of the baseline's figures. ``gate.json`` is a
cache.
"""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from runner.campaigns.gate import folder
from runner.campaigns.gate.candidate import total_stops
from runner.campaigns.gate.candidate.shared_failures import shared_waivers
from runner.campaigns.gate.decision import Decision, decide
from runner.campaigns.gate.extra_trials import search_coverage
from runner.campaigns.gate.folder import GateFolderError, StoredGate
from runner.campaigns.gate.waiver_state import WaiverState
from runner.campaigns.model import Baseline, Gate
from runner.campaigns.trial_identity import Identity
from runner.campaigns.trials.history import History, read_history
from runner.records.migration.gates import definition_file
from runner.records.run_directory import RunDirectory

DEFINITION = "definition.json"
REPLACED = ".definition-{}.json"
"""A definition that a resume replaced, such as for a waiver. The outdated manifest may have its hash."""


@dataclass(frozen=True)
class GateState:
    """A stored gate with its derived decision. ``cache`` is its ``gate.json``, if that can be read."""

    gate: Gate
    baseline: Baseline | None
    history: History
    decision: Decision
    cache: StoredGate | None

    def to_json(self) -> dict[str, Any]:
        """Return an up-to-date ``gate.json``, with the decision that was recomputed from the trials.

        Whether and why the gate has ended is taken from the stored ``gate.json`` (``cache``). If that is
        unreadable, the gate counts as over once its decision is settled.
        """
        cache, decision = self.cache, self.decision
        is_over = decision.is_settled if cache is None else cache.is_over
        ended_by = cache.ended_by if cache else ""
        return folder.to_json(self.gate, decision, self.history.results, is_over=is_over, ended_by=ended_by)


def is_gate(path: Path) -> bool:
    """Return whether a folder belongs to a gate."""
    return (path / DEFINITION).is_file() or (path / folder.FILE).is_file()


def decision_of(gate: Gate, history: History, baseline: Baseline | None) -> Decision:
    """Derive a gate's decision from its trial history, for runs, resumes, reports and verification."""
    results = total_stops.without_blame(gate, history.results, history.on_previous)
    decision = decide(gate, results, baseline, problems=history.problems, interrupted=history.interrupted)
    stays_down = total_stops.GAP in decision.gaps  # which no waiver would change
    waivers = WaiverState.of(history, [] if stays_down else shared_waivers(gate, history))
    search = search_coverage(history.folder)
    return replace(decision, on_previous=tuple(history.on_previous), waivers=waivers, search=search)


def load(path: Path, *, as_run: bool = False) -> GateState:
    """Derive the state of the gate in a folder. Raises GateFolderError.

    ``as_run`` saves judging the trials with changed waivers, for a caller that does not need the decision.
    """
    with folder.open_json(definition_file(path)) as data:
        gate, baseline = folder.gate_of(data), _baseline_of(data["compared_with"])
    cache = None
    with suppress(GateFolderError):
        cache = folder.read(path)
    history = read_history(path, never=gate.rules.never, as_run=as_run)
    return GateState(gate, baseline, history, decision_of(gate, history, baseline), cache)


def define(path: Path, gate: Gate, baseline: Baseline | None) -> None:
    """Write ``definition.json``, and keep a numbered copy of a different earlier one.

    Raises DirectoryError.
    """
    data = {**folder.definition(gate), "compared_with": _baseline_json(baseline) if baseline else None}
    text = json.dumps(data, indent=2, allow_nan=False) + "\n"
    previous = text  # without a readable earlier definition, there is nothing to keep
    with suppress(OSError, ValueError):
        previous = (path / DEFINITION).read_text()
    if previous != text:
        number = len(list(path.glob(REPLACED.format("*")))) + 1
        RunDirectory(path).write(path / REPLACED.format(number), previous)
    RunDirectory(path).write(path / DEFINITION, text)


def remove_replaced(path: Path) -> None:
    """Remove the earlier definitions, once the manifest has the current one."""
    for file in path.glob(REPLACED.format("*")):
        with suppress(OSError):
            file.unlink()


def _baseline_json(baseline: Baseline) -> dict[str, Any]:
    """Serialize a baseline. An infinite recovery time (a missed deadline) becomes None."""
    return {
        "name": baseline.name,
        "problem": baseline.problem,
        **({"parameters": dict(baseline.params)} if baseline.params else {}),
        "recoveries": {
            series: {
                name: [None if math.isinf(t) else t for t in times] for name, times in recoveries.items()
            }
            for series, recoveries in baseline.recoveries.items()
        },
        "inputs": {series: identity.to_json() for series, identity in baseline.identities.items()},
    }


def _baseline_of(data: Mapping[str, Any] | None) -> Baseline | None:
    """Deserialize a baseline. A recovery time of None (a missed deadline) becomes infinity."""
    if data is None:
        return None
    recoveries = {
        series: {
            name: [math.inf if t is None else float(t) for t in times]
            for name, times in by_expectation.items()
        }
        for series, by_expectation in data["recoveries"].items()
    }
    identities = {series: Identity.from_json(inputs) for series, inputs in data["inputs"].items()}
    params = dict(data.get("parameters", {}))
    return Baseline(
        str(data["name"]), recoveries, identities, str(data["problem"]), data.get("regressed"), params
    )
