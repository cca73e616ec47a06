"""Every fault in the catalogue, through a real agent, on both local and existing nodes.

External observations must match the model, and the kernel state must be restored afterwards. A fault without
an entry here fails. Parameters are random; ``SEATRIAL_SEED`` sets the seed.
"""

from __future__ import annotations

import os
import random
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pytest

from faults.fault import Chosen, Fault, Hit, NodeInfo, Pool, Unit, catalogue
from faults.fields import Targets
from faults.model import ClockCondition, NetworkModel
from tests.agent.model_checks import HOSTS, agrees, clocks, discrepancies
from tests.agent.network_fixtures import NAMES, NOTE, STAGES, Stage, StagePool
from tests.agent.test_tcp_resets import Streams, is_broken, passes
from tests.builders.agent_client import Refused
from tests.builders.agent_lab import wait_for
from tests.external_network import differences

pytestmark = [pytest.mark.root, pytest.mark.timeout(240)]

SEED = os.environ.get("SEATRIAL_SEED", "1")
COUNT = 150
"""Number of probe datagrams per link when links are shaped."""
CLOSED = 7302
"""The port that is closed where some are."""
GROWN_S = 0.5
"""After this time, the accumulated drift is many times the error of a clock reading."""
Fields = dict[str, Any]


@dataclass(frozen=True)
class Case:
    """One form of a fault, generated with random values.

    ``refused`` maps each kind of network to the expected refusal. ``disk`` is the nodes' storage, and
    ``waits`` means that n4 has not started.
    """

    fields: Callable[[random.Random], Fields]
    refused: Mapping[str, str] = field(default_factory=dict)
    disk: str = ""
    waits: bool = False


def some(rng: random.Random, most: int = 3) -> list[str]:
    return rng.sample(NAMES, rng.randint(1, most))


def apart(rng: random.Random) -> tuple[list[str], list[str]]:
    """Return two disjoint sets of nodes."""
    sampled = rng.sample(NAMES, rng.randint(2, 4))
    middle = rng.randint(1, len(sampled) - 1)
    return sampled[:middle], sampled[middle:]


def from_to(rng: random.Random, **more: Any) -> Fields:
    one, two = apart(rng)
    return {"from": one, "to": two, **more}


def between(rng: random.Random, **more: Any) -> Fields:
    return {"between": list(apart(rng)), **more}


def spoiled(rng: random.Random) -> Fields:
    return {"loss": percent(rng, 10, 30), "corrupt": percent(rng, 10, 30)}


def percent(rng: random.Random, low: int, high: int) -> str:
    return f"{rng.randint(low, high)}%"


def ms(rng: random.Random, low: int, high: int) -> str:
    return f"{rng.randint(low, high)}ms"


CASES: Mapping[str, Sequence[Case]] = {
    "churn": [
        Case(lambda rng: {"leave": rng.randint(1, 2), "join": 1}),
        Case(lambda rng: {"leave": "1/s", "join": "1/s", "wipe": False}),
        Case(lambda _: {"join": 1, "of": "n4"}, waits=True),
    ],
    "clock": [
        Case(lambda rng: {"of": some(rng), "offset": "-5s..+5s"}),
        Case(lambda rng: {"of": some(rng), "drift": rng.choice("+-") + "100000ppm", "offset": "+1s"}),
        Case(lambda rng: {"of": some(rng), "freeze": True}),
        Case(lambda rng: {"of": some(rng), "strobe": "500ms..800ms", "every": "150ms"}),
    ],
    "cut": [
        Case(from_to),
        Case(between),
        Case(lambda rng: from_to(rng, ports=[CLOSED, 26657])),
        Case(lambda rng: between(rng, ports=CLOSED, reject=True)),
    ],
    "dns": [Case(lambda rng: {"of": some(rng), "fail": rng.sample(HOSTS, rng.randint(1, 2))})],
    "eclipse": [Case(lambda rng: {"pick": 1, "peers": {"pick": 2}})],
    "isolate": [Case(lambda rng: {"pick": rng.randint(1, 3)})],
    "kill": [
        Case(lambda rng: {"of": some(rng), "signal": rng.choice(["kill", "term", "quit"])}),
        Case(lambda rng: {"of": some(rng), "wipe": True}),
    ],
    "link": [
        Case(lambda rng: from_to(rng, delay=ms(rng, 60, 120))),
        Case(lambda rng: between(rng, delay=ms(rng, 100, 150), jitter=ms(rng, 30, 90))),
        Case(lambda rng: {"of": some(rng, 2), "loss": percent(rng, 20, 70)}),
        Case(lambda rng: from_to(rng, duplicate=percent(rng, 30, 100))),
        Case(lambda rng: from_to(rng, corrupt=percent(rng, 30, 70))),
        Case(lambda rng: {"delay": ms(rng, 60, 90), "reorder": percent(rng, 20, 60)}),
        Case(lambda rng: from_to(rng, rate=f"{rng.randint(600, 1500)}kbit")),
        Case(lambda rng: {"of": some(rng, 2), "delay": "80ms", "jitter": "40ms", **spoiled(rng)}),
        Case(lambda rng: between(rng, ports=CLOSED, loss="90%")),
    ],
    "partition": [
        Case(lambda rng: {"shape": rng.choice(["halves", "thirds", "minority", "random"])}),
        Case(lambda rng: {"shape": "bridge", "over": some(rng, 1)}),
        Case(lambda rng: {"of": NAMES[1:], "shape": "halves", "others": rng.choice(["rest", "bridge"])}),
        Case(lambda rng: {"sides": [some(rng, 2), "rest"], "reject": True}),
    ],
    "pause": [Case(lambda rng: {"of": some(rng)})],
    "reset": [Case(from_to), Case(between)],
    "restart": [
        Case(lambda rng: {"of": some(rng), "signal": rng.choice(["kill", "term", "int"])}),
        Case(lambda rng: {"of": some(rng), "wipe": True}),
    ],
    "start": [Case(lambda _: {"of": "n4"}, waits=True)],
    "starve": [
        Case(lambda rng: {"of": some(rng), "cpu": "10%..40%"}),
        Case(lambda rng: {"of": some(rng), "memory": "64MiB..256MiB"}),
        Case(lambda rng: {"of": some(rng), "cpu": "20%", "memory": "128MiB"}),
        Case(lambda rng: {"of": some(rng), "disk": "full"}, disk="disk"),
        Case(lambda rng: {"of": some(rng), "disk": "full"}, disk="memory"),
        Case(lambda rng: {"of": some(rng), "disk": "300KiB/s..2MiB/s"}, disk="disk"),
        Case(
            lambda rng: {"of": some(rng), "disk": "1MiB/s"},
            {"lab": "which cannot be throttled", "found": "without a block device"},
            disk="memory",
        ),
        Case(
            lambda rng: {"of": some(rng), "disk": "full"},
            dict.fromkeys(STAGES, "is not a mount point"),
        ),
    ],
    "upgrade": [Case(lambda rng: {"of": some(rng), "to": "v2"}, {"found": "has no version 'v2'"})],
}  # fmt: skip


STORAGE = {"power_loss", "crash_point", "fsync", "backup", "damage", "interrupt_start"}
"""Faults that need nodes that write data. The tests in ``storage/`` inject them."""
NOT_AGENT_FAULTS = {"activity", "byzantine", "overload", "request", "twins"}
"""Steps without an agent mechanism of their own. Twins combine a partition and a start."""


def test_every_fault_has_test_cases_that_cover_all_its_fields() -> None:
    assert CASES.keys() | STORAGE | NOT_AGENT_FAULTS == catalogue().keys()
    for kind in CASES:
        fault = catalogue()[kind]
        given = {name for case in CASES[kind] for name in case.fields(random.Random(1))}
        own = {f.alias or name for name, f in fault.model_fields.items() if name not in Targets.model_fields}
        own -= {"graph", "upon"}  # these select the targets and the time; the agent never sees them
        own -= {"optional"}  # only the judge reads it
        own -= {"replace"}  # it needs a deployment: see system/test_deploy.py and cluster/test_stops.py
        assert own <= given, f"{kind} is never tried with {', '.join(sorted(own - given))}"


@pytest.fixture(scope="module")
def stage_pool() -> Iterator[StagePool]:
    stages = StagePool()
    yield stages
    stages.close()


@pytest.fixture
def stage(network_kind: str, case: Case, stage_pool: StagePool) -> Iterator[Stage]:
    instance = stage_pool.take(network_kind, case.disk, ["n4"] if case.waits else [])
    yield instance
    stage_pool.put_back(instance)


ALL = [
    pytest.param(
        network_kind,
        kind,
        case,
        id=f"{kind}-{number}-{network_kind}",
        marks=[pytest.mark.full] if number else [],
    )
    for kind, cases in CASES.items()
    for number, case in enumerate(cases)
    for network_kind in STAGES
]


@pytest.mark.sampled(8)
@pytest.mark.parametrize(("network_kind", "kind", "case"), ALL)
def test_fault_takes_effect_and_is_fully_removed(
    network_kind: str, kind: str, case: Case, stage: Stage, request: pytest.FixtureRequest
) -> None:
    rng = random.Random(f"{SEED} {request.node.name}")
    fault = catalogue()[kind].model_validate(case.fields(rng))
    present = [n for n in NAMES if n not in stage.waiting]
    chosen = fault.choose(pool(stage, rng))
    healthy = NetworkModel(tuple(present))
    assert agrees(stage, healthy) == []
    stage.agent.ask("renew", lease=60)  # the snapshot shows the lease, which may have expired in the pool
    before, records = stage.snapshot(), stage.open_records()
    pids = {n: stage.processes(n) for n in present}
    if network_kind in case.refused:
        with pytest.raises(Refused, match=case.refused[network_kind]):
            stage.change(fault.effect(healthy, Hit(chosen, time.monotonic())))
    elif fault.momentary:
        MOMENTARY[kind](stage, fault, chosen, healthy)
    else:
        hold(stage, fault, chosen, healthy)
    whole = NetworkModel(NAMES) if case.waits else healthy
    assert agrees(stage, whole, ports=closed_by(fault)) == []
    wait_for(lambda: not differences(before, after(stage, before)), 5)
    assert differences(before, after(stage, before)) == []
    assert stage.open_records() == records
    assert [e for e in stage.agent.events if e["event"] in ("lapsed", "problem")] == []
    restarted = set(chosen.targets) if ENDS & fault.claims() and network_kind not in case.refused else set()
    assert {n for n in present if stage.processes(n) != pids[n]} == restarted - set(stage.waiting)
    gone = restarted - set(stage.waiting) if getattr(fault, "wipe", False) else set()
    assert {n for n in present if not (stage.at(n) / NOTE).exists()} == gone
    for name in gone:
        (stage.at(name) / NOTE).touch()
    stage.clean = True


ENDS = {"down", "restarted", "version"}
"""Claims of faults that end processes."""


def pool(stage: Stage, rng: random.Random) -> Pool:
    nodes = tuple(NodeInfo(n, "n", i) for i, n in enumerate(NAMES, 1))
    return Pool(nodes, rng, absent=frozenset(stage.waiting), left=frozenset(), lasting_s=2.0)


def after(stage: Stage, before: Mapping[str, Any]) -> Mapping[str, Any]:
    """Take a snapshot of the nodes that existed before the fault."""
    now = stage.snapshot()
    now["processes"] = {n: rows for n, rows in now["processes"].items() if before["processes"].get(n)}
    return {**now, "processes": {**before["processes"], **now["processes"]}}


def hold(stage: Stage, fault: Fault, chosen: Chosen, healthy: NetworkModel) -> None:
    """Apply the fault, in steps if it has its own schedule, and then heal it."""
    held = False
    for units, joining in instants(fault, chosen):
        healthy = NetworkModel(tuple(n for n in NAMES if n in healthy.nodes or n in joining))
        hit = Hit(chosen, time.monotonic(), units)
        model = healthy if units == frozenset() else fault.effect(healthy, hit)
        event = fault.event(Chosen(joining)) if joining else None
        assert stage.change(model, *([event] if event else [])) == []
        count = {"count": COUNT} if "shaped" in fault.claims() else {}
        assert agrees(stage, model, rates=True, ports=closed_by(fault), **count) == []
        if model.on_nodes(ClockCondition):
            time.sleep(GROWN_S)
            assert agrees(stage, model) == []
        if model != healthy:
            held = True
            assert slowed(model) or is_observed(stage, model, healthy, closed_by(fault)), (
                "it makes no difference that is seen"
            )
    assert held or fault.event(chosen)
    assert stage.change(healthy) == []


def closed_by(fault: Fault) -> Sequence[int]:
    return [CLOSED] if fault.blocked_ports() or fault.shaped_ports() else []


def is_observed(stage: Stage, model: NetworkModel, healthy: NetworkModel, ports: Sequence[int]) -> bool:
    """Return whether the fault is observable now; a clock strobe is so only part of the time."""
    if model.on_nodes(ClockCondition):
        return wait_for(lambda: any(clocks(stage, healthy)), 4)
    return wait_for(lambda: bool(discrepancies(stage, healthy, ports=ports)), 4)


def slowed(model: NetworkModel) -> bool:
    """Whether all that holds are rates, which were measured as such."""
    shaped = model.describe().get("links", {"shaped": []})["shaped"]
    return bool(shaped) and all(set(parts) == {"rate_bit_s"} for _, _, parts in shaped)


def instants(fault: Fault, chosen: Chosen) -> Sequence[tuple[frozenset[Unit] | None, tuple[str, ...]]]:
    """The units that are in from each instant on (None: all), and the nodes that join at it."""
    if not fault.timed:
        return [(None, ())]
    intervals = fault.moments(chosen)
    times = sorted({t for _, start, end in intervals for t in (start, end) if t is not None})
    return [
        (
            frozenset(u for u, start, end in intervals if start <= t and (end is None or t < end)),
            tuple(str(u) for u, start, end in intervals if start == end == t),
        )
        for t in times
    ]


# --- events


def restarted(stage: Stage, fault: Fault, chosen: Chosen, healthy: NetworkModel) -> None:
    """Assert that the targets, and no other nodes, have new processes."""
    old = {n: set(stage.processes(n)) for n in chosen.targets}
    assert stage.change(healthy, fault.event(chosen) or {}) == []
    for name, pids in old.items():
        assert wait_for(
            lambda name=name, pids=pids: (
                set(stage.processes(name)) - pids and not set(stage.processes(name)) & pids
            )
        )


def started(stage: Stage, fault: Fault, chosen: Chosen, healthy: NetworkModel) -> None:
    assert set(chosen.targets) == set(stage.waiting)
    assert stage.change(healthy, fault.event(chosen) or {}) == []
    for name in chosen.targets:
        assert stage.agent.event("started", node=name)["why"] == "first"


def reset(stage: Stage, fault: Fault, chosen: Chosen, healthy: NetworkModel) -> None:
    one, two = chosen.sides.values()
    streams = Streams(stage.inside)
    try:
        opened = {(a, b): streams.between(a, b, stage.addresses[b]) for a in NAMES for b in NAMES if a != b}
        assert stage.change(healthy, fault.event(chosen) or {}) == []
        event = stage.agent.event("reset")
        met = {(a, b) for a, b in opened if (a in one and b in two) or (a in two and b in one)}
        assert (event["destroyed"], event["left"]) == (len(met), 0)
        for pair, ends in opened.items():
            assert passes(ends) if pair not in met else all(map(is_broken, ends)), pair
    finally:
        streams.close()


MOMENTARY: Mapping[str, Callable[[Stage, Fault, Chosen, NetworkModel], None]] = {
    "reset": reset,
    "restart": restarted,
    "start": started,
}
