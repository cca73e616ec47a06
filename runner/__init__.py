"""Seatrial's runner: from a scenario file to a verdict with reasons."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:  # importing typing would delay ``seatrial inject``
    from typing import Any

__version__ = "0.7.0"


def discover(discover_system: bool = True) -> dict[str, Any]:
    """List Seatrial's actions and probes. ``chaos discover seatrial`` requires this entry point."""
    from runner.chaostoolkit import discover as discover_activities

    return discover_activities(discover_system, version=__version__)
