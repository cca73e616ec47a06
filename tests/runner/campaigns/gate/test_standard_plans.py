"""The faults that the standard gate plans. A fault that disappears from the snapshot weakens the gate."""

import pytest

from tests.runner.campaigns.gate.planned_faults import COMPLETE, NODES, SCENARIOS, faults, standard_on

pytestmark = pytest.mark.long

NETWORKS = {
    "built-in": (None, {}),
    "etcd": (SCENARIOS / "etcd/release-network.yaml", {"old": "a", "new": "b"}),
    "cometbft": (SCENARIOS / "cometbft/network.yaml", {}),
    "cosmos": (SCENARIOS / "cosmos/network.yaml", {"old": "a", "new": "b", "plan": "v2", "halt": "30"}),
    "spacemesh": (SCENARIOS / "spacemesh/live/release-network.yaml", {"old": "a", "new": "b"}),
    "compose": (SCENARIOS / "deploy/compose-network.yaml", {"image": "node"}),
    "existing": (
        {
            "driver": "docker",
            "project": "p",
            "observe": "etcd",
            "disposable": True,
            "nodes": {"find": {"service": "db"}},
        },
        {},
    ),
    "groups": (COMPLETE, {}),
    "single": (COMPLETE | {"nodes": NODES | {"count": 1}, "operations": {}}, {}),
}


@pytest.mark.parametrize("name", NETWORKS)
def test_the_planned_faults(tmp_path, name, snapshot):
    network, params = NETWORKS[name]
    loaded = standard_on(tmp_path, network, **params)
    lines = [f"left out: {', '.join(loaded.gate.left_out)}"]
    for series in loaded.gate.series:
        scenario = loaded.scenarios[series.name]
        terms = [f"deadline {scenario.network.units.get('deadline', 0):g}s"]
        terms += ["may lose the quorum"] * scenario.limits.lose_quorum
        terms += [f"expects {one.name}" for one in scenario.explicit]
        lines.append(f"{series.name} ({', '.join(terms)})")
        lines += (f"  {step} = {fault}" for step, fault in faults(scenario).items())
    assert "\n".join(lines) == snapshot
