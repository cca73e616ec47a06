"""The recovery deadline and the failover limit of a scenario."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from math import ceil

from runner.scenario.checks.windows import DEADLINE_S
from runner.scenario.model import Scenario
from runner.scenario.observers.observe import protocols_of

PAUSES_PER_DEADLINE = 6
OUTAGES_PER_DEADLINE = 3


@dataclass(frozen=True)
class Deadline:
    """The recovery deadline, where it comes from, and the longest outage of a healthy quorum."""

    seconds: float
    origin: str
    outage_s: float

    def __str__(self) -> str:
        return f"{self.seconds:g} s, from {self.origin}"


def deadline_of(scenario: Scenario) -> Deadline:
    """Return the declared recovery deadline, or else the longest that the network is known to need."""
    network = scenario.network
    defaults: dict[str, float] = {}
    for preset, protocol in protocols_of(network.observe, network.groups).items():
        with suppress(KeyError):  # the network does not declare the unit
            if protocol.recovery:
                defaults[f"the preset {preset}"] = protocol.recovery.seconds(network.units)
    defaults = defaults or {"the default": DEADLINE_S}
    defaults["the measured block interval"] = ceil(PAUSES_PER_DEADLINE * scenario.derived.pause_s)
    defaults["'ready.within'"] = max(
        (
            group.ready.within.seconds()
            for group in network.groups
            if group.ready and "within" in group.ready.model_fields_set
        ),
        default=0.0,
    )
    origin = max(defaults, key=defaults.__getitem__)
    seconds = default_s = defaults[origin]
    if declared := scenario.recovery or network.recovery:
        seconds, origin = declared.seconds(network.units), "'recovery'"
    return Deadline(seconds, origin, min(seconds, ceil(max(seconds, default_s) / OUTAGES_PER_DEADLINE)))
