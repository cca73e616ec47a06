"""The agent shapes each port as the model says."""

from itertools import permutations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from faults.agent.conditions.links.impairments import Impairment, lay_out_all, read_links
from faults.agent.conditions.links.port_links import resolve_ports
from faults.model import LinkCondition, NetworkModel

pytestmark = pytest.mark.quick

PORTS = {"a": {"p2p": 1}, "b": {"p2p": 2}, "c": {"p2p": 1}}
NODES = st.sets(st.sampled_from(list(PORTS)), min_size=1)
SHAPES = st.sampled_from([LinkCondition(delay_s=1, loss=0.5), *(LinkCondition(rate_bit_s=r) for r in (1, 2))])


@settings(max_examples=50, derandomize=True)
@given(
    st.lists(st.tuples(NODES, NODES, st.sampled_from([(), ("p2p",), (1,), ("p2p", 2)]), SHAPES), max_size=4)
)
def test_overlapping_faults_combine_at_each_port(faults):
    model = NetworkModel(tuple(PORTS))
    for sources, targets, ports, shape in faults:
        model = model.with_link(
            sources, targets, LinkCondition(at_ports=((ports, shape),)) if ports else shape
        )
    links = resolve_ports(read_links(model.describe().get("links")), PORTS.get)
    layout = lay_out_all(links, lambda name: [name], lambda key: key[0], by_source=True)
    for a, b in permutations(PORTS, 2):
        key = layout.groups.get(a), b
        for side, owner in (("from", a), ("to", b)):
            for port in (1, 2, 3):
                applied = layout.ports.get((side, port), {}).get(key) or layout.classes.get(key, Impairment())
                references = [port, "p2p"] if PORTS[owner]["p2p"] == port else [port]
                assert applied == Impairment(**model.link(a, b).at_port(references).describe())
