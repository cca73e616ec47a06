"""The rules by which UDP traffic forms edges. Each character of a script is one sample, 0.5 s apart."""

import pytest

from runner.engine.observe.udp_edges import UdpEdges
from runner.networks.description import UdpPeering
from runner.scenario import load

SENDERS = {
    "=": {"a": ["b"], "b": ["a"]},
    ">": {"a": [], "b": ["a"]},
    ".": {"a": [], "b": []},
    "!": {"a": "cannot be counted", "b": ["a"]},
    "m": {"b": ["a"]},
}
SENDERS |= {"x": SENDERS["."], "T": SENDERS["="]}
"""``x``: the nodes are partitioned. ``T``: they also have a TCP connection. ``m``: a host's sample is
missing.
"""


@pytest.mark.parametrize(
    ("settings", "script", "expected"),
    [
        pytest.param(None, "====", "??EE", id="traffic"),
        pytest.param(None, "===x..===", "??E-----E", id="an edge needs new traffic after a partition"),
        pytest.param(None, "===x==...", "??E------", id="a rejected handshake"),
        pytest.param(None, "===x>>>>>", "??E------", id="one direction"),
        pytest.param(None, "===.......=", "??EEEEEEE?E", id="silence without a declared idle time"),
        pytest.param({"idle": "1s"}, "===....", "??EEE--", id="silence with a declared idle time"),
        pytest.param({"idle": "20s"}, "=.......=........", "????????EEEEEEEEE", id="keep-alives"),
        pytest.param(None, "===!=m=", "??E?E?E", id="unreadable counters"),
        pytest.param(None, "===x!!===", "??E-????E", id="traffic that began during a gap"),
        pytest.param(None, "TTTTT====", "---------", id="discovery in a TCP network"),
        pytest.param(None, "T===T=", "-??EEE", id="short TCP connections"),
        pytest.param({}, "TTTTTT", "??EEEE", id="declared beside TCP"),
    ],
)
def test_edges_are_derived_from_udp_traffic(settings, script, expected):
    udp, seen = UdpEdges("ab", None if settings is None else UdpPeering(**settings)), ""
    for i, step in enumerate(script):
        udp.update(i / 2, SENDERS[step], ["ab"] if step == "T" else [], lambda a, b, step=step: step != "x")
        seen += "?" if "problem" in (udp.status or ()) else "E" if udp.edges else "-"
    assert seen == expected


@pytest.mark.parametrize(
    ("udp", "message"),
    [
        ("{ports: [quick]}", "no group declares a port 'quick'"),
        ("{idle: 0s}", "at least 1s"),
        ("{ports: [70000]}", "65535"),
    ],
)
def test_invalid_udp_settings_are_rejected(udp, message):
    nodes = "{count: 2, run: [node], ports: {quic: 4001}}"
    (problem,) = load(f"seatrial: 2\nnetwork: {{driver: local, nodes: {nodes}, udp: {udp}}}").problems
    assert message in str(problem)
