"""The records of a gate's waivers, in ``attempts/``: one for those that it began with, and one per change.

A record is never rewritten. The trials that had started before the last one are judged with its waivers.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from runner.campaigns.trials.trial_records import FOLDER
from runner.input_files import read_json
from runner.records.run_directory import RunDirectory

KEYS = ("accept", "waive")
"""The keys of a network file that may change before a gate resumes."""


@dataclass(frozen=True)
class DeclaredWaiver:
    """An entry under one of the ``KEYS`` of a network file, as written."""

    file: str
    key: str
    waiver: Any


@dataclass(frozen=True)
class WaiverSections:
    """The parts of a resolved scenario that depend on the network's waivers."""

    waive: Sequence[Any] = ()
    """The network's waivers, with the steps to which the gate has extended them."""
    expect: Any = None
    """The expectations, because a waiver of ``progress`` narrows the one on the pace."""

    @classmethod
    def of(cls, resolved: Mapping[str, Any]) -> WaiverSections:
        """Take the sections from a resolved scenario, in the types of JSON."""
        waive, expect = json.loads(
            json.dumps([resolved["network"].get("waive") or [], resolved.get("expect")])
        )
        return cls(waive if isinstance(waive, list) else [waive], expect)


@dataclass(frozen=True)
class WaiverRecord:
    """The waivers that a gate has had since ``after`` trials had started."""

    after: int
    declared: tuple[DeclaredWaiver, ...]
    series: Mapping[str, WaiverSections] = field(default_factory=dict)
    """What each series of those trials would now be given."""
    answer: str = ""
    """The decision that the change superseded."""
    evidence: str = ""
    """The SHA-256 of the ``evidence.json`` that it superseded, if there was one."""


_ADAPTER = TypeAdapter(WaiverRecord)


def read(campaign: Path) -> tuple[list[WaiverRecord], list[str]]:
    """Return a gate's records in order, and a problem for each that is damaged or missing."""
    records, problems = [], []
    for number in range(1, len(_files(campaign)) + 1):
        try:
            records.append(_ADAPTER.validate_python(read_json(_file(campaign, number))))
        except OSError, ValueError:
            problems.append(f"{FOLDER}/{_file(campaign, number).name} is damaged or missing")
    return records, problems


def append(campaign: Path, record: WaiverRecord) -> None:
    """Write a further record. Raises DirectoryError."""
    file = _file(campaign, len(_files(campaign)) + 1)
    RunDirectory(campaign).write(file, json.dumps(asdict(record), indent=2) + "\n")


def declared_in(records: Sequence[WaiverRecord]) -> tuple[DeclaredWaiver, ...]:
    """Return the waivers that a gate has after these records."""
    return records[-1].declared if records else ()


def _files(campaign: Path) -> list[Path]:
    return list((campaign / FOLDER).glob("waivers-*.json"))


def _file(campaign: Path, number: int) -> Path:
    return campaign / FOLDER / f"waivers-{number}.json"
