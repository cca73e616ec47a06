"""The recovery deadline and the failover limit of a scenario.

Unless ``recovery`` sets it, the deadline is the longest of these:

- The preset's deadline, or 90 s if no preset has one.
- Six times the longest normal pause between two blocks, measured before the faults.
- An explicit ``ready.within``.

If blocks come at random, the steady state lasts for 64 of them, or at most three minutes. Deadlines then
differ by about an eighth between trials. Setting ``recovery`` skips this wait.

The failover limit is a third of the deadline. If ``recovery`` shortens the deadline, the limit stays at a
third of the default deadline, but never exceeds ``recovery``. With a default of 90 s, the limit is 60 s for
``recovery: 180s``, 30 s for ``45s``, and 20 s for ``20s``. Some protocols need more: with its default
``net_ticktime``, RabbitMQ 3.10 may serve no reconnecting client for 75 s after a node falls silent.

``seatrial run``, ``seatrial replay`` and ``seatrial.run`` watch the last recovery until the deadline, and
about three blocks longer. Every other recovery is watched until the checks have held for about 5 s and one
more block. The standard gate watches a whole deadline in its scenario ``long``.
"""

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
