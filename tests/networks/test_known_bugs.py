"""Each scenario in ``scenarios/known-bugs`` reproduces its symptom, and holds on a fixed release."""

import re
import shutil

import pytest

from runner.networks.program_lookup import path
from runner.records import exit_codes
from tests.networks.conftest import verdicts
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(900),
]
ATTEMPTS = 4
"""Some of these failures depend on timing."""
SYMPTOMS = {
    "cometbft-blocksync": ("cometbft-0.38.9", "finalized did not pass its highest value"),
    "consul-disk-stall": ("consul-1.7.3", "had no acknowledgement"),
    "consul-node-id": ("consul-1.7.3", "n3.*code 1"),
    "etcd-alarm-list": ("etcd-3.5.4", "n3.*code 2"),
    "etcd-compaction-kill": ("etcd-3.4.23", "n3 height fell from 3 to 1"),
    "etcd-defrag-full": ("etcd-3.5.16", "n3.*code 2"),
    "etcd-defrag-kill": ("etcd-3.5.4", "n1, n2 have 2; n3 has 3"),
    "etcd-early-ack": ("etcd-3.5.4", "is missing at n1"),
    "etcd-lease-revoked": ("etcd-3.4.23", "is missing at n1, n2, n3"),
    "etcd-no-fsync": ("etcd-3.5.16", "is missing|does not respond|exited"),
    "etcd-rejoin": ("etcd-3.4.23", "became leader"),
    "etcd-removal-status": ("etcd-3.7.5", "failed to find local ID in cluster members"),
    "geth-clique-deadlock": ("geth", "head differs.*did not rise"),
    "litecoin-settings": ("litecoind", "l3"),
    "nats-blackout": ("nats-server-2.10.22", "is missing at s1, s2, s3"),
    "nats-catchup": ("nats-server-2.15.1", "behind the highest"),
    "nats-deposed": ("nats-server-2.9.10", "is missing"),
    "nats-power-loss": ("nats-server-2.15.1", "is missing"),
    "pysyncobj-deposed": ("pysyncobj-0.3.17", "height did not rise"),
    "pysyncobj-forgotten-term": ("pysyncobj-0.3.11", "is missing|not linearizable"),
    "pysyncobj-snapshot": ("pysyncobj-0.3.17", "is missing at n1, n2, n3"),
    "redis-power-loss": ("redis-server", "is missing at r1, r2, r3"),
    "zookeeper-log-gap": ("zookeeper-3.9.7", "is missing at"),
    "zookeeper-snapshot": ("zookeeper-3.9.7", "code 1"),
}
"""Scenario → its program, and a pattern for the reason of a violated expectation."""
CAUSES = {
    "consul-node-id": "Failed to setup node ID: uuid string is wrong length",
    "litecoin-settings": "Unable to parse settings file",
    "nats-catchup": "Expected first catchup entry to be a snapshot and peerstate",
    "zookeeper-log-gap": "Use txnlog and committedLog",
    "zookeeper-snapshot": "No snapshot found, but there are log entries",
}
"""Scenario → a text in a node's log, where the reason alone does not identify the defect."""
FIXED = {
    "cometbft-blocksync": "cometbft-0.38.26",
    "etcd-alarm-list": "etcd-3.5.16",
    "etcd-compaction-kill": "etcd-3.5.16",
    "etcd-defrag-full": "etcd-3.5.30",
    "etcd-defrag-kill": "etcd-3.5.16",
    "etcd-early-ack": "etcd-3.5.16",
    "etcd-lease-revoked": "etcd-3.5.16",
    "nats-blackout": "nats-server-2.10.27",
    "pysyncobj-forgotten-term": "pysyncobj-0.3.17",
}
"""Scenario → a release that has the upstream fix."""


def require_program(program):
    if not shutil.which(program, path=path()):
        pytest.skip(f"{program} is not installed: see docs/known-bugs.md")


def run(trial, name, program, *options):
    require_program(program)
    file = ROOT / "scenarios" / "known-bugs" / f"{name}.yaml"
    needs_read_back = "is missing" in SYMPTOMS[name][1]  # --brief would end at a failed recovery
    live = trial(file, "--json", "--allow-exec", *options, *([] if needs_read_back else ["--brief"]))
    ended = live.end()
    shutil.rmtree(live.directory / "data", ignore_errors=True)  # etcd preallocates 128 MB per member
    return ended, "".join(log.read_text(errors="replace") for log in live.directory.glob("logs/*.log"))


@pytest.mark.parametrize("name", SYMPTOMS)
def test_scenario_reproduces_the_symptom_of_its_known_bug(trial, name):
    program, symptom = SYMPTOMS[name]
    for _ in range(ATTEMPTS):
        ended, logs = run(trial, name, program)
        reasons = [why for result, why in verdicts(ended).values() if result == "violated"]
        if any(re.search(symptom, why) for why in reasons) and CAUSES.get(name, "") in logs:
            return
    pytest.fail(f"not reproduced in {ATTEMPTS} runs; the last: {ended}")


@pytest.mark.parametrize("name", FIXED)
def test_scenario_of_a_known_bug_holds_on_a_fixed_release(trial, name):
    for _ in range(ATTEMPTS):
        ended, _ = run(trial, name, FIXED[name], "--param", f"version={FIXED[name].rpartition('-')[2]}")
        if ended.code != exit_codes.ABORTED:  # a new NATS cluster sometimes fails to create its stream
            break
    assert ended.code == 0, str(ended)


def test_zookeeper_loses_no_write_if_leaders_never_synchronize_from_their_logs(trial):
    workaround = "network.nodes.env.JAVA_TOOL_OPTIONS=-Dzookeeper.snapshotSizeFactor=-1"
    ended, _ = run(trial, "zookeeper-log-gap", "zookeeper-3.9.7", "--set", workaround)
    assert ended.code == 0, str(ended)


def test_consul_keeps_its_declared_quorum_after_a_long_outage_of_one_server(trial, tmp_path):
    """If autopilot removed n1 from the voters, n1 and n3 would have no quorum while n2 is down."""
    require_program("consul-1.7.3")
    shutil.copy(ROOT / "scenarios" / "known-bugs" / "consul.yaml", tmp_path)
    file = tmp_path / "successive-kills.yaml"
    file.write_text("""
seatrial: 1
parameters: {version: 1.7.3}
network: consul.yaml
workload:
  send: {http: /v1/kv/$key, method: PUT, body: $word, ports: {api: 8500}}
  rate: 5/s
timeline:
  - {at: 2s, for: 25s, kill: n1}
  - {at: 30s, for: 25s, kill: n2}
expect:
  - {before: faults, that: {is: leader, share: exactly 1}}
  - {always: {available: {within: 20s}}}
""")
    ended = trial(file, "--json").end(200)
    assert ended.code == 0, str(ended)
