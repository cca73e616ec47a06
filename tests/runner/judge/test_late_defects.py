"""Defects that a window's end, a supervisor or an idle node could hide."""

import pytest

from faults.starve import NO_SPACE
from runner.judge.judge import judge
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.runner.verification.test_limits_dns_resets import disk, starved

SIDES = [["n1", "n2"], ["n3", "n4"]]


def result(journal, expectation):
    return judge(scenario(expectation), journal.events()).expectations[0].verdict


@pytest.mark.parametrize("that", [[{"progress": "height"}], ["connected", {"progress": "height"}]])
@pytest.mark.parametrize(
    ("halt", "nodes", "verdict"),
    [
        ((33, 99), names(4), "violated"),
        ((33, 99), ["n3"], "violated"),
        ((33, 35.6), names(4), "held"),
        ((36, 99), names(4), "held"),
    ],
    ids=["halt", "one node", "late block", "after the close"],
)
def test_a_block_that_is_overdue_when_a_recovery_window_closes_is_awaited(halt, nodes, verdict, that):
    def facts(t, node):
        return chain(halt[0] if node in nodes and halt[0] <= t < halt[1] else t)

    journal = Journal(World(names(4), facts), 50).split(10, 20, SIDES)
    assert result(journal, expect("after", *that, of="split", within="12s", hold="3s")) == verdict


@pytest.mark.parametrize(
    ("delay_s", "within", "verdict"), [(20, "8s", "held"), (120, "8s", "unknown"), (120, "3m", "held")]
)
def test_a_supervisor_may_not_delay_a_start_beyond_the_deadline(delay_s, within, verdict):
    started = 20 + delay_s

    def is_down(t, node):
        return node == "n2" and 10 < t < started

    world = World(names(4), lambda t, node: "refused" if is_down(t, node) else chain(t))
    world.process_state = lambda t, node: "none" if is_down(t, node) else "running"
    journal = Journal(world, started + (20 if within == "8s" else 190)).kill(10, 20, ["n2"])
    next(one for one in journal.extra if one["event"] == "started")["t"] = started
    assert result(journal, expect("after", "up", of="crash", within=within)) == verdict


@pytest.mark.parametrize(
    ("reaction", "effective", "verdict"),
    [
        ("none", None, "inconclusive"),
        ("earlier line", None, "inconclusive"),
        ("line", True, "held"),
        ("exit", True, "held"),
        ("silence", True, "held"),
        ("halt", True, "violated"),
    ],
)
def test_a_full_disk_is_verified_only_if_a_target_reacts(reaction, effective, verdict):
    journal = starved((17.0, disk(False, "No space left on device")), (20.5, disk(True)), disk_full=True)
    if "line" in reaction:
        journal.add("log", 12 if reaction == "line" else 7, node="n1", pattern=NO_SPACE, text="ENOSPC")
    elif reaction == "exit":
        journal.add("crashed", 12, node="n1", pid=3, code=1)
    elif reaction == "silence":
        journal.world.facts = lambda t, node: "timeout" if node == "n1" and 12 < t < 18 else chain(t)
    elif reaction == "halt":
        journal.world.facts = lambda t, node: chain(min(t, 12))
    header, *events = journal.events()
    recovers = expect("after", {"progress": {"fact": "height", "of": "n2"}}, of="bad", within="4s")
    judged = judge(scenario(recovers), [header | {"log_patterns": [NO_SPACE]}, *events])
    assert (judged.verdict, judged.faults[0].effective) == (verdict, effective)
