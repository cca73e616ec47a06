"""Planning of per-port partitions: errors, descriptions and probed links."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from runner.measurements.blocked_ports import MAX_PROBES, PortMeasurement
from runner.networks.description import Group
from runner.plan.changes import changes
from runner.plan.model import PlanError
from runner.plan.planner import make
from runner.plan.render.formats import text
from tests.builders.plans import nodes, scenario, step

HALVES = [["n1", "n2"], ["n3", "n4"]]


def plan(*steps):
    """Plan the steps for nine devnet nodes."""
    parsed, infos = scenario(*steps), nodes()
    group = Group("miners", tuple(n.name for n in infos), use="devnet")
    return make(replace(parsed, network=replace(parsed.network, groups=(group,))), infos, 1)


def quiet(written=None, ports="p2p", **rest):
    return step("quiet", "cut", {**(written or {"between": HALVES}), "ports": ports}, "10s", "20s", **rest)


@pytest.mark.parametrize(
    ("ports", "why"),
    [
        ("gossip", "neither n1 nor n3 has a port 'gossip' (defined ports: p2p, status)"),
        (["p2p", 9], "port 9 cannot be blocked individually"),
    ],
)
def test_ports_that_cannot_be_blocked_are_rejected(ports, why):
    with pytest.raises(PlanError) as error:
        plan(quiet(ports=ports, line=7))
    [problem] = error.value.problems
    assert (problem.step, problem.line) == ("quiet", 7)
    assert why in problem.text


def test_plan_text_lists_blocked_ports_and_shows_the_network_as_connected():
    output = text(plan(quiet()), width=120)
    assert "cut between: [[n1, n2], [n3, n4]], ports: [p2p]" in output
    assert "8 links without p2p; quiet" in output
    assert "1           9" in output.split("predicted network state")[1]


def test_validation_warns_that_a_port_block_has_no_effect_if_a_partition_already_cuts_its_links():
    whole = step("split", "cut", {"between": HALVES}, "5s", "30s")
    assert any(w.startswith("quiet: the fault has no effect") for w in plan(quiet(), whole).warnings)
    later = step("split", "cut", {"between": HALVES}, "15s", "30s")
    assert not any("has no effect" in w for w in plan(quiet(), later).warnings)


def probes(*steps):
    planned = plan(*steps)
    return PortMeasurement(SimpleNamespace(seed=1)).probes(planned, [c.model for c in changes(planned)])


def test_port_block_is_probed_on_two_node_pairs_for_each_direction_and_port():
    found = probes(quiet(ports=["p2p", 26657]))
    assert len(found) == 8
    for port, is_open in (("p2p", True), ("p2p", False), (26657, True), (26657, False)):
        assert len([p for p in found if p[2] == port and (p[0] in HALVES[0]) is is_open]) == 2


def test_port_probes_prefer_pairs_that_no_other_fault_cuts():
    whole = step("split", "cut", {"from": "n1", "to": "n3"}, "5s", "30s")
    found = probes(quiet({"from": "n1", "to": ["n3", "n4"]}), whole)
    assert found == [("n1", "n4", "p2p")]


def test_number_of_port_probes_is_capped_if_a_port_block_starts_gradually():
    found = probes(quiet({"between": [["n1", "n2", "n3", "n4", "n5"], ["n6", "n7", "n8", "n9"]]}, onset="8s"))
    assert 0 < len(found) <= MAX_PROBES
    assert len(set(found)) == len(found)
