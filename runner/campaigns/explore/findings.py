"""A search's findings and coverage, as stored in ``search.json``."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from runner.judge.early_result import is_proved
from runner.predicates.available import Available
from runner.records.verdict import ExpectationVerdict, FaultVerdict

FILE = "search.json"
MAX_MISSES = 2


@dataclass(frozen=True)
class Counterexample:
    """The smallest schedule that was seen to break the network."""

    file: Path
    timeline: Sequence[Mapping[str, Any]]
    reason: str
    reproductions: int
    confirmation_runs: int
    """The number of confirmation runs; ``reproductions`` counts those that reproduced the failure."""
    hazards: tuple[str, ...] = ()
    """Labels of its faults that a system need not survive."""
    after_s: float = 0.0
    """Seconds from the start of the search to the violation."""
    duplicates: int = 0
    """The number of other schedules that failed with the same symptom."""
    symptom: str = ""
    run: Path | None = None
    """The folder of a trial that failed in this way."""
    error_line: str = ""
    """A node's name and the most severe line of its log, if any."""
    is_aged: bool = False
    """Whether it ran on volumes whose start-up files had reached the disk."""

    @property
    def report(self) -> Path:
        """The Markdown report for the upstream tracker."""
        return self.file.with_suffix(".md")

    @property
    def status(self) -> str:
        """The reproduction rate, and any faults beyond the fault model."""
        text = (
            f"reproduced in {self.reproductions} of {self.confirmation_runs} reruns"
            if self.confirmation_runs
            else "not shrunk or confirmed"
        )
        return text + (f"; beyond the usual fault model: {', '.join(self.hazards)}" if self.hazards else "")

    def to_json(self) -> dict[str, Any]:
        """Serialize the finding."""
        return {
            "file": str(self.file),
            "timeline": self.timeline,
            "reason": self.reason,
            "confirmed": {"broke": self.reproductions, "tried": self.confirmation_runs},
            "beyond_fault_model": list(self.hazards),
            "found_after_s": round(self.after_s, 1),
            "duplicates": self.duplicates,
            "error_line": self.error_line,
            "report": str(self.report),
        }


def symptom_of(violation: ExpectationVerdict, faults: Collection[FaultVerdict] = ()) -> str:
    """Return a key that is equal for violations that look like the same bug, to recognize duplicates.

    The key consists of the expectation's phase and the violation's first cause. Details that vary between
    trials, such as heights, keys and hashes, are removed.

    All violations of ``available`` look alike, so their key also has the kinds of the ``faults`` that were
    active at the time.
    """
    cause = violation.causes[0]
    output = re.sub(r"\w*\d\w*", "#", cause.output)  # mask every word that contains a digit
    kinds: list[str] = []
    if cause.condition == Available.name and violation.failed_s is not None:
        kinds = sorted({fault.kind for fault in faults if _is_active(fault, violation.failed_s)})
    general_cause = replace(cause, height=None, key="", output=output)
    return repr((violation.phase, general_cause, *kinds))


def _is_active(fault: FaultVerdict, at_s: float) -> bool:
    """Return whether one of the fault's intervals contains the time ``at_s``."""
    started = (
        interval
        for interval in fault.intervals
        if interval.started_s is not None and interval.started_s <= at_s
    )
    return any(interval.ended_s is None or at_s <= interval.ended_s for interval in started)


@dataclass
class FaultCoverage:
    """How often one kind of fault was injected, and how often and on which nodes it was verified."""

    injected: int = 0
    verified: int = 0
    nodes: list[str] = field(default_factory=list)


@dataclass
class Coverage:
    """The schedules and faults that the search ran, not counting shrinking and confirmation."""

    schedules: int = 0
    faults: dict[str, FaultCoverage] = field(default_factory=dict)
    skipped: list[str] = field(default_factory=list)
    """Why faults were left out."""
    no_effect: dict[str, int] = field(default_factory=dict)
    """How often each kind of fault ran as planned without a verified effect."""

    def add(self, schedules: int, faults: Collection[FaultVerdict]) -> None:
        """Count the schedules and faults that a trial started."""
        if faults:  # a trial that injected no fault has tested no schedule
            self.schedules += schedules
        for fault in faults:
            row = self.faults.setdefault(fault.kind, FaultCoverage())
            row.injected += 1
            # A fault that was cut short may have had no time to take effect, so it is not counted as a miss.
            if not fault.effective and fault.ended_by == "plan":
                self.no_effect[fault.kind] = self.no_effect.get(fault.kind, 0) + 1
            if is_proved(fault):
                row.verified += 1
                row.nodes = sorted({*row.nodes, *fault.targets})

    def why_useless(self, kind: str, *, is_requested: bool) -> str:
        """Return why the search should stop injecting a kind of fault, or "" if it should continue.

        A miss is an injection without a verified effect. The search gives up after ``MAX_MISSES`` misses,
        unless the fault also works often enough; an overlapping fault may only have hidden its effect. Often
        enough means as many verified injections as misses, or just one if the user requested this kind.
        """
        misses, row = self.no_effect.get(kind, 0), self.faults.get(kind, FaultCoverage())
        required_verifications = 1 if is_requested else misses
        if misses < MAX_MISSES or row.verified >= required_verifications:
            return ""
        return f"{kind}: no effect was verified in {misses} of {row.injected} attempts"

    def unverified(self) -> dict[str, int]:
        """Count the unverified faults by kind."""
        return {
            k: row.injected - row.verified for k, row in self.faults.items() if row.injected > row.verified
        }
