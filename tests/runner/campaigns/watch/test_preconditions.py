"""``watch`` takes the standard steady state as a scenario's health check."""

from runner.campaigns.model import Series
from runner.campaigns.watch.preconditions import watched_network
from runner.networks.drivers import is_created
from runner.scenario import load

TEXT = """\
seatrial: 2
network: {driver: docker, project: example, nodes: {find: {service: node}}}
timeline: [{for: 5s, kill: {pick: 1}}]
"""


def test_format_2_needs_no_expectation_and_its_nodes_get_no_final_stop():
    loaded = load(TEXT)
    assert not loaded.problems
    assert watched_network([Series("a", "a.yaml", shares="docker")], {"a": loaded.scenario}) == "docker"
    assert not is_created(loaded.scenario.network)
