"""Byzantine nodes owe no check and give no evidence. The honest nodes owe everything."""

import json
from random import Random

import pytest

from faults.fields import Targets
from faults.node_pool import Pool
from faults.select import select
from runner.judge.judge import index_of, judge
from runner.judge.live.live_judge import LiveJudge
from runner.records.journal import Reader
from runner.scenario import load
from runner.tables.requests import throughput_rows
from tests.builders import journals
from tests.builders.journals import ZERO, Journal, World, expect, names, scenario
from tests.builders.workload_events import Load
from tests.ci.marks import full, full_except

pytestmark = pytest.mark.long

NODES = names(4)
TURN, SPLIT, HEAL, END = 10.0, 22.0, 32.0, 56.0
BOTH = pytest.mark.parametrize("since", [None, TURN], ids=["group", "step"])
SLOW_BOTH = pytest.mark.parametrize("since", [full(None, id="group"), pytest.param(TURN, id="step")])


def chain(t, *fork):
    return journals.chain(t, *fork) | {"state": [int(t), f"s{int(t)}"]}


def declared(journal, nodes, since):
    """Return the events of a journal in which ``nodes`` are Byzantine from a step on, or from the start."""
    if since is not None:
        journal.step("turn", "byzantine", since, since, targets=nodes, claims=("byzantine",)).model(since, {})
    events = journal.events()
    events[0]["narrow_excuses"] = True
    for node in events[0]["nodes"]:
        node["byzantine"] = since is None and node["name"] in nodes
    return events


def verdict_of(facts, since, byzantine=("n4",), *extra, cut_off="n4"):
    timeline = [{"at": "17s", "for": "10s", "isolate": cut_off, "name": "split"}]
    network = {"driver": "local", "nodes": {"count": 4, "use": "devnet"}}
    loaded = load({"seatrial": 2, "network": network, "timeline": timeline})
    journal = Journal(World(NODES, facts), END)
    journal.split(SPLIT, HEAL, [[node for node in NODES if node != cut_off], [cut_off]])
    journal.extra += extra
    return judge(loaded.scenario, declared(journal, list(byzantine), since))


def failed(verdict):
    violated = (one for one in verdict.expectations if one.verdict == "violated")
    return {cause.condition for one in violated for cause in one.causes}


def crash(node, t):
    return {"t": t, "event": "exited", "node": node, "pid": 7, "code": 2, "expected": False}


LIES = {
    "another chain": lambda t: chain(t, "x"),
    "far ahead": lambda t: chain(1000 * t),
    "backwards": lambda t: chain(END - t),
    "silence": lambda t: "refused",
}


@BOTH
@pytest.mark.parametrize("lie", full_except(LIES, "another chain"))
def test_what_a_byzantine_node_reports_is_no_counterexample(lie, since):
    def facts(t, node):
        return LIES[lie](t) if node == "n4" and t >= (since or 0) else chain(t)

    verdict = verdict_of(facts, since, ["n4"], crash("n4", 50.0))
    assert (verdict.verdict, verdict.incidents) == ("held", ())
    assert verdict.byzantine == {"n4": since and since - ZERO}
    assert [one.cause for one in verdict.not_checked].count("byzantine") == 1


@pytest.mark.sampled(1)
@SLOW_BOTH
@pytest.mark.parametrize(
    ("honest", "check"),
    [
        (lambda t, node: chain(min(t, 15)), "progress"),
        (lambda t, node: chain(SPLIT if SPLIT < t < HEAL else t), "available"),
        (lambda t, node: chain(t, "x", 14) if node == "n1" and 15 < t < 19 else chain(t), "no_conflict"),
    ],
)
def test_a_byzantine_node_that_looks_healthy_hides_no_failure_of_the_honest_ones(honest, check, since):
    assert check in failed(verdict_of(lambda t, node: chain(t) if node == "n4" else honest(t, node), since))


@pytest.mark.parametrize(("byzantine", "result"), [(["n4"], "violated"), (["n3", "n4"], "held")])
def test_without_a_timeline_the_honest_nodes_are_watched(byzantine, result):
    groups = [{"count": 3, "use": "devnet"}, {"group": "evil", "use": "devnet", "byzantine": True}]
    loaded = load({"seatrial": 2, "network": {"driver": "local", "nodes": groups}})
    events = declared(Journal(World(NODES, lambda t, node: chain(min(t, 8))), 25.0), byzantine, None)
    assert judge(loaded.scenario, events).verdict == result


def test_what_a_node_did_before_its_step_still_counts():
    def facts(t, node):
        return chain(t, "x") if node == "n4" and 7 < t < 9 else chain(t)

    assert failed(verdict_of(facts, TURN, ["n4"], crash("n4", TURN - 0.1))) >= {"no_conflict", "no_crash"}


@SLOW_BOTH
def test_more_than_f_byzantine_nodes_may_halt_the_chain_but_excuse_nothing_else(since):
    def halted(t, node):
        return chain(min(t, 15))

    verdict = verdict_of(halted, since, ["n3", "n4"])
    assert verdict.verdict == "held"
    assert [one.cause for one in verdict.not_checked].count("byzantine") == 2
    silent = verdict_of(lambda t, n: "refused" if n == "n1" and t > 15 else halted(t, n), since, ["n3", "n4"])
    assert failed(silent) == {"up"}


@SLOW_BOTH
def test_byzantine_stake_counts_against_the_quorum_during_a_fault(since):
    verdict = verdict_of(lambda t, node: chain(SPLIT if SPLIT < t < HEAL else t), since, cut_off="n1")
    assert verdict.verdict == "held"


def test_a_step_that_takes_the_quorum_does_not_hide_a_pending_recovery():
    verdict = verdict_of(lambda t, node: chain(min(t, HEAL)), HEAL + 3, ["n3", "n4"])
    assert verdict.verdict == "inconclusive"


def test_a_run_without_an_honest_node_is_not_held():
    events = declared(Journal(World(NODES), 20.0), NODES, TURN)
    assert judge(scenario(expect("always", "no_crash")), events).verdict == "inconclusive"


def test_a_step_that_never_ran_exempts_nobody():
    journal = Journal(World(NODES), 20.0).step(
        "turn", "byzantine", TURN, TURN, targets=["n4"], claims=("byzantine",)
    )
    assert judge(scenario(expect("always", "no_crash")), journal.events()).gaps == ("fault",)
    assert not index_of(declared(Journal(World(NODES), 8.0), ["n4"], TURN))[0].byzantine.since


@SLOW_BOTH
@pytest.mark.parametrize(
    ("condition", "result"),
    [
        ({"log": "attack"}, "violated"),
        ({"not": {"log": "attack"}}, "held"),
        ({"up": {"of": ["n3", "n4"]}}, "held"),
        ({"up": {"where": "synced"}}, "held"),
        ({"progress": {"fact": "height", "share": "any"}}, "violated"),
    ],
)
def test_expectations_see_only_the_honest_nodes(condition, result, since):
    world = World(NODES, lambda t, node: chain(t if node == "n4" else min(t, 12)))
    journal = Journal(world, 30.0).add("log", 20.0, node="n4", pattern="attack", text="attack")
    verdict = judge(scenario(expect("always", condition)), declared(journal, ["n4"], since))
    assert verdict.expectations[0].verdict == result


@pytest.mark.parametrize("check", ["up", "no_crash"])
def test_an_expectation_on_byzantine_nodes_alone_is_unknown(check):
    events = declared(Journal(World(NODES), 20.0), ["n4"], None)
    assert judge(scenario(expect("always", {check: {"of": "n4"}})), events).verdict == "inconclusive"


@pytest.mark.parametrize(("named", "claimed_id", "leaders"), [("id4", "id4", ["n4"]), ("id1", "id1", ["n1"])])
def test_the_honest_nodes_alone_say_who_leads(named, claimed_id, leaders):
    def facts(t, node):
        lie = {"id": claimed_id, "leader": claimed_id}
        return chain(t) | (lie if node == "n4" else {"id": f"id{node[1]}", "leader": named})

    live = LiveJudge(scenario())
    for event in declared(Journal(World(NODES, facts), 8.0), ["n4"], None):
        live.feed(event)
    assert live.history.snapshot.byzantine["n4"].facts["height"] == 8
    chosen = select(Targets(where="leader"), Pool(live.history.roster.nodes, Random(0), facts=live.facts()))
    assert list(chosen) == leaders


def with_writes(since, stored, **fields):
    journal = Journal(World(NODES), 30.0)
    Load(NODES, 25.0, stored=stored, **fields).write(journal)
    return declared(journal, ["n4"], since)


@BOTH
def test_only_honest_nodes_acknowledge_writes_and_must_keep_them(since):
    def stored(reader, node, number, due):
        return 2 * number % 3 if reader == "n4" else not (node == "n4" and due + 0.004 >= (since or 0))

    verdict = judge(scenario(expect("always", "nothing_lost")), with_writes(since, stored))
    assert verdict.verdict == "held"
    (figures,) = verdict.workload.values()
    assert figures.sent == figures.acknowledged == 750 + (62 if since else 0)
    assert (figures.node_outage, figures.duplicated or 0) == (None, 0)


def test_throughput_counts_only_honest_acknowledgements(tmp_path):
    path = tmp_path / "journal.jsonl"
    path.write_text("".join(f"{json.dumps(event)}\n" for event in with_writes(None, lambda *_: 1)))
    assert {row[-1] for row in throughput_rows(Reader(path), 2.0)} == {37.5}


def test_a_write_that_a_node_acknowledged_before_its_step_must_survive():
    events = with_writes(TURN, lambda reader, node, number, due: node != "n4")
    assert judge(scenario(expect("always", "nothing_lost")), events).verdict == "violated"


@BOTH
def test_acknowledgements_of_a_byzantine_node_are_no_service(since):
    def answer(node, due):
        return ("ok", 4.0) if node == "n4" or due < 15 else ("refused", "status 503")

    events = with_writes(since, lambda *_: 1, answer=answer)
    assert judge(scenario(expect("always", {"available": "3s"})), events).verdict == "violated"


@BOTH
@pytest.mark.parametrize(("reader", "writer", "stale"), [("n4", "0", 0), ("n1", "3", 0), ("n1", "1", 1)])
def test_a_read_is_stale_only_between_honest_nodes(reader, writer, stale, since):
    journal = Journal(World(NODES), 30.0).add(
        "read", 20.0, load="payments", node=reader, there={}, missing={writer: "150"}
    )
    Load(NODES, 25.0).write(journal)
    assert len(index_of(declared(journal, ["n4"], since))[0].loads["payments"].reads.stale) == stale


@BOTH
def test_register_operations_at_a_byzantine_node_have_unknown_outcomes(since):
    journal = Journal(World(NODES), 30.0)
    Load(NODES, ZERO, seeks=False, header={"register": {"keys": 1, "cas": False}}).write(journal)
    report = {"sent": 1, "operations": [[0, "read", 0, 20e6, 20.1e6, "ok", "forged"]]}
    clock = {"host": "", "offset_s": 0.0, "error_s": 0.0}
    journal.add("load", 21.0, load="payments", late_s=0.0, nodes={"n3": report, "n4": report}, clock=clock)
    operations = index_of(declared(journal, ["n4"], since))[0].loads["payments"].register.operations
    assert {one.node: one.outcome for one in operations} == {"n3": "ok", "n4": "unknown"}
