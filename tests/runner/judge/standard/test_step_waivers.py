"""A waiver of some steps covers only the damage that evidence places in them."""

from math import inf

import pytest

from runner.engine.interim_read_back import preceded_steps
from runner.evidence.decision.waived_steps import WaivedSteps
from runner.judge.judge import judge
from runner.predicates.standard.step_waivers import _unwaived_anomalies
from runner.scenario import load
from runner.workload.operations import Operation
from tests.builders.journals import Journal, World, chain, names
from tests.builders.workload_events import Load, runs

NODES = names(4)
SPLIT, HEAL, READ, KILL, RESTART, END = 12.0, 16.0, 23.0, 25.0, 27.0, 36.0
TIMELINE = [{"for": "4s", "isolate": "n4", "name": "split"}, {"for": "2s", "kill": "n4", "name": "crash"}]
FIND = {"http": "/blocks/$height", "ports": {"api": 8000}}
WORKLOAD = {"name": "payments", "send": {"http": "/$key", "ports": {"api": 8000}}, "find": FIND}


def scenario(check, step, timeline=TIMELINE, **scope):
    network = {"driver": "local", "nodes": {"count": 4, "use": "devnet"}}
    waiver = {"check": check, "steps": step, "reason": "known", **scope}
    document = {"seatrial": 2, "network": network, "timeline": timeline, "waive": waiver}
    loaded = load(document | ({"workload": WORKLOAD} if check.startswith("nothing") else {}))
    assert not loaded.problems
    return loaded.scenario


def journal(facts=lambda t, node: chain(t)):
    world = World(NODES, lambda t, node: "refused" if node == "n4" and KILL < t < RESTART else facts(t, node))
    return Journal(world, END).split(SPLIT, HEAL, [NODES[:3], ["n4"]]).kill(KILL, RESTART, ["n4"])


def is_violated(verdict, check):
    return any(cause.condition == check for one in verdict.expectations for cause in one.causes)


@pytest.mark.parametrize(("check", "copies"), [("nothing_lost", 0), ("nothing_twice", 2)])
@pytest.mark.parametrize(
    ("waived", "sent_at", "was_damaged", "is_covered"),
    [
        ("split", 13, True, True),
        ("split", 8, True, True),
        ("split", 13, False, False),
        ("split", 13, None, False),
        ("split", 26, False, False),
        ("crash", 13, False, True),
        ("crash", 23, False, True),
        ("crash", 26, None, True),
        ("crash", 13, True, False),
        ("crash", 20, None, False),
    ],
)
def test_a_read_back_between_the_steps_dates_a_damaged_write(
    check, copies, waived, sent_at, was_damaged, is_covered
):
    """n1 gets write number T at T seconds. ``was_damaged`` is None without a read-back between the steps."""
    events = journal()
    workload = Load(NODES[:1], END, at=0.0, rate=1, header={"counts": True})
    workload.stored = lambda reader, node, number, due: copies if number == sent_at else 1
    workload.write(events)
    if was_damaged is not None:
        damaged = {"n1": {"0": str(sent_at)} if was_damaged else {}}
        missing, twice = ({"n1": {}}, damaged) if copies else (damaged, {})
        fields = {"of": {"0": runs(range(int(READ)))}, "missing": missing, "twice": twice, "unconfirmed": {}}
        events.add("interim_read_back", READ + 1, load="payments", since=READ, **fields)
    verdict = judge(scenario(check, waived), events.events())
    assert is_violated(verdict, check) != is_covered
    assert any(one.waived for one in verdict.incidents) == is_covered


@pytest.mark.parametrize(
    ("waived", "forks", "scope", "is_covered"),
    [
        ("split", [14], {}, True),
        ("split", [14], {"nodes": "n1"}, True),
        ("split", [14], {"nodes": "n2"}, False),
        ("split", [14, 30], {}, False),
        ("crash", [30], {}, True),
        ("crash", [14], {}, False),
    ],
)
def test_a_conflict_is_dated_by_its_blocks(waived, forks, scope, is_covered):
    def facts(t, node):
        is_forked = node == "n1" and int(t) in forks
        return chain(t) | ({"finalized": [chain(t)["finalized"][0], "other"]} if is_forked else {})

    verdict = judge(scenario("no_conflict", waived, **scope), journal(facts).events())
    assert is_violated(verdict, "no_conflict") != is_covered


@pytest.mark.parametrize(
    ("stale_at", "reported"), [([14], []), ([30], [30]), ([14, 15, 30], [30]), ([5, 14], [5])]
)
def test_a_waived_anomaly_hides_no_other_of_its_register(stale_at, reported):
    operations = []
    for t in range(1, 35):
        operations.append(Operation(t - 0.5, t - 0.4, "write", "k", f"v{t}"))
        operations.append(Operation(t, t + 0.1, "read", "k", f"v{t - (t in stale_at)}"))
    waived = WaivedSteps([("split", SPLIT, HEAL), ("crash", KILL, RESTART)], ["split"])
    assert [one.t for one in _unwaived_anomalies(operations, waived)] == reported


def test_a_fault_that_overlaps_the_waived_step_may_be_the_cause():
    waived = WaivedSteps([("upgrade", 1, 3), ("split", 2, 10)], ["upgrade"])
    assert not waived.cover(4, inf, was_intact=False)


@pytest.mark.parametrize(("waived", "steps"), [("split", {"crash"}), ("crash", {"crash", "last"})])
def test_writes_are_read_back_only_next_to_a_waived_step(waived, steps):
    timeline = [*TIMELINE, {"for": "2s", "pause": "n1", "name": "last"}]
    assert preceded_steps(scenario("nothing_lost", waived, timeline)) == steps
    assert not preceded_steps(scenario("no_conflict", waived, timeline))


@pytest.mark.parametrize(("crashes_at", "is_waived"), [(3.0, False), (14.0, True)])
def test_a_waiver_of_a_step_covers_no_crash_at_start_up(crashes_at, is_waived):
    header, *events = journal().add("exited", crashes_at, node="n1", code=2, expected=False).events()
    verdict = judge(scenario("no_crash", "split"), [header | {"narrow_excuses": True}, *events])
    assert [one.waived for one in verdict.incidents if one.kind == "crash"] == [is_waived]
