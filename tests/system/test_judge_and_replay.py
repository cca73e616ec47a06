"""Reproducibility of judging, replay and target selection from the journal and the seed."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.system.conftest import Trial, seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]

TEXT = """seatrial: 1
name: drawn
seed: 5
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms}
timeline:
  - {at: 500ms, for: 2s, partition: halves, name: split}
  - {at: 500ms, for: 2s, clock: {pick: 3, offset: -9s..+9s}, name: off}
  - {at: 3s, for: 2s, kill: {pick: 2}, name: crash}
expect:
  - {after: faults, within: 4s, hold: 500ms, that: connected}
"""


@pytest.fixture(scope="module")
def first(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, Path]]:
    """A run that is over: the scenario file and the run directory."""
    folder = tmp_path_factory.mktemp("again")
    path = folder / "drawn.yaml"
    path.write_text(TEXT)
    ended = seatrial("run", str(path), "--out", str(folder / "runs"), "--json", within_s=60)
    assert ended.code == 0, str(ended)
    return path, next((folder / "runs").iterdir())


def events(run: Path) -> list[dict]:
    return [json.loads(line) for line in (run / "journal.jsonl").read_text().splitlines()]


def choices(run: Path) -> dict[str, tuple]:
    found = {}
    for e in events(run):
        if e["event"] == "step":
            found[e["trial"]] = (e["targets"], e["sides"], e["draws"], e["claims"])
    return found


def test_rejudging_from_the_journal_gives_a_byte_identical_verdict(first, tmp_path):
    _, run = first
    alone = tmp_path / run.name
    alone.mkdir()
    for name in ("journal.jsonl", "scenario.yaml"):
        shutil.copy(run / name, alone / name)
    ended = seatrial("judge", str(alone), "--json")
    assert ended.code == 0, str(ended)
    assert ended.out.encode() == (run / "verdict.json").read_bytes()
    assert sorted(p.name for p in alone.iterdir()) == ["journal.jsonl", "scenario.yaml"], (
        "it is left as it is"
    )


def test_replay_selects_the_same_targets(first, tmp_path):
    _, run = first
    ended = seatrial("replay", str(run), "--out", str(tmp_path / "again"), "--json")
    assert ended.code == 0, str(ended)
    again = next((tmp_path / "again").iterdir())
    assert choices(again) == choices(run)
    assert set(choices(run)) == {"split", "off", "crash"}
    assert ended.verdict["seed"] == 5


def plan(path: Path, *more: str) -> dict:
    ended = seatrial("plan", str(path), "--json", *more)
    assert ended.code == 0, str(ended)
    return json.loads(ended.out)


def test_same_seed_gives_the_same_plan_and_a_different_seed_does_not(first):
    path, run = first
    assert plan(path) == plan(path)
    assert plan(path, "--seed", "6") == plan(path, "--seed", "6")
    assert json.dumps(plan(path, "--seed", "6")).replace('"seed": 6', "") != json.dumps(plan(path)).replace(
        '"seed": 5', ""
    )
    planned = json.loads((run / "plan.json").read_text())
    hit = {t["name"]: t["targets"] for t in planned["trials"]}
    assert hit == {name: found[0] for name, found in choices(run).items()}, "and it is what was done"


def test_missing_seed_is_generated_printed_and_recorded(trial, scenario, tmp_path):
    rest = "timeline:\n  - {at: 500ms, for: 500ms, kill: {pick: 1}, name: crash}\nexpect: [{before: faults, that: up}]\n"
    path = scenario(rest)
    path.write_text(path.read_text().replace("seed: 5\n", ""))
    live: Trial = trial(path)
    ended = live.end()
    assert ended.code == 0, str(ended)
    seed = live.events("run")[0]["seed"]
    assert f"seed {seed}" in ended.out
    planned = plan(path, "--seed", str(seed))
    assert {t["name"]: t["targets"] for t in planned["trials"]} == {
        name: found[0] for name, found in choices(live.directory).items()
    }
