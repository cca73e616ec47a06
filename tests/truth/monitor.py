"""A stand-in for the agent's monitor process: it sends the engine's queries to the hidden world.

Responses are JSON text, so the real observers parse them and the real sampler journals them.
"""

from __future__ import annotations

import json
from abc import ABC, abstractmethod
from functools import cache
from typing import Any

from tests.truth.faults import cuts
from tests.truth.timeline import TICK_S, time_of
from tests.truth.visibility import NO_HISTORY, Visibility
from tests.truth.world import Blocks, Node, World

RECENT_BLOCKS = 6
BRANCHES = {"odd": "d", "even": "e"}
PEER_FORMS = ("Qm{}", "/ip4/127.0.0.1/udp/4001/quic-v1/p2p/Qm{}", "{}.example:4001")
BAD_BODIES = {"garbage": "<html>Bad gateway</html>", "missing fields": '{"error": "try again"}'}


class Poller(ABC):
    """Implements the requests of the agent protocol that observation uses."""

    def __init__(self, last_tick: int) -> None:
        self._last_tick = last_tick
        self._queries: list[dict[str, Any]] = []
        self._heights: dict[str, int] = {}
        self._bodies: dict[str, str] = {}
        self._timeouts: dict[str, int] = {}
        """Query → the tick at which its pending request times out."""
        self._due: dict[str, int] = {}
        self._reported: dict[str, Any] = {}

    def wall(self, node: str, at: float) -> float:
        return 1.8e9 + at

    def request(self, name: str, **fields: Any) -> dict[str, Any]:
        if name == "observe":
            self._queries = fields["fetch"]
        elif name == "heights":
            self._heights |= fields["of"]
        else:
            raise NotImplementedError(f"the simulated monitor has no request '{name}'")
        return {}

    def fetch(self, requests: list[dict[str, Any]], timeout_s: float) -> dict[str, dict[str, Any]]:
        """Respond to the requests of the final audit."""
        responses = {}
        for request in requests:
            outcome, body = self._respond(request["node"], request["path"], self._last_tick)
            status = 200 if outcome is True else 0 if body is None else int(outcome[-3:])
            responses[request["key"]] = {"status": status, **({"body": body} if status else {"why": outcome})}
        return responses

    def sample(self, tick: int) -> dict[str, Any]:
        """Return the monitor's ``sample`` event."""
        sample: dict[str, Any] = {"at": time_of(tick), "answers": {}, "bodies": {}, "asked": {}}
        for query in self._queries:
            self._poll(query, tick, sample)
        now = self._scan(tick, sample)
        sample |= {key: value for key, value in now.items() if self._reported.get(key) != value}
        self._reported |= now
        return sample

    def _poll(self, query: dict[str, Any], tick: int, sample: dict[str, Any]) -> None:
        key, path = query["key"], query["path"]
        if key in self._timeouts:
            if tick < self._timeouts[key]:
                return
            del self._timeouts[key]
            sample["answers"][key] = "timeout"
        by_height = "$height" in path
        if tick < self._due.get(key, 0) or (by_height and key not in self._heights):
            return
        self._due[key] = tick + round(query.get("every", 0) / TICK_S)
        height = self._heights.pop(key, None)
        outcome, body = self._respond(query["node"], path.replace("$height", str(height)), tick)
        if outcome == "timeout":
            self._timeouts[key] = tick + 2
            return
        sample["answers"][key] = outcome
        if by_height:
            sample["asked"][key] = height
        if body is not None and (by_height or body != self._bodies.get(key)):
            sample["bodies"][key] = self._bodies[key] = body

    @abstractmethod
    def _respond(self, name: str, path: str, tick: int) -> tuple[bool | str, str | None]:
        """Return the outcome of a request (True, or the reason for its failure) and the response body."""

    @abstractmethod
    def _scan(self, tick: int, sample: dict[str, Any]) -> dict[str, Any]:
        """Return the processes and graphs, which a sample has only if they changed."""


class Monitor(Poller):
    """Observes a world, with the outages of a visibility."""

    def __init__(self, world: World, visibility: Visibility) -> None:
        super().__init__(world.script.last)
        self._world, self._visibility = world, visibility
        self._sockets_read = 0

    def _scan(self, tick: int, sample: dict[str, Any]) -> dict[str, Any]:
        graphs = self._graphs(tick, sample) if self._world.script.topic == "graph" else {}
        return self._processes(tick) | graphs

    def _respond(self, name: str, path: str, tick: int) -> tuple[bool | str, str | None]:
        node, outage = self._world.states[tick][name], self._visibility.outage(name, tick)
        if node.crashed or node.starting or node.killed:
            return "refused", None
        if node.hung or node.stopped:
            return "timeout", None
        if outage == NO_HISTORY:
            outage = "status 503" if path[-1].isdigit() else ""
        if outage in BAD_BODIES:
            return True, BAD_BODIES[outage]
        if outage:
            return outage, "" if outage.startswith("status") else None
        document = _document(name, node, path, upper=self._world.script.mixed_case and name == "n2")
        if document is not None and self._world.script.topic == "graph":
            document |= {"self": f"Qm{name}", "mesh": self._peer_list(name, tick)}
        return ("status 404", '{"code": 404}') if document is None else (True, json.dumps(document))

    def _peer_list(self, name: str, tick: int) -> list[str]:
        """Return a node's peers in mixed notations, with the helpers and an external peer."""
        peers = [b if a == name else a for a, b in self._world.links("mesh", tick) if name in (a, b)]
        form = PEER_FORMS[int(name[1:]) % len(PEER_FORMS)]
        return [*map(form.format, sorted(peers)), *self._world.script.helpers, "192.0.2.1:4001"]

    def _processes(self, tick: int) -> dict[str, Any]:
        processes, born = {}, {}
        for name, node in self._world.states[tick].items():
            gone = node.crashed or node.killed
            processes[name] = "none" if gone else "stopped" if node.stopped else "running"
            born[name] = None if gone else time_of(node.born - 0.6) if node.restarts else 0.1
        return {"processes": processes, "born": born}

    def _graphs(self, tick: int, sample: dict[str, Any]) -> dict[str, Any]:
        world, names = self._world, self._world.script.nodes
        reach, helpers = cuts(world.script, tick), world.script.helpers
        if "no sockets" in self._visibility.monitor_outages(tick):
            sample["unread_s"] = (tick - self._sockets_read) * TICK_S
            return {"reach": reach}
        self._sockets_read = tick
        edges = [[a, b, 10, 1] for a, b in sorted(world.links("sockets", tick))]
        edges += [[name, helper, 10, 1] for name in names for helper in helpers]
        if world.script.udp:
            state = world.states[tick]
            flows = [(a, b) for edge in edges if edge[1] in names for a, b in (edge[:2], edge[1::-1])]
            sample["udp"] = {n: [a for a, b in flows if b == n and not state[a].stopped] for n in names}
            edges = [edge for edge in edges if edge[1] in helpers]
        return {"reach": reach, "sockets": {"edges": edges}}


def _document(name: str, node: Node, path: str, *, upper: bool) -> dict[str, Any] | None:
    """Return what a node's API serves at a path; None for 404."""
    if path in ("/status", "/state"):
        return {**node.facts, "id": name, "state": "ready" if node.facts["synced"] else "syncing"}
    common = {"role": node.facts["role"], "height": node.height()}
    if path == "/tips":
        head, final = _hex(node.blocks[-1], upper), _hex(node.blocks[node.final], upper)
        return common | {"hash": head, "final": node.final, "final_hash": final}
    if path == "/recent":
        return common | {fact: _recent(node.chain(fact), upper) for fact in ("head", "finalized")}
    _, fact, number = path.split("/")
    blocks, height = node.chain(fact), int(number)
    exists = height < len(blocks) and blocks[height]
    return {"height": height, "hash": _hex(blocks[height], upper)} if exists else None


@cache
def _hex(block: str, upper: bool) -> str:
    """Return a block's hash: its branch as a hexadecimal letter, then its height in decimal digits."""
    branch, height = block.split("-")
    digits = f"{BRANCHES.get(branch, branch)}{int(height):063}"
    return "0x" + (digits.upper() if upper else digits)


def _recent(blocks: Blocks, upper: bool) -> list[dict[str, Any]]:
    heights = range(max(0, len(blocks) - RECENT_BLOCKS), len(blocks))
    return [{"height": height, "hash": _hex(blocks[height], upper)} for height in heights if blocks[height]]
