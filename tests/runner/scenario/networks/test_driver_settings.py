"""Driver-specific scenario keys need only one module and a registry entry."""

from typing import ClassVar

import pytest

from faults.fields import Values
from runner.networks.config import DiscoveredGroup, DriverKeys, GroupProblem, Text
from runner.networks.drivers import DRIVERS, DriverEntry
from runner.scenario import load

TEXT = """\
seatrial: 2
network:
  driver: ships
  port: Kiel
  nodes: {find: {fleet: north*}}
"""


class Fleet(Values):
    fleet: Text


class Ships(DiscoveredGroup):
    """Settings of a driver for existing nodes."""

    one, example, starred = "ship", "{fleet: north}", "fleet"
    refused: ClassVar = {"log": "a log book is secret"}
    find: Fleet

    def wrong(self, network):
        if self.ready is not None and network.get("port") == "Kiel":
            yield GroupProblem("ships are always ready in Kiel", ("ready",))


class Port(DriverKeys):
    """``driver: ships`` finds ships: ``port`` is where."""

    required_keys: ClassVar = {"port": "where the ships are, such as port: Kiel"}
    groups = Ships
    port: Text | None = None


@pytest.fixture(autouse=True)
def ships(monkeypatch):
    monkeypatch.setitem(DRIVERS, "ships", DriverEntry("-", f"{__name__}:Port"))


def problem_texts(old="", new=""):
    assert old in TEXT
    return [str(problem) for problem in load(TEXT.replace(old, new), file="x.yaml").problems]


def test_custom_driver_keys_and_groups_are_parsed():
    network = load(TEXT, file="x.yaml").scenario.network
    assert network.place == {"port": "Kiel"}
    assert [group.find for group in network.groups] == [{"fleet": "north*"}]


def test_custom_driver_validation_errors_are_reported_with_positions():
    assert problem_texts("  port: Kiel\n") == [
        "x.yaml:3:3: 'port' is missing in the network: where the ships are, such as port: Kiel"
    ]
    assert problem_texts("north*}", "north*}, log: x") == [
        "x.yaml:5:34: 'log' is not supported for existing nodes (driver: ships): a log book is secret"
    ]
    assert problem_texts("north*}", "north*}, ready: {port: 1}") == [
        "x.yaml:5:34: ships are always ready in Kiel"
    ]
    assert problem_texts("find: {fleet: north*}", "count: 1") == [
        "x.yaml:5:10: a group needs 'find' to select its nodes, such as find: {fleet: north}",
        "x.yaml:5:11: 'count' is not supported for existing nodes (driver: "
        "ships): discovery determines the number of nodes",
    ]


def test_custom_driver_key_is_rejected_for_other_drivers():
    assert "x.yaml:4:3: 'port' belongs to driver ships, not to docker" in problem_texts(
        "driver: ships", "driver: docker"
    )
