"""Converts an experiment's steady-state hypothesis to expectations.

Chaos Toolkit evaluates the hypothesis before and after the method. The scenario defines the probes once under
a name and refers to it in two expectations. Expectations exported by Seatrial are restored unchanged.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from runner.chaostoolkit import seatrial_activities
from runner.chaostoolkit.step_arguments import escape_dollars
from runner.chaostoolkit.translation import third_party
from runner.chaostoolkit.translation.method import seconds
from runner.chaostoolkit.translation.omission import Omission
from runner.predicates.probe import Probe

STEADY = "steady_state"
"""The name of the hypothesis in the scenario's ``define``."""
RECOVERY_S = 10.0
"""The recovery deadline if the method does not end with a pause."""


@dataclass
class Hypothesis:
    """Converts hypothesis probes one at a time."""

    activities: Mapping[str, Mapping[str, Any]]
    """The activities by name, for resolving ``ref``."""
    left_out: list[Omission]
    arguments: seatrial_activities.Arguments
    expect: list[dict[str, Any]] = field(default_factory=list)
    predicates: list[dict[str, Any]] = field(default_factory=list)

    def take(self, raw: Any, number: int) -> None:
        """Convert the next probe; ``number`` counts from 1."""
        if isinstance(raw, Mapping) and str(raw.get("ref")) in self.activities:
            raw = self.activities[str(raw["ref"])]
        called = raw.get("name") if isinstance(raw, Mapping) else None
        what = f"probe '{called}'" if called else f"probe {number} of the hypothesis"
        if func := seatrial_activities.func_of(raw):
            self._own(func, raw, what)
            return
        if isinstance(raw, Mapping):
            for key in ("pauses", "background"):
                if raw.get(key):
                    why = "probes are polled concurrently, once per second"
                    self.left_out.append(Omission(f"'{key}' of {what}", why))
            raw = {k: v for k, v in raw.items() if k not in ("pauses", "background")}
        kept = third_party.supported_fields(raw, Probe, what, self.left_out)
        if kept is not None:
            self.predicates.append({"probe": {k: v for k, v in kept.items() if (k, v) != ("type", "probe")}})

    def _own(self, func: str, raw: Mapping[str, Any], what: str) -> None:
        if func == "probes.proved":
            return  # every run checks this anyway
        if func != "probes.expect":
            self.left_out.append(Omission(what, "not an expectation"))
            return
        try:
            self.expect.append(escape_dollars(self.arguments.read(raw["provider"])))
        except KeyError as unknown:
            why = f"'${{{unknown.args[0]}}}' is resolved only at run time: replace it with a literal value"
            self.left_out.append(Omission(what, why))

    def add_expectations(self, strategy: str, steps: Sequence[Any], pause_s: float) -> None:
        """Add expectations for the third-party probes, following the hypothesis strategy.

        The default is before and after the faults. ``pause_s``, the method's final pause, becomes the
        recovery deadline.
        """
        if not self.predicates:
            return
        if strategy == "skip":
            self.left_out.append(Omission("the hypothesis", "the experiment's runtime strategy skips it"))
            self.predicates = []
            return
        if not steps or strategy not in ("after-method-only", "during-method-only"):
            self.expect.insert(0, {"before": "faults", "that": STEADY})
        if steps and strategy not in ("before-method-only", "during-method-only"):
            self.expect.append({"after": "faults", "within": seconds(pause_s or RECOVERY_S), "that": STEADY})
        if steps and strategy in ("during-method-only", "continuously"):
            self.expect.append({"always": STEADY})
