"""Clients find their partners, and keep their connection to them while the participants are partitioned."""

import pytest

pytestmark = [pytest.mark.system, pytest.mark.lab]

CLIENT = """
import socket, sys, time
own, partner = sys.argv[1:3]
print(*sys.argv[3:], flush=True)
link = socket.socket(type=socket.SOCK_DGRAM)
link.bind((own, 7000))
link.sendto(b"", (partner, 7000))
while True:
    link.sendto(b"", (link.recvfrom(9)[1][0], 7000))
    link.settimeout(4)  # a cut between the partners ends the process
    time.sleep(0.1)
"""
NETWORK = """
    - {{group: el, names: el, count: 2, run: [python3, {0}, $address, $cl.address]}}
    - group: cl
      names: cl
      count: 2
      lists: {{peers: {{of: cl, but: $name, each: $el.name}}}}
      run: [python3, {0}, $address, $el.address, $(4*participant), $peers]
  participants: [el, cl]
"""
STEPS = """
timeline: [{at: 1s, for: 6s, isolate: {pick: 1}}]
expect: [{always: no_crash}]
"""


@pytest.mark.core
def test_an_isolated_participant_keeps_the_links_between_its_own_clients(trial, scenario, tmp_path):
    (tmp_path / "client.py").write_text(CLIENT)
    live = trial(scenario(STEPS, network=NETWORK.format(tmp_path / "client.py")))
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert [node["participant"] for node in live.events("run")[0]["nodes"]] == ["1", "2", "1", "2"]
    assert (live.directory / "logs" / "cl2.log").read_text().strip() == "8 el1"
