"""The jobs cover what they promise, according to pytest's own collection."""

import json
import subprocess
import sys

import pytest

from tests.ci.shipped import SCENARIOS, by_scenario, matcher

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]  # collecting all tests is slow on a busy machine

WHOLE_TRIALS = (
    "system/test_scenarios.py::*[halves]",
    "system/test_attach.py::test_bundled_attach_example_holds",
    "system/test_docker.py::test_driver_independent_scenario_holds_on_docker",
    "system/test_ssh_host_failures.py::test_partition_across_ssh_hosts_is_verified_and_healed",
    "cluster/test_scenarios.py::test_network_that_does_not_reconnect_violates_the_halves_scenario",
    "networks/test_spacemesh.py::test_synthetic_recording_shows_a_conflict_a_reorg_and_recovery",
)
"""One for each driver, and the network that is replayed."""


COLLECT = """import json, sys, pytest
class Listing:
    def pytest_collection_finish(self, session):
        with open(sys.argv[1], "w") as file:
            json.dump({item.nodeid: bool(item.get_closest_marker("full")) for item in session.items}, file)
pytest.main(["tests", "--collect-only", "-n0"], [Listing()])
"""


@pytest.fixture(scope="module")
def collected(tmp_path_factory):
    """Every test's ID, and whether only .ci/full runs it."""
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
    (tmp_path / "etcd/new.yaml").write_text("seatrial: 1\n")
    assert len(unmatched(by_scenario(tmp_path).values(), collected)) == 1


def test_default_ci_selection_includes_an_end_to_end_test_for_each_driver_and_network(collected):
    selected = [test for test, is_full in collected.items() if not is_full]
    assert unmatched(WHOLE_TRIALS, selected) == []
    networks = {p.parent.name for p in SCENARIOS.glob("*/network.yaml") if "\nneeds:" in p.read_text()}
    covered = {file.split("/")[0] for file, test in by_scenario().items() if not unmatched([test], selected)}
    assert {"etcd", "nats"} <= networks <= covered
