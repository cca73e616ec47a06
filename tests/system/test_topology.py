"""A topology reaches the nodes' commands, and a fault finds its hub in their real connections."""

import pytest

pytestmark = [pytest.mark.system, pytest.mark.lab]

NODE = """
import socket, sys, time
server, held = socket.create_server(("", 7000)), []
for peer in filter(None, sys.argv[1].split(",")):
    address, port = peer.split(":")
    while (client := socket.socket()).connect_ex((address, int(port))):
        time.sleep(0.1)
    held.append(client)
while True:
    held.append(server.accept())
"""
NETWORK = """
    names: n
    count: 4
    run: [python3, %s, $neighbours]
  setup: [{of: nodes, run: [echo, "7000"], save: listens}]
  topology: {shape: star, each: "$address:$listens", dial: earlier}
"""
STEPS = """
timeline: [{at: 500ms, for: 2s, pause: {by: cut_vertex}}]
expect: [{before: faults, that: connected}, {always: restarts == 0}]
"""


def test_a_fault_on_the_cut_vertex_of_a_star_topology_targets_its_centre(trial, scenario, tmp_path):
    (tmp_path / "node.py").write_text(NODE)
    live = trial(scenario(STEPS, network=NETWORK % (tmp_path / "node.py")))
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert live.events("step")[0]["targets"] == ["n1"]
    assert (live.directory / "topology.txt").read_text() == "n1 n2\nn1 n3\nn1 n4\n"
