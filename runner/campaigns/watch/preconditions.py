"""Checks that scenarios are suitable for ``seatrial watch``. Errors are ``SetupError``."""

from __future__ import annotations

from collections.abc import Sequence

from runner.campaigns.errors import SetupError
from runner.campaigns.model import Series
from runner.scenario.model import Scenario


def watched_network(series: Sequence[Series], scenarios: dict[str, Scenario]) -> str:
    """Return the existing network that all series share; each must define a steady state."""
    for entry in series:
        if not entry.shares:  # ``shares`` identifies the existing network that its trials use
            raise SetupError(
                f"{entry.name} starts its own network, but 'watch' needs an existing network: "
                "pass --network FILE, or use 'seatrial gate'"
            )
        if not any(e.phase == "before" for e in scenarios[entry.name].expect):
            raise SetupError(
                f"{entry.name} defines no steady state: add {{before: faults, that: …}} to 'expect'"
                + ("" if scenarios[entry.name].has_standard_recovery else ", or write seatrial: 2")
            )
    networks = sorted({s.shares for s in series})
    if len(networks) > 1:
        raise SetupError(
            f"the scenarios use {len(networks)} networks ({'; '.join(networks)}): watch each separately"
        )
    return networks[0]
