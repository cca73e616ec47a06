"""The run chart is valid, script-free SVG whose bars match the verdict."""

import copy
import re
from xml.etree import ElementTree as ET

import pytest

from runner.reports.run_chart import render_run_chart, window
from tests.runner.reports.example_run import NAMES, all_at, sample

SVG = "{http://www.w3.org/2000/svg}"


def drawn(run, verdict):
    text = render_run_chart(run, verdict)
    return text, ET.fromstring(text)


def bars(root, kind):
    return [r for r in root.iter(f"{SVG}rect") if kind in (r.get("class") or "").split()]


def test_chart_matches_the_snapshot(run, held, snapshot):
    assert render_run_chart(run, held) == snapshot


def test_bar_order_and_width_match_the_fault_intervals(run, held):
    _, root = drawn(run, held)
    commanded = [(float(r.get("x")), float(r.get("width"))) for r in bars(root, "fault")]
    proved = bars(root, "force")
    assert len(commanded) == len(proved) == 3
    (split_x, split_w), (crash_x, crash_w), _ = commanded
    assert abs(split_w / crash_w - 10 / 4) < 0.05
    assert split_x < crash_x


def test_fault_bar_ends_at_the_removal_of_the_fault_if_its_heal_is_unverified(run, held):
    held["faults"][0]["intervals"][0]["healed_s"] = None
    _, root = drawn(run, held)
    applied_end, verified_end = (
        float(bar.get("x")) + float(bar.get("width"))
        for bar in (bars(root, "fault")[0], bars(root, "force")[0])
    )
    assert abs(applied_end - verified_end) < 0.3  # coordinates are rounded


def test_chart_has_no_scripts_or_external_urls_and_escapes_text(run, violated):
    violated["scenario"]["name"] = '<script>alert(1)</script> & "x"'
    violated["expectations"][0]["name"] = "<b>"
    violated["faults"][0]["name"] = "\x1b<i>"
    text, root = drawn(run, violated)
    assert {e.tag.removeprefix(SVG) for e in root.iter()} <= {
        "svg", "style", "rect", "text", "title", "line", "polyline", "polygon",
    }  # fmt: skip
    assert not re.search(r"https?://(?!www\.w3\.org/2000/svg)", text)
    assert "prefers-color-scheme" in text


def test_component_count_is_plotted_over_time(run, held):
    _, root = drawn(run, held)
    curve = root.find(f".//{SVG}polyline")
    heights = {p.split(",")[1] for p in curve.get("points").split()}
    assert len(heights) == 2, "one component, two, and one again"


def test_expectation_windows_are_coloured_by_result(run, violated):
    _, root = drawn(run, violated)
    assert len([r for r in bars(root, "window") if "violated" in r.get("class")]) == 1
    assert len([r for r in bars(root, "window") if "unknown" in r.get("class")]) == 1


def test_heights_of_many_nodes_are_drawn_as_a_band(run, held):
    names = [f"m{i}" for i in range(60)]
    run.insert(-3, sample(35.0, 9, dict.fromkeys(names, 5)))
    run.insert(-3, sample(35.5, 10, {n: 6 + i % 3 for i, n in enumerate(names)}))
    _, root = drawn(run, held)
    assert root.find(f".//{SVG}polygon") is not None


def test_chart_height_is_bounded_with_many_faults_and_expectations(run, held):
    held["faults"] = [{**copy.deepcopy(held["faults"][0]), "name": f"f{i}"} for i in range(50)]
    held["expectations"] = [{**held["expectations"][0], "name": f"e{i}"} for i in range(50)]
    _, root = drawn(run, held)
    assert float(root.get("height")) < 1000


def test_run_without_a_steady_state_renders_valid_svg(held):
    held.update(faults=[], expectations=[], verdict="inconclusive")
    ET.fromstring(render_run_chart([], held))
    ET.fromstring(render_run_chart([{"t": 0, "event": "run", "nodes": NAMES}, sample(1, 1, all_at(1))], held))


def test_window_bounds_are_computed_for_each_expectation_phase(held):
    faults, rows = held["faults"], {r["name"]: r for r in held["expectations"]}
    assert window(rows["before-faults"], faults, -2.0, 40.0) == (-2.0, 0.0)
    assert window(rows["during-split"], faults, -2.0, 40.0) == (10.02, 20.0)
    assert window(rows["after-split"], faults, -2.0, 40.0) == (20.0, 35.0)
    assert window(rows["after-crash"], faults, -2.0, 40.0) == (32.02, 40.0)
    assert window(rows["always"], faults, -2.0, 40.0) == (0.0, 40.0)


@pytest.mark.parametrize(
    ("fault", "ended_s", "healed_s", "opens_s"),
    [
        ({"kind": "upgrade", "permanent": True}, 140.0, None, 3.0),
        ({"kind": "upgrade", "healed": True}, 20.0, 22.0, 22.0),
        ({"kind": "kill", "permanent": True}, 140.0, None, 1.0),
        ({"kind": "kill"}, 20.0, 22.0, 22.0),
        ({"kind": "partition"}, 20.0, 22.0, 20.0),
        ({"kind": "overload"}, 1.0, 22.0, 22.0),
    ],
)
def test_a_recovery_is_drawn_from_the_time_that_it_counts_from(fault, ended_s, healed_s, opens_s):
    interval = {"started_s": 1.0, "effective_s": 3.0, "ended_s": ended_s, "healed_s": healed_s}
    faults = [{**fault, "name": "step", "intervals": [interval]}]
    row = {"phase": "after", "of": "step", "within_s": 30.0}
    assert window(row, faults, 0.0, 140.0) == (opens_s, opens_s + 30.0)
