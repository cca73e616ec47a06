"""Converts an experiment's steady-state hypothesis to expectations.

Chaos Toolkit evaluates the hypothesis before and after the method. The scenario defines the probes once under
a name and refers to it in two expectations. Expectations exported by Seatrial are restored unchanged.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import Any

from faults.chaostoolkit_fields import PROBE_S, TIMEOUT_MARGIN_S
from runner.chaostoolkit import seatrial_activities
from runner.chaostoolkit.step_arguments import escape_dollars
from runner.chaostoolkit.translation import third_party
from runner.chaostoolkit.translation.method import seconds
from runner.chaostoolkit.translation.omission import Omission
from runner.predicates.probe import Probe
from runner.scenario.checks.windows import BEFORE_WITHIN_S

STEADY = "steady_state"
"""The name of the hypothesis in the scenario's ``define``."""
RECOVERY_S = 10.0
"""The recovery deadline if the method does not end with a pause."""
DEADLINE_NOTE = (
    "The hypothesis must hold again within {deadline} of the last step: {source}. Change 'within' if the "
    "system needs longer, or must recover sooner."
)
POLLING_NOTE = (
    "Chaos Toolkit calls each probe once and waits for it. Seatrial polls the probes, so one that fails "
    "before the deadline may still succeed; --brief ends the run once they do."
)
NO_TIMEOUT_NOTE = (
    f"A probe without a timeout is terminated after {PROBE_S:g}s; Chaos Toolkit waits indefinitely. If a "
    "probe blocks until the system is ready, give it a 'timeout' and raise 'within'."
)


@dataclass
class Hypothesis:
    """Converts hypothesis probes one at a time."""

    activities: Mapping[str, Mapping[str, Any]]
    """The activities by name, for resolving ``ref``."""
    left_out: list[Omission]
    arguments: seatrial_activities.Arguments
    expect: list[dict[str, Any]] = field(default_factory=list)
    predicates: list[dict[str, Any]] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    blocking_s: float = 0.0
    """How long Chaos Toolkit, which calls the probes in turn, would wait for those that can block."""

    def take(self, raw: Any, number: int) -> None:
        """Convert the hypothesis's next probe, ``raw``; ``number`` is its position, counted from 1.

        One of Seatrial's probes becomes an expectation, and a third-party probe becomes a predicate. Parts
        that cannot be converted are recorded in ``left_out``.
        """
        if isinstance(raw, Mapping) and str(raw.get("ref")) in self.activities:
            raw = self.activities[str(raw["ref"])]
        name = raw.get("name") if isinstance(raw, Mapping) else None
        label = f"probe '{name}'" if name else f"probe {number} of the hypothesis"
        if func := seatrial_activities.func_of(raw):
            self._seatrial_probe(func, raw, label)
            return
        if isinstance(raw, Mapping):
            for key in ("pauses", "background"):
                if raw.get(key):
                    reason = "probes are polled concurrently, once per second"
                    self.left_out.append(Omission(f"'{key}' of {label}", reason))
            raw = {k: v for k, v in raw.items() if k not in ("pauses", "background")}
        fields = third_party.supported_fields(raw, Probe, label, self.left_out)
        if fields is not None:
            self._allow_blocking(fields)
            # "type: probe" is implied in a predicate.
            self.predicates.append(
                {"probe": {k: v for k, v in fields.items() if (k, v) != ("type", "probe")}}
            )

    def _allow_blocking(self, probe: dict[str, Any]) -> None:
        """Give a probe enough time if it may block until the system is ready.

        Chaos Toolkit waits for such a probe up to the probe's own timeout. The scenario must be as patient,
        so that timeout is added to ``blocking_s``, which extends the expectations' deadlines. ``probe`` is
        changed in place if Seatrial's limit for one call (``PROBE_S``) would cut the wait short.
        """
        provider = probe["provider"]
        arguments = provider.get("arguments") if provider["type"] == "python" else None
        # A Python function may take its timeout as an argument; other providers have it as a setting.
        settings = arguments if isinstance(arguments, Mapping) else provider
        declared_timeout = settings.get("timeout")
        wait_s = self._seconds(declared_timeout) or self._seconds(probe.get("timeout"))
        is_http = provider["type"] == "http"
        exceeds_call_limit = wait_s > PROBE_S
        if not wait_s and not is_http and NO_TIMEOUT_NOTE not in self.notes:
            self.notes.append(NO_TIMEOUT_NOTE)
        # A short HTTP timeout only bounds a request. It does not mean that the probe waits for readiness.
        if exceeds_call_limit or not is_http:
            self.blocking_s += wait_s
        if exceeds_call_limit and not isinstance(provider.get("timeout"), int | float):
            probe.setdefault("timeout", wait_s + TIMEOUT_MARGIN_S)

    def _seconds(self, timeout: Any) -> float:
        """Return a probe's timeout in seconds, with variables substituted; 0 unless positive and finite.

        A list, such as HTTP's connect and read timeouts, is summed.
        """
        try:
            # ``read`` substitutes variables only in a provider's arguments, so wrap the timeout in one.
            provider = {"arguments": {"timeout": timeout}}
            value = self.arguments.read(provider)["timeout"]
            total = sum(map(float, value if isinstance(value, list) else [value]))
        except KeyError, TypeError, ValueError:
            return 0.0
        return total if 0 < total < inf else 0.0

    def _seatrial_probe(self, func: str, raw: Mapping[str, Any], label: str) -> None:
        """Restore the expectation that one of Seatrial's own probes was exported from."""
        if func == "probes.proved":
            return  # every run checks this anyway
        if func != "probes.expect":
            self.left_out.append(Omission(label, "not an expectation"))
            return
        try:
            self.expect.append(escape_dollars(self.arguments.read(raw["provider"])))
        except KeyError as error:
            reason = f"'${{{error.args[0]}}}' is resolved only at run time: replace it with a literal value"
            self.left_out.append(Omission(label, reason))

    def add_expectations(self, strategy: str, steps: Sequence[Any], pause_s: float) -> None:
        """Add expectations for the third-party probes, following the hypothesis strategy.

        The default is before and after the faults. The recovery deadline is ``pause_s``, the method's final
        pause, plus the time for which the probes may block.
        """
        if not self.predicates:
            return
        if strategy == "skip":
            self.left_out.append(Omission("the hypothesis", "the experiment's runtime strategy skips it"))
            self.predicates = []
            return
        # Without timeline steps, the probes can be checked only before the faults.
        checks_before = not steps or strategy not in ("after-method-only", "during-method-only")
        if checks_before:
            # ``STEADY`` is the condition that stands for all of these probes. A deadline is needed only if
            # they may block for longer than the default one.
            deadline_field = {"within": seconds(self.blocking_s)} if self.blocking_s > BEFORE_WITHIN_S else {}
            self.expect.insert(0, {"before": "faults", **deadline_field, "that": STEADY})
        if not steps:
            return
        checks_after = strategy not in ("before-method-only", "during-method-only")
        if checks_after:
            self.expect.append({"after": "faults", "within": self._deadline(pause_s), "that": STEADY})
        checks_throughout = strategy in ("during-method-only", "continuously")
        if checks_throughout:
            self.expect.append({"always": STEADY})

    def _deadline(self, pause_s: float) -> str:
        """Choose how soon after the faults the hypothesis must hold again, and return that as a duration.

        Chaos Toolkit would wait for the method's final pause (``pause_s``), and then for any probes that
        block (``blocking_s``). The deadline is their sum. Without a pause, it is at least ``RECOVERY_S``. A
        note tells the user where the deadline came from, unless it is simply the pause.
        """
        if pause_s:
            deadline = seconds(pause_s + self.blocking_s)
            is_extended_by_probes = self.blocking_s > 0.0
        else:
            deadline = seconds(max(RECOVERY_S, self.blocking_s))
            is_extended_by_probes = self.blocking_s > RECOVERY_S
        if is_extended_by_probes:
            source = ("the final pause plus " if pause_s else "") + "the timeouts of its probes"
            self.notes += [DEADLINE_NOTE.format(deadline=deadline, source=source), POLLING_NOTE]
        elif not pause_s:
            source = "the default, because the method does not end with a pause"
            self.notes.append(DEADLINE_NOTE.format(deadline=deadline, source=source))
        return deadline
