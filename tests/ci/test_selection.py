"""The jobs cover what they promise, according to pytest's own collection."""

import json
import subprocess
import sys
from collections import Counter

import pytest

from faults.fault import catalogue
from runner.networks.drivers import DRIVERS
from tests.ci import stages
from tests.ci.dependencies import dependencies
from tests.ci.shipped import SCENARIOS, by_scenario, matcher

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]  # collecting all tests is slow on a busy machine

BY_DRIVER = {
    "local": "system/test_scenarios.py::*[first]",
    "attach": "system/test_attach.py::test_bundled_attach_example_holds",
    "docker": "system/test_docker.py::test_driver_independent_scenario_holds_on_docker",
    "ssh": "system/test_ssh_host_failures.py::test_partition_across_ssh_hosts_is_verified_and_healed",
    "kubernetes": "cluster/test_scenarios.py::test_network_that_does_not_reconnect",
}
FAULTS_BY_TRIAL = {
    "system/test_scenarios.py::*[first]": "partition clock kill",
    "system/test_scenarios.py::*[eclipse]": "eclipse",
    "system/test_admin_requests.py": "request",
    "system/test_chaostoolkit_activities.py::test_probe_that_stops_responding": "activity",
    "system/test_fault_effects.py::test_a_twins_fault*[peers0-0]": "twins byzantine",
    "system/test_fault_effects.py::test_fault_is_not_verified_if": "dns",
    "system/test_lying_agents.py::test_faults_of_an_honest_agent_are": "churn cut link restart start starve",
    "system/test_lying_agents.py::test_faults_of_an_honest_agent_on_attached": "pause reset",
    "system/test_churn_and_upgrade.py::test_rolling_upgrade_and_rollback": "upgrade",
    "system/test_overload.py::test_truncated_value_is_a_lost_write": "overload",
    "system/test_interrupted_starts.py::test_an_interrupted_migration": "interrupt_start",
    "system/test_participants.py": "isolate",
    "system/test_storage_faults.py::test_storage_fault_is": "backup crash_point damage fsync power_loss",
}
"""Whole trials → the faults that they verify."""

COLLECT = """import json, sys, pytest
from tests.ci.stages import stage_of
class Listing:
    def pytest_collection_finish(self, session):
        variants = lambda item: getattr(item.get_closest_marker("core"), "args", ())
        rows = {item.nodeid: (stage_of(item), variants(item)) for item in session.items}
        with open(sys.argv[1], "w") as file:
            json.dump(rows, file)
pytest.main(["tests", "--collect-only", "-n0"], [Listing()])
"""


@pytest.fixture(scope="module")
def collected(tmp_path_factory):
    """Map each test's ID to its stage, and to the variants that its ``core`` marker names."""
    listing = tmp_path_factory.mktemp("collected") / "tests.json"
    subprocess.run(
        [sys.executable, "-c", COLLECT, listing], cwd=SCENARIOS.parent, capture_output=True, check=True
    )
    return json.loads(listing.read_text())


def unmatched(patterns, tests):
    return [one for one in patterns if not any(map(matcher([one]).match, tests))]


def test_every_shipped_scenario_has_a_test(collected):
    assert len(by_scenario()) > 60
    assert unmatched(by_scenario().values(), collected) == [], "add the test, or see tests/ci/shipped.py"


def test_a_new_scenario_without_a_test_is_reported_as_unmatched(collected, tmp_path):
    (tmp_path / "etcd").mkdir()
    (tmp_path / "etcd/new.yaml").write_text("seatrial: 2\n")
    assert len(unmatched(by_scenario(tmp_path).values(), collected)) == 1


def test_ci_run_has_a_whole_trial_for_each_driver_and_each_fault(collected):
    assert BY_DRIVER.keys() == set(DRIVERS)
    assert set(" ".join(FAULTS_BY_TRIAL.values()).split()) == catalogue().keys()
    selected = [test for test, (stage, _) in collected.items() if stage in stages.RUN]
    assert unmatched([*BY_DRIVER.values(), *FAULTS_BY_TRIAL], selected) == []


def test_every_stage_has_tests(collected):
    assert {stage for stage, _ in collected.values()} == {*stages.RUN, *stages.FULL}


def test_the_variants_of_a_sampled_test_are_divided_between_both_jobs(collected):
    name = "tests/released/test_released.py::test_stored_run_keeps_its_released_verdict["
    counts = Counter(stage for test, (stage, _) in collected.items() if test.startswith(name))
    assert counts.keys() == {"offline", "other"}
    assert 1 < counts["offline"] < counts["other"]


def test_no_stage_ignores_a_file_that_has_some_of_its_tests(collected):
    files = {(stage, test.partition("::")[0]) for test, (stage, _) in collected.items()}
    assert [one for one in files if not stages.may_have(*one)] == []


def test_every_variant_that_a_core_marker_names_exists(collected):
    named = {
        f"{test.partition('[')[0]}[{one}]" for test, (_, variants) in collected.items() for one in variants
    }
    assert named
    assert named <= collected.keys()


def test_each_stage_depends_on_the_files_of_its_tests(collected, monkeypatch):
    monkeypatch.chdir(SCENARIOS.parent)
    files = {(stage, test.partition("::")[0]) for test, (stage, _) in collected.items()}
    for stage in stages.FULL:
        own = [name for one, name in files if one == stage]
        assert dependencies(stage, own) == set(own)
