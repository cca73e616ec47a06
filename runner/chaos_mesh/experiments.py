"""The fault that replaces each kind of Chaos Mesh experiment."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any

from runner.chaos_mesh.fields import Fields, quantity
from runner.chaos_mesh.selectors import Selectors

Translated = tuple[str, dict[str, Any]]
"""A fault's kind and fields."""

_PREFIXES = {"": 1.0, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12}
_KUBELET_GRACE_S = 2.0
_PROBABILITIES = ("loss", "duplicate", "corrupt")


def _network(spec: Fields, selectors: Selectors, notes: list[str]) -> Translated:
    action = spec.choice("action", "partition", "bandwidth", "netem", "delay", *_PROBABILITIES)
    direction = spec.choice("direction", "to", "from", "both", default="to")
    only_nodes = "faults affect only the links between nodes"
    if "externalTargets" in spec and "target" not in spec:
        raise spec.error("externalTargets", only_nodes)
    spec.leave_out("externalTargets", only_nodes)
    for key in ("device", "targetDevice"):
        spec.leave_out(key, "faults affect the links between nodes on every interface")
    near = selectors.targets(spec)
    far = selectors.targets(spec.child("target")) if "target" in spec else "nodes"
    if "target" not in spec:
        notes.append(f"Without 'target', Chaos Mesh also affects traffic with clients and DNS; {only_nodes}.")
    links: dict[str, Any] = {"between": [near, far]}
    if direction != "both":
        links = {"from": near, "to": far} if direction == "to" else {"from": far, "to": near}
    if action == "partition":
        return "cut", links
    shape = {"rate": _bit_rate(spec.child("bandwidth"))} if action == "bandwidth" else _netem(spec)
    if "rate" in shape:
        notes.append("'rate' limits each link, whereas in Chaos Mesh the links of a pod share the limit.")
    return ("cut", links) if shape.get("loss") == "100%" else ("link", links | shape)


def _netem(spec: Fields) -> dict[str, str]:
    """Translate every netem setting: Chaos Mesh applies them all, whichever the action names."""
    shape = _delay(spec.child("delay")) if "delay" in spec else {}
    shape |= {key: _probability(spec.child(key), key) for key in _PROBABILITIES if key in spec}
    return shape | ({"rate": _bit_rate(spec.child("rate"))} if "rate" in spec else {})


def _delay(delay: Fields) -> dict[str, str]:
    latency_s, jitter_s = delay.seconds("latency"), delay.seconds("jitter", "0")
    shape = {"delay": quantity(1000 * latency_s, "ms")}
    if jitter_s:
        shape["jitter"] = quantity(1000 * min(jitter_s, latency_s), "ms")
    if jitter_s > latency_s:
        delay.leave_out("jitter", "it was lowered to the latency, which it must not exceed")
    if delay.number("correlation", "0") and jitter_s:
        delay.leave_out("correlation", "each packet is delayed independently")
    if "reorder" in delay:
        reorder = delay.child("reorder")
        shape["reorder"] = _probability(reorder, "reorder")
        if reorder.number("gap", "0") > 1:
            reorder.leave_out("gap", "any packet may be reordered")
    return shape


def _probability(fields: Fields, key: str) -> str:
    if fields.number("correlation", "0"):
        fields.leave_out("correlation", "each packet is affected independently")
    return quantity(fields.number(key), "%")


def _bit_rate(fields: Fields) -> str:
    """Translate a rate in the units of tc, where ``mbps`` is megabytes per second."""
    text = fields.text("rate")
    if not (match := re.fullmatch(r"(\d{1,15}) *([kmgt]?)(bit|bps)", text.strip().lower())):
        raise fields.error("rate", f"{text!r:.60} is not a rate such as 10mbit or 1mbps")
    for key in ("limit", "buffer", "peakrate", "minburst"):
        fields.leave_out(key, "the queue and burst of a bandwidth limit follow from its rate")
    bit_s = int(match[1]) * _PREFIXES[match[2]] * (8 if match[3] == "bps" else 1)
    return quantity(bit_s / 1e6, "mbit") if bit_s >= 1e6 else quantity(bit_s / 1e3, "kbit")


def _pod(spec: Fields, selectors: Selectors, notes: list[str]) -> Translated:
    action = spec.choice("action", "pod-kill", "pod-failure", "container-kill")
    targets, grace_s = selectors.targets(spec), spec.number("gracePeriod", "0")
    if action == "pod-failure":  # Chaos Mesh swaps the image, so the kubelet stops the containers gracefully
        return "kill", targets | {"signal": "term"}
    if action == "container-kill":
        return "restart", targets
    notes.append(
        "'pod-kill' replaces the pod. For 'restart' to do so, set 'restart: pod' in the network or, with "
        "'deploy', 'replace: true' in the step."
    )
    notes.append(
        f"After 'pod-kill', SIGKILL follows SIGTERM within {max(grace_s, _KUBELET_GRACE_S):g} s, whereas "
        "'signal: term' waits for the pod's own grace period. If the node needs longer to stop, write "
        "'signal: kill'."
    )
    return "restart", targets | {"signal": "term"}


def _time(spec: Fields, selectors: Selectors, notes: list[str]) -> Translated:
    clocks = set(spec.texts("clockIds") or ["CLOCK_REALTIME"])
    only_wall_clock = "only the wall clock (CLOCK_REALTIME) is skewed"
    if "CLOCK_REALTIME" not in clocks:
        raise spec.error("clockIds", only_wall_clock)
    if len(clocks) > 1:
        spec.leave_out("clockIds", only_wall_clock)
    offset_s = spec.seconds("timeOffset", signed=True)
    return "clock", selectors.targets(spec) | {
        "offset": ("-" if offset_s < 0 else "+") + quantity(abs(offset_s), "s")
    }


def _stress(spec: Fields, selectors: Selectors, notes: list[str]) -> Translated:
    if "stressngStressors" in spec:  # it takes precedence over 'stressors'
        raise spec.error("stressngStressors", "Seatrial runs no stress-ng; limit a resource with 'starve'")
    stressors = spec.child("stressors")
    memory = "the manifest lacks the container's memory limit; set 'starve.memory' to that limit minus 'size'"
    if "memory" in stressors and "cpu" not in stressors:
        raise stressors.error("memory", memory)
    stressors.leave_out("memory", memory)
    cpu = stressors.child("cpu")
    demand = cpu.number("workers") * cpu.number("load", "100") / 100
    if not demand:
        raise stressors.error("cpu", "its workers put no load on the CPU")
    notes.append(
        "CPU stress becomes a CPU limit: the node's share of one core beside the workers. Adjust it to the "
        "container's own limit. A limit that never throttles the node is unverified."
    )
    return "starve", selectors.targets(spec) | {"cpu": f"{max(1, round(100 / (1 + demand)))}%"}


def _dns(spec: Fields, selectors: Selectors, notes: list[str]) -> Translated:
    spec.choice("action", "error")
    patterns = spec.texts("patterns") or ["*"]
    names = [pattern for pattern in patterns if not {"*", "?"} & set(pattern)]
    if wildcards := [pattern for pattern in patterns if pattern not in names]:
        why = f"wildcards ({', '.join(wildcards)}) are not supported; list each host name"
        if not names:
            raise spec.error("patterns", why)
        spec.leave_out("patterns", why)
    notes.append("Under 'dns', lookups time out, whereas Chaos Mesh answers them with an error.")
    return "dns", selectors.targets(spec) | {"fail": names}


EXPERIMENTS: Mapping[str, tuple[str, Callable[[Fields, Selectors, list[str]], Translated]]] = {
    "NetworkChaos": ("networkChaos", _network),
    "PodChaos": ("podChaos", _pod),
    "TimeChaos": ("timeChaos", _time),
    "StressChaos": ("stressChaos", _stress),
    "DNSChaos": ("dnsChaos", _dns),
}
"""Kind → the key of its spec in a workflow or schedule, and its translation, which may append notes."""
