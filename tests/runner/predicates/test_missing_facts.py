"""A fact that a node stops reporting becomes unknown for every predicate."""

import pytest

from runner.evidence.findings.finding import Answer
from tests.builders.journals import Journal, World, chain, found, names

N = names(4)
HELD, VIOLATED, UNKNOWN = Answer.HELD, Answer.VIOLATED, Answer.UNKNOWN


def network(facts, until=14.0):
    return Journal(World(list(N), facts), until=until)


def everything(t):
    return {**chain(t), "leader": "n1", "layer": int(t), "sum": f"s{int(t)}", "clock_error": 0.0, "lag": 0}


def without_facts(*facts, node="n2", since=10.0):
    """Build facts for a node that keeps responding, but stops reporting these facts."""

    def facts_of(t, n):
        reported = everything(t)
        return {k: v for k, v in reported.items() if k not in facts} if n == node and t >= since else reported

    return network(facts_of)


REQUIRED_FACTS = [
    ({"agree": "head"}, "head"),
    ({"agree": "leader"}, "leader"),
    ({"agree": {"fact": "sum", "per": "layer"}}, "sum"),
    ({"agree": {"fact": "sum", "per": "layer"}}, "layer"),
    ({"progress": "finalized"}, "finalized"),
    ({"progress": {"fact": "layer", "gain": 1}}, "layer"),
    ({"progress": {"fact": "finalized", "rate": "50%"}}, "finalized"),
    ({"stalled": {"fact": "layer", "gain": 100}}, "layer"),
    ({"no_conflict": "finalized"}, "finalized"),
    ({"never_back": "finalized"}, "finalized"),
    ({"never_back": "layer"}, "layer"),
    ("fresh_final", "finalized"),
    ("prefix_intact", "finalized"),
    ("synced", "synced"),
    ("leader == n1", "leader"),
    ("finality_age < 1m", "finalized"),
    ("fork_depth <= 5", "head"),
    ("clock_error < 1s", "clock_error"),
]


@pytest.mark.parametrize(("expression", "fact"), REQUIRED_FACTS, ids=[f"{e}-{f}" for e, f in REQUIRED_FACTS])
def test_fact_that_is_no_longer_reported_makes_the_result_unknown(expression, fact):
    assert found(without_facts("nothing"), expression).answer is HELD, "held while the fact is reported"
    now = found(without_facts(fact), expression)
    assert (now.answer, "n2" in now.reason) == (UNKNOWN, True), now.reason
    assert found(without_facts(fact), expression, at=9.9).answer is HELD


@pytest.mark.parametrize(("expression", "fact"), REQUIRED_FACTS, ids=[f"{e}-{f}" for e, f in REQUIRED_FACTS])
def test_result_is_known_again_once_the_fact_is_reported_again(expression, fact):
    def facts_of(t, n):
        return {k: v for k, v in everything(t).items() if n != "n2" or not 9.5 <= t < 11 or k != fact}

    assert found(network(facts_of), expression, at=10.5, since=9.5).nodes["n2"][0] is UNKNOWN
    assert found(network(facts_of), expression).answer is HELD


def test_predicate_is_unknown_if_its_fact_is_absent_from_a_full_state_sample():
    journal = without_facts("nothing").events()
    last = [e for e in journal if e["event"] == "sample"][-1]
    last["key"] = True
    last["nodes"] = {n: {"answers": True, "facts": {"head": [14, "b0014"]}} for n in N}

    class Written:
        def events(self):
            return journal

    assert found(Written(), "synced").answer is UNKNOWN
    assert found(Written(), {"agree": "finalized"}).answer is UNKNOWN
    assert found(Written(), {"agree": "head"}).answer is HELD


@pytest.mark.parametrize("expression", [{"no_conflict": "finalized"}, {"never_back": "finalized"}])
def test_result_is_unknown_if_a_node_never_reports_the_fact_unless_the_node_was_always_down(expression):
    mute = network(lambda t, n: {"height": int(t)} if n == "n3" else chain(t))
    assert found(mute, expression).answer is UNKNOWN
    assert "n3 does not report finalized" in found(mute, expression).reason
    down = network(lambda t, n: "refused" if n == "n3" else chain(t))
    down.model(0.5, {"status": {"n3": {"is": "down"}}})
    assert found(down, expression).answer is HELD


@pytest.mark.parametrize("expression", [{"no_conflict": "finalized"}, {"never_back": "finalized"}])
def test_result_is_unknown_if_a_node_stops_responding_unless_a_fault_killed_the_node(expression):
    def mute(t, n):
        return "timeout" if n == "n3" and t >= 8 else chain(t)

    assert found(network(mute), expression).answer is UNKNOWN
    assert "n3 has not reported finalized since 2.5 s" in found(network(mute), expression).reason
    assert found(network(mute), expression, at=9.0).answer is HELD, "one answer may be late"
    killed = network(mute).model(8.0, {"status": {"n3": {"is": "down"}}})
    assert found(killed, expression).answer is HELD


def test_finality_age_keeps_growing_while_a_node_briefly_reports_no_facts():
    def facts_of(t, n):
        return {} if n == "n2" and 9 <= t < 11 else chain(min(t, 7))

    assert found(network(facts_of), "finality_age < 5s").answer is VIOLATED


def test_reason_explains_why_a_fact_is_missing():
    journal = without_facts("head").events()
    for event in journal:
        if event["event"] == "sample" and event["t"] >= 10:
            event["nodes"]["n2"] |= {"answers": True, "why": "nothing from /head: timeout"}

    class Written:
        def events(self):
            return journal

    assert (
        "n2 does not report head (nothing from /head: timeout)" in found(Written(), {"agree": "head"}).reason
    )


@pytest.mark.parametrize(
    ("why", "words"),
    [
        ("status 405", "n2 responds with status 405"),
        ("its response is no JSON", "n2 responds, but its response is no JSON"),
        ("refused", "n2 does not respond (refused)"),
    ],
)
def test_unusable_response_violates_up_and_the_reason_describes_it(why, words):
    finding = found(network(lambda t, n: why if n == "n2" else chain(t)), "up")
    assert (finding.answer, finding.reason) == (VIOLATED, words)


@pytest.mark.parametrize(
    "expectation",
    [
        "height > 100",
        {"agree": "head"},
        {"progress": "height"},
        {"stalled": "height"},
        "clock_error > 1s",
    ],
)
def test_negated_predicate_is_unknown_if_nodes_report_no_facts(expectation):
    journal = network(lambda t, n: "status 500" if n == "n2" else everything(t))
    assert found(journal, expectation, phase="after").answer is VIOLATED
    alone = network(lambda t, n: "status 500")
    assert found(alone, {"not": expectation}).answer is UNKNOWN
    assert found(alone, {"not": {"not": expectation}}).answer is UNKNOWN
    assert found(alone, {"not": "up"}).answer is HELD, "that it does not respond is what is asked there"
