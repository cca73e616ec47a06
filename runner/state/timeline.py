"""The journaled timeline of a run: its start, fault occurrences and finished activities.

``JournalIndex`` (the whole journal) and ``History`` (the journal up to an instant) share this code.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from runner.records.events.run import ActivityEvent, AnewEvent, SteadyEvent, StepEvent
from runner.records.standard_checks import Derived
from runner.state.occurrences import Occurrence, occurrence_of


@dataclass(eq=False)
class Timeline:
    """The timeline as known so far. Times are on the run clock."""

    zero: float | None = None
    begun: float | None = None
    """The time from which observations count: ``zero``, or the latest ``anew`` event."""
    learnt: Mapping[str, Any] = field(default_factory=dict)
    derived: Derived = field(default_factory=Derived, kw_only=True)
    occurrences: dict[str, Occurrence] = field(default_factory=dict)
    activities: dict[str, ActivityEvent] = field(default_factory=dict)
    """The outcome of each activity, by occurrence name."""

    def _steady(self, event: SteadyEvent) -> None:
        self.zero = self.begun = float(event["zero"])
        self.learnt = event.get("learnt") or {}
        self.derived = Derived.from_json(event.get("derived") or {})

    def _step(self, event: StepEvent) -> None:
        self.occurrences[event["trial"]] = occurrence_of(event)

    def _anew(self, event: AnewEvent) -> None:
        """Handle the start of a new experiment on the same running network.

        Observations count from this time on. The event lists the earlier occurrences that no longer count
        (``forgotten``), which are dropped together with their activities.
        """
        forgotten = set(event["forgotten"])
        self.begun = float(event["t"])
        self.occurrences = {
            name: occurrence for name, occurrence in self.occurrences.items() if name not in forgotten
        }
        self.activities = {
            name: activity for name, activity in self.activities.items() if name not in forgotten
        }

    def _activity(self, event: ActivityEvent) -> None:
        """Record the outcome of a step's activity. Rollback activities are ignored."""
        if event.get("of", "step") == "step" and event["trial"] is not None:
            self.activities[event["trial"]] = event
