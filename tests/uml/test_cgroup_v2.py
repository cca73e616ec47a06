"""Cgroup v2 resource limits inside User-Mode Linux. All tests share one boot."""

from __future__ import annotations

import os
import signal
from typing import Any

import pytest

from tests.uml import machine

pytestmark = [pytest.mark.full, pytest.mark.timeout(200)]


@pytest.fixture(scope="module")
def results(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    if why := machine.why_not():
        pytest.skip(why)
    # All workers of a run share one boot.
    base = tmp_path_factory.getbasetemp()
    shared = base.parent if "PYTEST_XDIST_WORKER" in os.environ else base
    return machine.boot_once(shared / "uml-groups", "guest_cgroup_checks.py")


def test_probe_detects_usable_cgroup_controllers_without_side_effects(results: dict[str, Any]) -> None:
    works = results["works"]
    assert works["cpu"] is works["memory"] is None
    assert "no cgroup controller blkio in cgroup v1" in works["blkio"]
    assert results["works_same"]


def test_node_with_its_own_cgroup_is_limited_through_a_child_cgroup_that_the_heal_removes(
    results: dict[str, Any],
) -> None:
    seen = results["alone"]
    assert seen["problems"] == seen["wider"] == seen["narrower"] == seen["left"] == []
    assert len(seen["held"]) == 1
    assert seen["held"][0].startswith("/sys/fs/cgroup/alone/seatrial.")
    assert seen["in"] == "0::" + seen["held"][0].removeprefix("/sys/fs/cgroup")
    assert seen["enabled"] == ["cpu"]
    assert 0.05 < seen["share"] < 0.24
    assert seen["limits"][seen["held"][0]]["cpu.max"] == ["50000", "100000"]
    assert 100 << 20 < int(seen["limits"][seen["held"][0]]["memory.max"][0]) <= 1 << 27
    assert seen["cpu_lifted"] == {seen["held"][0]: ["max", "100000"]}
    assert seen["records"] == 0
    assert seen["same"]


def test_node_sharing_a_cgroup_is_limited_without_affecting_other_processes(results: dict[str, Any]) -> None:
    seen = results["beside"]
    assert seen["problems"] == []
    assert len(seen["new"]) == 1
    assert os.path.dirname(seen["new"][0]) == "/sys/fs/cgroup"
    assert seen["limits"][seen["new"][0]]["cpu.max"] == ["10000", "100000"]
    assert seen["stranger"]
    assert seen["share"] < 0.14
    assert seen["undone"] == [None, None]
    assert seen["same"]


def test_shared_controller_stays_enabled_until_the_last_limit_is_removed(results: dict[str, Any]) -> None:
    seen = results["two_of_ours"]
    assert seen["problems"] == seen["first"] == seen["second"] == []
    assert seen["still"] < 0.14
    assert seen["same"]


def test_exceeding_the_memory_limit_causes_an_oom_kill(results: dict[str, Any]) -> None:
    seen = results["memory"]
    assert seen["problems"] == seen["left"] == []
    assert seen["code"] == -signal.SIGKILL
    assert "oom_kill 1" in seen["events"]
    assert seen["same"]


def test_missing_kernel_support_for_resets_and_dns_faults_is_reported(results: dict[str, Any]) -> None:
    assert results["lacking"]["resets"] is False
    assert "nf_tables cannot match DNS responses" in results["lacking"]["names"]
