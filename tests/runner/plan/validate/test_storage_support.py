"""Plans reject storage faults that the network cannot support."""

from dataclasses import replace

import pytest

from runner.plan.model import PlanError
from runner.plan.planner import make
from runner.plan.validate.warnings import plan_warnings
from tests.builders.plans import nodes, scenario, step


@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        ("power_loss", {}),
        ("backup", {}),
        ("damage", {"flip": 1}),
        ("fsync", {"fail": True}),
        ("crash_point", {"log": "saved"}),
    ],
)
def test_storage_faults_are_rejected_for_the_attach_driver(kind, fields):
    local = scenario(step("x", kind, {"of": "n1", **fields}, "10s", "5s"))
    with pytest.raises(PlanError, match="does not support 'driver: attach'"):
        make(replace(local, network=replace(local.network, driver="attach")), nodes(4), 1)


@pytest.mark.parametrize(
    ("node", "at", "warned"), [("n1", "1s", False), ("n2", "1s", True), ("n1", "20s", True)]
)
def test_a_restore_needs_an_earlier_backup_of_its_target(node, at, warned):
    restore = step("x", "damage", {"of": "n1", "restore": True}, "10s", "2s")
    plan = make(scenario(step("copy", "backup", node, at, "2s"), restore), nodes(4), 1)
    assert any("no backup of n1" in warning for warning in plan_warnings(plan)) is warned


def test_restore_causes_no_missing_backup_warning_if_the_backup_targets_are_chosen_at_run_time():
    backup = step("copy", "backup", {"where": "leader"}, "1s", "2s")
    restore = step("x", "damage", {"of": "n1", "restore": True}, "10s", "2s")
    assert not any("no backup" in w for w in plan_warnings(make(scenario(backup, restore), nodes(4), 1)))


@pytest.mark.parametrize("at", ["8s", "12s"])
def test_a_pausing_crash_point_cannot_overlap_an_fsync_fault_on_its_node(at):
    pause = step("x", "crash_point", {"of": "n1", "then": "pause"}, "10s", "5s")
    make(scenario(pause, step("y", "fsync", {"of": "n2", "stall": True}, at, "5s")), nodes(4), 1)
    with pytest.raises(PlanError, match="cannot pause a node during an fsync fault"):
        make(scenario(pause, step("y", "fsync", {"of": "n1", "stall": True}, at, "5s")), nodes(4), 1)
