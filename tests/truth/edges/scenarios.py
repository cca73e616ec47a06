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
from tests.truth.edges.scripts import BEGIN, HOLD_S, LASTING, SAFETY, STEPS, WITHIN_S, Script

LINE = "marker"
AVAILABLE_S, FAILOVER_S, LEAK_LIMIT, LATENCY_S = 5.0, 3.0, 10, 0.4
_API = {"ports": {"api": 8000}}
_BLOCK = {"finalized": ["height", "hash"]}
_CONDITIONS = {
    "rollback": {"never_back": "x"},
    "change": {"unchanged": "x"},
    "crash": "no_crash",
    "line": {"not": {"log": LINE}},
    "rewrite": "prefix_intact",
    "stuck": "prefix_intact",
    "leak": f"x <= before + {LEAK_LIMIT}",
    "halt": {"available": {"within": f"{AVAILABLE_S:g}s", "fact": "height"}},
    "tail": {"serves": {"percentile": 95, "latency": f"{LATENCY_S:g}s"}},
}


def scenario_of(script: Script) -> tuple[Scenario, Plan]:
    lasts = {"for": f"{script.heal - BEGIN:g}s"} if script.step in LASTING else {}
    timeline = [{"at": f"{BEGIN:g}s", **lasts, **STEPS[script.step], "name": "hit"}]
    if later := script.pauses.get("n2"):
        timeline.append({"at": f"{later[0]:g}s", "for": f"{later[1] - later[0]:g}s", "pause": "n2"})
    network = {
        "driver": "local",
        "quorum": "1/2",
        "nodes": {"count": 3, "run": ["node"]},
        "observe": [query | _API for query in _queries(script)],
        "operations": {"remove": {"http": "/remove", "post": {}, "leaves": True, **_API}},
    }
    expect = [one | {"name": f"in-{phase}"} for phase, one in _expectations(script).items()]
    document = {"seatrial": 1, "network": network, "timeline": timeline, "expect": expect}
    if script.topic == "tail":
        document["workload"] = {"rate": "10/s", "to": "n1", "send": {"http": "/put/$key", **_API}}
    return _planned(json.dumps(document | {"limits": {"lose_quorum": True}}))


@cache
def _planned(document: str) -> tuple[Scenario, Plan]:
    loaded = load(json.loads(document))
    assert loaded.scenario is not None, loaded.problems
    return loaded.scenario, make(loaded.scenario, nodes_of(loaded.scenario.network), seed=0)


def _queries(script: Script) -> list[dict[str, Any]]:
    ping = {"http": "/ping", "facts": {"role": "role"}}
    if script.topic in ("rewrite", "stuck"):
        tip = {"http": "/facts", "facts": _BLOCK | {"height": "height"}}
        return [tip, {"http": "/block/$height", "facts": _BLOCK}]
    if script.topic not in ("rollback", "change", "leak", "halt"):
        return [ping]
    fact = "height" if script.topic == "halt" else "x"
    query = {"http": "/facts", "facts": {fact: fact}}
    return [query] if script.every_s == 0.5 else [ping, query | {"every": f"{script.every_s:g}s"}]


def _expectations(script: Script) -> dict[str, dict[str, Any]]:
    banner = {"log": {"text": LINE, "share": "all", "of": list(script.outages)}}
    that = _CONDITIONS.get(script.topic, banner)
    windows = {
        "always": {"always": that},
        "after": {"after": "hit", "within": f"{WITHIN_S:g}s", "hold": f"{HOLD_S:g}s", "that": that},
        "during": {"during": "hit", "that": that},
    }
    if script.topic in SAFETY:
        return {phase: one for phase, one in windows.items() if script.has_during or phase != "during"}
    if script.topic == "halt" and script.step != "roll":
        failover = {"during": "hit", "within": f"{FAILOVER_S:g}s", "that": {"progress": "height"}}
        return {"always": windows["always"], "during": failover}
    phase = {"halt": "always", "stuck": "always", "tail": "during"}.get(script.topic, "after")
    return {phase: windows[phase]}
