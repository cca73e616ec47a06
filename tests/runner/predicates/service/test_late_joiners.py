"""A node that a step starts later owes a workload nothing until then."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, chain, expect, scenario
from tests.runner.predicates.service.test_workload_coverage import N, recorded


def judged(journal, expectation, *, joins_at):
    """Judge a run in which n2 waits for a ``start`` step at ``joins_at`` (None: it is never started)."""
    for node in N:
        if node != "n2":
            journal.add("started", 0.5, node=node, pid=7, why="first")
    if joins_at is not None:
        journal.model(joins_at, {}).extra[-1]["events"] = [{"do": "start", "nodes": ["n2"]}]
        journal.add("started", joins_at + 0.05, node="n2", pid=8, why="first")
    facts = journal.world.facts
    journal.world.facts = lambda t, node: (
        "refused" if node == "n2" and t < (joins_at or 99) else facts(t, node)
    )
    header, *events = journal.events()
    header["nodes"][1]["waits"] = True
    return judge(scenario(expectation), [header, *events])


@pytest.mark.parametrize(
    ("joins_at", "serves_from", "verdict"), [(14.0, 14.5, "held"), (None, 99, "held"), (14.0, 99, "unknown")]
)
def test_no_stale_read_predicate_checks_a_late_joiner_only_after_that_node_has_started(
    joins_at, serves_from, verdict
):
    journal = recorded(reads=lambda writer, reader, due: reader != "n2" or due > serves_from)
    (found,) = judged(journal, expect("always", "no_stale_read"), joins_at=joins_at).expectations
    assert found.verdict == verdict


@pytest.mark.parametrize(("joins_at", "verdict"), [(None, "held"), (14.0, "unknown")])
def test_final_audit_does_not_need_a_response_from_a_node_that_was_never_started(joins_at, verdict):
    journal = recorded(read={"n2": "refused"}, stored=lambda reader, *_: reader != "n2")
    (found,) = judged(journal, expect("always", "nothing_lost"), joins_at=joins_at).expectations
    assert found.verdict == verdict


@pytest.mark.parametrize(("serves_from", "verdict"), [(26.0, "held"), (99, "violated")])
def test_a_late_joiner_is_compared_with_the_baseline_of_the_other_nodes(serves_from, verdict):
    journal = recorded(
        answer=lambda node, due: ("ok", 4.0) if node != "n2" or due > serves_from else ("refused", "refused")
    )
    found = judged(journal, expect("after", {"serves": {"of": "n2"}}, of="split", within="5s"), joins_at=26.0)
    assert found.expectations[0].verdict == verdict


@pytest.mark.parametrize(("joins_at", "verdict"), [(11.0, "held"), (9.0, "violated")])
def test_a_recovery_does_not_wait_for_a_node_that_a_later_step_starts(joins_at, verdict):
    def facts(t, node):
        return "refused" if (node == "n2" and t < 17) or (node == "n1" and 8 < t < 11.5) else chain(t)

    journal = Journal(World(list(N), facts=facts), 30.0).split(8, 10, [N[:1], N[1:]])
    found = judged(journal, expect("after", "height > 0", of="split", within="3s"), joins_at=joins_at)
    assert found.expectations[0].verdict == verdict
