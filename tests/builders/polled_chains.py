"""The real observation code polling simulated chains, round by round, without a network or a clock."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from runner.engine.observe.polling import Observation
from runner.engine.observe.queries import at_height
from runner.networks.base import describe_nodes
from runner.scenario import load
from tests.builders.formats import OWN_CHECKS

EVERY_S = 0.5
Block = Callable[[str, int, float], str | int | None]
"""Node, height, time → the block's hash; None for "no such block"; or an HTTP status."""


def main_chain(node: str, height: int, t: float) -> str:
    """Return the hash on a chain without forks."""
    return f"main{height}"


class PolledChains:
    """Stands in for the driver and its link. ``tip`` gives a node's height at a time; None if it is down.

    ``final`` gives a node's ``finalized`` block at a time; ``tip`` is then its ``head``. The queries by
    height are only sent at multiples of ``lookup_every_s``. ``offset_s`` gets a request's path, and says how
    long after the sample's time the node builds its response. ``lacks`` hides a block only from the queries
    by height.
    """

    def __init__(
        self,
        block: Block = main_chain,
        tip: Callable[[str, float], int | None] = lambda node, t: int(2 * t),
        *,
        fact: str = "finalized",
        by_height: bool = True,
        lookup_every_s: float = EVERY_S,
        offset_s: Callable[[str], float] = lambda path: 0.0,
        lacks: Callable[[str, int, float], bool] = lambda node, height, t: False,
        units: Mapping[str, str] | None = None,
        final: Callable[[str, float], tuple[int, str] | None] | None = None,
        **keys: Any,
    ) -> None:
        paths = ["/tip", "/block/$height"] if by_height else ["/tip"]
        observe = [{"http": path, "facts": {fact: ["height", "hash"]}} for path in paths]
        if units:
            observe[0]["units"] = units
        if final:
            observe[0]["facts"] = {"head": ["height", "hash"], "finalized": ["final.0", "final.1"]}
        nodes = {"count": 3, "run": ["x"], "ports": {"api": 80}}
        network = {"driver": "local", "nodes": nodes, "observe": observe}
        loaded = load({**OWN_CHECKS, "network": network, **keys})
        assert loaded.scenario is not None, loaded.problems
        self.scenario, self.network, self.link = loaded.scenario, loaded.scenario.network, self
        self.nodes = describe_nodes(self.network)
        self.names = tuple(node.name for node in self.nodes)
        self._block, self._tip, self._final, self._fact, self._heights = block, tip, final, fact, {}
        self._lookup_every_s, self._offset_s, self._lacks = lookup_every_s, offset_s, lacks
        self.t, self.events = 0.0, []
        self.observation = Observation(self.scenario, self.names)
        self.observation.begin(self, swept=False)

    def request(self, do: str, **fields: Any) -> None:
        if do == "observe":
            self._queries = fields["fetch"]
        else:
            self._heights = fields["of"]

    def wall(self, node: str, at: float) -> float:
        return at

    def write(self, event: str, **fields: Any) -> None:
        """Journal an event."""
        self.events.append({"event": event, "t": self.t, **fields})
        self.observation.follow(self.events[-1])

    def fetch(self, gets: list[dict[str, Any]], timeout_s: float = 1.0) -> dict[str, Any]:
        """Respond like the agent's ``fetch``."""
        return {get["key"]: self._respond(get["node"], get["path"]) for get in gets}

    def _respond(self, node: str, path: str) -> Mapping[str, Any]:
        t = self.t + self._offset_s(path)
        tip = self._tip(node, t)
        if tip is None:
            return {"status": 0, "why": "refused"}
        height = tip if path == "/tip" else int(path.rpartition("/")[2])
        is_served = path == "/tip" or (height <= tip and not self._lacks(node, height, t))
        digest = self._block(node, height, t) if is_served else None
        if not isinstance(digest, str):
            return {"status": digest or 404}
        final = {"final": self._final(node, t)} if self._final else {}
        return {"status": 200, "body": json.dumps({"height": height, "hash": digest, **final})}

    def run(self, until: float) -> PolledChains:
        """Take samples up to a time."""
        while self.t < until:
            self.t += EVERY_S
            requested, self._heights = {} if self.t % self._lookup_every_s else self._heights, {}
            due = [q for q in self._queries if q["path"] == "/tip" or q["key"] in requested]
            got = self.fetch([at_height(query, requested.get(query["key"], 0)) for query in due])
            answers = {k: r["status"] == 200 or r.get("why", f"status {r['status']}") for k, r in got.items()}
            bodies = {key: response.get("body", "") for key, response in got.items()}
            sample = {"at": self.t, "answers": answers, "bodies": bodies, "asked": requested}
            self.write("sample", **self.observation.convert_sample(sample, self.t, self, None, {}))
            self.observation.update_queries(self, swept=False)
        return self

    def follow(self, events: Iterable[dict[str, Any]], *, audits: bool = False) -> list[dict[str, Any]]:
        """Return a built journal with polled facts in its samples. It may get an audit before its heal."""
        run, *rest = events
        for event in rest:
            if event["event"] == "sample":
                self.run(event["t"]).events[-1] |= {key: event[key] for key in ("processes", "born")}
                continue
            if audits and event["event"] == "heal":
                self.write("audit", fact=self._fact, nodes=self.audit())
            self.write(**event)
        return [run | {"audits": True}, *self.events]

    def reported(self, node: str, part: str = "points", after: float = 0.0) -> list[list[Any]]:
        """Return a node's ``points`` or ``confirmed`` points in the samples after a time."""
        entries = (e["nodes"].get(node, {}) for e in self.events if e["event"] == "sample" and e["t"] > after)
        return [point for entry in entries for point in entry.get(part, {}).get(self._fact, ())]

    def audit(self, round_s: float = 0.0, **keys: Any) -> dict[str, Any]:
        """Return the nodes of the final audit, in which each round of requests takes ``round_s``."""

        def fetch(gets: list[dict[str, Any]], timeout_s: float) -> dict[str, Any]:
            self.t += round_s
            return self.fetch(gets)

        return self.observation.audit(self.names, fetch, **keys)[self._fact]
