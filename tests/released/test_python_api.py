"""Programs and drivers written against a release keep working."""

import inspect
from operator import attrgetter
from pathlib import Path
from types import SimpleNamespace

import pytest

from faults.model import LinkCondition, NetworkModel
from runner.engine.readiness import Readiness
from runner.networks import drivers
from runner.networks.agents.transports import leftovers
from runner.networks.attach import AttachDriver
from runner.scenario import load


def rows(name):
    files = Path(__file__).parent.glob(f"*/{name}")
    return sorted({line for file in files for line in file.read_text().splitlines()})


def imported(module, name):
    return attrgetter(name)(__import__(module, fromlist=[name.partition(".")[0]]))


@pytest.mark.parametrize("row", rows("imports.txt"))
def test_every_name_in_the_released_api_can_still_be_imported(row):
    assert imported(*row.split()) is not None


def test_released_arguments_keep_their_names_and_positions():
    """Each row has a module, a callable and its parameters; ``*`` marks the keyword-only ones."""
    assert rows("signatures.txt")
    for row in rows("signatures.txt"):
        module, name, *parameters = row.split()
        signature = inspect.signature(imported(module, name))
        positional = [p for p in parameters if not p.startswith("*")]
        assert list(signature.parameters)[: len(positional)] == positional, row
        signature.bind(*positional, **{p[1:]: None for p in parameters if p.startswith("*")})


def test_legacy_shaped_blocks_method_groups_nodes_by_link_condition_and_ignores_cuts():
    slow = LinkCondition(delay_s=0.1)
    model = NetworkModel(("a", "b", "c")).with_link(["a"], ["b", "c"], slow).with_cut(["a"], ["b"])
    assert model.shaped_blocks() == (({"a"}, {"b", "c"}), {(0, 1): slow})


def test_wiped_node_restarts_with_a_legacy_driver_that_cannot_repeat_setup():
    network = load("seatrial: 1\nnetwork: {driver: local, nodes: {count: 1, run: [node]}}").scenario.network
    failures = []
    readiness = Readiness(SimpleNamespace(network=network), None, print, failures.append)
    readiness.wiped("n1")
    readiness.started("n1", 0.0, None)
    readiness.poll()
    readiness.close()
    assert failures == []


def test_leftover_faults_are_read_from_transports_with_or_without_a_timeout_parameter():
    assert leftovers(SimpleNamespace(left=lambda: ["a cut"]), 5) == ["a cut"]
    assert leftovers(SimpleNamespace(left=lambda within_s: [f"after {within_s} s"]), 5) == ["after 5 s"]


def test_a_driver_can_be_registered_by_its_class_alone(monkeypatch):
    monkeypatch.setitem(drivers.DRIVERS, "own", "runner.networks.attach:AttachDriver")
    loaded = load("seatrial: 1\nnetwork: {driver: own, nodes: {count: 1, find: {netns: $name}}}")
    assert loaded.problems == []
    assert isinstance(drivers.driver_of(loaded.scenario.network, folder="."), AttachDriver)
