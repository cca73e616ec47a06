"""The preset ``evm`` on a mock chain under a URL path, which makes blocks only for transactions."""

import sys

import pytest
from eth_keys.datatypes import PrivateKey

from tests.system.conftest import ROOT, seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]
KEY = "8f2a55949038a9610f50fb23b5883af3b4ecb3c3bb792cbcefbd1542c692be63"
ADDRESS = PrivateKey(bytes.fromhex(KEY)).public_key.to_address()
SCENARIO = f"""seatrial: 1
network:
  driver: local
  nodes: {{count: 1, run: [{sys.executable}, {ROOT}/tests/builders/evm_chain.py, "{ADDRESS}"], ready: {{port: 8545, within: 60s}}}}
  observe: {{rpc: eth_blockNumber, http: /rpc, ports: {{http: 8545}}, facts: {{height: .}}}}
workload: {{send: {{use: evm, http: /rpc, key: {{env: FUNDS}}}}, find: {{within: 3s}}, rate: 6/s, timeout: 8s}}
limits: {{lose_quorum: true, hit: 100%}}
timeline: [{{at: 2s, for: 1s, kill: n1, name: crash}}]
expect:
  - {{always: nothing_lost}}
  - {{always: nothing_twice}}
  - {{after: crash, within: 60s, hold: 1s, that: {{serves: {{latency: 10s}}}}}}
"""


def test_chain_that_forgets_everything_loses_writes_but_serves_again(tmp_path, monkeypatch):
    monkeypatch.setenv("FUNDS", f"0x{KEY}")
    (tmp_path / "s.yaml").write_text(SCENARIO)
    ended = seatrial(
        "run", str(tmp_path / "s.yaml"), "--out", str(tmp_path), "--json", "--brief", within_s=110
    )
    assert [one["verdict"] for one in ended.verdict["expectations"]] == ["violated", "held", "held"], str(
        ended
    )
    assert 0 < ended.verdict["workload"]["evm"]["lost"] < ended.verdict["workload"]["evm"]["acknowledged"]
    texts = [path.read_text(errors="replace") for path in tmp_path.rglob("*") if path.is_file()]
    assert not any(KEY[:16] in text for text in (*texts, str(ended)))


def test_missed_steady_state_says_why_the_funding_failed(tmp_path, monkeypatch):
    monkeypatch.setenv("FUNDS", KEY[::-1])
    network = SCENARIO[SCENARIO.index("network:") : SCENARIO.index("expect:")]
    (tmp_path / "s.yaml").write_text(f"seatrial: 2\nrecovery: 10s\n{network}")
    ended = seatrial("run", str(tmp_path / "s.yaml"), "--out", str(tmp_path), "--json", within_s=110)
    assert ended.verdict["verdict"] == "inconclusive"
    assert PrivateKey(bytes.fromhex(KEY[::-1])).public_key.to_address() in str(ended.verdict["reasons"])
