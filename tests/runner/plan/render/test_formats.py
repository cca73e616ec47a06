"""Rendering of a plan as text, SVG and JSON."""

import json
import xml.dom.minidom
from dataclasses import replace
from pathlib import Path

import pytest

from faults.fault import NodeInfo
from runner.plan import descriptions
from runner.plan.planner import make
from runner.plan.render.formats import as_json, svg, text
from runner.scenario.loader import load
from runner.scenario.model import All, Roll
from tests.builders.plans import CONDITION, CONNECTED, FREE, components, expect, plan, progress, step

SCENARIOS = Path(__file__).parents[4] / "scenarios" / "devnet"


def everything():
    return plan(
        step("split", "partition", {"sides": {"small": "30%", "big": "rest"}}, "10s", "20s"),
        step("ahead", "clock", {"of": "split.small", "offset": "-2s..+2s"}, "split + 5s", "10s"),
        step("crash", "kill", {"pick": "minority", "signal": "term"}, "end of split + 30s", "5s"),
        step("swizzle", "isolate", {"pick": 3}, "80s", "1 layer", onset="10s", heal=("10s", "reverse")),
        step("wire", "cut", {"between": ["n1", {"zone": "us"}]}, "2m", "20s", flap=("4s", "1s")),
        step("again", "pause", {"pick": 1}, "150s", "5s", repeat=(3, "20s", True)),
        step("rolling", "restart", "miners", "220s", roll=Roll(next=CONDITION, batch=2)),
        step("joins", "start", "joiners", "230s"),
        step("head", "isolate", {"where": "leader"}, "240s", "5s"),
        step("edge", "pause", "n1", "next epoch", "1 epoch"),
        step("gone", "kill", "n9", "250s", "rest"),
        expectations=[
            expect("before", "faults", CONNECTED),
            expect("during", "split", All((components(2), progress())), "2s"),
            expect("after", "split", CONNECTED, "15s", "3s"),
            expect("after", "crash", CONNECTED, "10s"),
            expect("always", "", CONNECTED),
        ],
        limits=FREE,
        waits=["j1", "j2"],
    )


def test_plan_text_matches_the_snapshot(snapshot):
    shown = text(everything())
    assert shown == snapshot
    assert max(map(len, shown.splitlines())) <= 100


def test_plan_svg_is_well_formed_and_matches_the_snapshot(snapshot):
    rendered = svg(everything())
    xml.dom.minidom.parseString(rendered)
    assert rendered == snapshot


def test_plan_json_round_trips_and_matches_the_snapshot(snapshot):
    data = as_json(
        plan(
            step("split", "partition", "halves", "10s", "20s"),
            step("k", "kill", "n1", "15s", "5s"),
            count=4,
            limits=FREE,
        )
    )
    assert json.loads(json.dumps(data)) == data
    assert data == snapshot


def test_names_from_the_scenario_are_escaped_in_svg():
    one = plan(step("x", "kill", "n1", "1s", "5s"), count=4)
    odd = make(replace(one.scenario, name="<b>&"), [NodeInfo(f"n{i}", "<i>", i) for i in range(1, 5)], 1)
    assert "&lt;b&gt;&amp;" in svg(odd)
    xml.dom.minidom.parseString(svg(odd))


def test_plan_without_faults_renders_in_every_format():
    empty = plan()
    assert "9 nodes, seed 7" in text(empty)
    assert svg(empty).endswith("</svg>\n")
    assert as_json(empty)["trials"] == []


@pytest.mark.parametrize("width", [80, 100, 160])
def test_plan_text_fits_the_requested_width(width):
    assert max(map(len, text(everything(), width).splitlines())) <= width


def test_times_node_names_and_group_sizes_are_formatted_compactly():
    assert [descriptions.format_time(t) for t in (0, 1.5, 119, 120, 125.5, 3600, 7321)] == [
        "0s",
        "1.5s",
        "119s",
        "2m",
        "2m5.5s",
        "1h",
        "2h2m1s",
    ]
    assert (
        descriptions.format_names(["n1", "n2", "n3", "n5", "boot", "v1", "v2"]) == "n1…n3, n5, boot, v1, v2"
    )
    assert (
        descriptions.format_sizes([frozenset("abcd"), frozenset("e"), frozenset("f"), frozenset("g")])
        == "4, 3×1"
    )


@pytest.mark.parametrize("file", sorted(SCENARIOS.glob("*.yaml")), ids=lambda p: p.stem)
def test_every_bundled_scenario_is_planned_without_warnings(file):
    from runner.networks.base import describe_nodes
    from runner.scenario.loader import load

    loaded = load(file)
    assert loaded.scenario is not None, loaded.problems
    one = make(loaded.scenario, describe_nodes(loaded.scenario.network), 7)
    assert one.warnings == ()
    assert max(map(len, text(one).splitlines())) <= 100
    xml.dom.minidom.parseString(svg(one))


def test_planning_does_not_import_networkx():
    import subprocess
    import sys

    code = (
        "import sys; import runner.plan.planner, runner.plan.changes, runner.plan.render.formats;"
        "sys.exit('networkx' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


def test_plan_text_says_that_a_command_query_runs_at_each_poll():
    network = {
        "driver": "local",
        "nodes": {"count": 3, "run": ["node"]},
        "observe": [{"command": ["status"], "facts": {"height": "height"}}],
    }
    scenario = load({"seatrial": 2, "network": network}).scenario
    nodes = [NodeInfo(f"n{number}", "nodes", number) for number in (1, 2, 3)]
    shown = text(make(scenario, nodes, seed=1))
    assert "query status: status, at each poll of a node" in shown
