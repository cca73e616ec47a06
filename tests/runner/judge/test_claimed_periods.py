"""An expectation examines the whole period and all nodes that it claims."""

from dataclasses import replace

import pytest

from faults.fields import parse_duration
from runner.judge.blind_spots.analysis import examine
from runner.judge.judge import judge
from runner.scenario.model import Expectation, Is, Roll
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(5)
SIDES = [["n1", "n2"], ["n3", "n4", "n5"]]


def results(journal, *expectations):
    return judge(scenario(*expectations), journal.events()).expectations


def verdict(journal, *conditions, phase="during", of="split", **rest):
    return results(journal, expect(phase, *conditions, of=of, **rest))[0].verdict


def split(facts=lambda t, node: chain(t)):
    return Journal(World(list(N), facts), until=30).split(10, 20, SIDES)


def crash(journal, t):
    return journal.add("exited", t, node="n2", pid=3, code=2, expected=False)


@pytest.mark.parametrize("t", [10.02, 10.2, 19.8])
def test_crash_or_forbidden_log_line_at_the_start_or_end_of_a_fault_is_a_violation(t):
    assert verdict(crash(split(), t), "no_crash") == "violated"
    logged = split().add("log", t, node="n2", pattern="panic", text="panic")
    assert verdict(logged, {"not": {"log": "panic"}}) == "violated"


def test_rollback_in_the_first_sample_of_a_fault_is_a_violation():
    journal = Journal(World(list(N), lambda t, node: chain(t - 5 * (t >= 10))), until=30)
    assert verdict(journal.split(9.9, 20, SIDES), {"never_back": "height"}) == "violated"


def test_crash_after_the_last_sample_of_a_recovery_window_is_a_violation():
    journal = crash(split(), 27.5)
    journal.world.missed = lambda t: t > 27
    events = [event for event in journal.events() if event["event"] != "missed"]
    found = judge(scenario(expect("after", "no_crash", of="split", within="5s")), events)
    assert found.verdict == "violated"


def test_crash_or_log_line_outside_the_fault_does_not_violate_a_during_expectation():
    assert verdict(crash(split(), 20.1), "no_crash") == "held"
    logged = split().add("log", 9.9, node="n2", pattern="panic", text="panic")
    assert verdict(logged, {"not": {"log": "panic"}}) == "held"


def test_no_crash_predicate_is_unknown_for_a_node_that_is_still_down_from_a_crash_before_the_window():
    assert verdict(crash(split(), 8), "no_crash") == "unknown"
    restarted = crash(split(), 8).add("started", 8.5, node="n2", pid=4, why="policy")
    assert verdict(restarted, "no_crash") == "held"


def stop(journal, periods):
    """Record that nodes are down in overlapping periods, as (start, end, node)."""
    for t in sorted({t for start, end, _ in periods for t in (start, end)}):
        down = {"is": "down", "signal": "kill", "wipe": False}
        journal.model(t, {"status": {node: down for start, end, node in periods if start <= t < end}})
    for start, end, node in periods:
        journal.add("exited", start + 0.02, node=node, pid=7, code=-9, expected=True)
        journal.add("down", start + 0.03, node=node, gone=[7], leaked_s=0.03)
        journal.add("started", end + 0.1, node=node, pid=8, why="heal")
    return journal


def kills(facts, periods, *, whole=False):
    def observed(t, node):
        return "refused" if any(n == node and a < t <= b for a, b, n in periods) else facts(t, node)

    journal = stop(Journal(World(list(N), observed), until=40), periods)
    spans = [[start, end, None if whole else [node]] for start, end, node in periods]
    targets = sorted({node for *_, node in periods})
    return journal.step(
        "crash", "kill", periods[0][0], periods[-1][1], targets=targets, claims=("down",), spans=spans
    )


STAGGERED = [(10, 20, "n4"), (16, 26, "n5")]


def test_during_expectation_is_checked_for_the_whole_duration_of_a_staggered_kill():
    journal = kills(lambda t, node: {**chain(t), "synced": not 11 < t < 15}, STAGGERED)
    assert verdict(journal, "synced", of="crash") == "violated"


def test_violation_during_a_gradual_fault_onset_counts_even_if_another_condition_ignores_the_onset():
    journal = kills(lambda t, node: {**chain(t), "synced": not 11 < t < 15}, STAGGERED)
    assert verdict(journal, "synced", {"not": "height < 0"}, of="crash") == "violated"


def test_stalled_predicate_is_checked_only_while_all_targets_of_a_staggered_kill_are_down():
    journal = kills(lambda t, node: chain(min(t, 16) if t < 20 else t), STAGGERED)
    (found,) = results(journal, expect("during", {"stalled": "height"}, of="crash"))
    assert (found.verdict, len(found.caveats)) == ("held", 1)


@pytest.mark.parametrize(("roll", "expected"), [(None, (True, 1)), (Roll.model_construct(), (False, 0))])
def test_during_window_excludes_a_gradual_onset_and_heal_and_adds_a_caveat_unless_the_fault_is_rolling(
    roll, expected
):
    journal = Journal(World(list(N), lambda t, node: chain(10 if 10 < t < 19 else t)), until=40)
    spans = [[10, 26, ["n4"]], [20, 34, ["n5"]]]
    journal.split(10, 34, SIDES).step("split", "isolate", 10, 34, spans=spans, claims=())
    plain = scenario(expect("during", {"progress": "height"}, of="split"), steps=("split",))
    gradual = replace(plain, timeline=(plain.timeline[0].model_copy(update={"roll": roll}),))
    (found,) = judge(gradual, journal.events()).expectations
    assert (found.verdict == "held", len(found.caveats)) == expected


FLAPS = [(start, start + 2, "n5") for start in (10, 14, 18, 22, 26)]


def test_halt_that_spans_several_short_intervals_of_a_flapping_fault_violates_the_progress_predicate():
    halted = kills(lambda t, node: chain(2 * min(t, 11.5)), FLAPS, whole=True)
    assert verdict(halted, {"progress": "height"}, of="crash") == "violated"
    healthy = kills(lambda t, node: chain(2 * t), FLAPS, whole=True)
    assert verdict(healthy, {"progress": "height"}, of="crash") == "held"


def test_progress_is_unknown_if_the_chain_advances_in_only_one_interval_of_a_flapping_fault():
    def facts(t, node):
        return chain(2 * next((start for start, end, _ in FLAPS[1:] if start <= t <= end), t))

    assert verdict(kills(facts, FLAPS, whole=True), {"progress": "height"}, of="crash") == "unknown"


@pytest.mark.parametrize(("halted_from", "expected"), [(10, "violated"), (99, "held")])
def test_repeated_kills_do_not_hide_that_a_node_makes_no_progress(halted_from, expected):
    stops = [(start, start + 1, "n5") for start in range(10, 39, 4)]
    journal = kills(lambda t, node: chain(min(t, halted_from) if node == "n5" else t), stops, whole=True)
    assert verdict(journal, {"progress": "height"}, phase="always", of="") == expected


@pytest.mark.parametrize(("silent_from", "expected"), [(10, "violated"), (99, "held")])
def test_repeated_pauses_do_not_restart_the_grace_period_of_an_unresponsive_node(silent_from, expected):
    def facts(t, node):
        is_paused = 10 <= t < 38 and (t - 10) % 4 <= 1
        return "timeout" if node == "n5" and (is_paused or t >= silent_from) else chain(t)

    journal = Journal(World(list(N), facts), until=38)
    for start in range(10, 38, 4):
        journal.model(start, {"status": {"n5": {"is": "paused"}}}).model(start + 1, {})
    assert verdict(journal, "up", phase="always", of="") == expected


@pytest.mark.parametrize(("until", "expected"), [(25, "unknown"), (15, "held")])
def test_time_allowed_by_the_tolerate_option_does_not_restart_with_each_interval_of_a_flapping_fault(
    until, expected
):
    journal = kills(lambda t, node: {**chain(t), "synced": not 11 < t < until}, FLAPS, whole=True)
    assert verdict(journal, "synced", of="crash", tolerate=parse_duration("2s")) == expected


def test_gradual_isolation_reports_a_separate_effective_time_for_each_target():
    journal = Journal(World(list(N)), until=40)
    journal.step("apart", "isolate", 10, 30, targets=["n4", "n5"], spans=[[10, 30, ["n4"]], [16, 30, ["n5"]]])
    journal.model(10, {"cuts": {"blocks": [["n1", "n2", "n3", "n5"], ["n4"]], "cut": [[0, 1], [1, 0]]}})
    apart = [[a, b] for a in range(3) for b in range(3) if a != b]
    journal.model(16, {"cuts": {"blocks": [["n1", "n2", "n3"], ["n4"], ["n5"]], "cut": apart}}).model(30, {})
    journal.beats([("n1", "n4"), ("n4", "n1"), ("n4", "n5"), ("n5", "n4")], (10.04, False), (30.06, True))
    journal.beats([("n1", "n5"), ("n5", "n1")], (16.04, False), (30.06, True))
    (fault,) = judge(scenario(), journal.events()).faults
    assert [round(one.effective_s) for one in fault.intervals] == [5, 11]


def test_blind_spot_analysis_treats_nodes_targeted_by_different_occurrences_of_a_step_as_separate_groups():
    checked, events = scenario(expect("always", {"no_crash": {"of": ["crash"]}})), redrawn().events()
    spots = examine(judge(checked, events), checked, events, ["crash"])
    assert {node for spot in spots for node in spot.nodes} == {"n1", "n2", "n3", "n5"}


@pytest.mark.parametrize(("leaderless_s", "expected"), [(1, "held"), (9, "unknown")])
def test_expectation_is_unknown_if_its_where_filter_matches_no_node_for_too_long(leaderless_s, expected):
    journal = split(lambda t, node: {**chain(t), "leader": node == "n1" and not 0 < t - 12 < leaderless_s})
    assert verdict(journal, {"progress": {"fact": "height", "where": "leader"}}) == expected


def redrawn():
    """Kill n4 and later n2. Only n4 stays unsynced."""

    def facts(t, node):
        if (node, int(t)) in (("n4", 10), ("n2", 25)):
            return "refused"
        return {**chain(t), "synced": node != "n4" or t < 10}

    journal = stop(Journal(World(list(N), facts), until=40), [(10, 11, "n4"), (25, 26, "n2")])
    journal.step("crash", "kill", 10, 11, targets=["n4"], claims=("down",), trial="crash.1")
    return journal.step("crash", "kill", 25, 26, targets=["n2"], claims=("down",), trial="crash.2")


@pytest.mark.parametrize(
    ("phase", "of", "expected"),
    [
        ("after", "crash", ["violated", "held"]),
        ("after", "faults", ["violated"]),
        ("always", "", ["violated"]),
    ],
)
def test_step_name_used_as_a_selector_resolves_to_the_targets_of_each_judged_occurrence(phase, of, expected):
    base = expect(phase, "synced", of=of, **({"within": "4s"} if of else {}))
    expectation = replace(base, that=base.that.model_copy(update={"of": ("crash",)}))
    assert [one.verdict for one in results(redrawn(), expectation)] == expected


@pytest.mark.parametrize("silent_s", [0, 1])
def test_unchanged_predicate_is_violated_if_a_fact_changes_across_a_restart(silent_s):
    def facts(t, node):
        if node == "n3" and 10 < t <= 10 + silent_s:
            return "refused"
        return {"id": "new" if node == "n3" and t > 10 else "old"}

    journal = Journal(World(list(N), facts), until=30)
    journal.step("again", "restart", 10, 10, targets=["n3"], claims=("restarted",))
    event = {"do": "restart", "nodes": ["n3"], "signal": "kill", "wipe": False}
    journal.add("model", 10.02, state={}, asked=10, at=10.005, done=10.01, key="c", events=[event])
    journal.add("exited", 10.01, node="n3", pid=7, code=-9, expected=True)
    journal.add("started", 10.03, node="n3", pid=8, why="restart")
    assert verdict(journal, {"unchanged": "id"}, phase="after", of="again", within="5s") == "violated"


def test_steady_state_without_a_hold_period_is_judged_on_its_last_sample():
    journal = Journal(World(list(N)), until=20, zero=5.2)
    assert verdict(journal, "up", phase="before", of="faults", hold="0s") == "held"


@pytest.mark.parametrize(("height", "expected"), [(0, "unknown"), (1, "held")])
def test_no_conflict_predicate_holds_on_a_halted_chain_but_is_unknown_at_genesis(height, expected):
    journal = split(lambda t, node: {"finalized": [height, "same"]})
    assert verdict(journal, {"no_conflict": "finalized"}, phase="always", of="") == expected


def test_condition_required_of_no_node_is_violated_if_any_node_meets_it():
    world = World(list(N))
    world.edges = lambda t: [edge for edge in world.mesh(t) if "n5" not in edge]
    journal = Journal(world, until=20)
    assert verdict(journal, {"not": "isolated"}, phase="always", of="") == "held"
    assert verdict(journal, {"isolated": {"share": "none"}}, phase="always", of="") == "violated"


@pytest.mark.parametrize("condition", [{"agree": "head"}, "synced", {"never_back": "height"}])
@pytest.mark.parametrize(("silent_until", "expected"), [(37, "unknown"), (10, "held")])
def test_a_silence_goes_on_across_the_pauses_of_its_node(condition, silent_until, expected):
    def facts(t, node):
        is_paused = 10 <= t < 37 and (t - 10) % 2.5 <= 1
        return "timeout" if node == "n5" and (is_paused or 10 <= t < silent_until) else chain(t)

    journal = Journal(World(list(N), facts), until=45)
    for flap in range(11):
        journal.model(10 + 2.5 * flap, {"status": {"n5": {"is": "paused"}}}).model(11 + 2.5 * flap, {})
    assert verdict(journal, condition, phase="always", of="") == expected


def rolled_back(t, node):
    return chain(t - 8 * (node == "n3" and 10.4 < t < 11.6))


@pytest.mark.parametrize(
    ("journal", "condition", "expected"),
    [
        (crash(split(), 10.4), "no_crash", "violated"),
        (split(rolled_back), {"never_back": "finalized"}, "violated"),
        (split(rolled_back), "prefix_intact", "violated"),
        (split(), "no_crash", "held"),
        (split().add("log", 10.4, node="n2", pattern="lost", text="lost"), {"not": {"log": "lost"}}, "held"),
        (split(lambda t, node: chain(min(t, 12))), {"unchanged": "height"}, "held"),
    ],
    ids=["crash", "rollback", "prefix", "healthy", "log", "unchanged"],
)
def test_the_grace_period_of_a_during_expectation_excuses_no_safety_failure(journal, condition, expected):
    assert verdict(journal, condition, within="3s") == expected
    assert verdict(journal, condition, {"up": {"of": "n1"}}, within="3s") == expected


@pytest.mark.parametrize(("leaderless_s", "expected"), [(1.2, "held"), (2.2, "violated")])
def test_a_response_from_just_before_a_kill_counts(leaderless_s, expected):
    def facts(t, node):
        leader = "n1" if t < 10.3 else "n2" if t > 10.3 + leaderless_s else ""
        return "refused" if node == "n1" and 10.3 < t < 20.2 else {"leader": node == leader}

    events = Journal(World(list(N), facts), until=30).kill(10.3, 20, ["n1"]).events()
    events = [event | {"took_s": 0.01} if event["event"] == "sample" else event for event in events]
    one_leader = Expectation(
        "", "always", Is(bound="leader", share="exactly 1"), tolerate=parse_duration("1.2s")
    )
    assert judge(scenario(one_leader), events).expectations[0].verdict == expected


@pytest.mark.parametrize(("targets", "expected"), [(["n1"], "held"), (["n1", "n2"], "unknown")])
def test_the_recovery_from_a_roll_does_not_hold_if_the_roll_never_reached_a_target(targets, expected):
    events = Journal(World(list(N)), until=30).kill(10, 12, ["n1"]).events()
    part = {"targets": targets, "spans": [[10, 12, ["n1"]]]}
    events = [event | part if event["event"] == "step" else event for event in events]
    checked = scenario(expect("after", "up", of="crash", within="5s"), steps=("crash",))
    rolling = replace(
        checked, timeline=(checked.timeline[0].model_copy(update={"roll": Roll.model_construct()}),)
    )
    found = judge(rolling, events)
    assert (found.expectations[0].verdict, found.recovery["faulted"]["nodes"]) == (expected, 1)


def test_a_missed_deadline_does_not_quote_a_failure_that_had_ended():
    def facts(t, node):
        return {"ok": t < 10} if not 10 < t < 23.2 else "refused" if t < 22.7 else {}

    [found] = results(split(facts), expect("after", "ok", of="split", within="3s"))
    assert (found.verdict, found.failed_s > 23 - 5) == ("violated", True)


@pytest.mark.parametrize(
    ("stuck_until", "back", "expected"), [(99, 18.5, "held"), (99, 14.5, "unknown"), (16, 14.5, "held")]
)
def test_a_restarted_node_owes_the_gain_if_the_network_made_it_while_the_node_ran(
    stuck_until, back, expected
):
    world = World(list(N), lambda t, node: chain(min(t, 11) if node == "n1" and t < stuck_until else t))
    journal = Journal(world, until=30).split(10, 20, SIDES).kill(12, back, ["n1"])
    [found] = results(journal, expect("during", {"progress": {"fact": "height", "gain": 4}}, of="split"))
    assert (found.verdict, any("n1" in caveat for caveat in found.caveats)) == (expected, back > 18)


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ({"unchanged": "head"}, "held"),
        ({"stalled": "height"}, "held"),
        ({"not": {"unchanged": "height"}}, "violated"),
        ({"fresh_final": {"fact": "head"}}, "violated"),
    ],
)
def test_a_block_between_the_last_poll_and_a_fault_is_not_made_during_it(condition, expected):
    world = World(list(N), lambda t, node: chain(min(t + 0.95, 11)))
    assert verdict(Journal(world, until=30).split(10.1, 20, SIDES), condition) == expected


@pytest.mark.parametrize(("within", "at", "expected"), [(None, 10.2, "violated"), ("2s", 12.1, "unknown")])
def test_a_steady_fact_that_changes_as_the_window_opens_is_not_excused(within, at, expected):
    world = World(list(N), lambda t, node: {**chain(t), "term": 1 + (t > at)})
    journal = Journal(world, until=30).split(10.1, 20, SIDES)
    assert verdict(journal, {"unchanged": "term"}, **({"within": within} if within else {})) == expected


def test_new_finality_and_a_gain_are_due_at_the_end_of_a_fault():
    gain = {"progress": {"fact": "height", "gain": 99}}
    fresh, missed = results(split(), *(expect("during", one, of="split") for one in ("fresh_final", gain)))
    assert (fresh.verdict, missed.verdict, missed.failed_s + 5) == (
        "held",
        "violated",
        pytest.approx(19.7, abs=0.1),
    )


def test_an_overlapping_partition_does_not_delay_the_window_of_the_first():
    world = World(list(N), lambda t, node: {**chain(t), "ok": not 11 < t < 13})
    journal = Journal(world, until=30).step("split", "isolate", 10, 24, targets=["n1"], sides={"rest": N[1:]})
    journal.model(10, {"cuts": {"blocks": [N[:1], N[1:]], "cut": [[0, 1], [1, 0]]}})
    journal.model(14, {"cuts": {"blocks": [N[:2], N[2:]], "cut": [[0, 0], [0, 1], [1, 0]]}}).model(24, {})
    journal.beats([("n1", "n3"), ("n3", "n1"), ("n1", "n2"), ("n2", "n1")], (10.04, False), (24.06, True))
    journal.beats([("n2", "n3"), ("n3", "n2")], (14.04, False), (24.06, True))
    assert verdict(journal, "ok") == "violated"


@pytest.mark.parametrize(
    "condition", [{"progress": {"fact": "height", "gain": 1}}, {"fresh_final": {"fact": "head"}}]
)
@pytest.mark.parametrize(("halts_at", "expected"), [(21, "violated"), (99, "held")])
def test_a_block_between_the_last_poll_and_a_heal_is_no_recovery(condition, halts_at, expected):
    journal = Journal(World(list(N), lambda t, node: chain(min(t + 0.95, halts_at))), until=35)
    assert verdict(journal.split(10, 20.1, SIDES), condition, phase="after", within="5s") == expected


def test_the_recovery_from_a_flapping_fault_counts_from_its_last_heal():
    world = World(list(N), lambda t, node: {**chain(t), "ok": not 10 < t < 19.5})
    journal = Journal(world, until=35).split(10, 12, SIDES).split(14, 16, SIDES)
    first, second = (event for event in journal.extra if event["event"] == "step")
    journal.extra.remove(second)
    first |= {"end": 18.0, "spans": [[10.0, 12.0, None], [14.0, 16.0, None]]}
    assert [verdict(journal, "ok", phase="after", within=s) for s in ("2s", "5s")] == ["violated", "held"]


@pytest.mark.parametrize(("fails_at", "expected"), [(11, "violated"), (20, "held")])
def test_during_a_step_ends_with_it_although_a_later_step_ends_its_effect(fails_at, expected):
    world = World(list(N), lambda t, node: {**chain(t), "ok": not fails_at < t < fails_at + 2})
    journal = Journal(world, until=35).split(10, 25, SIDES)
    journal.extra[0]["end"] = 14.0
    assert verdict(journal, "ok") == expected


@pytest.mark.parametrize(("until", "caveats"), [(21.5, 1), (30, 0)])
def test_always_notes_a_run_that_ends_before_progress_has_followed_the_last_heal(until, caveats):
    journal = Journal(World(list(N)), until=until).split(10, 20, SIDES)
    assert len(results(journal, expect("always", {"progress": "height"}))[0].caveats) == caveats


@pytest.mark.parametrize("condition", [{"never_back": "x"}, {"unchanged": "x"}])
@pytest.mark.parametrize(("later", "expected"), [(4, "violated"), (9, "held")])
def test_the_poll_that_waited_for_a_paused_node_counts_after_the_pause(condition, later, expected):
    def facts(t, node):
        if node == "n1" and t > 10:
            return "timeout" if t < 14 else {**chain(t), "x": later}
        return {**chain(t), "x": 9}

    journal = Journal(World(list(N), facts), until=30)
    journal.step("nap", "pause", 10.1, 14.2, targets=["n1"], claims=("paused",))
    journal.model(10.1, {"status": {"n1": {"is": "paused"}}}).model(14.2, {})
    journal.add("paused", 10.11, node="n1", pids=[7], leaked_s=0.01)
    journal.add("resumed", 14.21, node="n1", pids=[7], leaked_s=0.01)
    assert verdict(journal, condition, phase="after", of="nap", within="5s") == expected


@pytest.mark.parametrize(("behind", "expected"), [(1, "held"), (8, "violated")])
def test_a_fast_counter_agrees_although_the_polls_are_not_simultaneous(behind, expected):
    def facts(t, node):
        return {"height": int(10 * t) - behind * (node == "n1")}

    assert verdict(split(facts), {"agree": "height"}) == expected


def test_a_block_from_before_the_heal_does_not_date_the_recovery():
    world = World(list(N), lambda t, node: chain(t + 0.95 if not 20 < t < 22.4 else 21))
    journal = Journal(world, until=35).split(10, 20.1, SIDES)
    [found] = results(journal, expect("after", {"progress": "height"}, of="split", within="8s"))
    assert found.recovery_s == pytest.approx(2.4, abs=0.1)


def test_a_recovery_is_not_dated_by_a_sample_that_left_out_the_resumed_node():
    journal = Journal(World(list(N)), until=30).step(
        "nap", "pause", 10, 13.9, targets=["n1"], claims=("paused",)
    )
    journal.model(10, {"status": {"n1": {"is": "paused"}}}).model(13.9, {})
    journal.add("paused", 10.01, node="n1", pids=[7], leaked_s=0.01)
    journal.add("resumed", 13.91, node="n1", pids=[7], leaked_s=0.01)
    [found] = results(journal, expect("after", "up", of="nap", within="5s"))
    assert (found.recovery_s, found.caveats) == (found.nodes["n1"].recovery_s, ())
