"""The presets' peer graphs on real nodes, beside a helper."""

import shutil

import pytest
import yaml

from tests.networks.conftest import needs
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(300),
]
SCENARIO = """seatrial: 1
network: network.yaml
limits: {lose_quorum: true, hit: 100%}
timeline:
  - {at: 1s, for: 6s, partition: halves, name: split}
  - {at: 10s, for: 12s, kill: {pick: 3}, name: crash}
  - {at: 23s, for: 2s, pause: db}
expect:
  - {before: faults, within: 90s, that: {is: degree == 3, graph: peers}}
  - {during: split, within: 2s, that: components == 2}
  - {during: crash, within: 6s, that: {isolated: {graph: peers}}}
  - {after: crash, within: 40s, that: {connected: {graph: peers}}}
"""
PROGRAMS = {"cometbft": "cometbft", "geth": "geth", "litecoin": "litecoind"}


@pytest.mark.parametrize("name", [pytest.param(name, marks=needs(p)) for name, p in PROGRAMS.items()])
def test_peer_lists_follow_the_connectivity_changes_caused_by_a_partition_and_a_crash(trial, tmp_path, name):
    folder = shutil.copytree(ROOT / "scenarios" / name, tmp_path / name)
    network = yaml.safe_load((folder / "network.yaml").read_text())
    network["nodes"] = [network["nodes"], {"group": "db", "helper": True, "run": ["sleep", "600"]}]
    (folder / "network.yaml").write_text(yaml.safe_dump(network))
    (folder / "peers.yaml").write_text(SCENARIO)
    ended = trial(folder / "peers.yaml", "--json").end(280)
    assert ended.code == 0, str(ended)
    found = ended.verdict["reported_peers"]["peers"]
    assert (found["compared"], found["not_compared"]) == (4, [])
    assert found["without_traffic"]
    assert any(node["noticed"] for node in found["detection"].values())
