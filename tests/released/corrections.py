"""Stored runs whose released result was wrong. Every other result must stay as it was released."""

from typing import NamedTuple


class Correction(NamedTuple):
    """The correct verdict of a run, the results that change (by expectation or fault), and the reason."""

    verdict: str
    expectations: dict[str, str | tuple[bool, bool]]
    reason: str


CORRECTIONS: dict[tuple[str, str], Correction] = {
    ("7b6cc70a", "topology-graphml"): Correction(
        "held",
        {"split": (True, True)},
        "The partition began 0.4 s late. Heartbeats passed before the cut and after it, but not in it.",
    ),
}
"""By release and run name."""
