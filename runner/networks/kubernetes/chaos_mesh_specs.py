"""Pure conversion of the network model's link state to Chaos Mesh NetworkChaos specs.

Only link faults are delegated. Chaos Mesh cannot keep a node down, and its clock skew affects only the
processes running at injection time, so Seatrial's agents apply all other faults.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from faults.conditions.condition import OnLinks
from faults.conditions.rejections import Rejection
from faults.model import LinkCondition
from runner.networks.description import Network

NAME = "chaos-mesh"
"""The value of ``network.mechanism`` that selects Chaos Mesh."""
PARTS = ("cuts", "links")
"""The parts of the desired state that Chaos Mesh applies."""
UNSUPPORTED = {"rate_bit_s": "rate", "reorder": "reorder", "at_ports": "ports"}
"""Unsupported link condition field → its scenario key.

Chaos Mesh has different semantics for these: its rate limit queues more data, and its reordering counts
packets. It cannot select ports.
"""

Json = dict[str, Any]
_PROBABILITIES = ("loss", "duplicate", "corrupt")


def unsupported_parts(network: Network, condition: OnLinks) -> Iterator[str]:
    """Yield an error for each unsupported part of a condition, if the network uses Chaos Mesh."""
    if network.place.get("mechanism") == NAME and isinstance(condition, LinkCondition | Rejection):
        fields = condition.describe()
        unsupported_keys = [scenario_key for key, scenario_key in UNSUPPORTED.items() if fields.get(key)]
        for name in ["reject"] if isinstance(condition, Rejection) else unsupported_keys:
            yield (
                f"'{name}' is not supported with Chaos Mesh: remove it, or remove "
                "'mechanism' from the network"
            )


def specs(state: Mapping[str, Any], selected: Callable[[Collection[str]], Json]) -> list[Json]:
    """Return the NetworkChaos specs for a state, without durations; the result is deterministic.

    ``selected`` converts node names to a pod selector.
    """
    result = []
    for direction, sources, targets in _cuts(state.get("cuts") or {"blocks": [], "cut": []}):
        result.append(_endpoints(selected, sources, targets, direction) | {"action": "partition"})
    # ``blocks`` are lists of nodes. A ``shaped`` entry gives the link condition from one block to another.
    links = state.get("links") or {"blocks": [], "shaped": []}
    for source_block, target_block, condition in links["shaped"]:
        ends = _endpoints(selected, links["blocks"][source_block], links["blocks"][target_block], "to")
        result.append(ends | {"action": "netem"} | _netem(condition))
    return result


def _cuts(cuts: Mapping[str, Any]) -> Iterator[tuple[str, Sequence[str], Sequence[str]]]:
    """Yield (direction, sources, targets), covering each pair of nodes at most once.

    ``cuts`` groups nodes into ``blocks``. Its ``cut`` entry (i, j) drops packets from block i to block j.
    """
    blocks, cut = cuts["blocks"], {(i, j) for i, j in cuts["cut"]}
    for i, block in enumerate(blocks):
        both_ways: list[str] = []
        one_way: list[str] = []
        for j, other_block in enumerate(blocks):
            if j == i or (i, j) not in cut:
                continue
            if (j, i) not in cut:
                one_way += other_block
            elif i < j:  # a symmetric cut is listed only under the lower of its two blocks
                both_ways += other_block
        if both_ways:
            yield "both", block, both_ways
        if one_way:
            yield "to", block, one_way
        # The block's nodes are cut from each other. Each node gets its own spec against the later nodes,
        # because a node among its own targets could not reach itself.
        if (i, i) in cut:
            for next_index, node in enumerate(block[:-1], 1):
                yield "both", [node], block[next_index:]


def _endpoints(
    selected: Callable[[Collection[str]], Json],
    sources: Collection[str],
    targets: Collection[str],
    direction: str,
) -> Json:
    """Return the fields of a spec that select its source pods, target pods and direction.

    ``sources`` and ``targets`` are node names, which ``selected`` converts to a pod selector.
    """
    target = {"mode": "all", "selector": selected(targets)}
    return {"mode": "all", "selector": selected(sources), "direction": direction, "target": target}


def _netem(condition: Mapping[str, float]) -> Json:
    """Convert a link condition to NetworkChaos fields: probabilities in percent, times in microseconds."""
    # Chaos Mesh repeats the effect's name: ``loss: {loss: "5"}``.
    netem: Json = {
        effect: {effect: f"{100 * condition[effect]:.6g}"}
        for effect in _PROBABILITIES
        if condition.get(effect)
    }
    if condition.get("delay_s"):
        netem["delay"] = {
            "latency": _microseconds(condition["delay_s"]),
            "jitter": _microseconds(condition.get("jitter_s", 0)),
        }
    return netem


def _microseconds(seconds: float) -> str:
    return f"{round(seconds * 1e6)}us"


def is_injected(resource: Mapping[str, Any]) -> bool:
    """Return whether Chaos Mesh reports the resource as injected into all targets."""
    conditions = (resource.get("status") or {}).get("conditions") or ()
    return any(
        condition["type"] == "AllInjected" and condition["status"] == "True" for condition in conditions
    )


def last_failure(resource: Mapping[str, Any]) -> str:
    """Return the latest failure message from Chaos Mesh, or an empty string."""
    records = ((resource.get("status") or {}).get("experiment") or {}).get("containerRecords") or ()
    failed = [
        event for record in records for event in record.get("events") or () if event.get("type") == "Failed"
    ]
    if not failed:
        return ""
    latest = max(failed, key=lambda event: str(event.get("timestamp")))
    return str(latest.get("message", ""))
