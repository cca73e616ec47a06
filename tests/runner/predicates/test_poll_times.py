"""Checks on slots and layers: heights that count blocks, recovery times, and responses of different ages."""

from dataclasses import replace

import pytest

from runner.engine.journal_entries import header
from runner.judge.judge import judge
from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.predicates.custom import NetworkCheck
from runner.scenario import load
from runner.scenario.model import Expectation, Named
from tests.builders.formats import OWN_CHECKS
from tests.builders.journals import Journal, World

pytestmark = pytest.mark.long

EL, CL = ["el1", "el2", "el3"], ["cl1", "cl2", "cl3"]
START, END = 8, 10
FACTS = {
    "el": ("height", "finalized", "beacon_parent"),
    "cl": ("height", "finalized", "parent", "proposer", "validators"),
}


def judged(expectation, *, empty=(), unit="slot", polls=None, seen=lambda node, t: t, until=30.0, check=None):
    """Judge a chain with a slot a second. ``polls`` maps a node or a fact to (interval, offset)."""

    def facts(t, node):
        slots = [slot for slot in range(-1, int(seen(node, t)) + 1) if slot not in empty]
        height = slots[-1] if unit == "slot" and node in CL else len(slots)
        parent = f"x{slots[-2]}"
        own = {"beacon_parent": parent} if node in EL else {"parent": parent, "proposer": slots[-1] % 3}
        return {
            "head": [height, f"x{slots[-1]}"],
            "height": height,
            "finalized": height,
            "validators": 3,
            **own,
        }

    def polled(t, node, fact):
        every, offset = (polls or {}).get(node) or (polls or {}).get(fact) or (0.5, 0)
        return max(1.0, t - (t - offset) % every)

    def known(t, node):
        return {fact: facts(polled(t, node, fact), node)[fact] for fact in facts(t, node)}

    groups = []
    for name, own in FACTS.items():
        observe = {"http": "/", "ports": {"api": 80}, "layer": name}
        observe["facts"] = {"head": ["a", "b"], **{fact: fact for fact in own}}
        observe |= {"units": {"head": unit}} if unit and name == "cl" else {}
        groups.append({"group": name, "names": name, "count": 3, "run": ["x"], "observe": observe})
    network = {"driver": "local", "units": {"slot": "1s"}, "nodes": groups, "participants": ["el", "cl"]}
    timeline = [{"at": "3s", "for": "2s", "isolate": "el1", "name": "split"}]
    scenario = load(
        {**OWN_CHECKS, "network": network, "timeline": timeline, "expect": [expectation]}
    ).scenario
    if check:
        scenario = replace(scenario, expect=(Expectation("custom", "always", Named(check)),))
    nodes = describe_nodes(scenario.network)
    events = Journal(World(EL + CL, known), until).split(START, END, [EL[:1], EL[1:]]).events()
    events[0] = {"event": "run", "t": 0.0, **header(make(scenario, nodes, 1), nodes, "run")}
    for event in (event for event in events if event["event"] == "sample" and polls):
        for node, entry in event["nodes"].items():
            slow = [fact for fact in known(1, node) if node in polls or fact in polls]
            entry["observed"] = {
                fact: event["t"] for fact in slow if polled(event["t"], node, fact) == event["t"]
            }
    (found,) = judge(scenario, events, stages=False).expectations
    return found


def missed(at_most):
    return {"missed_slots": {"at_most": at_most, "over": "8s"}}


def after(that, within="5s"):
    return {"after": "split", "within": within, "that": that}


def every(seconds, nodes, offset=0):
    return dict.fromkeys(nodes, (seconds, offset))


@pytest.mark.parametrize("unit", ["", "block", "slot"])
@pytest.mark.parametrize(
    ("empty", "at_most", "result"),
    [
        ((), 0, "held"),
        ((17,), 0, "violated"),
        ((15, 17), 2, "held"),
        ((15, 17, 19), 2, "violated"),
        (range(11, 30, 2), "25%", "violated"),
    ],
)
def test_missed_slots_are_counted_whatever_the_heights_count(unit, empty, at_most, result):
    assert judged({"always": missed(at_most)}, empty=empty, unit=unit).verdict == result


def test_late_block_is_no_missed_slot():
    found = judged({"always": missed(0)}, unit="", seen=lambda node, t: t - 0.5 * (17 <= t < 19))
    assert found.verdict == "held"


@pytest.mark.parametrize("unit", ["block", "slot"])
@pytest.mark.parametrize("that", [missed(0), missed(1), "proposed"])
def test_recovery_is_dated_from_the_last_missed_slot(that, unit):
    found = judged(after(that, "4s"), empty=(9, 10, 11, 12), unit=unit)
    assert found.verdict == "held"
    assert found.recovery_s == pytest.approx(3, abs=0.6)


def test_recovery_from_a_halt_longer_than_the_period_is_dated_from_its_end():
    found = judged(after(missed(0), "11s"), empty=range(9, 20), until=35)
    assert (found.verdict, found.recovery_s) == ("held", pytest.approx(10, abs=0.6))


@pytest.mark.sampled(5)
@pytest.mark.parametrize("unit", ["block", "slot"])
@pytest.mark.parametrize(
    ("that", "within", "empty"),
    [
        (missed(0), "5s", range(9, 16)),
        (missed(0), "5s", (11, 17)),
        (missed(0), "12s", (23,)),
        (missed(4), "9s", (*range(9, 17), 20)),
        (missed(2), "12s", range(10, 40, 3)),
        ("proposed", "5s", range(9, 17)),
        ("proposed", "5s", range(10, 40, 3)),
    ],
)
def test_slots_missed_after_the_deadline_violate_a_recovery(that, within, empty, unit):
    assert judged(after(that, within), empty=empty, unit=unit).verdict == "violated"


def test_recovery_needs_a_whole_period():
    assert judged(after(missed(0)), empty=(10, 11), until=19).verdict == "unknown"


POLLS = [every(4, EL), every(4, EL, 1.5), every(4, CL[:1]), every(4, CL), every(4, EL + CL)]


@pytest.mark.parametrize("polls", POLLS)
def test_layers_are_compared_as_of_the_older_response(polls):
    assert judged({"always": "layers_agree"}, polls=polls).verdict == "held"


@pytest.mark.parametrize("polls", POLLS)
@pytest.mark.parametrize("stuck", ["el1", "cl1"])
def test_stuck_client_is_found_with_slow_polls(polls, stuck):
    found = judged({"always": "layers_agree"}, polls=polls, seen=lambda n, t: min(t, 12) if n == stuck else t)
    assert found.verdict == "violated"


@pytest.mark.parametrize(
    ("that", "polls", "result"),
    [
        (missed(0), every(4, CL[:1]), "held"),
        ("proposed", every(4, CL[:2]), "held"),
        ("finality_age < 2s", every(4, CL), "held"),
        (missed(0), {"parent": (4, 0)}, "held"),
        ("layers_agree", every(4, EL) | every(4, CL, 2), "unknown"),
    ],
)
def test_old_response_is_no_violation(that, polls, result):
    assert judged({"always": that}, polls=polls).verdict == result


class Level(NetworkCheck, name="level"):
    facts = ("height",)

    def check(self, nodes):
        return len({facts["height"] for facts in nodes.values()}) == 1


@pytest.mark.parametrize(("stuck", "result"), [("", "unknown"), ("el2", "violated")])
def test_custom_comparison_does_not_fail_on_an_old_response(stuck, result):
    found = judged(
        {"always": "up"},
        check=Level(of=tuple(EL)),
        polls=every(4, EL[:1]),
        seen=lambda node, t: min(t, 12) if node == stuck else t,
    )
    assert found.verdict == result


@pytest.mark.parametrize("offset", [1, 2, 3])
@pytest.mark.parametrize("stuck", ["el1", "cl1", ""])
def test_stuck_client_is_found_if_the_layers_are_polled_at_different_times(stuck, offset):
    polls = every(4, EL) | every(4, CL, offset)
    found = judged({"always": "layers_agree"}, polls=polls, seen=lambda n, t: min(t, 12) if n == stuck else t)
    assert (found.verdict == "violated") == bool(stuck)


@pytest.mark.parametrize(("empty", "holds"), [((), True), ((28,), False)])
def test_slot_that_seems_empty_when_the_window_closes_does_not_hold(empty, holds):
    found = judged(
        {"always": missed(0)},
        empty=empty,
        unit="block",
        seen=lambda n, t: t - 0.3 * (27 <= t < 28),
        until=29.6,
    )
    assert (found.verdict == "held") == holds


@pytest.mark.parametrize(("empty", "holds"), [((), True), ((20,), False)])
def test_miss_that_is_confirmed_after_a_recovery_window_does_not_hold(empty, holds):
    late = {17, 18, 19, 22, 23}
    found = judged(
        after(missed(0), "9s"), empty=empty, unit="block", seen=lambda n, t: t - 0.3 * (int(t) in late)
    )
    assert (found.verdict == "held") == holds
