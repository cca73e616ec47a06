"""How a graceful stop's end is judged, and what a forced stop excuses."""

from dataclasses import replace

import pytest

from runner.evidence.observed.node_states import State
from runner.judge.judge import index_of, judge
from runner.networks.deploy.config import Deploy
from runner.records.verdict import Verdict
from runner.reports.run_summary import summary
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.builders.workload_events import Load

pytestmark = pytest.mark.long

SIGNALLED = 10.0
PANIC = "panic: close of closed channel"
NO_CRASH = expect("always", "no_crash")


def restarted(took_s=1.0, *, facts=None, node="n2", stopping=(), start=SIGNALLED, journal=None, **stopped):
    """Return a journal in which a node restarts gracefully."""
    world = World(names(4), facts or (lambda t, node: chain(t)))
    journal, end, name = journal or Journal(world, until=80.0), start + took_s, f"restart-{node}"
    order = {"do": "restart", "nodes": [node], "signal": "term"}
    journal.step(name, "restart", start, start, targets=[node], claims=("restarted",))
    journal.add("model", start, state={}, events=[order], asked=start, at=start, done=start, key=name)
    journal.add(
        "stopping", start + 0.001, node=node, **{"signal": "term", "timeout_s": 10.0, **dict(stopping)}
    )
    journal.add("stopped", end, node=node, took_s=took_s, **{"code": 0, "forced": False, **stopped})
    journal.add("exited", end, node=node, pid=7, code=None, expected=True)
    return journal.add("started", end + 0.1, node=node, pid=8, why="restart")


def forced(**more):
    return restarted(10.01, code=-9, forced=True, **more)


def judged(journal, *expectations):
    return judge(scenario(*expectations or [NO_CRASH]), journal.events())


def result(journal, expectation):
    return judged(journal, expectation).expectations[0].verdict


ONLY_0 = {"stopping": {"clean_codes": [0]}}
UNIT = {"strict": True, "success_codes": [2, 75, 138, 139]}
ONLY_VERSION = {"strict": True, "learns_codes": True}
WITH_VERSIONS = {**ONLY_VERSION, "previous_version": "old"}
ENDINGS = [
    *(({"code": code, "text": "", "stopping": UNIT}, "clean") for code in (0, -15, 2, 75, -10)),
    *(({"code": code, "stopping": UNIT}, "crashed") for code in (1, -11)),
    ({"code": 2, "stopping": UNIT}, "unknown"),
    ({"code": 75, "text": PANIC, "stopping": UNIT}, "crashed"),
    ({"code": 75, "stopping": {**UNIT, "clean_codes": [0]}}, "crashed"),
    *(({"code": code, "text": ""}, "clean") for code in (0, 1, 130, 143, 255, -15, None)),
    ({"code": 2, "text": ""}, "unknown"),
    *(({"code": code, "stopping": {"strict": True}}, "clean") for code in (0, 143, -15)),
    *(({"code": code, "stopping": {"strict": True}}, "crashed") for code in (1, 2, 130, -13)),
    ({"code": 1, "stopping": {"strict": True, "clean_codes": [0, 1]}}, "clean"),
    ({"code": -2, "stopping": {"strict": True, "signal_numbers": [2]}}, "clean"),
    ({"code": -9, "forced": True, "stopping": {"strict": True}}, "forced"),
    *(({"code": code}, "crashed") for code in (-11, 139, -6, 134, 101, -9, 137)),
    ({"code": 2, "text": PANIC}, "crashed"),
    ({"code": 2, "text": PANIC, "stopping": {"clean_codes": [2]}}, "crashed"),
    ({"code": None, "text": PANIC}, "crashed"),
    ({"code": 0, "text": PANIC, "others": [["sh", -15]]}, "clean"),
    ({"code": 0, "text": "thread 'worker' panicked at src/session.rs:88:14: closed"}, "crashed"),
    ({"code": 0, "others": [["worker", -11]]}, "crashed"),
    ({"code": 0, "others": [["exporter", -9], ["sh", 1]], **ONLY_0}, "clean"),
    ({"code": 2}, "unknown"),
    ({"code": 1, **ONLY_0}, "crashed"),
    ({"code": -15, **ONLY_0}, "crashed"),
    ({"code": None, **ONLY_0}, "unknown"),
    ({"code": -15, "stopping": {"clean_codes": [143]}}, "clean"),
    ({"code": 101, "stopping": {"clean_codes": [101]}}, "clean"),
    ({"code": -9, "forced": True, **ONLY_0}, "forced"),
    ({"code": -9, "forced": True, "interrupted": True}, "interrupted"),
    *(({"code": code, "stopping": ONLY_VERSION}, "clean") for code in (0, -15, None)),
    *(({"code": code, "text": "", "stopping": ONLY_VERSION}, "unknown") for code in (1, 130, -2)),
    *(({"code": code, "text": "", "stopping": WITH_VERSIONS}, "clean") for code in (1, 2, 130)),
    *(({"code": -11, "stopping": terms}, "crashed") for terms in (ONLY_VERSION, WITH_VERSIONS)),
    ({"code": 1, "text": PANIC, "stopping": WITH_VERSIONS}, "crashed"),
    ({"code": 1, "stopping": {**WITH_VERSIONS, "clean_codes": [0]}}, "crashed"),
]
VERDICTS = {"clean": "held", "interrupted": "held", "crashed": "violated"}


@pytest.mark.sampled(10)
@pytest.mark.parametrize(("ending", "outcome"), ENDINGS, ids=str)
def test_the_end_of_a_stop_decides_its_outcome_and_the_verdict(ending, outcome):
    verdict = judged(restarted(**ending))
    assert [(stop.node, stop.outcome) for stop in verdict.stops] == [("n2", outcome)]
    assert verdict.verdict == VERDICTS.get(outcome, "inconclusive")
    assert ("forced_stop" in verdict.gaps) == (outcome == "forced")
    assert Verdict.from_json(verdict.to_json()).stops[0].outcome == outcome
    assert f"1 {outcome}" in summary(verdict.to_json(), directory="run", verbose=True)


@pytest.mark.parametrize(
    ("previous", "candidate", "outcome"),
    [
        (130, 130, "clean"),
        (130, 0, "clean"),
        (130, 1, "crashed"),
        (0, 130, "crashed"),
        (None, 130, "unknown"),
    ],
)
def test_the_previous_version_shows_which_exit_code_is_normal(previous, candidate, outcome):
    journal = restarted(code=previous, text="", stopping=WITH_VERSIONS)
    journal.add("started", 14.0, node="n1", pid=9, why="upgrade", version="new")
    journal.add("stopping", 15.0, node="n1", signal="term", timeout_s=10.0, **WITH_VERSIONS)
    journal.add("stopped", 15.5, node="n1", took_s=0.5, code=candidate, forced=False, text="")
    assert [stop.outcome for stop in judged(journal).stops] == ["clean", outcome]


@pytest.mark.parametrize("at", [10.9, 12.0])
@pytest.mark.parametrize(("code", "verdict"), [(0, "held"), (139, "violated")])
def test_the_supervisors_exit_code_replaces_an_unknown_one(at, code, verdict):
    assert (
        result(restarted(code=None, **ONLY_0).add("stop_code", at, node="n2", code=code), NO_CRASH) == verdict
    )


@pytest.mark.parametrize("ending", [{"code": 1}, {"code": -13}, {"others": [["worker", 1]]}], ids=str)
def test_an_unusual_exit_code_is_never_silently_clean(ending):
    usual, unusual = (judged(restarted(**one)).expectations[0].caveats for one in ({}, ending))
    assert len(unusual) == len(usual) + 1


def test_a_signal_that_is_meant_to_crash_the_node_is_no_graceful_stop():
    verdict = judged(restarted(code=-6, stopping={"signal": "abrt"}))
    assert (verdict.verdict, verdict.stops) == ("held", ())


def test_stops_of_the_final_heal_are_not_judged():
    journal = restarted().add("stopping", 80.01, node="n1", signal="term", timeout_s=10.0)
    verdict = judged(journal.add("stopped", 80.02, node="n1", took_s=0.01, code=-11, forced=False))
    assert (verdict.verdict, len(verdict.stops), verdict.incidents) == ("held", 1, ())


def test_a_crash_in_a_stop_counts_in_the_recovery_window_of_its_own_fault_only():
    journal = restarted(node="n3", start=40.0, journal=restarted(code=-11))
    after = {node: expect("after", "no_crash", of=f"restart-{node}", within="5s") for node in ("n2", "n3")}
    assert [result(journal, one) for one in after.values()] == ["violated", "held"]


@pytest.mark.parametrize(
    ("journal", "limit", "verdict"),
    [
        (restarted(4.0), "5s", "held"),
        (restarted(6.0), "5s", "violated"),
        (forced(), "5s", "violated"),
        (forced(), "10s", "violated"),
        (forced(), "30s", "unknown"),
        (
            restarted(6.0).add("host_stall", 15.0, **{"from": 11.0}, to=15.0, lost_s=4.0, cause="freeze"),
            "5s",
            "unknown",
        ),
    ],
)
def test_a_scenario_can_require_a_clean_stop_within_a_time(journal, limit, verdict):
    assert result(journal, expect("always", {"no_crash": {"stop_within": limit}})) == verdict


def damaged(defect, nodes, since):
    def facts(t, node):
        if node not in nodes or t < since:
            return chain(t)
        return {"rollback": chain(t - 8), "fork": chain(t, "x", int(since)), "silent": "refused"}[defect]

    return facts


CHECKS = {
    "rollback": expect("always", {"never_back": "finalized"}),
    "fork": expect("always", {"no_conflict": "finalized"}),
    "silent": expect("after", "up", of="restart-n2", within="15s"),
}


@pytest.mark.sampled(2)
@pytest.mark.parametrize("defect", CHECKS)
@pytest.mark.parametrize(("node", "verdict"), [("n2", "unknown"), ("n3", "violated")])
def test_a_forced_stop_excuses_only_its_own_node(defect, node, verdict):
    facts = damaged(defect, [node], since=21.0)
    assert result(forced(facts=facts), CHECKS[defect]) == verdict
    assert result(restarted(10.0, facts=facts), CHECKS[defect]) == "violated"


def test_a_forced_stop_excuses_nothing_earlier_or_beside_it_or_after_a_wipe():
    rollback = CHECKS["rollback"]
    assert result(forced(facts=damaged("rollback", ["n2"], since=9.0)), rollback) == "violated"
    assert result(forced(facts=damaged("rollback", ["n2", "n3"], since=21.0)), rollback) == "violated"
    wiped = forced(facts=damaged("rollback", ["n2"], since=40.0)).add(
        "wiped", 20.05, node="n2", gone=True, why=""
    )
    assert result(wiped, rollback) == "violated"


@pytest.mark.parametrize(("node", "verdict"), [("n2", "unknown"), ("n3", "violated")])
def test_a_failed_start_after_a_forced_stop_is_not_blamed(node, verdict):
    assert result(forced().add("exited", 20.5, node=node, pid=8, code=1, expected=False), NO_CRASH) == verdict


def test_a_stop_lasts_until_the_program_has_ended_although_its_wrapper_exits_at_once():
    journal = restarted(45.0).add("exited", SIGNALLED + 0.01, node="n2", pid=6, code=-15, expected=True)
    index, _ = index_of(journal.events())
    assert list(index.states.spans("n2", State.STOPPING)) == [(SIGNALLED, SIGNALLED + 45.0)]
    assert judged(journal, expect("after", "up", of="restart-n2", within="5s")).verdict == "held"


@pytest.mark.parametrize(
    ("writer", "readers", "verdict"),
    [("n1", ["n2"], "unknown"), ("n2", names(4), "unknown"), ("n1", ["n2", "n3"], "violated")],
)
def test_a_forced_stop_explains_the_writes_that_its_node_lacks_or_acknowledged(writer, readers, verdict):
    def stored(reader, node, number, due):
        return reader not in readers or (node, number) != (writer, 100)

    journal = Load(names(4), until=78.0, stored=stored).write(forced())
    assert result(journal, expect("always", "nothing_lost")) == verdict


HALT = {"node": "n2", "step": "up", "version": "v2", "expressions": ["NEEDED"]}


@pytest.mark.parametrize(
    ("ending", "outcome"),
    [
        ({"code": -11}, "crashed"),
        ({"code": 0, "others": [["worker", 139]]}, "crashed"),
        ({"code": 2, "text": PANIC}, "crashed"),
        ({"code": 2, "text": "panic: upgrade NEEDED"}, "interrupted"),
        ({"code": -6}, "interrupted"),
        ({"code": 1, **ONLY_0}, "interrupted"),
        ({"code": 0}, "clean"),
    ],
    ids=str,
)
def test_a_planned_halt_does_not_excuse_a_new_failure_in_the_stop(ending, outcome):
    verdict = judged(restarted(**ending).add("halted", 9.0, **HALT))
    assert (verdict.stops[0].outcome, verdict.verdict) == (outcome, VERDICTS[outcome])


def test_a_recovered_panic_in_a_clean_stop_is_quoted():
    [found] = judged(restarted(code=0, text=PANIC)).expectations
    assert (found.verdict, any(PANIC in caveat for caveat in found.caveats)) == ("held", True)


def test_the_reason_names_a_slow_stop_that_precedes_a_crash():
    journal = restarted(3.0, code=0).add("exited", 30.0, node="n2", pid=3, code=2, expected=False)
    [found] = judged(journal, expect("always", {"no_crash": {"stop_within": "1s"}})).expectations
    assert (found.verdict, "1s wanted" in found.reason) == ("violated", True)


def drained(facts):
    """Return a journal in which a kill signals n1 at 10 s, n1 exits at 16 s, and it restarts at 30 s."""
    journal = Journal(
        World(names(4), lambda t, n: "refused" if n == "n1" and 16 < t < 30.2 else facts(t)), 40
    )
    journal.step("drain", "kill", SIGNALLED, 30, targets=["n1"], claims=("down",))
    journal.model(SIGNALLED, {"status": {"n1": {"is": "down", "signal": "term", "wipe": False}}}).model(
        30, {}
    )
    journal.add("stopping", SIGNALLED + 0.001, node="n1", signal="term", timeout_s=10.0)
    journal.add("stopped", 16.0, node="n1", took_s=6.0, code=0, forced=False)
    journal.add("exited", 16.0, node="n1", pid=7, code=0, expected=True)
    journal.add("down", 16.03, node="n1", gone=[7], leaked_s=6.03)
    return journal.add("started", 30.1, node="n1", pid=8, why="heal")


@pytest.mark.parametrize(
    ("facts", "condition", "verdict"),
    [
        (lambda t: chain(t - min(max(t - SIGNALLED, 0), 6)), {"progress": "height"}, "violated"),
        (chain, {"progress": "height"}, "held"),
        (lambda t: chain(min(t, 16)), {"stalled": "height"}, "held"),
    ],
    ids=["halts while it stops", "healthy", "stalls once it has gone"],
)
def test_during_a_graceful_kill_includes_the_stop(facts, condition, verdict):
    assert result(drained(facts), expect("during", condition, of="drain", within="1s")) == verdict


def test_the_summary_gives_the_uncertainty_of_the_slowest_recovery():
    journal = Journal(World(names(4)), until=40.0).kill(10, 20, ["n1"])
    verdict = judged(
        journal, *(expect("after", "up", of="crash", name=n, within="9s") for n in "ab")
    ).to_json()
    for row, bounds in zip(verdict["expectations"], ([3.4, 4.2], [0.0, 3.0]), strict=True):
        row["recovery_range_s"] = bounds
    assert "(±0.8 s)" in summary(verdict, directory="run", verbose=True)


@pytest.mark.parametrize(("code", "verdict"), [(0, "held"), (139, "violated")])
def test_during_a_rolling_restart_includes_its_last_stop(code, verdict):
    journal = restarted(2.0, code=code, start=14.0, journal=restarted(node="n1"))
    first, second = (event for event in journal.extra if event["event"] == "step")
    journal.extra.remove(second)
    first |= {"targets": ["n1", "n2"], "end": 14.0, "spans": [[10.0, 10.0, ["n1"]], [14.0, 14.0, ["n2"]]]}
    assert result(journal, expect("during", "no_crash", of="restart-n1")) == verdict


def test_after_a_restart_sees_a_rollback_and_a_change_from_its_stop():
    def facts(t, node):
        return {**chain(t), "x": 1 if node == "n4" and t > SIGNALLED + 0.4 else 2}

    after = {"of": "restart-n2", "within": "5s"}
    checks = expect("after", {"never_back": "x"}, **after), expect("after", {"unchanged": "x"}, **after)
    rollback, change = judged(restarted(3.0, facts=facts), *checks).expectations
    assert (rollback.verdict, change.verdict) == ("violated", "violated")


def test_a_forbidden_line_in_a_stop_counts_after_it_and_only_against_its_node():
    journal = restarted(3.0).add("log", 11.0, node="n2", pattern="ERROR", text="ERROR", **{"from": 10.9})
    [found] = judged(
        journal, expect("after", {"not": {"log": "ERROR"}}, of="restart-n2", within="5s")
    ).expectations
    assert [node for node, own in found.nodes.items() if own.verdict == "violated"] == ["n2"]


@pytest.mark.parametrize("second_at", [11.4, 20.0])
@pytest.mark.parametrize(
    ("changed", "until", "verdict"),
    [
        pytest.param({"n1": 2}, 99, "violated", id="node id"),
        pytest.param({"n1": 2, "n3": 3}, 99, "violated", id="node id and an unrelated change"),
        pytest.param({"n1": 2}, 10.7, "held", id="transient"),
        pytest.param(dict.fromkeys(names(4), 2), 99, "held", id="election"),
    ],
)
def test_unchanged_after_a_roll_sees_what_an_earlier_restart_changed_at_its_node(
    second_at, changed, until, verdict
):
    def facts(t, node):
        return {**chain(t), "x": changed.get(node, 1) if 10.2 < t < until else 1}

    journal = restarted(0.1, start=second_at, journal=restarted(0.1, node="n1", facts=facts))
    first, second = (event for event in journal.extra if event["event"] == "step")
    journal.extra.remove(second)
    spans = [[10.0, 10.0, ["n1"]], [second_at, second_at, ["n2"]]]
    first |= {"targets": ["n1", "n2"], "end": second_at, "spans": spans}
    assert result(journal, expect("after", {"unchanged": "x"}, of="restart-n1", within="5s")) == verdict


@pytest.mark.parametrize(("deploy", "verdict"), [(None, "held"), (Deploy(compose="c.yaml"), "unknown")])
def test_a_deployed_node_that_exited_before_the_steady_state_is_not_free_of_crashes(deploy, verdict):
    journal = Journal(World(names(4)), until=20.0)
    journal.add("crashed", 1.2, node="n2", pid=None, code=3, program="", certain=True)
    checked = scenario(NO_CRASH)
    checked = replace(checked, network=replace(checked.network, deploy=deploy))
    assert judge(checked, journal.events()).expectations[0].verdict == verdict


def rolled(value, *starts, stop_s=1.0):
    """Return the result of ``unchanged`` after a roll from n1 onwards."""
    journal, targets = None, names(len(starts))
    for node, start in zip(targets, starts, strict=True):
        journal = restarted(
            stop_s,
            node=node,
            start=start,
            journal=journal,
            facts=lambda t, one: {**chain(t), "x": value(t, one)},
        )
    first, *others = (event for event in journal.extra if event["event"] == "step")
    for event in others:
        journal.extra.remove(event)
    spans = [[start, start, [node]] for node, start in zip(targets, starts, strict=True)]
    first |= {"targets": targets, "end": starts[-1], "spans": spans}
    return result(journal, expect("after", {"unchanged": "x"}, of="restart-n1", within="5s"))


@pytest.mark.parametrize(("settles_at", "verdict"), [("new", "violated"), ("n1", "held")])
def test_unchanged_looks_past_a_placeholder_of_a_starting_node(settles_at, verdict):
    def node_id(t, node):
        return node if node != "n1" or t < 11.2 else "none" if t < 13 else settles_at

    assert rolled(node_id, 10, 20) == verdict


@pytest.mark.parametrize(("settles_at", "verdict"), [("new", "violated"), ("n2", "held")])
@pytest.mark.parametrize("second_at", [11.1, 11.3, 12])
def test_a_placeholder_that_another_starting_node_shares_excuses_no_change(second_at, settles_at, verdict):
    def node_id(t, node):
        if (node == "n1" and 11.2 < t < 13) or (node == "n2" and second_at + 1 < t < 15):
            return "none"
        return settles_at if node == "n2" and t >= 15 else node

    assert rolled(node_id, 10, second_at, 20) == verdict


@pytest.mark.parametrize("starts", [(7.5, 10), (4, 7.5, 10)])
@pytest.mark.parametrize(("elected_at", "verdict"), [(10.4, "held"), (12.4, "violated")])
@pytest.mark.parametrize("fact", ["leader", "role"])
def test_unchanged_lets_the_last_restarted_node_learn_of_an_earlier_election(
    fact, starts, elected_at, verdict
):
    *earlier, last = names(len(starts))

    def value(t, node):
        leader = last if t < (11.2 if node == last else elected_at) else [*earlier, "n4"][0]
        return leader if fact == "leader" else "leader" if node == leader else "follower"

    assert rolled(value, *starts) == verdict


@pytest.mark.parametrize(("changed", "verdict"), [(names(4), "held"), (["n1"], "violated")])
def test_unchanged_after_a_kill_excuses_only_a_change_that_running_nodes_shared(changed, verdict):
    def facts(t, node):
        return {**chain(t), "x": 2 if node in changed and t > (14.2 if node == "n1" else 11) else 1}

    journal = Journal(World(names(4), facts), until=40.0).kill(10, 14, ["n1"])
    assert result(journal, expect("after", {"unchanged": "x"}, of="crash", within="5s")) == verdict


def test_unchanged_lets_a_restarted_node_follow_several_elections_of_a_roll():
    def term(t, node):
        return 3 if t > (21.2 if node == "n4" else 20.4) else 2 if t > (5.2 if node == "n1" else 4.4) else 1

    assert rolled(term, 4, 9, 14, 20) == "held"


def test_unchanged_sees_a_later_change_at_a_node_that_had_regained_its_value():
    def replicas(t, node):
        return 2 if node != "n1" or t < 11.2 or 12 < t < 15 else 0 if t < 15 else 1

    assert rolled(replicas, 10, 20) == "violated"


@pytest.mark.parametrize("is_start_journaled_first", [True, False])
@pytest.mark.parametrize("that", [{"unchanged": "x"}, {"never_back": "x"}, "prefix_intact"])
@pytest.mark.parametrize(("polled_for_s", "verdict"), [(0.4, "violated"), (0.05, "held")])
def test_a_poll_that_overlaps_a_restart_may_show_the_new_process(
    polled_for_s, verdict, that, is_start_journaled_first
):
    def facts(t, node):
        return {**chain(6), "x": 1} if node == "n2" and t >= 10 else {**chain(t), "x": 2}

    events = restarted(0.02, start=10.15, facts=facts).events()
    [poll] = (event for event in events if event["event"] == "sample" and event["t"] == 10)
    poll["took_s"] = polled_for_s
    if is_start_journaled_first:
        events.remove(poll)
        events.insert(next(i for i, event in enumerate(events) if event["t"] > 10.3), poll)
    expectation = expect("after", that, of="restart-n2", within="5s")
    assert judge(scenario(expectation), events).expectations[0].verdict == verdict


def test_nodes_that_restart_together_do_not_excuse_each_other_under_unchanged():
    def cluster_id(t, node):
        return "old" if node in ("n3", "n4") or t < 11.2 else "none" if t < 13 else "new"

    assert rolled(cluster_id, 10, 10, 20) == "violated"


def test_unchanged_does_not_ascribe_a_later_change_to_a_restart():
    journal = restarted(facts=lambda t, node: {**chain(t), "x": 2 if node == "n2" and t > 20 else 1})
    journal.split(18, 25, [["n1", "n2"], ["n3", "n4"]])
    assert result(journal, expect("after", {"unchanged": "x"}, of="faults", within="5s")) == "held"


@pytest.mark.parametrize(("others_at", "verdict"), [(10.4, "held"), (11.2, "unknown"), (12.2, "violated")])
def test_unchanged_does_not_excuse_a_new_id_that_the_replicas_copy(others_at, verdict):
    def replication_id(t, node):
        return "new" if t > (11.2 if node == "n1" else others_at) else "old"

    assert rolled(replication_id, 10, 20) == verdict


@pytest.mark.parametrize(("code", "is_forced"), [(-9, True), (101, False)])
def test_the_kill_after_a_panic_in_a_stop_is_not_the_exit_of_the_node(code, is_forced):
    journal = restarted(10.01, code=code, forced=is_forced, text="thread 'db' panicked at db.rs:4")
    assert [crash.is_forced for crash in index_of(journal.events())[0].processes.crashes] == [is_forced]
