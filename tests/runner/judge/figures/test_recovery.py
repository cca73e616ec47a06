"""A recovery is the start of the last unbroken period in which its condition holds, for every figure."""

from dataclasses import replace

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)
SIDES = [["n1", "n2"], ["n3", "n4"]]
HEAL = 20.0


def journal(facts, until=50):
    return Journal(World(list(N), facts), until=until).split(10, HEAL, SIDES)


def unsynced(*periods, nodes=("n2",)):
    """Return facts in which nodes are not synced in these periods, counted from the heal."""

    def facts(t, node):
        failing = node in nodes and any(start <= t - HEAL < end for start, end in periods)
        return {**chain(t), "synced": not failing}

    return facts


def after(events, *conditions, within="10s", hold="5s", **rest):
    expectation = expect("after", *conditions, of="split", within=within, hold=hold, **rest)
    return judge(scenario(expectation), events.events()).expectations[0]


def background(events, name="wan", start=6.0, end=45.0, spans=None):
    """Add a fault that needs no evidence and changes nothing."""
    return events.step(name, "link", start, end, claims=(), spans=spans)


def verified(monkeypatch):
    """Accept the harmless background fault without evidence."""
    monkeypatch.setattr("runner.judge.excuses.run_excuses.RunExcuses._unverified_faults", lambda *_: ())


def test_recovery_is_violated_if_a_relapse_ends_after_the_deadline():
    found = after(journal(unsynced((7.5, 11.5))), "synced")
    assert found.verdict == "violated"
    assert found.late_recovery_s == pytest.approx(11.5, abs=0.1)
    assert {node: one.verdict for node, one in found.nodes.items()} == {
        **dict.fromkeys(N, "held"),
        "n2": "violated",
    }


def test_a_relapse_before_the_deadline_restarts_the_recovery_time():
    found = after(journal(unsynced((2.5, 7))), "synced", hold="1s")
    assert found.verdict == "held"
    assert found.recovery_s == pytest.approx(7, abs=0.1)
    assert found.nodes["n2"].recovery_s == pytest.approx(7, abs=0.1)
    assert found.nodes["n1"].recovery_s == pytest.approx(0.5, abs=0.1)


@pytest.mark.parametrize(
    ("failures", "later_at", "seconds"),
    [
        ([(0, 1), (3, 5)], 23, 1),
        ([(0, 1), (3, 4), (4.5, 5)], 23, 1),
        ([(0, 1), (2, 5)], 23, 5),  # it failed again before that fault
        ([(0, 2.5), (3, 5)], 23, 5),  # a single sample passed
        ([(0, 1), (3, 5)], 30, 5),
    ],
)
def test_a_recovery_time_leaves_out_a_fault_that_interrupts_its_hold(
    monkeypatch, failures, later_at, seconds
):
    verified(monkeypatch)
    found = after(background(journal(unsynced(*failures)), start=later_at, end=later_at + 1), "synced")
    assert found.verdict == "held"
    assert found.recovery_s == found.nodes["n2"].recovery_s == pytest.approx(seconds, abs=0.1)
    assert found.recovery_range_s[0] <= found.recovery_s <= found.recovery_range_s[1] < seconds + 0.1


def test_condition_that_fails_again_before_the_network_first_recovers_adds_no_caveat():
    def facts(t, node):
        return {**unsynced((2.5, 7))(t, node), "ready": t >= HEAL + 7}

    found = after(journal(facts), "synced", "ready", hold="1s")
    assert (found.verdict, found.caveats) == ("held", ())


def test_failure_shorter_than_the_resolution_is_not_a_relapse():
    found = after(journal(unsynced((8, 9.5))), "synced")
    assert (found.verdict, round(found.recovery_s, 1)) == ("held", 0.5)


@pytest.mark.parametrize(("end", "verdict"), [(99, "violated"), (15.5, "held")])
def test_failure_at_the_end_of_the_window_is_a_violation_only_if_it_persists_afterwards(end, verdict):
    assert after(journal(unsynced((14.5, end))), "synced").verdict == verdict


def test_recovery_is_unknown_if_a_gap_could_hide_a_relapse_past_the_deadline():
    events = journal(unsynced())
    events.world.missed = lambda t: 8 <= t - HEAL < 12
    assert after(events, "synced").verdict == "unknown"
    events.world.missed = lambda t: 6 <= t - HEAL < 9
    assert after(events, "synced").verdict == "held"


def test_gap_in_the_hold_period_postpones_all_recovery_times_and_adds_a_caveat():
    events = journal(unsynced())
    events.world.missed = lambda t: 2 <= t - HEAL < 5
    found = after(events, "synced")
    assert (found.verdict, found.recovery_s, len(found.caveats)) == ("held", found.nodes["n1"].recovery_s, 1)


def test_background_fault_excuses_a_relapse_only_if_the_expectation_explicitly_tolerates_it(monkeypatch):
    verified(monkeypatch)
    events = background(journal(unsynced((7, 99))))
    assert after(events, "synced").verdict == "violated"
    named = after(events, "synced", despite=("wan",))
    assert (named.verdict, len(named.caveats)) == ("held", 1)


def test_a_fault_that_begins_in_the_window_excuses_a_relapse_with_a_caveat():
    found = after(background(journal(unsynced((7, 99))), start=HEAL + 6.9), "synced")
    assert (found.verdict, len(found.caveats)) == ("held", 1)


def test_recovery_is_unknown_if_an_earlier_flapping_fault_can_explain_a_relapse():
    flaps = [[12.0, 14.0, None], [HEAL + 8, HEAL + 12, None]]
    events = background(journal(unsynced((8.2, 12.5))), start=12.0, end=HEAL + 12, spans=flaps)
    found = after(events, "synced")
    assert (found.verdict, "despite" in found.remedy) == ("unknown", True)


@pytest.mark.parametrize("start", [6.0, HEAL + 6])
def test_finality_conflict_is_a_violation_even_during_a_tolerated_background_fault(start, monkeypatch):
    verified(monkeypatch)
    events = journal(lambda t, node: chain(t, "x" if node == "n2" else "b", since=27))
    found = after(background(events, start=start), {"no_conflict": "finalized"}, despite=("wan",))
    assert found.verdict == "violated"


@pytest.mark.parametrize(
    ("start", "condition", "verdict"),
    [(15, "synced", "unknown"), (7, "synced", "held"), (15, {"up": {"but": ["n3"]}}, "held")],
    ids=["stopped during the fault", "stopped before the fault", "not a target"],
)
def test_recovery_is_unknown_if_an_overlapping_kill_keeps_a_node_down(start, condition, verdict):
    events = journal(lambda t, node: "refused" if node == "n3" and start <= t < 45 else chain(t))
    events.kill(start, 45, ["n3"])
    down = next(event["state"] for event in events.extra if event.get("asked") == start)
    for event in events.extra:
        if event["event"] == "model" and start < event["asked"] < 45:
            event["state"] = {**event["state"], **down}
    assert after(events, condition).verdict == verdict


@pytest.mark.parametrize("failing_s", [1, 4])
def test_recovery_is_unknown_if_a_later_fault_stops_the_target_before_the_deadline(failing_s):
    def facts(t, node):
        return "refused" if node == "n3" and t > HEAL + failing_s else {**chain(t), "synced": t < 10}

    events = journal(facts).kill(HEAL + failing_s + 0.6, 45, ["n3"])
    base = expect("after", "synced", of="split", within="10s")
    expectation = replace(base, that=base.that.model_copy(update={"of": ("n3",)}))
    assert judge(scenario(expectation), events.events()).expectations[0].verdict == "unknown"


def test_late_recovery_records_its_time_and_names_the_nodes_that_were_failing_at_the_deadline():
    def facts(t, node):
        failing = {"n1": t < HEAL + 11, "n3": HEAL + 11 <= t < HEAL + 20}.get(node, False)
        return {**chain(t), "synced": not failing}

    found = after(journal(facts), "synced")
    assert found.verdict == "violated"
    assert ("n1" in found.reason, "n3" in found.reason) == (True, False)
    assert found.late_recovery_s == pytest.approx(20, abs=0.1)
    assert after(journal(unsynced((0, 99))), "synced").late_recovery_s is None


def test_time_until_heads_agree_is_measured_to_the_end_of_the_last_disagreement():
    def facts(t, node):
        return chain(t, "x" if node == "n1" and HEAL + 3 <= t < HEAL + 8 else "b", since=22)

    assert after(journal(facts), "synced").stages["heads_s"] == pytest.approx(8, abs=1.1)


def test_recovery_time_excludes_the_time_needed_to_measure_a_rate():
    found = after(journal(lambda t, node: chain(t)), {"progress": {"fact": "height", "rate": "80%"}})
    assert found.verdict == "held"
    assert max(found.recovery_s, found.nodes["n1"].recovery_s, found.stages["progress_s"]) < 2


@pytest.mark.parametrize("periods", [[], [(7.5, 11.5)], [(2.5, 4)], [(7, 99)], [(14.5, 99)], [(0, 12)]])
def test_live_recovery_status_agrees_with_the_final_verdict(periods):
    events = journal(unsynced(*periods))
    watch = LiveJudge(scenario(expect("after", "synced", of="split", within="10s", hold="5s")))
    for event in events.events():
        watch.feed(event)
    (status,) = watch.pending(events.until)
    assert (status.state == "held") == (after(events, "synced").verdict == "held")


def test_live_recovery_status_stays_held_if_a_later_fault_causes_a_relapse():
    events = background(journal(unsynced((7, 99))), start=HEAL + 6.9)
    watch = LiveJudge(scenario(expect("after", "synced", of="split", within="10s", hold="1s")))
    for event in (event for event in events.events() if event["t"] < HEAL + 10):
        watch.feed(event)
    assert watch.pending(HEAL + 10)[0].state == "held"
