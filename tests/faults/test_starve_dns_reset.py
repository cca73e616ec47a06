"""Resource starvation, DNS failures and connection resets."""

import pytest
from pydantic import ValidationError

from faults.fault import ChoiceError, Chosen, Hit
from faults.model import NetworkModel, ResourceLimits
from tests.faults.pools import effect, fault, nodes, pool

NAMES = ["n1", "n2", "n3", "n4"]


def test_starve_sets_the_requested_cpu_memory_and_disk_limits():
    one = fault("starve", {"of": ["n1", "n3"], "cpu": "20%", "memory": "512MiB", "disk": "1MiB/s"})
    chosen = one.choose(pool(4))
    assert chosen.draws == {
        "cpu": {"n1": 0.2, "n3": 0.2},
        "memory": {"n1": 2**29, "n3": 2**29},
        "disk": {"n1": 2**20, "n3": 2**20},
    }
    limits = ResourceLimits(0.2, 2**29, disk_full=False, disk_bytes_s=2**20)
    assert effect(one, chosen, NAMES).on_nodes(ResourceLimits) == {"n1": limits, "n3": limits}
    assert one.claims() == {"starved"}


def test_disk_full_setting_fills_the_disk_without_limiting_its_throughput():
    one = fault("starve", {"of": "n2", "disk": "full"})
    assert effect(one, one.choose(pool(4)), NAMES).on_nodes(ResourceLimits) == {
        "n2": ResourceLimits(disk_full=True)
    }


def test_limit_ranges_give_a_random_value_per_node():
    one = fault("starve", {"cpu": "10%..30%", "memory": "64MiB..128MiB"})
    chosen = one.choose(pool(4))
    cpu = chosen.draws["cpu"]
    assert all(0.1 <= v <= 0.3 for v in cpu.values())
    assert len(set(cpu.values())) == 4
    limits = effect(one, chosen, NAMES).on_nodes(ResourceLimits)
    assert {n: of.cpu for n, of in limits.items()} == cpu
    assert all(2**26 <= of.memory <= 2**27 and isinstance(of.memory, int) for of in limits.values())
    assert chosen == one.choose(pool(4))


def test_starve_fault_that_has_reached_only_some_targets_limits_only_those_targets():
    one = fault("starve", {"cpu": "20%"})
    chosen = one.choose(pool(4))
    model = one.effect(NetworkModel(tuple(NAMES)), Hit(chosen, 0, frozenset({"n2"})))
    assert set(model.on_nodes(ResourceLimits)) == {"n2"}


@pytest.mark.parametrize(
    ("written", "message"),
    [
        ({}, "at least one of 'cpu', 'memory' and 'disk'"),
        ({"of": "n1"}, "at least one of"),
        ({"cpu": "20"}, "write 20%"),
        ({"disk": "fill"}, "write full"),
        ({"disk": True}, "write full"),
        ({"memory": "512"}, "write 512MiB"),
        ({"cpu": "20%", "ram": "1GiB"}, "ram"),
    ],
)
def test_invalid_starve_settings_are_rejected(written, message):
    with pytest.raises(ValidationError, match=message):
        fault("starve", written)


def test_dns_fault_normalises_host_names_and_applies_only_to_its_targets():
    one = fault("dns", {"of": "n1", "fail": ["API.example.com.", "api.example.com", "seed_1.example"]})
    assert one.fail == ("api.example.com", "seed_1.example")
    model = effect(one, one.choose(pool(4)), NAMES)
    assert model.describe() == {"dns": {"n1": ["api.example.com", "seed_1.example"]}}
    assert fault("dns", {"fail": "localhost"}).fail == ("localhost",)


@pytest.mark.parametrize(
    ("fail", "message"),
    [
        ([], "at least 1 item"),
        ("10.0.0.1", "is an IP address"),
        ("[::1]", "is an IP address"),
        ("*.example.com", r"without '\*'"),
        ("http://example.com", "omit the scheme"),
        ("example.com:80", "omit the scheme"),
        ("a..b", "not a host name"),
        ("-a.b", "not a host name"),
        ("a b", "not a host name"),
        ("a" * 64, "not a host name"),
        (".".join(["a" * 60] * 5), "not a host name"),
        (7, "not a host name"),
    ],
)
def test_invalid_or_missing_host_name_is_rejected(fail, message):
    with pytest.raises(ValidationError, match=message):
        fault("dns", {"fail": fail})
    with pytest.raises(ValidationError, match="fail"):
        fault("dns", {"of": "n1"})


def pairs_of(event):
    """The unordered pairs of nodes whose connections an event destroys."""
    assert event["do"] == "reset"
    blocks = event["pairs"]["blocks"]
    return {
        frozenset((a, b)) for i, j in event["pairs"]["pairs"] for a in blocks[i] for b in blocks[j] if a != b
    }


@pytest.mark.parametrize(
    ("written", "first", "second"),
    [
        ({"between": ["n1", "n2"]}, ["n1"], ["n2"]),
        ({"from": ["n1", "n2"], "to": "n3"}, ["n1", "n2"], ["n3"]),
        ({"between": ["nodes", "nodes"]}, NAMES, NAMES),
        ({"between": [["n1", "n2", "n3"], ["n3", "n4"]]}, ["n1", "n2", "n3"], ["n3", "n4"]),
        ({"between": [["n1", "n2", "n3"], ["n2", "n3"]]}, ["n1", "n2", "n3"], ["n2", "n3"]),
        ({"from": "n1", "to": "nodes"}, ["n1"], NAMES),
    ],
)
def test_a_reset_destroys_the_connections_between_two_sets(written, first, second):
    one = fault("reset", written)
    chosen = one.choose(pool(4))
    meant = {frozenset((a, b)) for a in first for b in second if a != b}
    event = one.event(chosen)
    assert pairs_of(event) == meant
    assert all(event["pairs"]["blocks"])
    rolled = [
        one.event(Chosen((unit,), chosen.sides)) for unit in one.units(chosen)
    ]  # as when nodes come one after another
    assert set().union(*map(pairs_of, rolled)) == meant
    assert one.momentary
    assert one.claims() == {"reset"}


def test_reset_requires_two_distinct_node_sets():
    for written in ({}, {"from": "n1"}, {"between": ["n1"]}, "n1"):
        with pytest.raises(ValidationError):
            fault("reset", written)
    with pytest.raises(ChoiceError, match="no link to itself"):
        fault("reset", {"between": ["n1", "n1"]}).choose(pool(nodes(3)))
