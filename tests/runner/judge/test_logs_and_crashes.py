"""``log`` and ``no_crash``: event time, and the coverage that a pass needs."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, expect, names, scenario

N = names(2)
PANIC, NO_PANIC = {"log": "panic"}, {"not": {"log": "panic"}}


def during_split(that, *late):
    """Judge a window from 10 s to 20 s, with events that are journaled after it has closed."""
    world = World(list(N))
    world.reach = lambda t: {"blocks": [["n1"], ["n2"]], "cut": [[0, 1], [1, 0]] if 10 <= t < 20 else []}
    header, *events, end = Journal(world, until=30).split(10, 20, [["n1"], ["n2"]]).events()
    header = {**header, "log_patterns": ["panic"], "watches_processes": True}
    return judge(scenario(expect("during", that, of="split")), [header, *events, *late, end]).expectations[0]


def read(nodes=N, **behind):
    return {"event": "log_read", "t": 30, "nodes": dict.fromkeys(nodes, 100), "behind": behind}


def line(start, end, **batch):
    return {
        "event": "log",
        "from": start,
        "t": end,
        "node": "n1",
        "pattern": "panic",
        "text": "panic",
        **batch,
    }


def gap(t, cause="truncated", **fields):
    return {"event": "log_gap", "from": t, "t": t + 0.05, "node": "n1", "cause": cause, **fields}


def watched(nodes=N, **missing):
    return {"event": "watched", "t": 30, "nodes": list(nodes), "missing": missing}


def crashed(t, certain=True):
    return {"event": "crashed", "t": t, "node": "n1", "code": -6, "program": "geth", "certain": certain}


STOPPED = {"event": "exited", "t": 1, "node": "n1", "code": None, "expected": True}


@pytest.mark.parametrize(
    ("that", "events", "verdict", "reason"),
    [
        (NO_PANIC, [read()], "held", "did not log"),
        (NO_PANIC, [read(n1=5), line(21, 22), gap(25)], "held", "did not log"),
        (NO_PANIC, [read(), gap(15, "copied"), gap(15, "unsearchable", pattern="x")], "held", "did not log"),
        (NO_PANIC, [line(15, 15.1)], "violated", "n1 logged 'panic'"),
        (NO_PANIC, [line(9.9, 11, count=99, first_s=0.1, last_s=0.1)], "violated", "n1 logged 'panic'"),
        (NO_PANIC, [read(), line(19, 21)], "unknown", "may be outside the window"),
        (NO_PANIC, [read(), line(9, 11)], "unknown", "may be outside the window"),
        (NO_PANIC, [read(["n1"])], "unknown", "n2 its log is not read"),
        (NO_PANIC, [read(n1=11)], "unknown", "only read up to"),
        (NO_PANIC, [read(), gap(15)], "unknown", "truncated"),
        ({"not": {"log": "fatal"}}, [read()], "unknown", "not searched for 'fatal'"),
        (PANIC, [read()], "violated", "did not log"),
        (PANIC, [read(n1=11)], "unknown", "only read up to"),
        (PANIC, [read(), line(9.98, 10.03)], "held", "n1 logged 'panic'"),
        (PANIC, [read(), line(9.5, 9.55), line(9.98, 10.1)], "unknown", "may be outside the window"),
        ("no_crash", [watched(), crashed(25)], "held", "no node crashed"),
        ("no_crash", [crashed(15)], "violated", "child process geth, signal 6"),
        ("no_crash", [watched(), crashed(15, certain=False)], "unknown", "may have crashed"),
        ("no_crash", [watched(["n1"])], "unknown", "not watched"),
        ("no_crash", [watched(n1=28)], "unknown", "has not been running"),
        ("no_crash", [watched(), STOPPED], "unknown", "not seen again"),
        (
            "no_crash",
            [watched(), STOPPED, {"event": "started", "t": 2, "node": "n1"}],
            "held",
            "no node crashed",
        ),
    ],
)
def test_log_and_crash_results_depend_on_when_events_and_observation_gaps_occur_relative_to_the_fault(
    that, events, verdict, reason
):
    found = during_split(that, *events)
    assert found.verdict == verdict
    assert reason in found.reason


@pytest.mark.parametrize("exits", [[], [crashed(12)]], ids=["quiet", "exit"])
def test_no_crash_predicate_is_unknown_if_the_node_container_cannot_be_identified(exits):
    ambiguous = {"event": "ambiguous", "t": 0, "node": "n1", "containers": ["a", "b"]}
    result = during_split("no_crash", ambiguous, *exits, watched())
    assert result.verdict == "unknown"
    assert "find.container" in result.remedy
