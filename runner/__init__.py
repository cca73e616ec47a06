"""Seatrial's runner: from a scenario file to a verdict with reasons."""

from __future__ import annotations

try:  # noqa: SIM105 - importing contextlib would delay every command
    import faults  # noqa: F401 - installs the aliases of old module paths
except ModuleNotFoundError:  # the devnet's container image has only ``runner.devnet``
    pass

TYPE_CHECKING = False
if TYPE_CHECKING:  # importing typing would delay ``seatrial inject``
    from typing import Any

__version__ = "0.6.0"


def discover(discover_system: bool = True) -> dict[str, Any]:
    """List Seatrial's actions and probes. ``chaos discover seatrial`` requires this entry point."""
    from runner.chaostoolkit import discover as discover_activities

    return discover_activities(discover_system, version=__version__)
