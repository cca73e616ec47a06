"""Rounds of read calls to a simulated chain, through the real engine code and on a simulated clock."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

from runner.engine.calls import group_round
from runner.engine.calls.client import CallClient
from runner.judge.comparison.answers import answer_changes
from runner.judge.comparison.metrics import metric_changes
from runner.judge.comparison.periods import Period
from runner.judge.comparison.trial import ComparedTrial
from runner.networks.drivers import nodes_of
from runner.scenario import load

OBSERVE = {
    "http": "/status",
    "ports": {"api": 8000},
    "facts": {"height": "height", "finalized": ["height", "hash"]},
}
CALLS = {
    "block": {"http": "/block/$height", "take": {"tx": "txs[0].id"}},
    "tx": {"http": "/tx/$arg.tx"},
    "search": {"http": "/search/$height"},
    "balance": {"http": "/balance/$height", "about": "state"},
    "missing": {"http": "/block/99999", "about": "missing"},
    "metrics": {"prometheus": "/metrics"},
}
NOT_FOUND = 404, {"error": {"code": 5, "message": "not found"}}
METRICS = "# TYPE blocks counter\nblocks_total 1\n# TYPE peers gauge\npeers 3\n"
ROUND_GAP_S = 40


def network_scenario(count=4, **network):
    return _loaded(json.dumps({"observe": OBSERVE, **network}), count)


@cache
def _loaded(network, count):
    nodes = {"count": count, "run": ["x"], "version": "old", "versions": {"new": {"run": ["y"]}}}
    document = {
        "seatrial": 2,
        "network": {"driver": "local", "nodes": nodes, **json.loads(network)},
        "timeline": [{"upgrade": {"to": "new"}, "name": "upgrade", "measure": "5s"}],
    }
    loaded = load(document)
    assert loaded.scenario, loaded.problems
    return loaded.scenario


def driver_of(scenario, request):
    nodes = nodes_of(scenario.network)
    return SimpleNamespace(network=scenario.network, nodes=nodes, link=SimpleNamespace(request=request))


@dataclass
class Query:
    """A request as a node sees it. The chain has one block a second."""

    node: str
    route: str
    height: int
    now: float
    upgraded_at: int | None


def healthy(query):
    """Answer with fields that vary by node, time, tip, leader and mempool."""
    height, tip = query.height, int(query.now)
    if query.route == "status":
        pool = [{"id": "a"}] * ((tip + int(query.node[1:])) % 3)
        status = {"height": tip, "hash": f"h{tip}", "node": query.node, "pool": pool, "sync": {"lag": 0}}
        return 200, status | ({"lease": 5} if query.node == "n2" else {})
    if query.route == "metrics":
        return 200, METRICS
    if height > tip:
        return NOT_FOUND
    txs = [{"id": height, "fee": 7}, {"id": -height, "fee": 8}]
    return 200, {
        "block": {"hash": f"h{height}", "txs": txs, "confirmations": tip - height, "served_by": query.node},
        "tx": {"height": height, "gas": 21, "now": query.now},
        "search": {"found": txs, "votes": sorted("abc", reverse=query.node == "n1")},
        "balance": {"amount": height * 2},
    }[query.route]


@dataclass
class CallTrial:
    """Three rounds. A version turns the healthy status and document into its own, or returns None."""

    design: str
    candidate: Callable = lambda query, status, document: None
    previous: Callable = lambda query, status, document: None
    count: int = 4
    calls: dict = field(default_factory=lambda: CALLS)
    stalls: tuple = ()
    now: float = 20.0

    def __post_init__(self):
        self.scenario = network_scenario(self.count, calls=self.calls)
        self.nodes = list(self.scenario.network.groups[0].members)
        self.events, self.periods, self._upgraded_at = [], [], {}
        rounds = group_round.GroupRounds(self.scenario, self.scenario.network.groups[0], b"salt", 1)
        upgraded = [[], self.nodes] if self.design == "periods" else [self.nodes[::2]] * 2
        with mock.patch.object(group_round, "time", self):
            for step, candidate in zip((None, "first", "second"), ([], *upgraded), strict=True):
                self._run(rounds, step, candidate)

    def monotonic(self):
        return self.now

    def sleep(self, _seconds):
        self.now += 0.75

    def _run(self, rounds, step, candidate):
        began, previous = self.now, [node for node in self.nodes if node not in candidate]
        self._upgraded_at = dict.fromkeys(candidate, int(began) - ROUND_GAP_S) | self._upgraded_at
        client = CallClient(driver_of(self.scenario, self._fetch), Path())
        rounds.run(group_round.Round(step, client, previous, candidate, [{}] * 3, [], self._facts))
        for fields in rounds.event_fields():
            event = {"event": "answers", "t": self.now, "from": began, "step": step, **fields}
            self.events.append(json.loads(json.dumps(event)))
        self.events += [{"event": "old_blocks", **fields} for fields in rounds.old_block_fields]
        if step:
            self.periods.append(Period(step, began - 30, began, frozenset(previous), frozenset(candidate)))
        self.now += ROUND_GAP_S

    def _facts(self):
        return {node: {"height": int(self.now), "finalized": [int(self.now), "h"]} for node in self.nodes}

    def _fetch(self, _verb, *, gets, **_):
        return {entry["key"]: self._result(entry["node"], entry["path"]) for entry in gets}

    def _result(self, node, path):
        route, _, height = path[1:].partition("/")
        query = Query(node, route, int(height or 0), self.now, self._upgraded_at.get(node))
        version = self.previous if query.upgraded_at is None else self.candidate
        response = healthy(query)
        status, document = version(query, *response) or response
        if not status:
            return {"why": document}
        return {"status": status, "body": document if isinstance(document, str) else json.dumps(document)}

    def compared(self):
        """Return the changes and what was examined."""
        return compared(self.design, self.periods, self.events, self.stalls)


def compared(design, periods, events, stalls=()):
    by_kind = {kind: [one for one in events if one["event"] == kind] for kind in ("answers", "old_blocks")}
    trial = ComparedTrial(network_scenario(), SimpleNamespace(stalls=stalls), design, periods, by_kind)
    answers, metrics = answer_changes(trial), metric_changes(trial)
    return answers[0] + metrics[0], answers[1] + metrics[1]
