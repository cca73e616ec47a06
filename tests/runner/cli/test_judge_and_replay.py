"""``judge`` and ``replay``: everything comes from the run directory."""

import json
import tarfile

import pytest
import yaml

from runner.records.run_directory import RunDirectory
from runner.scenario import load
from tests.builders.formats import OWN_CHECKS_YAML
from tests.released.test_released import HERE
from tests.runner.cli.valid_scenario import GOOD


@pytest.fixture
def recorded(folder):
    """A stored run, with its scenario, in which the partition never took effect."""
    scenario = load(folder / "good.yaml").scenario
    directory = RunDirectory.create(folder / "runs", "pair")
    directory.write_scenario(scenario)
    nodes = [{"name": f"n{i}", "group": "nodes", "index": i, "stake": 1.0} for i in range(1, 5)]
    step = {"step": "split", "trial": "split", "kind": "partition", "targets": ["n1", "n2", "n3", "n4"]}
    step |= {"sides": {"a": ["n1", "n4"], "b": ["n2", "n3"]}, "claims": ["cut"], "start": 3.0, "end": 7.0}
    step |= {"spans": [[3.0, 7.0, None]], "permanent": False, "draws": {}}
    run = {
        "schema": 0,
        "seatrial": "0",
        "run": "pair",
        "scenario": {"name": "pair", "sha256": "0"},
        "seed": 41,
    }
    events = [
        {"t": 0.0, "event": "run", **run, "nodes": nodes, "quorum": 0.667, "units": {}, "versions": {}},
        {"t": 1.0, "event": "steady", "zero": 1.0, "learnt": {}},
        {"t": 1.0, "event": "step", **step},
        {"t": 4.0, "event": "end", "why": "interrupt", "detail": "Ctrl-C", "kept": False},
    ]
    directory.journal.write_text("".join(json.dumps(e) + "\n" for e in events))
    return directory.path


def test_judge_derives_the_verdict_without_adding_files_to_the_run(call, recorded):
    before = sorted(p.name for p in recorded.iterdir())
    done = call("judge", recorded)
    assert done.exit_code == 4
    assert "INCONCLUSIVE  pair" in done.stdout
    assert json.loads(call("judge", recorded.name, "--json").stdout)["seed"] == 41
    assert sorted(p.name for p in recorded.iterdir()) == before, "the run directory is left as it is"


def test_judge_can_use_the_expectations_of_another_scenario(call, recorded, folder):
    (folder / "other.yaml").write_text(
        GOOD.replace("{after: split, within: 5s, that: connected}", "{always: up}") + OWN_CHECKS_YAML
    )
    names = [
        e["name"]
        for e in json.loads(call("judge", recorded, "--scenario", "other.yaml", "--json").stdout)[
            "expectations"
        ]
    ]
    assert names == ["always"]


@pytest.fixture
def held(folder):
    with tarfile.open(HERE / "7b6cc70a/runs.tar.xz") as archive:
        members = [one for one in archive if one.name.startswith("runs/devnet-first/")]
        archive.extractall(folder, members)
    return folder / "runs/devnet-first"


@pytest.mark.parametrize(("that", "codes"), [("height > 100000", [1]), ("temperature > 3", [2, 3])])
def test_other_expectations_change_the_verdict_of_a_run_that_held(call, held, folder, that, codes):
    scenario = yaml.safe_load((held / "scenario.yaml").read_text())
    scenario["expect"] = [{"after": "split", "within": "4s", "hold": "500ms", "that": that}]
    (folder / "other.yaml").write_text(yaml.safe_dump(scenario))
    assert call("judge", held, "--scenario", "other.yaml").exit_code in codes


def test_the_first_half_of_a_journal_is_inconclusive(call, held):
    journal = (held / "journal.jsonl").read_bytes()
    (held / "journal.jsonl").write_bytes(journal[: len(journal) // 2])
    done = call("judge", held, "--json")
    assert json.loads(done.stdout)["verdict"] == "inconclusive"
    assert done.exit_code in (3, 4)


def test_judge_rejects_a_missing_run_or_invalid_journal(call, recorded, folder):
    assert call("judge", "nowhere").exit_code == 2
    (recorded / "journal.jsonl").write_text("no journal\nat all\n")
    done = call("judge", recorded)
    assert done.exit_code == 2
    assert len(done.stderr.splitlines()) == 1


def test_replay_uses_the_recorded_seed_and_targets(call, recorded, engine):
    done = call("replay", recorded, "--out", "again", "--quiet")
    assert done.exit_code == 0
    scenario, options = engine.asked[0]
    assert scenario.name == "pair"
    assert (options.seed, options.watches_deadline) == (41, True)
    assert options.choices["split"].targets == ("n1", "n2", "n3", "n4")
    assert options.choices["split"].sides == {"a": ("n1", "n4"), "b": ("n2", "n3")}
