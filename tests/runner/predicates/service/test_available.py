"""``available``: the model's healthy quorum, and the service and progress that are required of it."""

from types import SimpleNamespace

import pytest

from runner.evidence.findings.finding import Answer
from runner.judge.judge import judge
from runner.predicates.standard.availability import AvailableInFaults
from runner.scenario import load
from runner.scenario.model import Expectation, Named
from runner.state.desired_state import AppliedState, ModelTimeline
from runner.state.healthy_quorum import HealthyQuorums
from runner.state.node_timeline import NodeTimeline
from tests.builders.journals import Journal, World, expect, found, names, scenario
from tests.builders.workload_events import Load
from tests.runner.predicates.service.test_linearizable import editing, recorded
from tests.runner.scenario import scenario_texts

pytestmark = pytest.mark.long

N = names(5)
DOWN = {"is": "down"}


def cuts(blocks, *pairs):
    return {"cuts": {"blocks": [[f"n{i}" for i in block] for block in blocks], "cut": list(pairs)}}


def slow(ms, blocks=("12345",), pairs=((0, 0),)):
    named = [[f"n{i}" for i in block] for block in blocks]
    return {"links": {"blocks": named, "shaped": [[*pair, {"delay_ms": ms}] for pair in pairs]}}


def quorum(*states, quorum=0.5, baseline=None):
    """Return the healthy and the connected nodes after the states, which are applied a second apart."""
    changes = [AppliedState(t, t, t, state) for t, state in enumerate([baseline or {}, *states])]
    timeline = SimpleNamespace(occurrences={"f": SimpleNamespace(start=1.0, claims=(), rolls=False)})
    header = {"nodes": [{"name": name} for name in N], "quorum": quorum}
    line = ModelTimeline(changes)
    states = NodeTimeline(line)
    states.record_header(header)
    period = HealthyQuorums(header, timeline, line, states).at(99.0)
    unslowed = (period.healthy, period.connected) if period.is_healthy else ((), ())
    return tuple("".join(name[1:] for name in nodes) for nodes in unslowed)


@pytest.mark.parametrize(
    ("state", "healthy", "connected"),
    [
        ({}, "12345", "12345"),
        ({"status": {"n1": DOWN, "n2": {"is": "paused"}}}, "345", "345"),
        ({"status": dict.fromkeys(N[:3], DOWN)}, "", ""),
        ({"syscalls": {"n1": [{"do": "delay"}]}, "clocks": {"n2": {"offset_s": 9}}}, "345", "12345"),
        ({"versions": {"n1": "v2"}}, "12345", "12345"),
        (cuts(["12", "345"], [0, 1], [1, 0]), "345", "345"),
        (cuts(["12", "345"], [0, 1]), "345", "345"),
        ({**cuts(["12", "345"], [0, 1], [1, 0]), "status": {"n5": DOWN}}, "", ""),
        (cuts(["12", "3", "45"], [0, 2], [2, 0]), "123", "12345"),
        (slow(200), "", ""),
        (slow(200, ["1", "2345"], [(0, 1)]), "2345", "12345"),
    ],
)
def test_the_quorum_is_derived_from_the_fault_model(state, healthy, connected):
    assert quorum(state) == (healthy, connected)


def test_link_that_is_only_as_slow_as_its_baseline_does_not_exclude_nodes_from_the_healthy_quorum():
    assert quorum({**slow(50), "status": {"n1": DOWN}}, baseline=slow(50))[0] == "2345"
    assert quorum(slow(250), baseline=slow(50))[0] == ""


def test_quorum_requires_strictly_more_than_the_configured_fraction():
    assert quorum({"status": {"n1": DOWN}}, quorum=0.8)[0] == ""


@pytest.mark.parametrize(
    ("more", "healthy"),
    [
        ({"wipe": True}, "2345"),
        ({"disk": [{"do": "flip"}]}, "2345"),
        ({"disk": [{"do": "power_loss"}]}, "12345"),
    ],
)
def test_node_that_lost_data_does_not_count_towards_the_healthy_quorum(more, healthy):
    assert quorum({"status": {"n1": DOWN | more}}, {})[0] == healthy


def split(sides=(N[:4], N[4:])):
    return Journal(World(list(N)), until=50.0).split(15, 40, list(sides))


def served(fails, journal=None, why=("unknown", "timeout"), **more):
    sent = Load(
        list(N), until=49.5, answer=lambda node, due: why if fails(node, due) else ("ok", 4.0), **more
    )
    return sent.write(journal or split())


def result(journal, that="10s", phase="always", **rest):
    [found] = judge(scenario(expect(phase, {"available": that}, **rest)), journal.events()).expectations
    return found


@pytest.mark.parametrize(
    ("fails", "verdict"),
    [
        (lambda node, t: node == "n5" and 15 < t < 40, "held"),
        (lambda node, t: 15 < t < 23, "held"),
        (lambda node, t: node != "n2", "held"),
        (lambda node, t: 32 < t < 48, "held"),
        (lambda node, t: 15 < t < 27, "violated"),
        (lambda node, t: 25 < t < 38, "violated"),
        (lambda node, t: node != "n5" and 15 < t < 40, "violated"),
        (lambda node, t: True, "unknown"),
    ],
    ids=["minority", "election", "one leader", "heal", "slow", "relapse", "only the minority", "never"],
)
def test_available_predicate_is_violated_if_the_healthy_quorum_stops_serving_for_too_long(fails, verdict):
    assert result(served(fails)).verdict == verdict


def test_outage_without_a_quorum_does_not_violate_available():
    journal = served(lambda node, t: 15 < t < 40, split([N[:3], N[3:]]))
    assert result(journal).verdict == "held"
    assert result(journal, phase="during", of="split").verdict == "unknown"


@pytest.mark.parametrize(("outage_ends", "verdict"), [(40, "unknown"), (20, "held")])
def test_availability_is_unknown_if_a_long_outage_occurs_while_all_links_are_slow(outage_ends, verdict):
    journal = Journal(World(list(N)), until=50.0).step("slow", "link", 15, 40, targets=N, claims=("shaped",))
    journal.model(15, slow(2)).model(40, {})
    assert result(served(lambda node, t: 15 < t < outage_ends, journal)).verdict == verdict


@pytest.mark.parametrize(("outage_ends", "verdict"), [(38, "violated"), (30, "held")])
def test_a_long_write_outage_violates_available_even_if_reads_succeed(outage_ends, verdict):
    fails = editing(lambda node, t, kind: kind != "read" and 26 < t < outage_ends, outcome="unknown")
    assert result(recorded(fails), "8s").verdict == verdict
    [load] = judge(scenario(), recorded(fails).events()).workload.values()
    assert load.outage.to_s - load.outage.from_s == pytest.approx(outage_ends - 26, abs=0.3)


@pytest.mark.parametrize(("outage_from", "verdict"), [(99, "held"), (44, "unknown"), (38.5, "violated")])
def test_a_final_heal_that_changes_nothing_does_not_hide_an_outage(outage_from, verdict):
    journal = Journal(World(list(N)), until=50.0).split(10, 15, [N[:3], N[3:]]).model(48.0, {})
    assert result(served(lambda node, t: t > outage_from, journal), "10s").verdict == verdict


def test_available_predicate_is_unknown_during_a_fault_shorter_than_its_time_limit():
    journal = served(lambda node, t: 15 < t < 40)
    assert result(journal, "30s", "during", of="split").verdict == "unknown"


def test_available_predicate_is_unknown_if_an_outage_lasts_until_the_end_of_a_short_fault():
    journal = served(lambda node, t: 18 < t < 40)
    assert result(journal, "30s", "during", of="split").verdict == "unknown"
    assert result(served(lambda node, t: 18 < t < 30), "30s", "during", of="split").verdict == "held"


@pytest.mark.parametrize(
    ("sides", "within", "examined"),
    [(4, "10s", 1), (4, "30s", 0), (3, "10s", 0)],
    ids=["long", "short", "no quorum"],
)
def test_caveat_names_a_fault_that_was_not_checked_because_it_was_too_short_or_left_no_quorum(
    sides, within, examined
):
    found = result(served(lambda node, t: False, split([N[:sides], N[sides:]])), within)
    assert found.verdict == "held"
    assert [(c.examined, c.required) for c in found.coverage if "faults" in c.unit] == [(examined, 1)]
    assert any("split" in caveat for caveat in found.caveats) != bool(examined)


@pytest.mark.parametrize("evidence", ["workload", "fact"])
@pytest.mark.parametrize(("sides", "end", "verdict"), [(4, 44, "unknown"), (4, 30, "held"), (3, 44, "held")])
def test_frequent_fault_changes_do_not_hide_a_long_outage(evidence, sides, end, verdict):
    world = World(list(N), facts=lambda t, node: {"height": int(t - min(max(t - 15, 0), end - 15))})
    journal = Journal(world, until=50.0)
    for start in (15, 27, 39):
        journal.split(start, start + 6, [N[:sides], N[sides:]], f"split-{start}")
    if evidence == "fact":
        assert result(journal, {"within": "10s", "fact": "height"}).verdict == verdict
    else:
        assert result(served(lambda node, t: 15 < t < end, journal)).verdict == verdict


def test_lagging_node_that_is_catching_up_does_not_count_as_chain_progress():
    def facts(t, node):
        return {"height": int(t) if node == "n1" else 100 + int(min(t, 16))}

    journal = Journal(World(list(N), facts=facts), until=50.0).split(15, 40, [N[:4], N[4:]])
    assert result(journal, {"within": "10s", "fact": "height"}).verdict == "unknown"


@pytest.mark.parametrize("why", [("unknown", "timeout"), ("refused", "no")])
def test_cpu_pressure_does_not_excuse_an_outage(why):
    assert result(served(lambda node, t: 15 < t < 40, why=why, busy=lambda t: 0.95)).verdict == "violated"


def test_available_predicate_is_unknown_if_an_outage_coincides_with_a_host_stall():
    journal = served(lambda node, t: 15 < t < 27)
    journal.add("host_stall", 22.0, lost_s=4.0, cause="suspended", **{"from": 18.0, "to": 22.0})
    assert result(journal).verdict == "unknown"


def test_short_host_stall_does_not_excuse_a_long_outage():
    journal = served(lambda node, t: 15 < t < 30)
    journal.add("host_stall", 21.3, lost_s=0.3, cause="suspended", **{"from": 21.0, "to": 21.3})
    assert result(journal).verdict == "violated"


@pytest.mark.parametrize(("halt_s", "verdict"), [(8, "held"), (14, "violated")])
def test_availability_is_violated_if_the_configured_fact_stops_rising_for_too_long(halt_s, verdict):
    def facts(t, node):
        return {"height": int(t - min(max(t - 15, 0), halt_s))}

    journal = Journal(World(list(N), facts=facts), until=50.0).split(15, 40, [N[:4], N[4:]])
    assert result(journal, {"within": "10s", "fact": "height"}).verdict == verdict


@pytest.mark.parametrize(("fields", "problems"), [("9s", 1), ("{within: 9s, fact: height}", 0)])
def test_available_predicate_is_rejected_without_a_workload_or_a_fact(fields, problems):
    assert (
        len(load(scenario_texts.scenario(expect=f"{{always: {{available: {fields}}}}}")).problems) == problems
    )


def test_available_predicate_holds_during_a_link_fault_under_which_the_network_works():
    journal = Journal(World(list(N)), until=50.0).step("slow", "link", 15, 40, targets=N, claims=())
    journal.model(15, slow(2)).model(40, {})
    assert found(journal, {"available": {"within": "5s", "fact": "height"}}, at=30).answer is Answer.HELD


@pytest.mark.parametrize(("halt_s", "verdict"), [(1, "held"), (4, "unknown")])
def test_halt_until_the_end_of_the_only_fault_is_unknown_although_the_fault_is_short(halt_s, verdict):
    world = World(list(N), facts=lambda t, node: {"height": int(2 * (t - min(max(t - 15, 0), halt_s)))})
    journal = Journal(world, until=25.0).split(15, 19, [N[:4], N[4:]])
    assert result(journal, {"within": "5s", "fact": "height"}).verdict == verdict


def test_a_short_outage_until_the_end_of_a_restart_holds_because_no_restart_is_longer():
    world = World(list(N), facts=lambda t, node: {"height": int(2 * (t - min(max(t - 15, 0), 4)))})
    journal = Journal(world, until=35.0).kill(15, 19, ["n5"])
    journal.extra[0] |= {"kind": "restart", "claims": ["restarted"]}
    assert result(journal, {"within": "5s", "fact": "height"}).verdict == "held"


@pytest.mark.parametrize(
    ("outage_ends", "cut_off", "verdict"), [(18, "n4", "held"), (40, "n4", "violated"), (40, "n5", "unknown")]
)
def test_requests_to_a_helper_count_while_it_reaches_the_quorum(outage_ends, cut_off, verdict):
    journal = split([[node for node in N if node != cut_off], [cut_off]])
    Load(
        ["n5"], until=49.5, answer=lambda _, t: ("refused", "no") if 15 < t < outage_ends else ("ok", 4.0)
    ).write(journal)
    events = journal.events()
    events[0]["nodes"][4] |= {"helper": True, "stake": 0.0}
    assert judge(scenario(expect("always", {"available": "10s"})), events).expectations[0].verdict == verdict


@pytest.mark.parametrize(("missing", "verdict"), [(0.2, "held"), (0.05, "unknown")])
def test_missing_excuses_an_outage_under_a_short_link_fault_on_every_quorum(missing, verdict):
    world = World(list(N), facts=lambda t, node: {"height": int(2 * (t - min(max(t - 15, 0), 4)))})
    journal = Journal(world, until=40.0).step("slow", "link", 15, 19, targets=N, claims=())
    journal.model(15, slow(1000)).model(19, {})
    expectation = expect("always", {"available": {"within": "10s", "fact": "height"}}, missing=missing)
    assert judge(scenario(expectation), journal.events()).expectations[0].verdict == verdict


def restarted(halt, *, as_roll=True, nodes=N, every=4, **status):
    """Each node in turn is down for 2 s, from 10 s on. The chain stands still during ``halt``."""
    spans = {node: (10 + every * i, 12 + every * i) for i, node in enumerate(nodes)}

    def facts(t, node):
        if node in spans and spans[node][0] < t <= spans[node][1]:
            return "refused"
        return {"height": int(2 * (t - min(max(t - halt[0], 0), halt[1] - halt[0])))}

    journal = Journal(World(list(N), facts=facts), until=42.0)
    for node, span in spans.items():
        journal.kill(*span, [node], f"stop-{node}", **status)
    if as_roll:
        journal.extra = [event for event in journal.extra if event["event"] != "step"]
        batches = [[*span, [node]] for node, span in spans.items()]
        journal.step("roll", "restart", 10, batches[-1][1], targets=nodes, claims=("down",), spans=batches)
    return journal


@pytest.mark.parametrize(
    ("halt", "verdict"),
    [((11, 17), "held"), ((10, 21), "violated"), ((17, 27), "violated"), ((23, 34), "violated")],
)
def test_a_roll_does_not_restart_the_timer(halt, verdict):
    assert result(restarted(halt), {"within": "8s", "fact": "height"}).verdict == verdict
    journal = served(lambda node, t: halt[0] < t < halt[1], restarted((0, 0)), rate=10)
    assert result(journal, "8s").verdict == verdict


def test_the_acknowledgements_of_a_leader_still_count_once_the_roll_has_stopped_it():
    journal = served(
        lambda node, t: node != ("n5" if t < 26 else "n1") or 26 <= t < 29, restarted((0, 0)), rate=10
    )
    assert result(journal, "8s").verdict == "held"


@pytest.mark.parametrize(
    ("halt", "verdict"), [((0, 0), "held"), ((22, 99), "violated"), ((14, 99), "unknown")]
)
def test_a_quorum_of_wiped_nodes_counts_once_it_has_worked(halt, verdict):
    journal = restarted(halt, as_roll=False, nodes=N[:2], wipe=True)
    assert result(journal, {"within": "5s", "fact": "height"}).verdict == verdict


@pytest.mark.parametrize(("halt", "verdict"), [((11, 17), "held"), ((11, 21.5), "violated")])
def test_the_standard_check_covers_a_roll_whose_batches_are_decided_one_by_one(halt, verdict):
    journal = restarted(halt)
    roll = journal.extra.pop()
    for count, (start, end, _) in enumerate(roll["spans"], 1):
        journal.extra.append({**roll, "t": start - 0.05, "end": end, "spans": roll["spans"][:count]})
    check = Named(AvailableInFaults(fact="height", within="9s", deadline="27s"))
    [found] = judge(scenario(Expectation("available", "always", check)), journal.events()).expectations
    assert found.verdict == verdict
