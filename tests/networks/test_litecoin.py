"""Litecoin (Bitcoin RPC): shipped scenarios hold, forks are detected, and preset facts are accurate."""

import shutil

import pytest

from tests.networks.conftest import needs, verdicts
from tests.networks.preset_facts import promised, reported_facts
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(480),
    needs("litecoind"),
]
RUN_S = 420  # the steady state of random blocks lasts up to three minutes
SCENARIOS = ROOT / "scenarios" / "litecoin"


def test_disk_loss_scenario_holds_and_changes_the_preset_facts(trial):
    live = trial(SCENARIOS / "f.yaml", "--json")
    ended = live.end(RUN_S)
    assert ended.code == 0, str(ended)
    facts = reported_facts(live)
    # Other branches need two sides that mine for themselves, and a short chain is loaded in no time.
    still = {name for name in promised("bitcoind") if len(facts[name]) < 2}
    assert still <= {"forks", "synced"}


def test_partition_scenario_holds_and_nodes_report_a_changing_number_of_forks(trial):
    live = trial(SCENARIOS / "halves.yaml", "--json")
    ended = live.end(RUN_S)
    assert ended.code == 0, str(ended)
    assert len(reported_facts(live)["forks"]) > 1


def test_a_node_without_a_chain_and_peers_is_not_synced(trial, tmp_path):
    here = shutil.copytree(SCENARIOS, tmp_path / "litecoin")
    (here / "lone.yaml").write_text("""
seatrial: 1
network: network.yaml
timeline:
  - {at: 2s, for: 4s, kill: {of: l4, wipe: true}, name: lost}
  - {at: 3s, for: 15s, isolate: l4, name: lone}
expect:
  - {before: faults, that: synced}
  - {after: lone, within: 30s, that: [synced, {agree: head}]}
""")
    live = trial(here / "lone.yaml", "--json")
    ended = live.end(RUN_S)
    assert ended.code == 0, str(ended)
    assert reported_facts(live)["synced"] == {"True", "False"}


@pytest.mark.parametrize("name", ["f-plus-one", "clock", "load"])
def test_shipped_scenario_holds(trial, name):
    ended = trial(SCENARIOS / f"{name}.yaml", "--json").end(RUN_S)
    assert ended.code == 0, str(ended)


def test_long_partition_violates_agreement_and_the_reorg_depth_limit(trial, tmp_path):
    here = shutil.copytree(SCENARIOS, tmp_path / "litecoin")
    (here / "two.yaml").write_text("""
seatrial: 1
network: network.yaml
timeline: [{at: 2s, for: 20s, partition: halves, name: split}]
expect:
  - {before: faults, that: {agree: head}}
  - {during: split, within: 12s, that: {agree: head}, name: agreed}
  - {after: split, within: 30s, that: {agree: head}, name: one}
  - {always: fork_depth <= 1, name: shallow}
  - {always: {never_back: head}, name: kept}
""")
    ended = trial(here / "two.yaml", "--json").end(RUN_S)
    found = {name: verdict for name, (verdict, _) in verdicts(ended).items()}
    assert found == {
        "before faults": "held",
        "agreed": "violated",
        "one": "held",
        "shallow": "violated",
        "kept": "violated",
    }, str(ended)
