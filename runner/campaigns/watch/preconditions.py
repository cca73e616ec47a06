"""Checks that scenarios are suitable for ``seatrial watch``. Errors are ``SetupError``."""

from __future__ import annotations

from collections.abc import Sequence

from runner.campaigns.errors import SetupError
from runner.campaigns.model import Series
from runner.scenario.model import Scenario


def watched_network(series: Sequence[Series], scenarios: dict[str, Scenario]) -> str:
    """Return the existing network that all series share; each must define a steady state."""
    for one in series:
        if not one.shares:
            raise SetupError(
                f"{one.name} starts its own network, but 'watch' needs an existing network: "
                "pass --network FILE, or use 'seatrial gate'"
            )
        if not any(e.phase == "before" for e in scenarios[one.name].expect):
            raise SetupError(
                f"{one.name} defines no steady state: add {{before: faults, that: …}} to 'expect'"
            )
    shares = sorted({s.shares for s in series})
    if len(shares) > 1:
        raise SetupError(
            f"the scenarios use {len(shares)} networks ({'; '.join(shares)}): watch each separately"
        )
    return shares[0]
