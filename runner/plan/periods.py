"""The periods that steps with ``measure`` ask for, and their lengths. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from runner.scenario.model import Step

BLOCKS = 10
"""Fewer blocks say little about a chain's pace, or about its costs per block."""
MAX_STRETCH = 4
CALLS_S = 4.0
"""The assumed time for the read calls after a period."""


def period_s(step: Step, units: Mapping[str, float], block_s: float | None) -> float:
    """Return the length of a step's period, for blocks that are ``block_s`` apart; 0 if it has none."""
    written_s = step.measure.seconds(units) if step.measure else 0.0
    return max(written_s, min(BLOCKS * (block_s or 0.0), MAX_STRETCH * written_s))


def expected_period_s(step: Step, units: Mapping[str, float]) -> float:
    """Return how long a step's period and its read calls will take, as far as the network file shows."""
    block_s = next((units[unit] for unit in ("block", "slot", "layer") if unit in units), None)
    return period_s(step, units, block_s) + CALLS_S if step.measure else 0.0
