"""Upgrades and restarts that overlap with another step on the same node."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, expect, names, scenario

N = names(4)
V2 = {"versions": {"n1": "v2"}}
REMEDY = "space the steps further apart, or run fewer trials at once"


def upgraded(started_at, *, end=None):
    """Build a journal that upgrades n1 at 10 s, which is 5 s on the timeline."""
    journal = Journal(World(list(N)), until=30.0)
    journal.step(
        "up", "upgrade", 10.0, 10.0, targets=["n1"], claims=("version",), spans=[[10.0, end, ["n1"]]]
    )
    for node in N:
        journal.add("started", 0.5, node=node, pid=3, why="first", version="v1")
    return journal.model(10.0, V2).add("started", started_at, node="n1", pid=9, why="upgrade", version="v2")


def down(node="n1", *, wipe=True):
    return {"status": {node: {"is": "down", "signal": "kill", "wipe": wipe}}}


def kill(journal, t, node="n1", *, wipe=True):
    return journal.model(t, {**V2, **down(node, wipe=wipe)}).model(t + 1, V2)


def restart(journal, t, node="n1", *, wipe=True):
    events = [{"do": "restart", "nodes": [node], "signal": "kill", "wipe": wipe}]
    return journal.add(
        "model", t + 0.02, state=V2, events=events, asked=t, at=t + 0.006, done=t + 0.01, key="r"
    )


def fault(journal, name="up"):
    verdict = judge(scenario(expect("always", "no_crash")), journal.events())
    return next(f for f in verdict.faults if f.name == name), verdict.verdict


@pytest.mark.parametrize("wipe", [kill, restart])
@pytest.mark.parametrize("at", [10.0, 11.0])
def test_upgrade_is_unverified_if_the_node_is_wiped_before_it_starts_the_new_version(wipe, at):
    found, verdict = fault(wipe(upgraded(13.0), at))
    assert (found.effective, verdict) == (None, "inconclusive")
    assert found.reason == (
        f"n1 was due to be wiped at {at - 5:.2f} s, before it had started as v2 on its old data; {REMEDY}"
    )
    assert found.remedy == REMEDY
    assert not any(e.agrees for e in found.evidence)


@pytest.mark.parametrize("step", [kill, restart])
@pytest.mark.parametrize(
    ("at", "node", "wipe"), [(15.0, "n1", True), (11.0, "n2", True), (11.0, "n1", False)]
)
def test_upgrade_is_verified_if_no_wipe_removed_the_nodes_data_before_the_new_version_started(
    step, at, node, wipe
):
    found, verdict = fault(step(upgraded(13.0), at, node, wipe=wipe))
    assert (found.effective, verdict) == (True, "held")


def test_upgrade_is_verified_if_the_node_went_down_before_the_upgrade_began():
    journal = Journal(World(list(N)), until=30.0)
    journal.step(
        "up", "upgrade", 10.0, 10.0, targets=["n1"], claims=("version",), spans=[[10.0, None, ["n1"]]]
    )
    journal.model(8.0, down()).model(10.0, {**V2, **down()}).model(12.0, V2)
    journal.add("started", 13.0, node="n1", pid=9, why="heal", version="v2")
    assert fault(journal)[0].effective is True


@pytest.mark.parametrize("end", [11.0, None])
def test_upgrade_is_unverified_if_the_next_upgrade_is_due_before_the_node_starts(end):
    found, _ = fault(upgraded(13.0, end=end).model(11.0, {"versions": {"n1": "v3"}}).model(12.0, V2))
    assert found.effective is None
    assert found.reason == (
        f"n1 was due to switch to v3 at 6.00 s, before it had started as v2 on its old data; {REMEDY}"
    )


@pytest.mark.parametrize(
    ("at", "wipe", "reason"),
    [
        (11.0, False, f"n1 was due to restart at 6.00 s, before it was back from an upgrade; {REMEDY}"),
        (12.5, True, f"n1 was due to restart at 7.50 s, before it was back from a wipe; {REMEDY}"),
        (14.0, False, "the agent did not report that n1 was restarted"),
    ],
)
def test_restart_that_overlaps_an_upgrade_or_wipe_is_unverified_and_names_the_overlap(at, wipe, reason):
    journal = restart(upgraded(13.0), at, wipe=False)
    journal.step("again", "restart", at, at, targets=["n1"], claims=("restarted",))
    for t, done in ((10.2, False), (12.0, True)):
        journal.add("replace", t, node="n1", version="v2", wipe=wipe, done=done)
    found, verdict = fault(journal, "again")
    assert (found.effective, found.reason, verdict) == (None, reason, "inconclusive")
