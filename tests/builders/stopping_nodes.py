"""Shell nodes that each answer SIGTERM in another way, for the same test of stops on every driver."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

TIMEOUT_S = 6
HANDLERS = {
    "error": "echo Error: context canceled; exit 1",
    "panic": "echo panic: close of closed channel; exit 2",
    "segv": "exit 139",
    "deaf": "",
}
OUTCOMES = {"error": ("clean", 1), "panic": ("crashed", 2), "segv": ("crashed", 139), "deaf": ("forced", -9)}
RULES = {
    "timeline": [{"at": "1s", "restart": {"of": "nodes", "signal": "term"}}],
    "expect": [{"always": "no_crash"}],
    "limits": {"hit": "100%", "lose_quorum": True},
}


def command(name: str) -> list[str]:
    """Return a node's command. The panic that it prints at its start is none of its stop."""
    return ["sh", "-c", f"trap '{HANDLERS[name]}' TERM; echo panic: long ago; echo ready; sleep 3600 & wait"]


def check(verdict: Mapping[str, Any]) -> None:
    """Check the verdict on nodes whose names begin with the keys of ``HANDLERS``."""
    stops = {stop["node"].partition("-")[0]: stop for stop in verdict["stops"]}
    found = {
        name: (stop["outcome"], -9 if stop["code"] == 137 else stop["code"]) for name, stop in stops.items()
    }
    assert found == OUTCOMES, verdict["reasons"]
    assert {stop["timeout_s"] for stop in stops.values()} == {TIMEOUT_S}
    assert stops["panic"]["log_line"] == "panic: close of closed channel"
    assert verdict["verdict"] == "violated"
    assert {incident["nodes"][0].partition("-")[0] for incident in verdict["incidents"]} == {"panic", "segv"}
