"""The recovery plot shows every trial."""

import re
from itertools import product
from xml.etree import ElementTree

import pytest

from runner.reports.parameter_values import factor
from runner.reports.plot import plot
from runner.reports.plot_axes import Scale, y_axis
from tests.runner.reports.summary_builders import group

NEVER, RING = "l3 5.4h-6z", 'r="1.9"'


def drawn(*groups):
    """Return the SVG document and its text."""
    svg = plot({"groups": groups})
    labels = [e.text for e in ElementTree.fromstring(svg).iter("{http://www.w3.org/2000/svg}text")]
    return svg, [w for w in labels if w]


def test_plot_shows_every_trial_including_those_that_never_recovered():
    svg, labels = drawn(group({"lasting": "10s"}), group({"lasting": "30s"}, (4.0, None, None)))
    assert (svg.count(RING), svg.count(NEVER), svg.count(">×2<")) == (4, 1, 1)
    assert "> 15" in labels
    assert "Wilson" in svg
    assert {"recovery after split (s)", "lasting (s)", "10", "30", "trials that held (%)"} <= set(labels)
    note = " ".join(labels[-4:])
    assert "3 trials for each value" in note
    assert "Resolution of recovery times: 0.5 s" in note


def test_plot_labels_unrecovered_trials_as_over_the_limit_if_their_deadlines_differ():
    labels = drawn(group({"a": "1"}, (None, 2.0)), group({"a": "2"}, (None, 9.0), within=30.0))[1]
    assert "over limit" in labels


def test_plot_shows_the_second_parameter_as_series_and_the_third_as_panels():
    cells = product(("10s", "20s", "40s"), ("10%", "30%"), ("halves", "ring"))
    svg, labels = drawn(
        *(group({"lasting": a, "small": b, "where": c}, [int(a[0])] * 3) for a, b, c in cells)
    )
    assert labels[:2] == ["small = 10%", "small = 30%"]
    assert [w for w in labels if w.startswith("where")] == ["where = halves", "where = ring"]
    assert svg.count(RING) == 12 * 3
    assert svg.count("stroke-dasharray") > 1, "series are distinguishable in greyscale"


def test_several_scenarios_are_plotted_side_by_side():
    labels = drawn(group(), group(scenario="crash", each=(1.0,)))[1]
    assert {"split: after split", "crash: after split"} <= set(labels)


def test_plot_shows_the_percentage_of_held_trials_if_there_are_no_recovery_times():
    labels = drawn(group({"few": "1"}, quantities=[]), group({"few": "2"}, quantities=[]))[1]
    assert "trials that held (%)" in labels
    assert "There are no trials to show." in drawn()[1]


def test_parameter_names_and_values_are_escaped():
    svg, labels = drawn(group({"<script>": "1"}), group({"<script>": "</text><script>x"}))
    assert "<script" not in svg
    assert "<script>" in labels


def test_plot_references_no_external_resources():
    assert re.findall(r"https?://[^\"]+", drawn(group())[0]) == ["http://www.w3.org/2000/svg"]


@pytest.mark.parametrize(
    ("texts", "numbers", "column"),
    [
        (["2m", "10s", "500ms"], [0.5, 10, 120], "x_s"),
        (["30%", "5%"], [5, 30], "x_percent"),
        (["1GiB", "512MiB"], [512, 1024], "x_mib"),
        (["2 layers", "1 layer"], [1, 2], "x_layer"),
        (["10", "9"], [9, 10], "x"),
        (["10s", "5%"], [], "x"),
        (["halves", "2"], [], "x"),
    ],
)
def test_parameter_values_with_units_are_converted_to_sorted_numbers(texts, numbers, column):
    found = factor("x", texts)
    assert [found.numbers[t] for t in found.texts if found.is_number] == numbers
    assert found.column == column


def test_y_axis_has_round_ticks_on_linear_and_log_scales():
    assert y_axis([1.0, 9.0], 100, 0).ticks() == [0, 2, 4, 6, 8]
    assert y_axis([0.3], 100, 0).ticks() == pytest.approx([0, 0.1, 0.2, 0.3])
    assert y_axis([0.0, 0.0], 100, 0).ticks()[0] == 0
    assert y_axis([0.5, 400.0], 100, 0).ticks() == [1, 10, 100]
    assert Scale(1, 100, 0, 50, is_log=True).at(10) == pytest.approx(25)
