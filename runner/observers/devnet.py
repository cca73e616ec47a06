"""Facts of the built-in network, from ``GET /status``."""

from __future__ import annotations

from pydantic_core import from_json

from runner.observers.http_json import http
from runner.observers.observer import Observer, Reading, declare

_PLAIN = ("height", "peers", "synced", "layer", "turn", "version")


def read(body: str) -> Reading:
    """Parse a status response into facts, recently finalized points and the node's clock.

    The facts are height, head, finalized, peers, synced, state, layer, version and turn (the number of layers
    until the node is the first proposer).
    """
    status = from_json(body)
    facts = {name: status[name] for name in _PLAIN if name in status}
    for name in ("head", "finalized"):
        if status.get(name):
            block = status[name]  # [height, hash]
            facts[name] = [int(block[0]), str(block[1])]
    if "state" in status and "finalized" in facts:
        # The state advances with finality, so pair it with the finalized height. Otherwise nodes polled at
        # slightly different times would appear to disagree.
        facts["state"] = [facts["finalized"][0], str(status["state"])]
    recent = status.get("recent")
    clock = status.get("clock")
    return Reading(
        facts,
        points={"finalized": recent} if recent else {},
        wall_s=float(clock) if clock is not None else None,
    )


DEVNET = declare(
    Observer(
        "devnet",
        7001,
        "/status",
        read,
        (
            "height",
            "head",
            "finalized",
            "peers",
            "synced",
            "state",
            "layer",
            "turn",
            "version",
            "clock_error",
        ),
        "The status endpoint of the built-in network.",
        frozenset({"head", "finalized", "state"}),
        by_height=(
            http("/blocks/$height", 7001, {"finalized": ["height", "hash"]}),
            http("/chain/$height", 7001, {"head": ["height", "hash"]}),
        ),
    )
)
