"""Stored runs whose released result was wrong. Every other result must stay as it was released."""

from typing import NamedTuple


class Correction(NamedTuple):
    """The correct verdict of a run, the results that change (by expectation or fault), and the reason."""

    verdict: str
    expectations: dict[str, str | tuple[bool, bool | None] | None]
    """None for a result that the verdict no longer has."""
    reason: str


CORRECTIONS: dict[tuple[str, str], Correction] = {
    ("7b6cc70a", "topology-graphml"): Correction(
        "held",
        {"split": (True, True)},
        "The partition began 0.4 s late. Heartbeats passed before the cut and after it, but not in it.",
    ),
    ("540d88a0", "helm-upgrade-hangs"): Correction(
        "violated",
        {"upgrade": (True, None), "after upgrade": "violated"},
        "The kubelet restarted the hanging container with its new image, not with the original one.",
    ),
    **{
        ("7b8be64c", name): Correction(verdict, {"quorum available": None}, "No fault left a quorum.")
        for name, verdict in {
            "edge-halves": "held",
            "edge-rollback": "violated",
            "monero-halves": "held",
            "neo-halves": "held",
            "neo-in-memory": "violated",
            "neo-lost-block": "violated",
            "valkey-lost-writes": "violated",
        }.items()
    },
}
"""By release and run name."""
