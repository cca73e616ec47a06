"""A sweep's choice of combinations, and resuming from its stored state."""

from collections import Counter
from dataclasses import replace

import pytest

from runner.campaigns.gate.folder import GateFolderError
from runner.campaigns.statistics import median_interval
from runner.campaigns.sweeps.sweep import Sweep, SweepFolder, read
from tests.runner.campaigns.builders import results

GRID = {"lasting": ["10s", "30s", "2m"], "small": ["10%", "30%"], "where": ["a", "b", "c", "d"]}


def sweep(**more):
    return Sweep("split", "/x/split.yaml", "ab", GRID, **{"times": 5, **more})


def test_every_combination_is_tried():
    gate = sweep(params={"few": "1"}).gate()
    assert len(gate.series) == 24
    assert gate.series[0].name == "split lasting=10s small=10% where=a"
    assert gate.series[0].params == {"few": "1", "lasting": "10s", "small": "10%", "where": "a"}
    assert gate.trials() == 120


def test_trial_budget_selects_a_seeded_sample_of_combinations():
    chosen = sweep(trials=60, seed=3).selected_combinations()
    assert len({tuple(c.items()) for c in chosen}) == 12
    assert sweep(trials=60, seed=3).selected_combinations() == chosen
    assert sweep(trials=60, seed=4).selected_combinations() != chosen


def test_sample_of_a_huge_grid_uses_each_value_equally_often():
    wide = replace(sweep(trials=100), values={f"p{i}": [str(v) for v in range(10)] for i in range(12)})
    chosen = wide.selected_combinations()
    assert len(chosen) == 20
    assert all(set(Counter(c[name] for c in chosen).values()) == {2} for name in wide.values)


def test_sufficient_trial_budget_selects_all_combinations():
    assert sweep(trials=500).selected_combinations() == sweep().selected_combinations()


def test_time_limited_sweep_tries_every_parameter_value_in_its_first_combinations():
    chosen = sweep(time_s=60).selected_combinations()
    assert len(chosen) == 24
    assert len({c["lasting"] for c in chosen[:8]}) == 3


def test_sweep_state_round_trips_through_its_folder(tmp_path):
    definition = sweep(trials=10, seed=7, brief=True)
    done = results("split lasting=10s", "+-")
    SweepFolder(tmp_path, definition).write(definition.gate(), None, done, is_over=False)
    assert read(tmp_path) == (definition, tuple(done))


@pytest.mark.parametrize(
    "text", [None, "{", "{}", '{"schema": 9}', '{"schema": 0, "sweep": {"x": 1}, "trials": []}']
)
def test_missing_or_invalid_sweep_file_is_reported(tmp_path, text):
    if text is not None:
        (tmp_path / "sweep.json").write_text(text)
    with pytest.raises(GateFolderError, match=r"sweep\.json"):
        read(tmp_path)


@pytest.mark.parametrize(
    ("count", "low", "high", "sure"),
    [
        (1, 1, 1, 0.0),
        (2, 1, 2, 0.5),
        (5, 1, 5, 0.9375),
        (8, 1, 8, 0.992),
        (9, 2, 8, 0.961),
        (20, 6, 15, 0.959),
    ],
)
def test_median_confidence_interval_matches_reference_values(count, low, high, sure):
    """The values come from tables of order statistics."""
    assert median_interval(range(1, count + 1)) == (low, high, pytest.approx(sure, abs=0.001))
