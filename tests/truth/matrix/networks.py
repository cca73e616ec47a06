"""The scenario of a situation: its network, queries, workload and timeline. Uses no product code."""

from __future__ import annotations

from typing import Any

from tests.builders.formats import OWN_CHECKS
from tests.truth.matrix.situations import PEER_PORT, Situation

API = {"ports": {"api": 8000}}
GRACE = "20s"
SLOTTED = ("slots", "layers")

_TIP = {"height": "height", "head": ["height", "hash"]}
_POINT = ["height", "hash"]
_SLOTS = {"units": {"head": "slot", "height": "slot"}}
_BEACON = _TIP | {name: name for name in ("parent", "proposer", "validators")}
_STATUS = [{"http": "/status", "facts": {name: name for name in ("peers", "synced", "root")}}]
_PING = [{"http": "/ping", "facts": {"role": "role"}}]
OBSERVE: dict[str, list[dict[str, Any]]] = {
    "facts": _STATUS,
    "graph": _STATUS,
    "chain": [
        {"http": "/tips", "facts": _TIP | {"finalized": ["final", "final_hash"]}},
        *({"http": f"/{fact}/$height", "facts": {fact: _POINT}} for fact in ("head", "finalized")),
    ],
    **{topic: [{"http": "/tips", "facts": _BEACON, **_SLOTS}] for topic in SLOTTED},
}
_EXECUTION = {"http": "/tips", "layer": "execution", "facts": _TIP | {"beacon_parent": "parent"}}

_GET = {"http": "/get/$key", "value": "value == $word", **API}
_PUT = {"send": {"http": "/put/$key/$word", **API}}
WORKLOADS: dict[str, dict[str, Any]] = {
    "requests": _PUT | {"rate": "16/s"},
    "reads": _PUT | {"rate": "8/s", "read": _GET},
    "store": _PUT | {"rate": "4/s", "find": _GET | {"within": "3s"}},
    "ledger": _PUT | {"rate": "8/s", "find": {"http": "/block/$height", "within": "12s", **API}},
    "register": {
        "rate": "24/s",
        "send": {"http": "/store/$key/$value", **API},
        "register": {
            "keys": 1,
            "read": {"http": "/load/$key", "value": "value", **API},
            "cas": {"http": "/cas/$key/$value/$expected", "ok": "done == true", **API},
        },
    },
}


def is_paired(topic: str, situation: Situation) -> bool:
    return situation.paired or topic == "layers"


def document(topic: str, situation: Situation, expect: list[dict[str, Any]]) -> dict[str, Any]:
    """Return a scenario."""
    is_late, paired = situation.subject != "n4", is_paired(topic, situation)
    layer = {"layer": "consensus"} if paired else {}
    first, *others = OBSERVE.get(topic, _PING)
    observe = [query | API for query in (first | layer, *others)]
    program = {"run": ["node"], "ports": {"p2p": PEER_PORT}, "ready": {"port": 8000, "within": GRACE}}
    groups = [{"group": "core", "count": 4 - is_late, "observe": observe, **program}]
    if is_late:
        groups.append(groups[0] | {"group": "late", "names": "late", "count": 1, "waits": True})
    network: dict[str, Any] = {"driver": "local", "quorum": "1/2", "nodes": groups}
    if paired:
        query = _EXECUTION if topic in ("chain", *SLOTTED) else _PING[0] | {"layer": "execution"}
        groups.append({"group": "el", "names": "e", "count": 4, "observe": query | API, **program})
        network["participants"] = {"of": ["core", "el"], "consensus": "core"}
    if any(step["name"] == "frame" for step in situation.steps):
        groups.append({"group": "db", "names": "db", "count": 1, "helper": True, "run": ["db"]})
    if topic in SLOTTED:
        network["units"] = {"slot": "1s"}
    network["operations"] = {"remove": {"http": "/remove", "post": {}, "leaves": True, **API}}
    scenario = {**OWN_CHECKS, "network": network, "limits": {"lose_quorum": True}}
    if topic in WORKLOADS:
        voters = ["core", "late"] if is_late else ["core"]
        load = WORKLOADS[topic] | {"timeout": "1s", "to": voters}
        scenario["workload"] = load | {
            key: load[key] | {"at": voters} for key in ("find", "read") if key in load
        }
    return scenario | {"timeline": list(situation.steps), "expect": expect}
