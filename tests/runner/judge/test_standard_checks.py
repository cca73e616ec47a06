"""A timeline alone refuses each kind of damage, and a waiver removes only what it names."""

from math import ceil, inf

import pytest

from runner.judge.judge import index_of, judge
from runner.judge.standard.unstopped_versions import unstopped_versions
from runner.scenario import load
from runner.scenario.checks.waivers import waivers_of
from tests.builders import journals
from tests.builders.journals import Journal, World, names
from tests.builders.workload_events import Load
from tests.ci.marks import full

pytestmark = pytest.mark.long

NODES = names(4)
SPLIT, HEAL, KILL, RESTART, END = 12.0, 24.0, 50.0, 53.0, 80.0


def chain(t, *fork):
    return journals.chain(t, *fork) | {"state": [int(t), f"s{int(t)}"]}


def at_n1(since, facts, until=END + 1):
    return lambda t, node: facts(t) if node == "n1" and since <= t < until else chain(t)


def forked_head(t):
    return chain(t) | {"head": chain(t, "x")["head"]}


def rollback_at(t):
    return at_n1(t, lambda t: chain(t) | {"finalized": chain(t - 5)["finalized"]}, t + 1)


def shaped(**shaping):
    return {"links": {"blocks": [NODES], "shaped": [[0, 0, shaping]]}}


SLOW_LINKS = 12.5, shaped(delay_s=0.4)
DEFECTS = {
    "fork": (at_n1(HEAL, forked_head), "agree", "unrecovered"),
    "stuck node": (at_n1(HEAL, lambda t: chain(HEAL)), "progress", "unrecovered"),
    "halt": (lambda t, node: chain(min(t, RESTART)), "progress", "unrecovered"),
    "silence": (at_n1(HEAL, lambda t: "refused"), "up", "unrecovered"),
    "conflict": (at_n1(15, lambda t: chain(t, "x", 14), 19), "no_conflict", "conflict"),
    "rollback": (rollback_at(18), "never_back", "rollback"),
    "relapse": (at_n1(40, forked_head, 49), "agree", None),
    "no failover": (lambda t, node: chain(SPLIT if SPLIT < t < HEAL else t), "available", None),
}


def verdict_of(facts=lambda t, node: chain(t), derived=None, models=(), is_old=False, **keys):
    loaded = load(
        {
            "seatrial": 2,
            "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}},
            "timeline": [
                {"at": "2s", "for": "12s", "isolate": "n4", "name": "split"},
                {"at": "40s", "for": "3s", "kill": "n4", "name": "crash"},
            ],
            **keys,
        }
    )
    assert not loaded.problems
    world = World(NODES, lambda t, node: "refused" if node == "n4" and KILL < t < RESTART else facts(t, node))
    journal = Journal(world, END).split(SPLIT, HEAL, [NODES[:3], ["n4"]]).kill(KILL, RESTART, ["n4"])
    for t, state in models:
        journal.model(t, state)
    events = [
        {**one, "derived": derived or {}} if one["event"] == "steady" else one for one in journal.events()
    ]
    events[0] |= {} if is_old else {"narrow_excuses": True}
    return judge(loaded.scenario, events)


def failed(verdict):
    return {
        cause.condition for one in verdict.expectations if one.verdict == "violated" for cause in one.causes
    }


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("halt_s", "causes"), [(2, []), (9, ["impaired"])])
def test_an_outage_under_slow_links_is_not_reported_as_availability(halt_s, causes):
    verdict = verdict_of(lambda t, node: chain(14 if 14 < t < 14 + halt_s else t), models=[SLOW_LINKS])
    assert [one.cause for one in verdict.not_checked if one.check == "available"] == causes
    assert any(one.name == "quorum available" for one in verdict.expectations) != bool(causes)


def halts_in_split(t, node):
    return chain(14 if 14 < t < 23 else t)


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("before", "during", "is_violated"),
    [
        ({}, shaped(delay_s=0.25, loss=0.05), True),
        ({}, shaped(delay_s=0.2, jitter_s=0.1), False),
        ({}, shaped(delay_s=0.05) | {"clocks": {node: {"offset": 30} for node in NODES}}, False),
        (shaped(delay_s=0.4), shaped(delay_s=0.4, loss=0.02), True),
    ],
)
def test_an_ordinary_link_excuses_no_outage(before, during, is_violated):
    verdict = verdict_of(halts_in_split, models=[(1.0, before), (12.5, during)])
    assert ("available" in failed(verdict)) == is_violated


def test_an_ordinary_link_still_excuses_the_outage_of_a_stored_run():
    verdict = verdict_of(halts_in_split, models=[(12.5, shaped(delay_s=0.05))], is_old=True)
    assert [one.cause for one in verdict.not_checked if one.check == "available"] == ["impaired"]


def test_a_waiver_of_the_step_accepts_an_outage_under_slow_links():
    waiver = {"check": "available", "steps": "split", "reason": "it may halt"}
    verdict = verdict_of(lambda t, node: chain(14 if 14 < t < 23 else t), models=[SLOW_LINKS], waive=[waiver])
    assert "impaired" not in [one.cause for one in verdict.not_checked]


def test_a_healthy_network_holds_and_lists_what_was_not_checked():
    verdict = verdict_of()
    assert verdict.verdict == "held", verdict.reasons
    causes = {one.check: one.cause for one in verdict.not_checked}
    assert (causes["nothing_lost"], causes["graceful_stop"]) == ("unobserved", "never_stopped")
    assert not verdict.incidents


@pytest.mark.sampled(1)
@pytest.mark.parametrize("name", DEFECTS)
def test_a_defect_violates_its_standard_check(name):
    facts, check, _ = DEFECTS[name]
    verdict = verdict_of(facts)
    assert verdict.verdict == "violated"
    assert check in failed(verdict)


@pytest.mark.parametrize("name", [name for name, defect in DEFECTS.items() if defect[2]])
def test_a_stored_run_in_format_1_holds_but_names_the_damage(name):
    facts, _, kind = DEFECTS[name]
    verdict = verdict_of(facts, seatrial=1, expect=[{"always": "no_crash"}])
    assert verdict.verdict == "held"
    assert kind in {one.kind for one in verdict.incidents if one.is_damage}


def test_a_lenient_expectation_removes_no_standard_check():
    lenient = {"after": "split", "within": "10s", "that": {"agree": {"fact": "head", "but": "n1"}}}
    assert "agree" in failed(verdict_of(DEFECTS["fork"][0], expect=[lenient]))


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("deadline", "outcome"), [("15s", "held"), ("4s", "violated")])
def test_recovery_sets_the_deadline(deadline, outcome):
    assert verdict_of(at_n1(HEAL, forked_head, HEAL + 9), recovery=deadline).verdict == outcome


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("scope", "t", "outcome"),
    [
        ({}, 18, "held"),
        ({"nodes": "n1"}, 18, "held"),
        ({"nodes": "n2"}, 18, "violated"),
        ({"steps": "split"}, 18, "held"),
        ({"steps": "split"}, 51, "violated"),
        ({"steps": "kill"}, 51, "held"),
        ({"steps": "kill"}, 18, "violated"),
        ({"check": "no_conflict"}, 18, "violated"),
        ({"fact": "height"}, 18, "violated"),
    ],
)
def test_a_waiver_covers_only_its_check_nodes_and_steps(scope, t, outcome):
    verdict = verdict_of(rollback_at(t), waive={"check": "never_back", "reason": "by design", **scope})
    assert verdict.verdict == outcome, verdict.reasons
    assert [one.reason for one in verdict.waivers] == ["by design"]
    assert outcome == "violated" or not any(one.is_damage for one in verdict.incidents)


@pytest.mark.parametrize(("ahead", "outcome"), [(0, "held"), (1, "violated")])
def test_the_nodes_of_an_idle_chain_must_end_at_the_same_height(ahead, outcome):
    def facts(t, node):
        return chain(5 + ahead * (node == "n4" and t > KILL))

    verdict = verdict_of(facts, {"idle": True})
    assert verdict.verdict == outcome, verdict.reasons


@pytest.mark.parametrize("rate", [1, full(2), full(20)])
@pytest.mark.parametrize(("refuses_from", "outcome"), [(100, "held"), (35, "violated")])
def test_a_slow_workload_has_its_baseline_from_the_steady_state(rate, refuses_from, outcome):
    def answer(node, due):
        return ("refused", "full") if node == "n1" and due > refuses_from else ("ok", 4.0)

    document = {
        "seatrial": 2,
        "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}},
        "workload": {"name": "payments", "send": "transactions", "rate": f"{rate}/s"},
        "timeline": [{"for": "4s", "isolate": "n4", "name": "split"}],
    }
    journal = Journal(World(NODES, lambda t, node: chain(t)), 100.0, zero=30.0).split(
        31, 35, [NODES[:3], ["n4"]]
    )
    Load(NODES, 100.0, at=1.0, rate=rate, answer=answer).write(journal)
    journal.add("load_control", 2.0, load="payments", request="send")
    results = judge(load(document).scenario, journal.events()).expectations
    assert [one.verdict for one in results if one.name.startswith("full recovery")] == [outcome]


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("block_s", "halts_at", "result"),
    [(12, inf, "held"), (12, 85, "open_outage"), (0.5, inf, "held"), (0.5, 100, "open_outage")],
)
def test_the_wait_for_the_next_block_of_acknowledgements_is_no_outage(block_s, halts_at, result):
    """go-spacemesh confirms all payments of a layer at once, every 12 s."""

    def answer(node, due):
        confirmed = ceil(due / block_s + 0.2) * block_s  # a late payment misses the next block
        return ("refused", "halted") if halts_at < confirmed < 120 else ("ok", 1000 * (confirmed - due))

    document = {
        "seatrial": 2,
        "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}},
        "workload": {"name": "payments", "send": "transactions", "rate": "4/s"},
        "recovery": "180s",
        "timeline": [{"for": "45s", "isolate": "n4", "name": "split"}],
    }
    journal = Journal(World(NODES, lambda t, node: chain(t)), 160.0, zero=60.0)
    Load(NODES, 160.0, at=1.0, rate=4, timeout=60.0, answer=answer).write(journal)
    verdict = judge(load(document).scenario, journal.split(61, 106, [NODES[:3], ["n4"]]).events())
    results = [one.verdict for one in verdict.expectations if one.name == "quorum available"]
    assert results + [one.cause for one in verdict.not_checked if one.check == "available"] == [result]


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("copies", "kinds"), [(0, ["lost_write"]), (1, []), (2, ["duplicate_write"])])
def test_waived_damage_to_writes_is_still_listed(copies, kinds):
    document = {
        "seatrial": 2,
        "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}},
        "workload": {"name": "payments", "send": "transactions", "rate": "8/s"},
        "timeline": [{"for": "4s", "isolate": "n4", "name": "split"}],
        "waive": [{"check": check, "reason": "by design"} for check in ("nothing_lost", "nothing_twice")],
    }
    journal = Journal(World(NODES, lambda t, node: chain(t)), 40.0).split(11, 15, [NODES[:3], ["n4"]])
    Load(NODES, 40.0, at=1.0, rate=8, stored=lambda *write: copies if write[2] == 20 else 1).write(journal)
    verdict = judge(load(document).scenario, journal.events())
    assert (verdict.verdict, [one.kind for one in verdict.incidents if one.waived]) == ("held", kinds)


def test_the_final_stop_avoids_nodes_whose_crashes_are_waived():
    scenario = load(
        {
            "seatrial": 2,
            "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}},
            "timeline": [{"for": "4s", "isolate": "n4"}],
            "waive": {"check": "no_crash", "nodes": ["n1", "n4"], "reason": "known"},
        }
    ).scenario
    index, _ = index_of(Journal(World(NODES), 10.0).events())
    (version,) = unstopped_versions(index, scenario.network, waivers_of(scenario))
    assert version.nodes == ("n2", "n3")


def test_a_later_waiver_does_not_cover_a_recovery_that_its_step_interrupted():
    waivers = [{"check": check, "steps": "crash", "reason": "slow"} for check in ("agree", "progress")]
    assert verdict_of(DEFECTS["stuck node"][0], recovery="40s", waive=waivers).verdict == "inconclusive"


@pytest.mark.parametrize(("pause_s", "outcome"), [(8, "held"), (20, "violated")])
def test_a_pause_that_the_healthy_chain_took_is_no_halt(pause_s, outcome):
    verdict = verdict_of(lambda t, node: chain(min(t, max(29, t - pause_s))), {"rest_s": 8.0}, recovery="4s")
    assert verdict.verdict == outcome, verdict.reasons


STALLED_DISK = {"syscalls": {"n1": [{"do": "stall", "call": "fsync"}]}}


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("state", "lost", "outcome"),
    [
        (STALLED_DISK, 0, "held"),
        (STALLED_DISK, 45, "violated"),
        ({"clocks": {"n1": {"offset_s": 15.0}}}, 0, "unknown"),
    ],
)
def test_a_stalled_disk_excuses_a_long_silence_but_no_rollback(state, lost, outcome):
    def facts(t, node):
        return chain(t) if node != "n1" or t < 12 else "timeout" if t < 50 else chain(t - lost)

    network = {"driver": "local", "nodes": {"count": 4, "use": "devnet"}}
    timeline = [{"for": "38s", "fsync": {"of": "n1", "stall": True}}]
    scenario = load({"seatrial": 2, "network": network, "timeline": timeline}).scenario
    journal = Journal(World(NODES, facts), 60.0)
    journal.model(12.0, state)
    journal.model(50.0, {})
    results = judge(scenario, journal.events()).expectations
    assert [one.verdict for one in results if one.name == "no rollback"] == [outcome]
