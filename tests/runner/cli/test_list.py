"""``seatrial list``: scenarios, runs and region sets."""

import json

from tests.runner.cli.valid_scenario import GOOD, ROOT


def test_list_shows_every_shipped_scenario_with_a_description(call):
    done = call("list")
    assert "halves.yaml" in done.stdout
    assert "(no description)" not in done.stdout
    rows = json.loads(call("list", "--json").stdout)["scenarios"]
    files = [path for path in (ROOT / "scenarios").rglob("*.yaml") if "seatrial: " in path.read_text()]
    assert len(rows) == len(files) > 20


def test_list_shows_region_sets_with_their_source(call):
    output = call("list").stdout
    for row in json.loads(call("list", "--json").stdout)["regions"]:
        assert f"regions '{row['name']}': {row['about']}\n    {row['source']}\n" in output
        assert "round-trip" in row["source"]
    assert "regions" not in call("list", ".").stdout


def test_list_shows_runs_with_their_verdicts_and_invalid_files(call, engine, folder):
    engine.runs = [("violated", 1)]
    call("run", "good.yaml")
    (folder / "runs/run-1/scenario.yaml").write_text(GOOD)
    (folder / "runs/cut-short").mkdir()
    (folder / "runs/cut-short/journal.jsonl").write_text("")
    done = call("list", "runs")
    assert done.stdout == "runs/cut-short: no verdict\nruns/run-1: violated, seed 7\n"
    (folder / "bad.yaml").write_text("[")
    assert "bad.yaml" in call("list", ".").stdout
    assert call("list", "nowhere").exit_code == 2
