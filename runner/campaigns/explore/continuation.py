"""Reads what earlier searches left in a folder, so that a search can continue there."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from runner.campaigns import trial_identity
from runner.campaigns.errors import SetupError
from runner.campaigns.explore.documents import chosen_limit
from runner.campaigns.explore.findings import FILE, Counterexample, Coverage
from runner.campaigns.explore.search_space import Schedule, SearchSpace
from runner.campaigns.gate.folder import TRIALS
from runner.input_files import read_json
from runner.records.migration import searches
from runner.records.standard_checks import Derived
from runner.scenario.model import Scenario

RESOLVED = "resolved"
"""The file name prefix of an earlier finding that no longer occurs."""
UNCHECKED = "earlier"
"""The file name prefix of an earlier finding that a search can neither confirm nor refute."""


@dataclass
class PendingRerun:
    """A schedule whose writes had not been read back when its search ended."""

    schedule: Schedule
    timeline: list[dict[str, Any]]


@dataclass
class Earlier:
    """The part of ``search.json`` from which a search continues."""

    seed: int | None = None
    scenario: str = ""
    coverage: Coverage = field(default_factory=Coverage)
    cases: list[Counterexample] = field(default_factory=list)
    derived: Derived | None = None
    reruns: list[PendingRerun] = field(default_factory=list)


_EARLIER = TypeAdapter(Earlier)


def last_trial(folder: Path) -> int:
    """Return the number of the last trial of the searches in a folder; 0 if it is no search's folder."""
    numbers = (file.stem for file in (folder / "schedules").glob("*.yaml") if (folder / TRIALS).is_dir())
    return max((int(number) for number in numbers if number.isdecimal()), default=0)


def unused_file(folder: Path, prefix: str) -> Path:
    """Return a name for an archived finding."""
    return next(file for n in count(1) if not (file := folder / f"{prefix}-{n}.yaml").exists())


def archive_unknown(folder: Path) -> None:
    """Rename the findings that have no stored schedule, so that new ones do not overwrite them."""
    for file in sorted(folder.glob("found*.yaml")):
        archived = file.rename(unused_file(folder, UNCHECKED))
        if file.with_suffix(".md").exists():
            file.with_suffix(".md").rename(archived.with_suffix(".md"))


def stored_work(cases: Sequence[Counterexample], reruns: Sequence[PendingRerun] = ()) -> Any:
    """Serialize the findings completely, and the pending reruns."""
    earlier = Earlier(cases=list(cases), reruns=list(reruns))
    return _EARLIER.dump_python(earlier, mode="json", include={"cases", "reruns"})


def read_earlier(folder: Path, scenario: str) -> Earlier:
    """Read a search's state, which must be that of the named scenario. Raises SetupError."""
    try:
        stored = read_json(folder / FILE) if (folder / FILE).exists() else {}
        earlier = _EARLIER.validate_python(searches.upgrade(stored))
    except OSError, ValueError, TypeError, AttributeError:
        raise SetupError(f"{folder / FILE} is damaged; remove it, or choose another --out") from None
    if earlier.scenario not in ("", scenario):
        raise SetupError(
            f"{folder} has a search of '{earlier.scenario}', not '{scenario}'; choose another --out"
        )
    # The folder may have moved, for example between two CI jobs.
    earlier.cases = [replace(c, run=c.run and folder / TRIALS / c.run.name) for c in earlier.cases]
    return earlier


def is_relaxed(limit: str, scenario: Scenario) -> bool:
    """Return whether the scenario has replaced or raised the chosen ``limit`` that a finding violated."""
    old, new = (re.search(r"[\d.]+(?= s )", text) for text in (limit, chosen_limit(scenario)))
    return not (scenario.has_standard_recovery or (old and new and float(new[0]) <= float(old[0])))


def can_rerun(stored: Counterexample | PendingRerun, space: SearchSpace) -> bool:
    """Return whether a stored schedule still means the same faults."""

    def faults(timeline: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
        return [{k: v for k, v in step.items() if k not in ("when", "within")} for step in timeline]

    try:
        return faults(space.timeline(stored.schedule)) == faults(stored.timeline)
    except LookupError:
        return False


def inputs_differ(run: Path, other: Path) -> bool:
    """Return whether two trials had different programs, files or settings, apart from their timelines."""
    identities = [
        replace(one, settings={k: v for k, v in one.settings.items() if not k.startswith("timeline")})
        for one in map(trial_identity.of_run, (run, other))
    ]
    return bool(trial_identity.differences(*identities))
