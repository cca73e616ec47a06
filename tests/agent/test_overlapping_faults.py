"""Random overlapping faults of all lasting kinds, with external process kills and namespace replacements.

The network is compared with the model after every change. ``SEATRIAL_EXAMPLES`` (6) sets the examples per
kind of network, and ``SEATRIAL_SEED`` (1) the seed. Rerun a failed example by its test name.
"""

from __future__ import annotations

import os
import random
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from faults.fault import ChoiceError, Chosen, Fault, Hit, catalogue
from faults.model import NetworkModel, Status
from tests.agent.model_checks import agrees
from tests.agent.network_fixtures import NAMES, NOTE, STAGES, FoundStage, Stage, StagePool
from tests.agent.test_every_fault import CASES, pool
from tests.agent.test_tcp_resets import Streams, is_broken
from tests.builders.agent_lab import wait_for
from tests.ci.marks import full_except
from tests.external_network import differences

pytestmark = [pytest.mark.root, pytest.mark.timeout(240)]

EXAMPLES = int(os.environ.get("SEATRIAL_EXAMPLES", "6"))
SEED = os.environ.get("SEATRIAL_SEED", "1")
MOMENTS = 3
"""A fault begins at one of them and ends at a later one, or after the last."""
MOST = 5
"""Faults of an example."""
DISK = "memory"


@dataclass
class GeneratedFault:
    """A generated fault and its targets."""

    fault: Fault
    chosen: Chosen
    begins: int
    ends: int
    since_s: float | None = None

    def holds(self, tick: int) -> bool:
        return self.begins <= tick < self.ends


def draw(stage: Stage, rng: random.Random) -> list[GeneratedFault]:
    """Faults that can hold together, of kinds and at times drawn."""
    kinds = [k for k, fault in catalogue().items() if k in CASES and not fault.momentary and not fault.timed]
    found: list[GeneratedFault] = []
    for _ in range(rng.randint(2, MOST)):
        kind = rng.choice(kinds)
        case = rng.choice(
            [c for c in CASES[kind] if c.disk in ("", DISK) and stage.network_kind not in c.refused] or [None]
        )
        if case is None:
            continue
        fault = catalogue()[kind].model_validate(case.fields(rng))
        begins = rng.randrange(MOMENTS)
        try:
            chosen = fault.choose(pool(stage, rng))
        except ChoiceError:  # of two sets one happened to be empty
            continue
        one = GeneratedFault(fault, chosen, begins, rng.randint(begins + 1, MOMENTS))
        shared = [d for d in found if d.fault.kind == kind and set(d.chosen.targets) & set(chosen.targets)]
        if not any(fault.conflict(d.fault, NAMES) for d in shared):
            found.append(one)
    return found


def model_at(schedule: list[GeneratedFault], tick: int) -> NetworkModel:
    model = NetworkModel(NAMES)
    for one in schedule:
        if one.holds(tick):
            one.since_s = one.since_s or time.monotonic()
            model = one.fault.effect(model, Hit(one.chosen, one.since_s))
    return model


EVENTS = ("restart", "reset", "end", "nothing")


def disturb(stage: Stage, rng: random.Random, model: NetworkModel) -> str:
    """Cause a disturbance during the faults, and return its description."""
    others = ("replace",) if isinstance(stage, FoundStage) else ()
    what, node = rng.choice(EVENTS + others), rng.choice(NAMES)
    if what == "restart":
        assert stage.change(model, {"do": "restart", "nodes": [node], "signal": "kill", "wipe": False}) == []
    elif what == "reset":
        reset(stage, model)
    elif what == "end" and model.status_of(node).status is not Status.DOWN:
        stage.end(node)
    elif what == "replace" and isinstance(stage, FoundStage):
        stage.replace(node)
    return f"{what} {node}"


def reset(stage: Stage, model: NetworkModel) -> None:
    """Check that a reset closes open connections, whichever other faults are active."""
    streams = Streams(stage.inside)
    plain = [
        (a, b)
        for a in NAMES
        for b in NAMES
        if a < b and not any(model.is_cut(*p) or model.link(*p) for p in ((a, b), (b, a)))
    ]
    try:
        opened = [streams.between(a, b, stage.addresses[b]) for a, b in plain]
        every = {"blocks": [list(NAMES)], "pairs": [[0, 0]]}
        assert stage.change(model, {"do": "reset", "pairs": every}) == []
        assert all(is_broken(end) for ends in opened for end in ends)
    finally:
        streams.close()


@pytest.fixture(scope="module")
def stage_pool() -> Iterator[StagePool]:
    stages = StagePool()
    yield stages
    stages.close()


@pytest.fixture
def stage(network_kind: str, stage_pool: StagePool) -> Iterator[Stage]:
    instance = stage_pool.take(network_kind, DISK)
    yield instance
    stage_pool.put_back(instance)


@pytest.mark.parametrize("example", full_except(range(EXAMPLES), 0))
@pytest.mark.parametrize("network_kind", list(STAGES))
def test_kernel_state_matches_the_model_under_random_overlapping_faults(
    network_kind: str, example: int, stage: Stage
) -> None:
    rng = random.Random(f"{SEED} {network_kind} {example}")
    healthy = NetworkModel(NAMES)
    assert agrees(stage, healthy) == []
    before, records = stage.snapshot(), stage.open_records()
    schedule, happened = draw(stage, rng), []
    for tick in range(MOMENTS):
        stage.agent.ask("renew", lease=60)
        model = model_at(schedule, tick)
        assert stage.change(model) == [], model
        assert agrees(stage, model, 6) == [], (tick, happened, model)
        happened.append(disturb(stage, rng, model))
        assert agrees(stage, model, 6) == [], (tick, happened, model)
    assert stage.change(healthy) == []
    assert agrees(stage, healthy, 6) == [], happened
    replaced = any(what.startswith("replace") for what in happened)
    wait_for(lambda: not leftovers(stage, before, replaced), 5)
    assert leftovers(stage, before, replaced) == []
    assert stage.open_records() == records
    unexpected = [e for e in stage.agent.events if e["event"] in ("lapsed", "problem")]
    assert [e for e in unexpected if not (replaced and e.get("what") == "down")] == []
    for name in NAMES:
        (stage.at(name) / NOTE).touch()
    stage.agent.events.clear()
    stage.clean = not replaced


def leftovers(stage: Stage, before: dict[str, Any], replaced: bool) -> list[str]:
    """Return the differences from the initial state, ignoring interface numbers in replaced namespaces."""
    now = stage.snapshot()
    if replaced:
        for one in (before, now):
            parts = ("nft", "tc", "routes")
            one["namespaces"] = {s: {k: of[k] for k in parts} for s, of in one["namespaces"].items()}
    return differences(before, now)
