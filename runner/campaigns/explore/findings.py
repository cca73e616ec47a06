"""A search's findings and coverage, as stored in ``search.json``."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from runner.campaigns.explore.hazards import cuts_power
from runner.campaigns.explore.search_space import Schedule
from runner.campaigns.explore.step_names import readable, readable_names, renamed
from runner.campaigns.explore.symptoms import Symptom
from runner.campaigns.explore.trials import AWAIT_SYNC
from runner.judge.live.early_result import is_proved
from runner.records.verdict import FaultVerdict
from runner.yaml_writer import comment

FILE = "search.json"
MAX_MISSES = 2
MISSES_PER_SYNC = 4
"""A fault that awaits a sync also misses whenever another fault has just stopped the writes."""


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
    symptom: Symptom = field(default_factory=lambda: Symptom("", ""))
    run: Path | None = None
    """The folder of a trial that failed in this way."""
    error_line: str = ""
    """A node's name and the most severe line of its log, if any."""
    violations: tuple[str, ...] = ()
    """The reasons of all symptoms of that trial."""
    limit: str = ""
    """Describes the violated limit if Seatrial chose it, not the scenario."""
    needs_exec: bool = False
    scenario_text: str = ""
    schedule: Schedule = ()
    is_cut_short: bool = False
    """Whether time ran out before it was shrunk and its rate was known."""

    @property
    def is_unfinished(self) -> bool:
        """Whether a continued search has more to do for it."""
        return self.is_cut_short or not self.confirmation_runs

    @property
    def text(self) -> str:
        """The content of ``file``."""
        heading = comment(f"Found by 'seatrial explore': {self.readable(self.reason)} ({self.status})")
        return "\n".join([*heading, self.scenario_text])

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
            else "not fully shrunk or confirmed"
        )
        text += " when time ran out" if self.is_cut_short else ""
        return text + (f"; beyond the usual fault model: {', '.join(self.hazards)}" if self.hazards else "")

    def readable(self, text: str) -> str:
        """Return a text about its trial with the step names of ``file``."""
        return renamed(text, readable_names(self.timeline))

    def order(self) -> tuple[bool, bool, float, int, float]:
        """Return a sort key that puts the worst finding first, and those that need not be bugs last."""
        return bool(self.hazards), bool(self.limit), self.symptom.rank, -self.reproductions, self.after_s

    def explains(self, other: Counterexample) -> bool:
        """Return whether ``other`` has the same symptom, under faults that are at least as harsh."""
        return self.symptom.key == other.symptom.key and self._conditions() <= other._conditions()

    def _conditions(self) -> set[str]:
        power = ["power_loss"] if any(map(cuts_power, self.timeline)) else []
        return {*self.hazards, *power, *self.symptom.outage_under}

    def succeeding(self, earlier: Counterexample) -> Counterexample:
        """Return this finding as the replacement of an earlier version."""
        return replace(self, after_s=earlier.after_s, duplicates=earlier.duplicates)

    def to_json(self) -> dict[str, Any]:
        """Serialize the finding."""
        return {
            "file": str(self.file),
            "timeline": readable(self.timeline),
            "reason": self.readable(self.reason),
            "confirmed": {"broke": self.reproductions, "tried": self.confirmation_runs},
            "beyond_fault_model": list(self.hazards),
            "chosen_limit": self.limit,
            "violations": list(map(self.readable, self.violations)),
            "found_after_s": round(self.after_s, 1),
            "duplicates": self.duplicates,
            "error_line": self.error_line,
            "report": str(self.report),
            "trial": self.run.name if self.run else "",
        }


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
    ran: list[str] = field(default_factory=list)
    """The labels of the steps that ran, which tell apart wipes and operations."""
    orderings: dict[str, int] = field(default_factory=dict)
    """How often each ordering was verified."""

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
        unless the fault also works often enough; an overlapping fault may only have hidden its effect. Once
        is enough if the user requested this kind.
        """
        misses, row = self.no_effect.get(kind, 0), self.faults.get(kind, FaultCoverage())
        misses_per_effect = MISSES_PER_SYNC if kind in AWAIT_SYNC else 1
        required_verifications = 1 if is_requested else misses / misses_per_effect
        if misses < MAX_MISSES or row.verified >= required_verifications:
            return ""
        return f"{kind}: no effect was verified in {misses} of {row.injected} attempts"

    def unverified(self) -> dict[str, int]:
        """Count the unverified faults by kind."""
        return {
            k: row.injected - row.verified for k, row in self.faults.items() if row.injected > row.verified
        }
