"""Random overlapping partitions and pauses, while processes and namespaces are replaced externally.

The kernel state is compared with the model after every change.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from faults.model import NetworkModel, NodeStatus, Status
from tests.agent.host_agent_client import FoundAgent
from tests.builders.agent_lab import wait_for
from tests.external_network import ExternalNetwork, differences

pytestmark = [pytest.mark.full, pytest.mark.root, pytest.mark.timeout(400)]

COUNT = 4
NAMES = tuple(f"n{i}" for i in range(1, COUNT + 1))
MOMENTS = 4
"""A fault begins at one moment and ends at a later one, or after the last."""


class Fault(NamedTuple):
    """A cut from ``sources`` to ``targets``, or a pause of ``sources`` where there are none."""

    begins: int
    lasts: int
    sources: frozenset[str]
    targets: frozenset[str]

    def holds(self, tick: int) -> bool:
        return self.begins <= tick < self.begins + self.lasts

    def effect(self, model: NetworkModel) -> NetworkModel:
        if self.targets:
            return model.with_cut(self.sources, self.targets)
        return model.with_status(self.sources, NodeStatus(Status.PAUSED))


class Others(NamedTuple):
    """External interference that happens right after a scheduled change."""

    moment: int
    what: str
    node: str


some = st.sets(st.sampled_from(NAMES), min_size=1, max_size=COUNT).map(frozenset)
faults = st.builds(
    Fault,
    st.integers(0, MOMENTS - 1),
    st.integers(1, MOMENTS),
    some,
    st.one_of(some, some, st.just(frozenset[str]())),
)
others = st.builds(
    Others,
    st.integers(0, MOMENTS - 1),
    st.sampled_from(["process", "namespace"]),
    st.sampled_from(NAMES),
)


@pytest.fixture(scope="module", params=[False, True], ids=["ipv4", "both"])
def network(request: pytest.FixtureRequest) -> Iterator[ExternalNetwork]:
    with ExternalNetwork(COUNT, ipv6=request.param) as external:
        yield external


def model_at(schedule: list[Fault], tick: int) -> NetworkModel:
    model = NetworkModel(NAMES)
    for fault in schedule:
        if fault.holds(tick):
            model = fault.effect(model)
    return model


def stopped(network: ExternalNetwork, name: str) -> bool:
    return Path(f"/proc/{network.pids[name]}/stat").read_text().rsplit(")", 1)[1].split()[0] in "Tt"


def agrees(network: ExternalNetwork, model: NetworkModel) -> bool:
    expected = {(a, b) for a, b in network.everything() if not model.is_cut(a, b)}
    paused = {n for n in NAMES if model.status_of(n).status == Status.PAUSED}
    return network.reach(timeout_s=0.12) == expected and {n for n in NAMES if stopped(network, n)} == paused


def disturb(network: ExternalNetwork, disturbance: Others) -> None:
    if disturbance.what == "process":
        network.end(disturbance.node)
        network.start(disturbance.node, wait=False)
    else:
        network.replace_namespace(disturbance.node, wait=False)


def without_identity(snapshot: dict) -> dict:
    """Remove what differs after a replacement: PIDs, start times and interface indexes."""
    processes = {
        name: [{k: v for k, v in row.items() if k not in ("pid", "started")} for row in rows]
        for name, rows in snapshot["processes"].items()
    }
    spaces = {
        name: {
            "nft": held["nft"],
            "tc": sorted(held["tc"].splitlines()),
            "routes": sorted(held["routes"].splitlines()),
        }
        for name, held in snapshot["namespaces"].items()
    }
    return {"processes": processes, "namespaces": spaces}


@settings(
    max_examples=10,
    deadline=None,
    suppress_health_check=list(HealthCheck),
    phases=[Phase.explicit, Phase.reuse, Phase.generate],  # every example takes seconds
)
@given(schedule=st.lists(faults, min_size=1, max_size=5), by_others=st.lists(others, max_size=2))
def test_kernel_state_matches_the_model_under_random_faults(
    network: ExternalNetwork, schedule: list[Fault], by_others: list[Others]
) -> None:
    before = network.snapshot()
    with FoundAgent() as agent:
        agent.attach(network)
        for tick in range(MOMENTS):
            model = model_at(schedule, tick)
            began = agent.change(tick + 1, model.describe())
            assert began["problems"] == []
            assert wait_for(lambda model_now=model: agrees(network, model_now), 2), (tick, model.describe())
            for disturbance in by_others:
                if disturbance.moment == tick:
                    disturb(network, disturbance)
                    assert wait_for(lambda model_now=model: agrees(network, model_now), 3), (
                        disturbance,
                        model.describe(),
                    )
        agent.change(MOMENTS + 1, NetworkModel(NAMES).describe())
        assert wait_for(lambda: agrees(network, NetworkModel(NAMES)), 2)
        lapsed = [e for e in agent.events if e["event"] == "lapsed"]
        assert lapsed == []
        assert agent.ask("bye") == {"left": []}
    after = network.snapshot()
    if by_others:
        before, after = without_identity(before), without_identity(after)
    assert differences(before, after) == []
