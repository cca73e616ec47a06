"""The long trial meets only the faults that its network allows, and its restarts come first."""

import pytest

from runner.campaigns.gate.gate_file import read_gate
from runner.cli.shared.gate_preview import preview
from runner.scenario.checks.waivers import waivers_of
from runner.scenario.portable.dispensable_steps import WHY_HOST_CANNOT
from tests.runner.campaigns.gate.planned_faults import COMPLETE, NODES, SCENARIOS, network_file, occurrences

pytestmark = pytest.mark.long

RESTARTS = ["resync", "outage", "crash", "restart"]
OTHERS = ["pause", "stall", "skew", "slow", "leave", "isolation", "split", "reconnects"]


def read(folder, **network):
    entries = f"[{{file: {SCENARIOS}/standard/long.yaml, optional: true, formerly: relapse}}, "
    entries += f"{{file: {SCENARIOS}/standard/upgrade.yaml}}]"
    (folder / "gate.yaml").write_text(f"seatrial: 2\ngate: g\ncandidate: true\nscenarios: {entries}")
    loaded = read_gate(
        folder / "gate.yaml", network=network_file(folder, COMPLETE | {"nodes": NODES} | network)
    )
    assert not loaded.problems
    return loaded


def steps(loaded):
    return [step.name for step in loaded.scenarios["long"].timeline]


def test_each_restart_hits_another_node_before_any_other_fault(tmp_path):
    loaded = read(tmp_path, skip_if_unsupported=["power-loss"])
    assert steps(loaded) == ["upgrade", *RESTARTS, *OTHERS]
    planned = occurrences(loaded.scenarios["long"], 1)
    assert len({one.chosen.targets for one in planned if one.step in RESTARTS}) == len(RESTARTS)
    assert len(loaded.scenarios["long"].network.setup) == 1
    assert preview(loaded, 1)["expected_s"] == preview(loaded, 1)["least_s"] >= 300


def test_the_repeats_at_a_changed_group_restart_no_node_after_the_other_faults(tmp_path):
    names = steps(read(tmp_path, nodes=COMPLETE["nodes"]))
    assert max(names.index(f"{name}-candidate") for name in RESTARTS[1:]) < names.index("pause")
    assert "resync-candidate" not in names


@pytest.mark.parametrize(
    ("network", "missing"),
    [
        ({"skip": {"crash-all": "x", "partition-halves": "x"}}, {"crash", "split", "reconnects"}),
        ({"skip_if_unsupported": ["clock-skew"]}, {"skew"}),
        ({"observe": "etcd", "workload": "etcd"}, {"resync"}),
        ({"nodes": NODES | {"stake": [1, 0, 0, 0], "count": 4}}, {"outage"}),
        ({"nodes": NODES | {"count": 3}}, {"restart"}),
    ],
)
def test_a_fault_is_left_out_with_its_scenario(tmp_path, network, missing):
    assert {*RESTARTS, *OTHERS} - set(steps(read(tmp_path, **network))) == missing


def test_a_fault_that_this_machine_cannot_inject_takes_its_setup_with_it(tmp_path, monkeypatch):
    monkeypatch.setitem(WHY_HOST_CANNOT, "power_loss", lambda: "not running as root")
    loaded = read(tmp_path)
    assert ("outage" in steps(loaded), loaded.scenarios["long"].network.setup) == (False, ())


def test_its_former_name_skips_it(tmp_path):
    assert set(read(tmp_path, skip={"relapse": "x"}).gate.left_out) == {"long"}
    assert read(tmp_path, skip_if_unsupported=["relapse"]).gate.series[0].optional


def test_a_waiver_covers_only_its_own_step(tmp_path):
    waive = [{"check": "connected", "steps": name, "reason": name} for name in ("upgrade", "isolation")]
    covered = {one.reason: one.steps for one in waivers_of(read(tmp_path, waive=waive).scenarios["long"])}
    assert (covered["upgrade"], covered["isolation"]) == (("upgrade",), ("isolation",))
