"""The Chaos Toolkit integration, and the only package that imports chaoslib.

Experiments refer to ``actions``, ``probes`` and ``controls``; the other modules support them. ``activities``
is the server process for third-party activities, ``translation`` converts between scenarios and experiments,
and ``journal`` renders a run as a Chaos Toolkit journal. chaoslib comes from the ``chaostoolkit`` extra and
is imported lazily.
"""

from __future__ import annotations

from typing import Any


def discover(discover_system: bool = True, *, version: str = "unknown") -> dict[str, Any]:
    """List this extension's actions (one per fault) and probes for ``chaos discover``."""
    from chaoslib.discovery.discover import discover_actions, discover_probes, initialize_discovery_result

    from runner.chaostoolkit.seatrial_activities import MODULES

    discovery: dict[str, Any] = initialize_discovery_result("seatrial", version, "seatrial")
    discovery["activities"] += discover_actions(f"{MODULES}.actions")
    discovery["activities"] += discover_probes(f"{MODULES}.probes")
    return discovery
