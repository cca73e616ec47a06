"""How much of the hidden world a run can see: the queries it makes, and the outages that spoil them."""

from __future__ import annotations

from dataclasses import dataclass, replace
from random import Random
from typing import Any

from tests.truth.timeline import TICK_S, Episode
from tests.truth.world import Script

SILENCES = ("timeout", "status 503", "reset", "garbage")
"""Outages for which the node is responsible."""
BLIND_SPOTS = ("too large", "status 429", "missing fields")
"""Outages in which the node responds, but its facts stay unknown."""
MONITOR_OUTAGES = ("missed samples", "no samples", "no sockets")
"""Failures of Seatrial's own monitor, which affect all nodes."""
NO_HISTORY = "no history"
"""Only queries by height fail."""
LOOKUP_OUTAGES = ("timeout", "status 503", "status 429", "reset")
LOG_OUTAGES = ("backlog", "stalled reader", "rotation", "copytruncate")
OUTAGES = {
    "graph": (*MONITOR_OUTAGES, "timeout", "missing fields", "too large"),
    "log": LOG_OUTAGES,
    "store": LOOKUP_OUTAGES,
    "ledger": LOOKUP_OUTAGES,
}
BROKEN_LOOKUPS = ("finds anything", "finds nothing")
LOOKUPS = {
    "store": ("presence", "values", "values", "values", "rpc null", "rpc error", *BROKEN_LOOKUPS),
    "ledger": ("blocks", "blocks", "blocks with events"),
}

WRITES_PER_S = 9
PORTS = {"ports": {"api": 8000}}


@dataclass(frozen=True)
class Queries:
    """A variant of ``observe`` and ``workload``."""

    topic: str
    blocks: str = ""
    """How hashes are read: the ``tip`` only, a list of ``recent`` blocks, or also ``by height``."""
    maps_height: bool = True
    """Whether ``height`` is mapped, or left to be derived from ``head``."""
    poll_ticks: int = 1
    """The polling interval of ``root`` and ``term``."""
    lookup: str = ""
    """How writes are read back; empty in a run without a workload."""
    one_writer: bool = False
    points: tuple[str, ...] = ()
    """The point facts to map. They follow from the expectations."""

    def observe(self) -> list[dict[str, Any]]:
        """Return the scenario's ``observe`` section."""
        if self.topic == "chain":
            return self._chain()
        facts = {"role": "role", "synced": "state != 'syncing'"}
        if self.topic == "graph":
            return [_query("/status", facts) | {"id": "self", "graphs": {"mesh": "mesh"}}]
        if self.topic != "facts":
            return [_query("/status", facts)]
        facts |= {"leader": "leader", "leads": "leader == id"}
        costly = {"root": "root", "term": "term"}
        if self.poll_ticks == 1:
            return [_query("/status", facts | costly)]
        return [_query("/status", facts), _query("/state", costly, every=f"{self.poll_ticks * TICK_S:g}s")]

    def workload(self, *, find: bool, read: bool) -> dict[str, Any]:
        """Return the scenario's ``workload`` section."""
        lookup: dict[str, Any] = {
            "http": "/block/$height" if self.topic == "ledger" else "/get/$key",
            **PORTS,
        }
        if self.lookup.startswith("rpc"):
            lookup = {"rpc": "get", "params": ["$key"], **PORTS}
        elif self.lookup == "values":
            lookup["value"] = "value == $word"
        return {
            "send": {"http": "/put/$key/$word", **PORTS},
            "rate": f"{WRITES_PER_S}/s",
            "timeout": "1s",
            **({"to": "n1"} if self.one_writer else {}),
            **({"find": lookup | {"within": "12s" if self.topic == "ledger" else "5s"}} if find else {}),
            **({"read": lookup} if read else {}),
        }

    def _chain(self) -> list[dict[str, Any]]:
        facts: dict[str, Any] = {"role": "role"} | ({"height": "height"} if self.maps_height else {})
        if self.blocks == "recent":
            lists = {fact: {"each": fact, "point": ["height", "hash"]} for fact in self.points}
            return [_query("/recent", facts | lists)]
        paths = {"head": ["height", "hash"], "finalized": ["final", "final_hash"]}
        tips = _query("/tips", facts | {fact: paths[fact] for fact in self.points})
        by_height = [_query(f"/{fact}/$height", {fact: ["height", "hash"]}) for fact in self.points]
        return [tips] if self.blocks == "tip" else [tips, *by_height]


def _query(path: str, facts: dict[str, Any], **more: str) -> dict[str, Any]:
    return {"http": path, **PORTS, "facts": facts, **more}


@dataclass(frozen=True)
class Visibility:
    """The queries of a run, and their outages."""

    queries: Queries
    outages: tuple[Episode, ...] = ()

    def outage(self, node: str, tick: int) -> str:
        """Return the kind of outage that affects the node at the tick; empty if there is none."""
        for outage in self.outages:
            if outage.affects(node, tick) and outage.kind not in MONITOR_OUTAGES + LOG_OUTAGES:
                return outage.kind
        return ""

    def monitor_outages(self, tick: int) -> set[str]:
        return {o.kind for o in self.outages if o.kind in MONITOR_OUTAGES and o.start <= tick < o.end}


def random_visibility(rng: Random, script: Script) -> Visibility:
    """Generate the queries and, in about half of the runs, one or two outages."""
    queries = Queries(script.topic)
    if script.topic == "chain":
        queries = Queries(
            "chain", rng.choice(("tip", "recent", "by height", "by height")), rng.random() < 0.7
        )
    elif script.topic == "facts":
        queries = Queries("facts", poll_ticks=rng.choice((1, 1, 1, 1, 4, 12, 30)))
    elif script.topic in LOOKUPS:
        queries = Queries(
            script.topic, lookup=rng.choice(LOOKUPS[script.topic]), one_writer=rng.random() < 0.25
        )
    if script.stall and script.stall.kind == "suspended":
        return Visibility(queries, (replace(script.stall, kind="no samples"),))
    return Visibility(queries, tuple(random_outage(rng, script) for _ in range(rng.choice((0, 0, 1, 1, 2)))))


def random_outage(rng: Random, script: Script) -> Episode:
    """Generate an outage. Half of them hide the planted defect exactly, which is the hardest case."""
    kinds = (
        *SILENCES,
        *BLIND_SPOTS,
        NO_HISTORY if script.topic == "chain" else "missing fields",
        "missed samples",
        "no samples",
    )
    kind = rng.choice(OUTAGES.get(script.topic, kinds))
    if script.defects and rng.random() < 0.5:
        defect = script.defects[0]
        return Episode(kind, defect.nodes, defect.start, defect.end)
    start = rng.randint(script.steady + 1, script.last)
    return Episode(kind, (rng.choice(script.nodes),), start, start + rng.choice((1, 2, 4, 8, 14, 40)))
