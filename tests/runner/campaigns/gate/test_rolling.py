"""A network that does not survive a stop of all nodes is upgraded node by node, or learns how to say so."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from runner.campaigns.gate import folder
from runner.campaigns.gate.candidate import total_stops
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.gate_file import scenario_of
from runner.campaigns.model import Candidate
from runner.campaigns.trials.symptoms import not_back
from runner.plan.membership import unit_names
from runner.records.blind_spots import Incident
from runner.records.stops import StopVerdict
from runner.records.verdict import FaultVerdict, Interval
from runner.reports.digest.gate import gate_digest
from runner.reports.digest.model import Mark
from tests.runner.campaigns.builders import gate, results
from tests.runner.campaigns.gate.planned_faults import COMPLETE, NODES, occurrences, standard_on

pytestmark = pytest.mark.long

BOTH, AT_ONCE = ("n1", "n2"), (Interval(5.0),)
SEVERAL_VERSIONS = [
    NODES | {"group": "voters", "names": "v"},
    NODES | {"group": "boot", "names": "b", "count": 1, "versions": {"other": {"run": ["other", "$data"]}}},
]


@pytest.mark.sampled(1)
@pytest.mark.parametrize("nodes", [COMPLETE["nodes"], SEVERAL_VERSIONS])
def test_every_graceful_stop_takes_one_node_if_the_network_skips_restart_all(tmp_path, nodes):
    loaded = standard_on(tmp_path, COMPLETE | {"nodes": nodes, "skip": {"restart-all": "needs an operator"}})
    assert not loaded.gate.candidate.upgrades_at_once
    for series in loaded.gate.series:
        for scenario in (loaded.scenarios[series.name], scenario_of(replace(series, role="previous"))):
            planned = occurrences(scenario, 1)
            stops = [
                (span.start_s, node, one.fault.kind)
                for one in planned
                if one.fault.stops_gracefully()
                for span in one.spans
                for node in unit_names(span.units, one.chosen)
            ]
            assert len({at_s for at_s, _, _ in stops}) == len(stops) > 0, series.name
            for one in (one for one in planned if one.step.startswith("migration")):
                assert [node for at_s, node, _ in stops if at_s == one.start_s] == [*one.chosen.targets]
            if series.role == "candidate" and any(kind == "upgrade" for _, _, kind in stops):
                upgraded = {node for _, node, kind in stops if kind == "upgrade"}
                assert upgraded == {*loaded.gate.candidate.upgraded}, series.name


def stayed_down(kind="upgrade", intervals=AT_ONCE, outcome="clean", damage=(), failed_s=9.0):
    stops = [StopVerdict(node, 5.1, 0.1, 10.0, 0, False, outcome) for node in BOTH]
    faults = [
        FaultVerdict("cut", "partition", BOTH, (Interval(1.0),)),
        FaultVerdict("s", kind, BOTH, intervals),
    ]
    failure = SimpleNamespace(verdict="violated", causes=(), failed_s=failed_s)
    incidents = [Incident(kind, 6.0, (), "") for kind in damage]
    return SimpleNamespace(
        verdict="violated", faults=faults, stops=stops, incidents=incidents, expectations=[failure]
    )


@pytest.mark.parametrize(
    ("changes", "nodes"),
    [
        ({}, BOTH),
        ({"damage": ["crash"]}, BOTH),
        ({"damage": ["lost_write"]}, ()),
        ({"kind": "kill"}, ()),
        ({"intervals": (Interval(3.0), Interval(5.0))}, ()),
        ({"outcome": "crashed"}, ()),
        ({"failed_s": 2.0}, ()),
    ],
)
def test_only_a_missing_recovery_from_a_joint_graceful_stop_counts(changes, nodes):
    assert not_back(stayed_down(**changes)) == {*nodes}


DOWN = {"not_back": frozenset(BOTH)}
CRASH = {"damage": (Incident("crash", 1.0, (), "n1 exited"),)}


@pytest.mark.parametrize(
    ("trials", "repeats", "answer", "has_lines"),
    [
        (results("a", "-", **DOWN), results("a", "-", **DOWN), "cannot tell", True),
        (results("a", "?", **DOWN, has_previous_failed=True), [], "cannot tell", True),
        (results("a", "-", **DOWN, **CRASH), results("a", "-", **DOWN), "do not launch", True),
        (results("a", "-", **DOWN), results("a", "+"), "do not launch", False),
        (results("a", "-"), results("a", "-", **DOWN), "do not launch", False),
    ],
)
def test_the_candidate_is_not_blamed_for_a_stop_that_no_version_survives(trials, repeats, answer, has_lines):
    own = gate("a", format=2, candidate=Candidate({"nodes": "new"}, "old", BOTH, upgrades_at_once=True))
    decision = decide(own, total_stops.without_blame(own, trials, repeats))
    assert (decision.answer, decision.is_settled) == (answer, True)
    items = gate_digest(folder.to_json(own, decision, trials, is_over=True)).items
    assert any("restart-all" in line for item in items for line in item.code) == has_lines
    assert any(item.mark is Mark.FAILED for item in items) == (answer == "do not launch")
