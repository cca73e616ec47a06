"""Per-port partitions block the selected ports and leave nodes otherwise reachable."""

import pytest
from pydantic import ValidationError

from faults.conditions.ports import PortCut
from tests.faults.pools import effect, fault, pool

NAMES = ["n1", "n2", "n3"]


def test_cut_with_ports_blocks_those_ports_without_cutting_the_link():
    one = fault("cut", {"from": "n1", "to": ["n2", "n3"], "ports": ["p2p", 26657]})
    model = effect(one, one.choose(pool(3)), NAMES)
    assert model.describe() == {
        "port_cuts": {"blocks": [["n1"], ["n2", "n3"]], "cut": [[0, 1, ["p2p", 26657]]]}
    }
    assert not model.is_cut("n1", "n2")
    assert model.components() == [frozenset(NAMES)]
    assert one.claims() == {"port_cut"}


def test_overlapping_port_cuts_block_the_union_of_their_ports():
    model = None
    for ports in ("p2p", [7001, "p2p"]):
        one = fault("cut", {"from": "n1", "to": "n2", "ports": ports})
        hit = effect(one, one.choose(pool(3)), NAMES)
        model = hit if model is None else model.with_links(["n1"], ["n2"], PortCut.of(one.ports))
    state = model.describe()
    assert PortCut.between(state, "n1", "n2") == PortCut.of([7001, "p2p"])
    assert PortCut.between(state, "n2", "n1") is None


@pytest.mark.parametrize("ports", [[], 0, 70000, True, "P2P", "26657", 1.5])
def test_invalid_ports_are_rejected(ports):
    with pytest.raises(ValidationError):
        fault("cut", {"from": "n1", "to": "n2", "ports": ports})


def test_two_random_ends_of_a_link_are_never_the_same_node():
    one = fault("cut", {"from": {"pick": 1}, "to": {"pick": 1}})
    assert all(len(one.choose(pool(2, seed)).targets) == 2 for seed in range(20))
