from dataclasses import replace
from types import SimpleNamespace

import pytest

from runner.judge.judge import judge
from runner.plan.validate.host_requirements import step_requirements
from runner.scenario import load
from runner.verification.optional_faults import required_proofs
from tests.builders.formats import OWN_CHECKS
from tests.builders.journals import Journal, World, chain, expect, names, scenario


def verdict(*, optional=("crash_point",), recovers=True, is_removed=True, is_alone=False):
    journal = Journal(World(names(3), lambda t, node: {**chain(t), "synced": recovers or t < 10}), until=50)
    if not is_alone:
        journal.split(10.0, 14.0, [["n1"], ["n2", "n3"]])
    journal.step("armed", "crash_point", 15, 20, targets=["n1"], claims=("crash_point",))
    journal.model(15, {"syscalls": {"n1": [{"do": "kill"}]}}).model(20, {})
    if is_removed:
        journal.add("storage", 20.01, node="n1", what="crash_point_end", verified=True, why="no call")
    checked = scenario(expect("after", "synced", of="faults", within="5s"))
    return judge(replace(checked, resolved={"resolved": {"optional": optional}}), journal.events())


@pytest.mark.parametrize(("recovers", "outcome"), [(True, "held"), (False, "violated")])
def test_an_optional_fault_that_never_triggers_leaves_the_result_to_the_others(recovers, outcome):
    result = verdict(recovers=recovers)
    assert (result.verdict, result.faults[-1].effective) == (outcome, None)
    assert [one.check for one in result.not_checked] == ["crash_point"]


@pytest.mark.parametrize("change", [{"optional": ()}, {"is_removed": False}, {"is_alone": True}])
def test_it_is_still_a_gap_if_requested_left_armed_or_alone(change):
    assert verdict(**change).verdict == "inconclusive"


@pytest.mark.parametrize(("kind", "is_required"), [("link", False), ("fsync", False), ("crash_point", True)])
def test_evidence_of_a_miss_leaves_a_fault_optional(kind, is_required):
    proofs = {
        name: SimpleNamespace(
            occurrence=SimpleNamespace(kind=name, step=name, is_control=False),
            effective=None,
            healed=True,
            evidence=[1],
        )
        for name in ("kill", kind)
    }
    searched = SimpleNamespace(resolved={"resolved": {"optional": [kind]}}, timeline=(), watch=None)
    assert (kind in required_proofs(searched, proofs)) == is_required
    long = SimpleNamespace(resolved={}, timeline=(), watch="5m")
    assert kind in required_proofs(long, proofs)


def with_stall(journal, *, syncs, optional=True, **document):
    journal.step("stall", "fsync", 15, 20, targets=["n1"], claims=("fsync",))
    journal.model(15, {"syscalls": {"n1": [{"do": "stall"}]}}).model(20, {})
    if syncs:
        journal.add("storage", 16, node="n1", what="fsync", verified=True, why="stalled")
    journal.add("storage", 20.01, node="n1", what="fsync_end", verified=True, why="removed")
    step = {
        "at": "1s",
        "for": "5s",
        "fsync": {"of": "n1", "stall": True, "optional": optional},
        "name": "stall",
    }
    network = {
        "driver": "local",
        "quorum": "2/3",
        "nodes": {"count": len(journal.world.nodes), "run": ["node"]},
        "observe": {"http": "/", "ports": {"api": 80}, "facts": {"height": "height"}},
    }
    return judge(load({"network": network, "timeline": [step], **document}).scenario, journal.events())


@pytest.mark.parametrize(
    ("optional", "syncs", "outcome", "is_listed"),
    [(True, False, "held", True), (True, True, "held", False), (False, False, "inconclusive", False)],
)
def test_an_optional_stall_without_a_sync_call_is_listed_as_not_checked(optional, syncs, outcome, is_listed):
    journal = Journal(World(names(3), lambda t, node: chain(t)), until=50)
    journal.split(10.0, 14.0, [["n1"], ["n2", "n3"]])
    result = with_stall(journal, syncs=syncs, optional=optional, expect=[{"always": "up"}], **OWN_CHECKS)
    assert (result.verdict, "fsync" in {one.check for one in result.not_checked}) == (outcome, is_listed)


@pytest.mark.parametrize("syncs", [True, False])
def test_only_a_stall_that_triggered_shows_an_available_quorum(syncs):
    journal = Journal(World(names(4), lambda t, node: chain(t)), until=50)
    journal.split(30.0, 34.0, [["n1", "n2"], ["n3", "n4"]])
    result = with_stall(journal, syncs=syncs, seatrial=2)
    claims = [one.verdict for one in result.expectations if one.name == "quorum available"]
    claims += [one.cause for one in result.not_checked if one.check == "available"]
    assert claims == ["held" if syncs else "unexamined"]


@pytest.mark.parametrize(
    ("optional", "destroyed", "outcome", "listed"),
    [(True, (3, 0, 0), "held", 0), (True, (0, 0, 0), "held", 1), (False, (3, 0, 0), "inconclusive", 0)],
)
def test_optional_resets_are_listed_once_if_none_met_a_connection(optional, destroyed, outcome, listed):
    journal = Journal(World(names(3), lambda t, node: chain(t)), until=50)
    journal.split(10.0, 14.0, [["n1"], ["n2", "n3"]])
    for number, count in enumerate(destroyed, 1):
        t, name = 20 + 5 * number, f"drop.{number}"
        journal.step("drop", "reset", t, t, targets=names(3), claims=("reset",), trial=name).model(t, {})
        journal.add("reset", t, pairs=[], destroyed=count, left=0)
        journal.add(
            "reset_check", t + 0.4, trial=name, before=count, left=[], to=t + 0.4, **{"from": t - 0.2}
        )
    step = {"at": "1s", "reset": {"between": ["nodes", "nodes"], "optional": optional}, "name": "drop"}
    network = {"driver": "local", "nodes": {"count": 3, "run": ["node"]}}
    checked = load(
        {"network": network, "timeline": [step], "expect": [{"always": "up"}], **OWN_CHECKS}
    ).scenario
    result = judge(checked, journal.events())
    assert (result.verdict, sum(one.check == "reset" for one in result.not_checked)) == (outcome, listed)
    assert ("reset" in step_requirements(checked)) != optional
