"""The sensitivity of a ``progress`` condition that held, as stored in ``verdict.json``."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class ProgressLimit:
    """The declared or learned interval of a fact, and the longest halt that would have passed."""

    fact: str
    interval_s: float
    longest_halt_s: float
