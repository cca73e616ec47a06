"""etcd: shipped scenarios hold, false expectations do not, and preset facts are accurate."""

import shutil

import pytest

from tests.networks.conftest import needs, verdicts
from tests.networks.preset_facts import promised, reported_facts
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(240),
    needs("etcd"),
]
SCENARIOS = ROOT / "scenarios" / "etcd"


def test_leader_scenario_holds_and_changes_every_preset_fact(trial):
    live = trial(SCENARIOS / "leader.yaml", "--json")
    ended = live.end(180)
    assert ended.code == 0, str(ended)
    facts = reported_facts(live)
    assert {name for name in promised("etcd") if len(facts[name]) > 1} == promised("etcd") - {"learner"}
    assert "False" in facts["learner"]
    assert "None" in facts["leader_id"]  # for a while the old one knew of none


@pytest.mark.parametrize("name", ["halves", "f", "f-plus-one", "clock", "load"])
def test_shipped_scenario_holds(trial, name):
    ended = trial(SCENARIOS / f"{name}.yaml", "--json").end(180)
    assert ended.code == 0, str(ended)


@pytest.mark.parametrize("name", ["election"])
def test_shipped_study_times_each_election(trial, name):
    ended = trial(SCENARIOS / f"{name}.yaml", "--json", "--param", "crashes=2").end(180)
    assert ended.code == 0, str(ended)
    failovers = [one for one in ended.verdict["expectations"] if one["phase"] == "during"]
    assert [one["recovery_s"] > 0 for one in failovers] == [True, True]


@pytest.mark.parametrize("name", ["membership"])
def test_shipped_operations_scenarios_hold_unless_the_removed_etcd_member_panics(trial, name):
    live = trial(SCENARIOS / f"{name}.yaml", "--json", "--allow-exec")
    ended = live.end(200)
    has_panicked = any("failed to find local ID" in event.get("text", "") for event in live.events("crashed"))
    assert ended.code == int(has_panicked), str(ended)
    assert [event["stake"] for event in live.events("membership") if event["done"]] == [0, 1]


@pytest.mark.root
@pytest.mark.parametrize(("flag", "code"), [("", 0), ("--unsafe-no-fsync", 1)], ids=["default", "no-fsync"])
def test_power_loss_scenario_holds_unless_fsync_is_disabled(trial, tmp_path, flag, code):
    here = shutil.copytree(SCENARIOS, tmp_path / "etcd")
    member = here / "member.sh"
    member.write_text(f"{member.read_text().rstrip()} {flag}\n")
    ended = trial(here / "power-loss.yaml", "--json").end(180)
    assert ended.code == code, str(ended)


@pytest.mark.core
def test_stale_leader_does_not_satisfy_expectations_after_quorum_loss(trial, tmp_path):
    here = shutil.copytree(SCENARIOS, tmp_path / "etcd")
    (here / "gone.yaml").write_text("""
seatrial: 1
network: network.yaml
limits: {lose_quorum: true}
timeline: [{at: 2s, for: 12s, kill: {pick: f+1}, name: many}]
expect:
  - {before: faults, that: {agree: leader_id}}
  - {during: many, within: 6s, that: {agree: {fact: leader_id, but: many}}, name: agreed}
  - {during: many, within: 6s, that: {is: leader, but: many, share: any}, name: led}
  - {during: many, within: 6s, that: {progress: {fact: height, but: many}}, name: written}
""")
    ended = trial(here / "gone.yaml", "--json").end(120)
    assert ended.code == 1, str(ended)
    found = {name: verdict for name, (verdict, _) in verdicts(ended).items()}
    assert found == {"before faults": "held", "agreed": "unknown", "led": "violated", "written": "violated"}
