"""The record of every trial that a campaign started: one file each in ``attempts/``.

A record is written before its trial starts and completed when the trial ends, so no crash can hide a trial.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from runner.campaigns.model import GateTrial, Outcome
from runner.input_files import read_json
from runner.records.blind_spots import Incident
from runner.records.migration import attempts as migration
from runner.records.run_directory import DirectoryError, RunDirectory

FOLDER = "attempts"
TRIALS = "trials"
CAMPAIGN_FILES = ("gate.json", "sweep.json")
"""The files in which a campaign lists its finished trials."""
_INVALID = (OSError, ValueError, LookupError, TypeError, AttributeError)


@dataclass(frozen=True)
class TrialExit:
    """How a trial's process ended, as the campaign saw it."""

    exit_code: int
    outcome: Outcome
    message: str = ""
    """Why there is no verdict, if there is none."""
    cancelled: bool = False
    """Whether the campaign had told the trial to stop."""
    broken: tuple[str, ...] = ()
    edited: tuple[str, ...] = ()
    """Source files that changed while the trial ran."""
    nodes_missing: bool = False
    """Whether the trial was refused after a reset, although the same scenario had run before."""
    starved_among: int = 0
    """If ``--jobs auto`` made the trial inconclusive, the number of trials that it ran at once."""
    damage: tuple[Incident, ...] = ()
    unsupported: str = ""


@dataclass(frozen=True)
class Assessment:
    """What a campaign concluded about a trial. It overrides what the folders would show; see ``Result``."""

    unhealthy: bool
    left_unhealthy: bool
    confirms_never: bool
    """Whether the trial counts as a full check of the gate's ``never`` predicates."""


@dataclass(frozen=True)
class Attempt:
    """A started trial. ``run`` names its folder; ``sequence`` counts from 1 in the order of starting."""

    sequence: int
    trial: GateTrial
    run: str
    network: str | None = ""
    """A key of the existing network that the trial used; empty if it started its own, and None if unknown."""
    after_reset: bool = False
    sources: Mapping[str, str] = field(default_factory=dict)
    """Hashes of the campaign's scenario, network and reset files at the start."""
    ending: TrialExit | None = None
    assessment: Assessment | None = None


_ADAPTER = TypeAdapter(Attempt)


def write(folder: Path, attempt: Attempt) -> None:
    """Write a record to ``folder`` and flush it to disk. Raises DirectoryError."""
    file = folder / f"{attempt.sequence:05}.json"
    RunDirectory(folder).write(file, json.dumps(asdict(attempt), indent=2) + "\n")
    try:
        for path in (file, folder):
            descriptor = os.open(path, os.O_RDONLY)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)
    except OSError as error:
        raise DirectoryError(f"{file}: cannot be written: {error.strerror}") from None


def create(campaign: Path, earlier: Sequence[Attempt]) -> None:
    """Create the records folder atomically with the ``earlier`` records, unless it exists.

    Raises DirectoryError.
    """
    temporary = campaign / f".{FOLDER}"
    if (campaign / FOLDER).is_dir():
        return
    try:
        temporary.mkdir(exist_ok=True)
        for attempt in earlier:
            write(temporary, attempt)
        temporary.rename(campaign / FOLDER)
    except OSError as error:
        raise DirectoryError(f"{campaign / FOLDER}: cannot be created: {error.strerror}") from None


def read(campaign: Path) -> tuple[list[Attempt], list[str]]:
    """Return a campaign's records in order, and a problem for each that is damaged or missing."""
    if migration.are_rebuilt(campaign):
        try:
            return [*map(_ADAPTER.validate_python, migration.rebuild(campaign, listed(campaign)))], []
        except _INVALID:
            return [], ["the list of its trials is damaged"]
    attempts: list[Attempt] = []
    problems = []
    for file in sorted((campaign / FOLDER).glob("[0-9]*.json")):
        try:
            attempts.append(_ADAPTER.validate_python(migration.upgrade(read_json(file), campaign)))
        except _INVALID:
            problems.append(f"{FOLDER}/{file.name} is damaged")
    if not problems and [a.sequence for a in attempts] != list(range(1, len(attempts) + 1)):
        problems.append(f"a record in {FOLDER}/ is missing or duplicated")
    return attempts, problems


def listed(campaign: Path) -> list[Mapping[str, Any]]:
    """Return the trials that a campaign last listed. Raises OSError, ValueError, KeyError or TypeError."""
    files = (campaign / name for name in CAMPAIGN_FILES)
    return [entry for file in files if file.exists() for entry in read_json(file)["trials"]]
