"""Per-port partitions block the selected ports and leave nodes otherwise reachable."""

import pytest
from pydantic import ValidationError

from faults.conditions.ports import PortCut
from tests.faults.pools import effect, fault, pool

NAMES = ["n1", "n2", "n3"]


def test_ports_are_closed_and_the_link_is_not_cut():
    one = fault("cut", {"from": "n1", "to": ["n2", "n3"], "ports": ["p2p", 26657]})
    model = effect(one, one.choose(pool(3)), NAMES)
    assert model.describe() == {
        "port_cuts": {"blocks": [["n1"], ["n2", "n3"]], "cut": [[0, 1, ["p2p", 26657]]]}
    }
    assert not model.is_cut("n1", "n2")
    assert model.components() == [frozenset(NAMES)]
    assert one.claims() == {"port_cut"}


def test_ports_of_overlapping_faults_are_all_closed():
    model = None
    for ports in ("p2p", [7001, "p2p"]):
        one = fault("cut", {"from": "n1", "to": "n2", "ports": ports})
        hit = effect(one, one.choose(pool(3)), NAMES)
        model = hit if model is None else model.with_links(["n1"], ["n2"], PortCut.of(one.ports))
    state = model.describe()
    assert PortCut.between(state, "n1", "n2") == PortCut.of([7001, "p2p"])
    assert PortCut.between(state, "n2", "n1") is None


@pytest.mark.parametrize("ports", [[], 0, 70000, True, "P2P", "26657", 1.5])
def test_what_is_no_port_is_refused(ports):
    with pytest.raises(ValidationError):
        fault("cut", {"from": "n1", "to": "n2", "ports": ports})
