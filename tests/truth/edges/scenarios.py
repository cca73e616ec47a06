"""The scenario of a script. Each expectation is named after its window."""

from __future__ import annotations

import json
from functools import cache
from typing import Any

from runner.networks.drivers import nodes_of
from runner.plan.model import Plan
from runner.plan.planner import make
from runner.scenario.loader import load
from runner.scenario.model import Scenario
from tests.builders.formats import OWN_CHECKS
from tests.truth.edges.scripts import BEGIN, LASTING, LEAK_LIMIT, NODES, ROUND_S, Script
from tests.truth.edges.store import TIMEOUT_S
from tests.truth.faults import DELAY_S

OWN = "in-"
"""Begins the name of each expectation that is not a standard check."""
LINE = "marker"
FAILOVER_S, LATENCY_S, PERCENTILE = 3.0, 0.4, 95
_API = {"ports": {"api": 8000}}
_BLOCK = {"finalized": ["height", "hash"]}
_TERM = {"signal": "term"}
_CONDITIONS = {
    "rollback": {"never_back": "x"},
    "change": {"unchanged": "x"},
    "crash": "no_crash",
    "line": {"not": {"log": LINE}},
    "rewrite": "prefix_intact",
    "stuck": "prefix_intact",
    "flag": "x",
    "silence": "up",
    "isolation": "connected",
    "lag": {"progress": "height"},
    "halt": {"progress": "height"},
    "tail": {"serves": {"percentile": PERCENTILE, "latency": f"{LATENCY_S:g}s"}},
    "slowdown": "serves",
    "refusal": {"serves": {"each": True, "latency": "1s"}},
}
_PHASES = {"banner": ("after",), "stuck": ("always",), "tail": ("during",), "leak": ("always", "after")}
_PHASES |= dict.fromkeys(("slowdown", "refusal"), ("after", "during"))
_WAIVED = ("up", "connected", "agree", "progress", "serves", "no_crash", "never_back")


def scenario_of(script: Script) -> tuple[Scenario, Plan]:
    lasts = {"for": f"{script.fault_s:g}s"} if script.step in LASTING else {}
    timeline = [{"at": f"{BEGIN:g}s", **lasts, **_fault(script, script.step, "n3"), "name": "hit"}]
    if later := script.later:
        times = {"at": f"{later.start:g}s", "for": f"{later.end - later.start:g}s"}
        timeline.append({**times, **_fault(script, later.kind, later.node), "name": later.name})
    document: dict[str, Any] = {"seatrial": 2, "network": _network(script), "timeline": timeline}
    document |= {"recovery": f"{script.within_s:g}s"} if script.has_standard else OWN_CHECKS
    if script.has_own:
        document["expect"] = _expectations(script)
    if script.waived_node:
        document["waive"] = [
            {"check": one, "nodes": script.waived_node, "reason": "known"} for one in _WAIVED
        ]
    if script.rate:
        send = {"http": "/put/$key", **_API}
        document["workload"] = {"rate": f"{script.rate}/s", "timeout": f"{TIMEOUT_S:g}s", "send": send}
    return _planned(json.dumps(document | {"limits": {"lose_quorum": True}}))


@cache
def _planned(document: str) -> tuple[Scenario, Plan]:
    loaded = load(json.loads(document))
    assert loaded.scenario is not None, loaded.problems
    return loaded.scenario, make(loaded.scenario, nodes_of(loaded.scenario.network), seed=0)


def _fault(script: Script, step: str, node: str) -> dict[str, Any]:
    return {
        "link": {"link": {"of": node, "delay": f"{DELAY_S:g}s"}},
        "drain": {"kill": {"of": node, **_TERM}},
        "wipe": {"restart": {"of": node, "wipe": True}},
        "restart two": {"restart": {"of": NODES[1:], **_TERM}},
        "restart all": {"restart": {"of": NODES}},
        "roll": {"restart": {"of": NODES, **_TERM}, "roll": f"{script.roll_s:g}s"},
        "join": {"start": node},
        "leave": {"request": {"operation": "remove", "of": node}},
    }.get(step, {step: node})


def _network(script: Script) -> dict[str, Any]:
    run = {"run": ["node"]}
    with_joiner = [{"group": "first", "names": "n", "count": 2, **run}, {"group": "n3", "waits": True, **run}]
    return {
        "driver": "local",
        "quorum": "1/2",
        "nodes": with_joiner if script.step == "join" else {"count": 3, **run},
        "observe": [query | _API for query in _queries(script)],
        "operations": {"remove": {"http": "/remove", "post": {}, "leaves": True, **_API}},
    }


def _queries(script: Script) -> list[dict[str, Any]]:
    ping = {"http": "/ping", "facts": {"role": "role"}}
    skips_blocks = not script.has_own and max(script.poll_s.values()) > ROUND_S and script.every_s == ROUND_S
    if script.topic in ("rewrite", "stuck") or skips_blocks:
        tip = {"http": "/facts", "facts": _BLOCK | {"height": "height"}}
        return [tip, {"http": "/block/$height", "facts": _BLOCK}]
    if not (script.has_chain or script.topic in ("rollback", "change", "flag") or script.gauge == "x"):
        return [ping]
    fact = "height" if script.has_chain else "x"
    query = {"http": "/facts", "facts": {fact: fact} | ({} if script.has_own else _BLOCK)}
    return [query] if script.every_s == ROUND_S else [ping, query | {"every": f"{script.every_s:g}s"}]


def _condition(script: Script) -> Any:
    if script.topic == "banner":
        return {"log": {"text": LINE, "share": "all", "of": list(script.outages)}}
    if script.topic == "leak":
        return f"{script.gauge} <= before + {LEAK_LIMIT}{'MiB' if script.gauge == 'memory' else ''}"
    return _CONDITIONS[script.topic]


def _expectations(script: Script) -> list[dict[str, Any]]:
    that, within = _condition(script), f"{script.within_s:g}s"
    windows = {
        "always": {"always": that},
        "after": {"after": "hit", "within": within, "hold": f"{script.hold_s:g}s", "that": that},
        "during": {"during": "hit", "that": that},
    }
    if script.topic == "halt":
        windows["always"] = {"always": {"available": {"within": within, "fact": "height"}}}
        windows["during"]["within"] = f"{FAILOVER_S:g}s"
    phases = (one for one in _PHASES.get(script.topic, windows) if script.has_during or one != "during")
    return [windows[phase] | {"name": OWN + phase} for phase in phases]
