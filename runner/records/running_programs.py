"""The programs that a trial's nodes were seen to run, as ``inputs.json`` stores them. Pure."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, Literal

from runner.records.gate_gaps import Gap

SAME_CANDIDATE = Gap(
    "same_candidate",
    "the candidate ran with the previous version's programs, arguments, environment and files; "
    "correct the build or 'versions', or start the gate with --allow-same to accept that",
)
Role = Literal["main", "module", "wrapper", "helper", "library"]
"""``main`` does the node's work, and determines the ``module`` files. An inspection may miss others."""


@dataclass(frozen=True, order=True)
class RunningProgram:
    """A file that a group's nodes ran. A ``name`` in the run's folder begins with ``$data`` or ``$run``."""

    group: str
    version: str
    """Empty if the version has no name."""
    role: Role
    name: str
    sha256: str

    def __str__(self) -> str:
        text = f"{os.path.basename(self.name.rstrip('/'))} {self.sha256[:7]}"
        return f"{text} ({self.version})" if self.version else text

    @property
    def is_shared(self) -> bool:
        """Whether its name means the same file in every trial."""
        return not self.name.startswith("$")

    @property
    def is_executed(self) -> bool:
        """Whether a process was started with it, instead of loading it."""
        return self.role not in ("module", "library")


@dataclass(frozen=True)
class Running:
    """What the nodes of one trial ran."""

    programs: tuple[RunningProgram, ...] = ()
    replaced: tuple[str, ...] = ()
    """The programs that changed during the trial, without an upgrade."""
    is_candidate_same: bool | None = None
    """Whether the last version ran just as the first one did; None if they were not compared."""

    def to_json(self) -> dict[str, Any]:
        """Return plain data."""
        return asdict(self)

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Running:
        """Read plain data. Raises KeyError, TypeError or AttributeError if it is damaged."""
        rows: Any = ({key: str(value) for key, value in one.items()} for one in data["programs"])
        programs = (RunningProgram(**row) for row in rows)
        return cls(tuple(programs), tuple(map(str, data["replaced"])), data["is_candidate_same"])


def replacements(
    before: Sequence[RunningProgram], after: Sequence[RunningProgram], *, by_name_only: bool = False
) -> Iterator[str]:
    """Describe the programs in whose place other ones ran, in the same group and version.

    A program that only one side has is no difference: it may have started after the inspection.
    ``by_name_only`` is for networks that are meant to run different programs.
    """
    for key in sorted(
        {(one.group, one.version) for one in before} & {(one.group, one.version) for one in after}
    ):
        old, new = ([one for one in side if (one.group, one.version) == key] for side in (before, after))
        removed, added = _only_in(old, new), _only_in(new, old)
        names = {one.name for one in removed if one.is_shared} & {one.name for one in added}
        sides = [[one for one in side if one.name in names] for side in (removed, added)]
        if not names and not by_name_only:
            sides = [[one for one in side if one.role in ("main", "module")] for side in (removed, added)]
        if all(sides):
            was, now = (", ".join(sorted(set(map(str, side)))[:3]) for side in sides)
            yield f"node program ({was} → {now})"


def _only_in(programs: Sequence[RunningProgram], others: Sequence[RunningProgram]) -> list[RunningProgram]:
    hashes = {one.sha256 for one in others}
    return [one for one in programs if one.sha256 not in hashes]
