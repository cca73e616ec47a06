"""A real gossipsub network over QUIC, compared with the nodes' own records."""

import re

import pytest

from tests.networks.conftest import needs, verdicts
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(300),
    needs("gossip-node"),
]


@pytest.mark.parametrize("name", ["halves"])
def test_shipped(trial, name):
    running = trial(ROOT / f"scenarios/libp2p/{name}.yaml", "--brief", "--json")
    ended = running.end(200)
    assert ended.code == 0, ended
    (figures,) = ended.verdict["propagation"].values()
    assert [phase["reach_100_s"] is None for phase in figures["phases"].values()] == [False, True, False]

    for log in (running.directory / "logs").glob("n*.log"):
        journaled = [
            key for event in running.events("log") if event["node"] == log.stem for key in event["ids"]
        ]
        assert len(journaled) > 30
        assert journaled == re.findall(r'received "(\w+)"', log.read_text())[: len(journaled)]


def test_a_permanent_split_is_violated(trial):
    ended = trial(ROOT / "scenarios/libp2p/halves.yaml", "--param", "redial=false", "--json").end(200)
    assert ended.code == 1, ended
    assert "do not connect to the other" in verdicts(ended)["after split"][1]
