"""Released runs keep their verdicts, and the newest release's scenario keys, commands and options remain."""

import copy
import json
import re
import tarfile
from pathlib import Path

import pytest

from runner.cli.main import main
from runner.judge.blind_spots import analysis
from runner.scenario.reference.json_schema import schema
from tests.released import NEWEST
from tests.released.corrections import CORRECTIONS, Correction
from tests.released.widening import Widening

pytestmark = pytest.mark.long

HERE = Path(__file__).parent
RELEASES = ["87fb3c1", "655a1e8", "7b6cc70a", "30c1310d", "540d88a0", "7b8be64c", "3ed1f39d"]
"""Oldest first: other tests use the runs of the first release."""


def runs_of(release):
    with tarfile.open(HERE / release / "runs.tar.xz") as archive:
        return [name.split("/")[1] for name in archive.getnames() if name.endswith("/journal.jsonl")]


RUNS = [(release, name) for release in RELEASES for name in runs_of(release)]


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    folder = tmp_path_factory.mktemp("released")
    for release in RELEASES:
        with tarfile.open(HERE / release / "runs.tar.xz") as archive:
            archive.extractall(folder / release)
    return folder


def test_every_release_has_stored_runs():
    assert len(RUNS) >= 36 + 22 + 20 + 18 + 18
    assert set(RELEASES) == {p.parent.name for p in HERE.glob("*/runs.tar.xz")}
    assert set(CORRECTIONS) <= set(RUNS)


@pytest.mark.sampled(23)
@pytest.mark.parametrize(("release", "name"), RUNS)
def test_stored_run_keeps_its_released_verdict(stored, release, name, capsys, monkeypatch):
    monkeypatch.setattr(analysis, "BUDGET", 0)  # Blind spots change no verdict, and would take minutes.
    run = stored / release / "runs" / name
    before = json.loads((run / "verdict.json").read_text())
    code = called("judge", str(run), "--json")
    now = json.loads(capsys.readouterr().out)
    expected = CORRECTIONS.get((release, name), Correction(before["verdict"], {}, ""))
    assert now["verdict"] == expected.verdict, now["reasons"]
    assert code == now["exit_code"]
    corrected = answers(before) | expected.expectations
    assert answers(now) == {name: answer for name, answer in corrected.items() if answer}


def test_stored_run_of_the_introductory_scenario_has_blind_spots_for_the_checks_that_it_lacks(stored, capsys):
    assert called("judge", str(stored / "7b6cc70a/runs/devnet-first"), "--json") == 0
    spots = json.loads(capsys.readouterr().out)["blind_spots"]
    assert {spot["defect"] for spot in spots} == {"crash", "silence", "halt", "lost_write"}


def called(*words):
    with pytest.raises(SystemExit) as ended:
        main(words)
    return ended.value.code


def answers(verdict):
    verdicts = {e["name"]: e["verdict"] for e in verdict["expectations"]}
    return verdicts | {f["name"]: (f["effective"], f["healed"]) for f in verdict["faults"]}


def test_current_schema_accepts_everything_that_the_newest_release_did():
    before = json.loads((NEWEST / "scenario.schema.json").read_text())
    assert Widening(before, schema()).narrowed() == []


def test_schema_comparison_detects_a_removed_field_a_newly_required_field_and_a_changed_type():
    before = schema()
    narrower = copy.deepcopy(before)
    del narrower["properties"]["seed"]
    narrower["required"].append("name")
    narrower["$defs"]["step"] = {"type": "string"}
    found = " ".join(Widening(before, narrower).narrowed())
    assert "no seed any more" in found
    assert "name is required now" in found
    assert "$.timeline" in found


@pytest.mark.parametrize(
    ("before", "now", "narrowed"),
    [
        ({"type": "integer"}, {"type": "number"}, False),
        ({"type": "number"}, {"type": "integer"}, True),
        ({"type": "string", "enum": ["a"]}, {"type": "string"}, False),
        ({"enum": ["a", "b"]}, {"enum": ["b"]}, True),
        ({"type": "string", "pattern": "a"}, {"anyOf": [{"type": "object"}, {"type": "string"}]}, False),
        ({"anyOf": [{"type": "object"}, {"type": "string"}]}, {"type": "string"}, True),
        ({"type": "string"}, {"type": "string", "pattern": "a"}, True),
        ({"type": "array", "maxItems": 5}, {"type": "array", "maxItems": 4}, True),
        ({"type": "array", "maxItems": 5}, {"type": "array"}, False),
    ],
)
def test_schema_comparison_distinguishes_widening_from_narrowing(before, now, narrowed):
    assert bool(Widening(before, now).narrowed()) is narrowed


def test_every_command_and_option_of_the_newest_release_still_exists(capsys):
    pages = re.split(r"^Usage: seatrial", (NEWEST / "help.txt").read_text(), flags=re.M)[1:]
    assert len(pages) > 15
    for page in pages:
        words, text = page.split("[OPTIONS]", 1)
        assert called(*words.split(), "--help") == 0
        gone = options(text) - options(capsys.readouterr().out)
        assert not gone, f"seatrial {words}: {gone}"


def options(text):
    """Commands and options as a page of help lists them."""
    return set(re.findall(r"^  (-[-\w]+(?=,? )|[a-z][-a-z]+(?=  ))", text, re.M))
