"""A network of four participants, each with an execution client, a beacon node and a validator client."""

from typing import Any

from runner.networks.base import describe_nodes
from runner.plan.model import Plan
from runner.plan.planner import make
from runner.scenario import load

LAYERS = ("el", "cl", "vc")
WITH_CONSENSUS = "{of: [el, cl, vc], consensus: cl}"


def text(step: str = "", *, declared: str = "[el, cl, vc]", more: str = "", **groups: str) -> str:
    """Return a scenario with one step per line. ``groups`` adds fields to a layer, or adds a group."""
    fields = {name: f"count: 4, run: [sleep, 60], {groups.pop(name, '')}" for name in LAYERS} | groups
    nodes = "".join(f"    - {{group: {name}, names: {name}, {own}}}\n" for name, own in fields.items())
    steps = ", ".join(f"{{at: 1s, {line}}}" for line in step.splitlines())
    network = f"network:\n  driver: local\n  participants: {declared}\n  nodes:\n{nodes}"
    return f"seatrial: 2\n{network}{more}\n" + (f"timeline: [{steps}]\n" if steps else "")


def planned(step: str = "", *, seed: int = 1, **rest: str) -> Plan:
    """Return the plan of ``text``."""
    loaded = load(text(step, **rest), file="x.yaml")
    assert loaded.scenario is not None, loaded.problems
    return make(loaded.scenario, describe_nodes(loaded.scenario.network), seed)


def clients(*numbers: int) -> set[str]:
    """Return the nodes of these participants."""
    return {f"{layer}{number}" for layer in LAYERS for number in numbers}


def header(consensus: str = "") -> dict[str, Any]:
    """Return the journal's first event for the network, with the helper ``db``."""
    nodes = [
        {"name": f"{layer}{n}", "group": layer, "participant": str(n), "consensus": layer == consensus}
        for layer in LAYERS
        for n in range(1, 5)
    ]
    return {"event": "run", "t": 0.0, "nodes": [*nodes, {"name": "db", "helper": True, "stake": 0.0}]}
