"""The register presets on real etcd and Consul, with Porcupine's result for each recorded history."""

import pytest

from runner.judge.judge import index_of
from runner.records.journal import Reader
from tests.builders.register_histories import porcupine, with_definite_writes
from tests.networks.conftest import needs
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(300),
    needs("porcupine"),
]
CONSUL = """
seatrial: 1
network:
  driver: local
  quorum: 1/2
  observe: {http: /v1/status/leader, ports: {api: 8500}, facts: {leader: .}}
  nodes:
    count: 3
    run: [consul, agent, -server, -bootstrap-expect=3, -node=$name, -bind=$address, -data-dir=$data,
          -retry-join=$n1.address, -retry-interval=2s, -dns-port=-1,
          -hcl, disable_update_check=true, -hcl, 'performance{raft_multiplier=2}',
          -hcl, 'gossip_lan{suspicion_mult=30}']  # autopilot would remove a member that gossip declares dead
    ready: {port: 8500}
workload: {send: consul-register, rate: 15/s, timeout: 2s}
timeline: [{at: 2s, for: 8s, isolate: {where: leader}}]
expect:
  - {before: faults, that: {is: leader, share: exactly 1}}
  - {always: linearizable}
"""


def check(live, code):
    ended = live.end(180)
    assert ended.code == code, str(ended)
    [load] = index_of(Reader(live.directory / "journal.jsonl"))[0].loads.values()
    assert bool(load.register.anomalies) == bool(code)
    [(result, _)] = porcupine([with_definite_writes(load.register.operations)])
    assert result == ("Illegal" if code else "Ok")


@needs("etcd")
@pytest.mark.parametrize(
    ("serializable", "code"), [("false", 0), ("true", 1)], ids=["default", "serializable"]
)
def test_etcd_is_linearizable_by_default_but_not_with_serializable_reads(trial, serializable, code):
    file = ROOT / "scenarios" / "etcd" / "linearizable.yaml"
    slow = ("--set", "workload.rate=15/s")  # Porcupine is exponential in the operations in flight
    check(trial(file, "--json", "--brief", *slow, "--param", f"serializable={serializable}"), code)


@needs("consul")
def test_consul_register_history_is_linearizable(trial, tmp_path):
    (tmp_path / "consul.yaml").write_text(CONSUL)
    check(trial(tmp_path / "consul.yaml", "--json"), 0)
