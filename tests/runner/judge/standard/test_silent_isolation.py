"""Nodes that decline queries while they are cut off, for most of the run."""

import pytest

from runner.judge.judge import judge
from runner.predicates.chain.chain_safety import SILENT_FINALITY
from runner.scenario import load
from tests.builders.journals import Journal, World, chain, names
from tests.runner.judge.standard.test_first_try import QUERY

NODES = names(4)
CUT_AT, HEAL, END = 10, 60, 75
OWN = {"name": "own", "always": {"no_conflict": "finalized"}, "missing": "10%"}


def verdict_of(
    *, silent=("n1",), afterwards=chain, silent_from=CUT_AT + 2, audited_at=None, healed=HEAL, deadline=10
):
    def facts(t, node):
        if node not in silent or t <= silent_from:
            return chain(t)
        return "status 503" if t < HEAL + 3 else afterwards(t)

    sides = [NODES[:2], NODES[2:]] if len(silent) > 1 else [NODES[:1], NODES[1:]]
    journal = Journal(World(NODES, facts), END).split(CUT_AT, healed, sides)
    if audited_at:
        audit = {"points": [chain(audited_at)["finalized"]], "asked": 1, "why": ""}
        journal.add("audit", END - 1, fact="finalized", nodes=dict.fromkeys(NODES, audit))
    events = journal.events()
    for event in events:
        if event["event"] == "model" and CUT_AT <= event["t"] < healed:
            event["state"] |= {"cuts": {"blocks": sides, "cut": [[0, 1], [1, 0]]}}
    for node in events[0]["nodes"]:
        node["group"] = "nodes"
    network = {"driver": "local", "nodes": {"count": 4, "run": ["x"]}, "observe": QUERY, "quorum": "2/3"}
    timeline = [{"for": "50s", "isolate": "n1", "name": "split"}]
    document = {"seatrial": 2, "network": network, "timeline": timeline, "expect": [OWN]}
    return judge(load(document | {"recovery": f"{deadline}s"}).scenario, events)


def outcome(verdict, name="no conflict"):
    return next(one.verdict for one in verdict.expectations if one.name == name)


def test_a_node_that_returns_on_the_common_chain_holds_and_the_verdict_names_the_silence():
    verdict = verdict_of()
    assert (outcome(verdict), outcome(verdict, "no rollback")) == ("held", "held")
    assert [one.cause for one in verdict.not_checked if one.check == SILENT_FINALITY] == ["left_out"]
    assert outcome(verdict, "own") == "unknown"


@pytest.mark.parametrize(
    ("afterwards", "expected"),
    [
        (lambda t: chain(t, "x", since=30), "violated"),
        (lambda t: chain(t) | {"finalized": [1000, "own"]}, "unknown"),
        (lambda t: "status 503", "unknown"),
    ],
    ids=["forked", "at a height of its own", "never answers"],
)
def test_a_node_that_does_not_return_on_the_common_chain_does_not_hold(afterwards, expected):
    assert outcome(verdict_of(afterwards=afterwards)) == expected


@pytest.mark.parametrize(("deadline", "expected"), [(5, "unknown"), (50, "held")])
def test_the_node_has_until_the_deadline_to_find_a_peer(deadline, expected):
    assert outcome(verdict_of(healed=CUT_AT + 5, deadline=deadline)) == expected


def test_a_silence_that_preceded_the_fault_is_not_excused():
    assert outcome(verdict_of(silent_from=CUT_AT - 3)) == "unknown"


@pytest.mark.parametrize(("audited_at", "expected"), [(None, "unknown"), (3, "unknown"), (CUT_AT, "held")])
def test_if_all_were_silent_their_last_final_block_must_be_read_again(audited_at, expected):
    assert outcome(verdict_of(silent=NODES, audited_at=audited_at)) == expected
