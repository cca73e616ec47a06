"""``linearizable`` on a hidden register, through the real workload code and the simulated faults."""

import json
from collections import defaultdict
from dataclasses import replace
from random import Random

import pytest

from runner.scenario import load
from tests.builders.formats import OWN_CHECKS
from tests.truth import workload
from tests.truth.properties import results_of
from tests.truth.recording import record
from tests.truth.scripts import random_script
from tests.truth.store import Store
from tests.truth.store_api import Reply
from tests.truth.visibility import PORTS, Queries, Visibility
from tests.truth.world import World

QUERIES = Queries("store", lookup="values")
WORKLOAD = {
    "send": {"http": "/put/$key/$value", **PORTS},
    "register": {
        "keys": 1,
        "read": {"http": "/get/$key", "value": "value", **PORTS},
        "cas": {"http": "/cas/$key/$value/$expected", "ok": "done == true", **PORTS},
    },
    "rate": "45/s",
    "timeout": "1s",
}


class Register:
    """A register that is linearizable, except for ``defect`` at one node from the first fault on."""

    def __init__(self, store, rng, defect):
        self._store, self._rng, self._defect = store, rng, defect
        self._values, self._delayed = defaultdict(lambda: [None]), []
        self._faulty = rng.choice(store.world.script.nodes)

    def serve(self, node, request, t):
        script, tick = self._store.world.script, self._store.tick(t)
        _, action, key, *arguments = request.decode().split(" ", 2)[1].split("/")
        if self._delayed and self._rng.random() < 0.02:
            self._apply(*self._delayed.pop(0), "")
        if not self._store.has_quorum(node, tick):
            if action != "get" and self._rng.random() < 0.3:  # it takes effect long after its time-out
                self._delayed.append((action, key, arguments))
            return Reply(0, "timeout")
        is_faulty = node == self._faulty and tick >= script.fault.start
        body = self._apply(action, key, arguments, self._defect if is_faulty else "")
        if self._rng.random() < 0.03:
            return Reply(503)
        return Reply(404) if body is None else Reply(200, json.dumps(body), self._rng.uniform(0.001, 0.02))

    def _apply(self, action, key, arguments, defect):
        values = self._values[key]
        if action == "get":
            value = values[max(0, len(values) - 3) if defect == "stale read" else -1]
            return value and {"value": value}
        is_done = action == "put" or values[-1] == arguments[1]
        if action == "cas" and defect in ("stale comparison", "needless rejection"):
            is_done = defect == "stale comparison" and arguments[1] in values
        if is_done and defect != "lost write":
            values.append(arguments[0])
        return {"done": is_done}


def verdict_of(defect, seed, monkeypatch):
    rng = Random(seed)
    script = random_script(rng)
    while script.topic != "store":
        script = random_script(rng)
    world = World(replace(script, defects=(), last=script.last + 20))
    network = {"driver": "local", "quorum": "1/2", "nodes": {"count": 3, "run": ["node"]}}
    document = {**OWN_CHECKS, "network": network | {"observe": QUERIES.observe()}, "workload": WORKLOAD}
    timeline = [{"at": "1s", "for": "8s", "isolate": "n3"}]
    scenario = load(document | {"timeline": timeline, "expect": [{"always": "linearizable"}]}).scenario
    monkeypatch.setattr(workload, "StoreApi", lambda store, _: Register(store, rng, defect))
    return results_of(scenario, record(scenario, world, Store(world), Visibility(QUERIES, ())))[0].verdict


@pytest.mark.parametrize(
    ("defect", "verdict"),
    [
        ("", "held"),
        ("stale read", "violated"),
        ("lost write", "violated"),
        ("stale comparison", "violated"),
        ("needless rejection", "unknown"),
    ],
)
def test_linearizability_check_holds_for_a_correct_register_and_is_violated_by_each_simulated_defect(
    defect, verdict, monkeypatch
):
    assert [verdict_of(defect, seed, monkeypatch) for seed in range(2)] == [verdict] * 2
