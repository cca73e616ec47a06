"""Four simulated Ethereum participants, polled by the real observation code with the bundled presets."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cache
from hashlib import sha256
from itertools import accumulate
from typing import Any

from runner.engine.journal_entries import header
from runner.engine.observe.polling import Observation
from runner.engine.observe.queries import at_height
from runner.judge.judge import judge
from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.scenario import load
from tests.builders.formats import OWN_CHECKS
from tests.builders.journals import EVERY, Journal, World

SLOT_S, EPOCH, FIRST_SLOT, VALIDATORS = 2.0, 4, 40, 16
START, END = 20.0, 40.0
"""The times of the step ``fault``."""
SKIPPED = 25
"""Empty slots after genesis, so that block numbers differ from slots."""
EL, CL = ([f"{layer}{n}" for n in range(1, 5)] for layer in ("el", "cl"))
GROUPS = {
    "el": {"observe": "geth"},
    "cl": {"observe": ["beacon", "beacon-validators"]},
    "vc": {},
}


def slot_at(t: float) -> int:
    return FIRST_SLOT + int(t / SLOT_S)


def proposer(slot: int) -> int:
    return slot * 5 % VALIDATORS


def owner(slot: int) -> int:
    """Return the number of the participant that proposes in a slot."""
    return proposer(slot) // 4 + 1


def digest(*parts: Any) -> str:
    return "0x" + sha256(repr(parts).encode()).hexdigest()


@cache
def _roots(slots: tuple[int, ...]) -> list[str]:
    return list(accumulate(slots, digest, initial="0x"))


@dataclass
class Devnet:
    """Each function takes a node and a time. ``filled`` also takes a slot of that node's chain."""

    until: float = 80.0
    filled: Callable[[str, float, int], bool] = lambda node, t, slot: True
    head_at: Callable[[str, float], float] = lambda node, t: t
    """The time up to which the node has imported blocks."""
    final_at: Callable[[str, float], float] = lambda node, t: t
    salt: Callable[[str, float, int], str] = lambda node, t, slot: ""
    """Changes the hash that a node returns for a slot."""
    silent: Callable[[str, float], bool] = lambda node, t: False
    slashed: Callable[[str, float], int] = lambda node, t: 0
    peers: Callable[[str, float], list[str]] = lambda node, t: EL if node in EL else CL
    fault: Callable[[Journal], Any] = lambda journal: journal.split(START, END, [EL[:1], EL[1:]], "fault")
    groups: dict[str, dict[str, Any]] = field(default_factory=lambda: GROUPS)
    participants: bool = True
    inner_links: tuple[tuple[str, str], ...] = (("el", "cl"), ("cl", "vc"))

    def judged(self, *expect: dict[str, Any]) -> Any:
        """Run the network, and return the verdict on these expectations."""
        groups = {name: keys for name, keys in self.groups.items() if self.participants or name != "vc"}
        nodes = [{"group": g, "names": g, "count": 4, "run": ["x"], **keys} for g, keys in groups.items()]
        network = {"driver": "local", "units": {"slot": "2s", "epoch": "8s"}, "nodes": nodes}
        network |= {"participants": list(groups)} if self.participants else {}
        timeline = [{"at": "15s", "for": "20s", "isolate": "el1", "name": "fault"}]
        loaded = load({**OWN_CHECKS, "network": network, "timeline": timeline, "expect": list(expect)})
        assert loaded.scenario is not None, loaded.problems
        self.scenario, self.network, self.link = loaded.scenario, loaded.scenario.network, self
        self.nodes = describe_nodes(self.network)
        self.events = self._run()
        return judge(self.scenario, self.events, stages=False)

    def result(self, **expectation: Any) -> str:
        """Return the result of one expectation. Its reason is kept in ``reason``."""
        (found,) = self.judged(expectation).expectations
        self.reason = found.reason
        return str(found.verdict)

    def _run(self) -> list[dict[str, Any]]:
        names = [node.name for node in self.nodes]
        journal = Journal(World(names, edges=self._edges), self.until, learnt={"hold_s": 6.0})
        self.fault(journal)
        observation, self._heights = Observation(self.scenario, tuple(names)), {}
        observation.begin(self, swept=False)
        events = [{"event": "run", "t": 0.0, **header(make(self.scenario, self.nodes, 1), self.nodes, "run")}]
        for event in journal.events()[1:]:
            self.t = event["t"]
            if event["event"] == "sample":
                converted = observation.convert_sample(self._sample(event["n"]), self.t, self, None, {})
                event = {**event, "nodes": converted["nodes"], "key": converted["key"]}
                observation.update_queries(self, swept=False)
            elif event["event"] == "heal":
                audits = observation.audit(names, self.fetch).items()
                events += [{"event": "audit", "t": self.t, "fact": fact, "nodes": of} for fact, of in audits]
            observation.follow(event)
            events.append(event)
        return events

    def _edges(self, t: float) -> list[tuple[str, str]]:
        names = [node.name for node in self.nodes]
        peers = {(a, b) for a in (*EL, *CL) for b in self.peers(a, t) if a < b}
        inside = {(f"{a}{n}", f"{b}{n}") for a, b in self.inner_links for n in range(1, 5)}
        return sorted(pair for pair in peers | inside if set(pair) <= set(names))

    def _sample(self, number: int) -> dict[str, Any]:
        requested, self._heights = self._heights, {}
        due = [
            query
            for query in self._queries
            if (
                query["key"] in requested
                if "$height" in str(query)
                else number % (query.get("every", EVERY) / EVERY) == 0
            )
        ]
        got = self.fetch([at_height(query, requested.get(query["key"], 0)) for query in due])
        answers = {key: r["status"] == 200 or r.get("why", f"status {r['status']}") for key, r in got.items()}
        bodies = {key: response.get("body", "") for key, response in got.items()}
        return {"at": self.t, "answers": answers, "bodies": bodies, "asked": requested}

    # -- the driver's link

    def request(self, do: str, **fields: Any) -> None:
        if do == "observe":
            self._queries = fields["fetch"]
        else:
            self._heights = fields["of"]

    def wall(self, node: str, at: float) -> float:
        return at

    def fetch(self, gets: list[dict[str, Any]], timeout_s: float = 1.0) -> dict[str, Any]:
        return {get["key"]: self._respond(get) for get in gets}

    # -- the nodes

    def _respond(self, get: dict[str, Any]) -> dict[str, Any]:
        node = get["node"]
        if self.silent(node, self.t):
            return {"status": 0, "why": "refused"}
        if "post" in get:
            return {"status": 200, "body": json.dumps({"result": self._execution(node, get["post"])})}
        data = self._beacon(node, get["path"].rpartition("/")[2].partition("?")[0])
        return {"status": 404} if data is None else {"status": 200, "body": json.dumps({"data": data})}

    def _chain(self, node: str) -> tuple[int, ...]:
        slots = range(SKIPPED, slot_at(self.head_at(node, self.t)) + 1)
        return 0, *(slot for slot in slots if self.filled(node, self.t, slot))

    def _block(self, node: str, slot: int) -> tuple[int, str, str]:
        """Return the number, root and parent of the last block up to a slot."""
        slots = self._chain(node)
        number, roots = sum(s <= slot for s in slots) - 1, _roots(slots)
        salt = self.salt(node, self.t, slots[number])
        return number, digest(roots[number + 1], salt) if salt else roots[number + 1], roots[number]

    def _final_epoch(self, node: str, t: float) -> int:
        return slot_at(self.final_at(node, t)) // EPOCH - 2

    def _others(self, node: str) -> list[Any]:
        return [one for one in self.nodes if one.name in self.peers(node, self.t) and one.name != node]

    def _beacon(self, node: str, route: str) -> Any:
        slots = self._chain(node)
        if route in ("head", "finalized") or route.isdigit():
            named = {"head": slots[-1], "finalized": self._final_epoch(node, self.t) * EPOCH}
            number, root, parent = self._block(node, named[route] if route in named else int(route))
            message = {
                "slot": str(slots[number]),
                "proposer_index": str(proposer(slots[number])),
                "parent_root": parent,
            }
            return (
                {"root": root, "header": {"message": message}}
                if route in named or int(route) in slots
                else None
            )
        if route == "finality_checkpoints":
            epoch = self._final_epoch(node, self.head_at(node, self.t))
            checkpoint = {"epoch": str(epoch), "root": self._block(node, epoch * EPOCH)[1]}
            return {"finalized": checkpoint, "current_justified": checkpoint}
        peers = [
            {
                "peer_id": f"id-{one.name}",
                "last_seen_p2p_address": f"/dns/{one.name}/tcp/13000",
                "state": "connected",
            }
            for one in self._others(node)
        ]
        return {
            "syncing": {
                "is_syncing": False,
                "is_optimistic": False,
                "el_offline": False,
                "sync_distance": "0",
            },
            "peers": peers,
            "version": {"version": "simulated"},
            "validators": [{}] * self.slashed(node, self.t),
            "validator_balances": [{}] * VALIDATORS,
        }.get(route)

    def _execution(self, node: str, call: dict[str, Any]) -> Any:
        if call["method"] != "eth_getBlockByNumber":
            peers = [{"id": f"id-{one.name}"} for one in self._others(node)]
            results = {
                "admin_peers": peers,
                "admin_nodeInfo": {"id": f"id-{node}"},
                "net_peerCount": hex(len(peers)),
            }
            return results.get(call["method"], False)
        slots, name = self._chain(node), call["params"][0]
        named = {"latest": slots[-1], "finalized": self._final_epoch(node, self.t) * EPOCH}
        if name not in named and int(name, 16) >= len(slots):
            return None
        number, root, parent = self._block(node, named[name] if name in named else slots[int(name, 16)])
        return {"number": hex(number), "hash": digest("payload", root), "parentBeaconBlockRoot": parent}
