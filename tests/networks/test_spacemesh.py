"""Spacemesh playback: divergent verified histories, later convergence, and replaced verified layers."""

import json
import re
import tarfile

import pytest

from runner.observers.facts import read
from runner.scenario.observers.observe import preset
from tests.networks.conftest import verdicts
from tests.networks.preset_facts import promised
from tests.system.conftest import ROOT

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(240)]
HALVES = ROOT / "scenarios" / "spacemesh" / "halves.yaml"
RECORDING = HALVES.parent / "recording"

SPLIT_S, HEALED_S, ONE_AGAIN_S, OVER_S = 120, 168, 240, 540


def sample(name, t):
    """Build a fake node's facts: two histories from SPLIT_S on, and later only that of n1."""
    newest = t // 12
    other = name in ("n2", "n4") and SPLIT_S <= t < ONE_AGAIN_S
    layers = [
        {
            "number": n,
            "status": "LAYER_STATUS_VERIFIED",
            "cumulativeStateHash": f"{'b' if other and n * 12 >= SPLIT_S else 'a'}{n}",
        }
        for n in range(newest, max(0, newest - 8), -1)
    ]
    status = {"connectedPeers": "3", "status": "SYNC_STATUS_SYNCED"}
    return {
        "t": 1e9 + t,
        "v2": status | {"appliedLayer": newest, "currentLayer": newest + 1},
        "layers": layers,
    }


@pytest.fixture
def fake_recording(tmp_path):
    """A folder with a recording of the same shape as the real one."""
    folder = tmp_path / "recording"
    folder.mkdir()
    for name in ("n1", "n2", "n3", "n4"):
        lines = [json.dumps(sample(name, t)) for t in range(12, OVER_S, 3)]
        (folder / f"run1-{name}.jsonl").write_text("\n".join(lines) + "\n")
    return folder


@pytest.fixture
def played(trial):
    """Replay a recording and return the trial's result, which is never a pass."""

    def play(folder, **parameters):
        values = {"recording": folder, **parameters}
        arguments = [
            argument for name, value in values.items() for argument in ("--param", f"{name}={value}")
        ]
        ended = trial(HALVES, "--allow-exec", "--json", *arguments).end(220)
        assert ended.code == 1, str(ended)
        return ended

    return play


def test_synthetic_recording_shows_a_conflict_a_reorg_and_recovery(played, fake_recording):
    # A recording's time counts from its first line.
    marks = {"from": 0, "begin": SPLIT_S - 12, "heal": HEALED_S - 12}
    found = verdicts(played(fake_recording, layer="1.2s", within="10 layers", **marks))
    assert {name: verdict for name, (verdict, _) in found.items()} == {
        "before faults": "held",
        "steady state": "held",
        "no crash": "held",
        "full recovery (split)": "held",
        "always": "violated",
        "always 2": "violated",
    }
    assert "at height 10: n1, n3" in found["always"][1]
    assert re.search(r"n2, n4: head replaced b(\d+) by a\1 at height \1", found["always 2"][1])


def test_recording_of_real_nodes_shows_a_conflict_a_reorg_and_recovery(played):
    ended = played(RECORDING, layer="3s")
    found = verdicts(ended)
    assert "conflict in head at height 17: n1, n3" in found["always"][1]
    assert "n2 head replaced c5a3c72a by e4288a1d at height 17" in found["always 2"][1]
    assert found["full recovery (split)"][0] == "held"
    after = next(e for e in ended.verdict["expectations"] if e["name"] == "full recovery (split)")
    # It took 236 s. On a busy machine the activity marks the partition's end too late, never too early.
    assert after["recovery_s"] * 4 < 245


def recorded(name):
    with tarfile.open(RECORDING / "recorded.tar.xz") as archive:
        return [json.loads(line) for line in archive.extractfile(f"{name}.jsonl")]


def preset_facts(sample):
    status, layers, derived = preset("spacemesh").queries
    facts = read(sample["v2"], status.facts).facts | read({"layers": sample["layers"]}, layers.facts).facts
    return facts | read(facts, derived.facts).facts


@pytest.mark.quick
def test_every_preset_fact_tracks_changes_in_the_recording():
    values = {}
    for sample in recorded("run1-n2"):
        for name, value in preset_facts(sample).items():
            values.setdefault(name, set()).add(str(value))
    assert {name for name in promised("spacemesh") if len(values[name]) > 1} == promised("spacemesh")
    assert values["synced"] == {"True", "False"}


@pytest.mark.quick
def test_preset_reports_no_chain_facts_before_the_first_real_layer():
    early = [preset_facts(one) for one in recorded("run1-n1") if one["v2"].get("appliedLayer") == 9]
    assert {facts["layer"] for facts in early} >= set(range(10))
    for facts in early:
        assert facts["synced"] is False
        assert not facts.keys() & {"height", "head", "state"}


@pytest.mark.quick
@pytest.mark.parametrize("node", ["n1", "n2", "n3", "n4"])
def test_the_head_fact_follows_the_applied_layer_when_the_verified_status_is_stuck(node):
    last = [one for one in recorded(f"run2-{node}") if one["v2"].get("appliedLayer") == 51][1]
    facts = preset_facts(last)
    number, digest = facts["head"]
    assert number == facts["height"] == last["v2"]["appliedLayer"]
    assert digest[:10] == next(one["consensusHash"] for one in last["layers"] if one["number"] == number)
