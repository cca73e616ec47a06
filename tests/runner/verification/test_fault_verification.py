"""Verification of fault injection and healing, with confirming, contradicting and missing evidence."""

from dataclasses import replace

import pytest

from runner.judge.judge import judge
from runner.judge.verdict.outcome import fault_summary
from runner.reports.run_summary import summary
from runner.verification import fault_verification
from runner.verification.claim import claims
from runner.verification.result import ClaimResult
from tests.builders.journals import Journal, World, names, scenario

N = names(4)
SIDES = [["n1", "n2"], ["n3", "n4"]]
CUT = {"cuts": {"blocks": SIDES, "cut": [[0, 1], [1, 0]]}}
PAIRS = [("n1", "n3"), ("n3", "n1")]


def healthy_journal(until=30.0, **rest):
    return Journal(World(list(N)), until=until, **rest)


def fault(journal, name="split"):
    verdict = judge(scenario(), journal.events())
    return next(f for f in verdict.faults if f.name == name), verdict


def commanded(journal, start=10.0, end=20.0):
    """A partition of which only the command is known."""
    journal.step("split", "partition", start, end, sides={"a": SIDES[0], "b": SIDES[1]})
    return journal.model(start, CUT).model(end, {})


def test_heartbeats_verify_a_partition_and_give_its_start_and_heal_times():
    found, verdict = fault(commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True)))
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    interval = found.intervals[0]
    assert (interval.started_s, interval.effective_s, interval.ended_s) == (5.0, pytest.approx(5.04), 15.0)
    assert interval.healed_s == pytest.approx(15.06)
    assert interval.leaked_s == pytest.approx(0.04)


def test_partition_is_disproved_by_crossing_packets_and_the_reason_gives_their_time_range():
    journal = commanded(healthy_journal()).beats(
        PAIRS[:1], (10.04, False), (12.31, True), (14.02, False), (20.05, True)
    )
    found, verdict = fault(journal)
    assert found.effective is False
    assert "packets passed n1→n3 from 7.31 s to 9.02 s while 'split' should have been active" in found.reason
    assert (verdict.verdict, verdict.exit_code) == ("inconclusive", 3)
    assert "fault 'split' was not effective" in verdict.reasons[0]


def test_a_cut_that_never_took_effect_is_disproved():
    found, _ = fault(commanded(healthy_journal()).beats(PAIRS))
    assert found.effective is False
    assert "packets passed" in found.reason


def test_injection_problems_are_reported_but_do_not_override_measurements():
    def judged(*beats):
        journal = commanded(healthy_journal()).beats(PAIRS, *beats)
        events = [
            {**e, "problems": ["nobody did it"]} if e.get("asked") == 10.0 else e for e in journal.events()
        ]
        return next(f for f in judge(scenario(), events).faults if f.name == "split")

    assert judged().reason.startswith("nobody did it; ")
    seen = judged((10.04, False), (20.06, True))
    assert (seen.effective, seen.reason) == (True, "")


def test_packets_that_cross_a_partition_just_after_injection_or_just_before_the_heal_are_tolerated():
    found, _ = fault(commanded(healthy_journal()).beats(PAIRS, (10.12, False), (19.9, True)))
    assert found.effective is True


@pytest.mark.parametrize(
    ("since", "until", "effective"),
    [(13.0, 18.0, None), (13.0, 13.9, True), (21.0, 26.0, True), (9.0, 10.5, True)],
)
def test_long_heartbeat_gap_during_a_partition_leaves_it_unverified(since, until, effective):
    journal = commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True))
    journal.add("blind", until, **{"from": since, "to": until})
    found, _ = fault(journal)
    assert found.effective is effective
    if effective is None:
        assert "no heartbeat was sent from 8.00 s to 13.00 s" in found.reason


def test_fault_without_any_measurement_is_unverified():
    found, verdict = fault(commanded(healthy_journal()))
    assert (found.effective, found.healed) == (None, None)
    assert verdict.exit_code == 3
    assert (
        "no evidence that 'split' took effect: no heartbeat, reachability scan or connection"
        in verdict.reasons[0]
    )


def test_pairs_unreachable_before_the_fault_are_excluded_and_listed():
    journal = commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True))
    journal.add("beat", 1.0, pair=["n2", "n4"], through=False, since=1.0)
    found, _ = fault(journal)
    assert found.effective is True
    assert any("unreachable before the fault: n2→n4" in e.seen for e in found.evidence)
    alone = commanded(healthy_journal()).add("beat", 1.0, pair=["n2", "n4"], through=False, since=1.0)
    assert fault(alone)[0].effective is None


@pytest.mark.parametrize(("first_passed", "verified"), [(10.003, True), (10.007, None)])
def test_node_pair_is_evidence_of_a_partition_only_if_it_was_reachable_before_the_cut(first_passed, verified):
    """The cut is due at 10 s and applied from 10.005 s."""
    journal = commanded(healthy_journal())
    for pair in PAIRS:
        for since, through in [(first_passed, True), (10.04, False), (20.06, True)]:
            journal.add("beat", since + 0.2, pair=list(pair), through=through, since=since)
    found, _ = fault(journal)
    assert (found.effective, found.healed) == (verified, verified)


def test_reachability_scan_does_not_verify_a_partition_if_probes_also_failed_before_the_fault():
    journal = commanded(healthy_journal())
    for pair in PAIRS:
        journal.add("beat", 1.0, pair=list(pair), through=False, since=1.0)
    found, _ = fault(journal.add("sweep", 15.0, at=15.0, reach={"blocks": [list(N)], "cut": [[0, 0]]}))
    assert found.effective is None
    assert "never passed" in found.reason


def test_partition_is_unverified_if_probes_in_one_direction_never_succeeded():
    journal = commanded(healthy_journal()).beats(PAIRS[:1], (10.04, False), (20.06, True))
    found, verdict = fault(journal.add("beat", 1.0, pair=["n4", "n2"], through=False, since=1.0))
    assert "probes n4→n2 never passed" in found.reason
    assert verdict.exit_code == 3


@pytest.mark.parametrize(("is_cut_longer", "verified"), [(True, True), (False, None)])
def test_a_partition_need_not_prove_the_links_that_another_fault_cuts_for_longer(is_cut_longer, verified):
    others = [[0, 1], [1, 0]]
    before = {"cuts": {"blocks": [["n1", "n2", "n3"], ["n4"]], "cut": others}} if is_cut_longer else {}
    journal = healthy_journal().step("split", "partition", 10.0, 20.0, sides={"a": SIDES[0], "b": SIDES[1]})
    journal.model(5.0, before).model(10.0, {"cuts": {"blocks": SIDES, "cut": [*others, [1, 1]]}})
    found, _ = fault(journal.model(20.0, before).beats(PAIRS, (10.04, False), (20.06, True)))
    assert found.effective is verified


@pytest.mark.parametrize(("ended_at", "verified"), [(8.0, True), (12.0, False), (None, False)])
def test_a_lapse_that_ended_before_a_fault_does_not_disprove_it(ended_at, verified):
    journal = commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True))
    for end in dict.fromkeys([None, ended_at]):
        journal.add("lapsed", end or 7.0, what="cuts", node="n1", detail="", **{"from": 6.0, "to": end})
    assert fault(journal)[0].effective is verified


@pytest.mark.parametrize(
    ("difference", "verified"),
    [
        ({"from": 5.999887}, True),
        ({"from": 6.02}, True),
        ({"from": 7.5}, False),
        ({"host": "b"}, False),
        ({"node": "n2"}, False),
        ({"what": "links"}, False),
        ({"detail": "the lease expired"}, False),
    ],
)
def test_only_its_own_report_ends_a_lapse_even_with_a_new_clock_offset(difference, verified):
    journal = commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True))
    lapse = {"host": "a", "what": "cuts", "node": "n1", "detail": "the table is gone", "from": 6.0}
    journal.add("lapsed", 7.0, to=None, **lapse)
    journal.add("lapsed", 8.0, to=8.0, **lapse | difference)
    assert fault(journal)[0].effective is verified


def test_partition_is_unverified_if_one_direction_was_not_probed():
    found, verdict = fault(commanded(healthy_journal()).beats(PAIRS[:1], (10.04, False), (20.06, True)))
    assert found.effective is None
    assert found.reason == "no heartbeat or reachability scan confirmed that n3, n4 could not reach n1, n2"
    assert verdict.exit_code == 3


def test_scan_that_finds_all_nodes_reachable_disproves_a_partition_unless_the_heal_is_imminent():
    whole = {"blocks": [list(N)], "cut": []}
    inside = (
        commanded(healthy_journal())
        .beats(PAIRS, (10.04, False), (20.06, True))
        .add("sweep", 15.0, at=15.0, reach=whole)
    )
    found, _ = fault(inside)
    assert found.effective is False
    assert "at 10.00 s packets passed n1→n3" in found.reason
    edge = (
        commanded(healthy_journal())
        .beats(PAIRS, (10.04, False), (20.06, True))
        .add("sweep", 19.8, at=19.8, reach=whole)
    )
    assert fault(edge)[0].effective is True


def test_reachability_scan_alone_verifies_a_partition():
    journal = commanded(healthy_journal()).add("sweep", 15.0, at=15.0, reach=CUT["cuts"])
    found, _ = fault(journal)
    assert found.effective is True
    assert found.healed is None


def test_data_transfer_across_a_partition_disproves_it():
    journal = commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True))
    journal.add(
        "streams", 19.9, **{"trial": "split", "moved": [["n2", "n4"]], "idle": 3, "from": 11.0, "to": 19.8}
    )
    found, _ = fault(journal)
    assert found.effective is False
    assert "data was transferred on n2–n4 from 6.00 s to 14.80 s" in found.reason


@pytest.mark.parametrize(("earlier_cut", "effective"), [([1, 0], True), ([0, 1], False)])
def test_the_open_direction_of_a_cut_may_acknowledge_what_an_earlier_cut_held_up(earlier_cut, effective):
    blocks = CUT["cuts"]["blocks"]
    journal = healthy_journal().step("split", "cut", 10.0, 20.0, sides={"from": blocks[0], "to": blocks[1]})
    for t, cut in ((7.0, earlier_cut), (10.0, [0, 1])):
        journal.model(t, {"cuts": {"blocks": blocks, "cut": [cut]}})
    journal.model(20.0, {}).beats([(blocks[0][0], blocks[1][0])], (10.04, False), (20.06, True))
    journal.add("streams", 19.9, trial="split", moved=[["n2", "n4"]], idle=3, **{"from": 11.0, "to": 19.8})
    assert fault(journal)[0].effective is effective


def test_outdated_reachability_from_heartbeats_does_not_disprove_a_partition_in_a_large_network():
    """Its timestamp is tenths of a second old, which must not count as traffic before the heal."""
    more = [f"n{i}" for i in range(1, 21)]
    journal = Journal(World(more), until=30.0)
    halves = {"blocks": [more[:10], more[10:]], "cut": [[0, 1], [1, 0]]}
    journal.step("split", "partition", 10.0, 20.0, sides={"a": more[:10], "b": more[10:]})
    journal.model(10.0, {"cuts": halves}).model(20.0, {})
    journal.beats([("n1", "n11"), ("n11", "n1")], (10.04, False), (20.06, True))
    journal.add("sample", 20.1, n=90, key=False, nodes={}, reach={"blocks": [more], "cut": []}, swept=19.3)
    found, _ = fault(journal)
    assert found.effective is True


def test_partition_is_unverified_if_a_unix_socket_can_bypass_it():
    journal = commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True))
    beyond = [["n2", "n4", "are connected by a Unix socket"]]
    journal.add("streams", 19.9, trial="split", moved=[], idle=0, beyond=beyond, **{"from": 11.0, "to": 19.8})
    found, _ = fault(journal)
    assert found.effective is None
    assert "n2 and n4 are connected by a Unix socket" in found.reason


@pytest.mark.parametrize(
    ("checks", "effective"), [([False], None), ([False, True], True), ([False, True, False], None)]
)
def test_partition_is_unverified_until_paths_through_nat_have_been_ruled_out(checks, effective):
    journal = commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True))
    for at, done in enumerate(checks, 11):
        journal.add("nat_check", at, trial="split", done=done)
    found, _ = fault(journal)
    assert found.effective is effective
    assert effective or "paths through NAT were not ruled out" in found.reason


def test_lapsed_partition_rules_are_reported_with_the_time_range():
    journal = commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True))
    journal.add(
        "lapsed", 14.0, what="cuts", node=None, detail="the table is gone", **{"from": 13.0, "to": 14.0}
    )
    found, _ = fault(journal)
    assert found.effective is False
    assert "missing from 8.00 s to 9.00 s (the table is gone)" in found.reason


def test_firewall_rules_reported_missing_after_the_heal_do_not_disprove_the_partition():
    journal = commanded(healthy_journal()).beats(PAIRS, (10.04, False), (20.06, True))
    journal.add("lapsed", 25.0, what="cuts", node=None, **{"from": 24.0, "to": 25.0})
    assert fault(journal)[0].effective is True


def test_pairs_that_stay_blocked_are_reported_as_not_healed():
    found, verdict = fault(commanded(healthy_journal()).beats(PAIRS, (10.04, False)))
    assert (found.effective, found.healed) == (True, False)
    assert "n1→n3, n3→n1 still blocked" in found.reason
    assert verdict.exit_code == 5


def test_heal_too_close_to_the_end_of_the_run_is_unverified():
    found, verdict = fault(commanded(healthy_journal(until=20.5)).beats(PAIRS, (10.04, False)))
    assert (found.effective, found.healed) == (True, None)
    assert "too soon to verify it" in found.reason
    assert verdict.exit_code == 3


def test_a_permanent_fault_needs_no_healing():
    journal = healthy_journal().step("split", "partition", 10, None, sides={"a": SIDES[0], "b": SIDES[1]})
    journal.model(10.0, CUT).beats(PAIRS, (10.04, False))
    found, verdict = fault(journal)
    assert (found.effective, found.permanent, found.ended_by) == (True, True, "run_end")
    assert found.healed is None
    assert verdict.exit_code == 0


def test_each_flap_is_verified_as_a_separate_interval():
    journal = healthy_journal()
    spans = [[10, 12, None], [14, 16, None], [18, 20, None]]
    journal.step("flapping", "cut", 10, 20, targets=["n1"], sides={"to": ["n3"]}, spans=spans)
    changes = []
    for start, end, _ in spans:
        journal.model(start, CUT).model(end, {})
        changes += [(start + 0.04, False), (end + 0.05, True)]
    found, _ = fault(journal.beats(PAIRS, *changes), "flapping")
    assert found.effective is True
    assert [round(i.effective_s, 2) for i in found.intervals] == [5.04, 9.04, 13.04]
    broken = [c for c in changes if not 13 < c[0] < 17]
    journal = healthy_journal().step(
        "flapping", "cut", 10, 20, targets=["n1"], sides={"to": ["n3"]}, spans=spans
    )
    for start, end, _ in spans:
        journal.model(start, CUT).model(end, {})
    found, _ = fault(journal.beats(PAIRS, *broken), "flapping")
    assert found.effective is False
    assert "from 9.00 s to 11.00 s" in found.reason


def test_overlapping_partitions_are_both_verified():
    journal = commanded(healthy_journal(until=40)).step(
        "second", "partition", 15, 30, sides={"a": SIDES[0], "b": SIDES[1]}
    )
    journal.extra = [e for e in journal.extra if not (e["event"] == "model" and e["asked"] == 20.0)]
    journal.model(15.0, CUT).model(20.0, CUT).model(30.0, {}).beats(PAIRS, (10.04, False), (30.05, True))
    verdict = judge(scenario(), journal.events())
    assert [f.effective for f in verdict.faults] == [True, True]


def test_kill_and_heal_are_verified_by_process_exit_and_restart():
    found, verdict = fault(healthy_journal().kill(10, 20, ["n1", "n2"]), "crash")
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    assert found.intervals[0].effective_s == pytest.approx(5.03)
    assert found.intervals[0].healed_s == pytest.approx(15.1)


def test_kill_is_unverified_without_the_agents_report():
    journal = healthy_journal().kill(10, 20, ["n1", "n2"])
    journal.extra = [e for e in journal.extra if (e["event"], e.get("node")) != ("down", "n2")]
    found, _ = fault(journal, "crash")
    assert found.effective is None
    assert "the agent did not report that n2 was down" in found.reason


def test_supervisor_restart_of_a_killed_node_disproves_the_kill():
    found, _ = fault(
        healthy_journal().kill(10, 20, ["n1"]).add("started", 13.0, node="n1", pid=9, why="supervisor"),
        "crash",
    )
    assert found.effective is False
    assert "n1 was started again (supervisor) at 8.00 s while 'crash' should have been active" in found.reason


@pytest.mark.parametrize(("kills", "effective"), [([13.01], False), ([13.01, 16.01], True)])
def test_kill_is_verified_only_if_every_process_that_a_supervisor_respawns_is_killed_too(kills, effective):
    journal = healthy_journal().kill(10, 20, ["n1"])
    for t in (13.0, 16.0):
        journal.add("started", t, node="n1", pid=9, why="supervisor")
    for t in kills:
        journal.add("down", t, node="n1", gone=[9])
    assert fault(journal, "crash")[0].effective is effective


def test_failed_claim_disproves_the_fault_even_if_the_claim_result_lists_no_evidence(monkeypatch):
    failing = replace(claims()["down"], prove=lambda *_: ClaimResult(False, True))
    monkeypatch.setattr(fault_verification, "claims", lambda: {**claims(), "down": failing})
    found, verdict = fault(healthy_journal().kill(10, 20, ["n1"]), "crash")
    assert (found.effective, verdict.exit_code) == (False, 3)


def test_kill_is_reported_as_not_healed_if_the_node_never_restarts():
    journal = healthy_journal().kill(10, 20, ["n1"])
    journal.extra = [e for e in journal.extra if e["event"] != "started"]
    found, verdict = fault(journal, "crash")
    assert found.healed is False
    assert verdict.exit_code == 5


@pytest.mark.parametrize(("left", "healed"), [([], None), (["n1 could not be started again"], False)])
def test_the_teardown_decides_about_a_start_that_outlasts_the_final_heal(left, healed):
    journal = healthy_journal().kill(10, 20, ["n1"])
    journal.extra = [e for e in journal.extra if e["event"] != "started"]
    journal.add("heal", 20.0, why="interrupt")
    journal.left = left
    assert fault(journal, "crash")[0].healed is healed


def test_pause_is_verified_by_paused_and_resumed_events():
    def journal():
        made = healthy_journal().step("nap", "pause", 10, 20, targets=["n1"], claims=("paused",))
        made.model(10.0, {"status": {"n1": {"is": "paused"}}}).model(20.0, {})
        return made.add("paused", 10.02, node="n1", pids=[4], leaked_s=0.02)

    found, _ = fault(journal().add("resumed", 20.02, node="n1", pids=[4]), "nap")
    assert (found.effective, found.healed) == (True, True)
    found, _ = fault(journal().add("resumed", 14.0, node="n1", pids=[4]), "nap")
    assert found.effective is False


@pytest.mark.parametrize(("seen_again", "effective"), [(15.7, True), (18.0, False)])
def test_a_paused_node_that_its_supervisor_replaces_may_be_sampled_late(seen_again, effective):
    def state(t, node):
        return (
            "running" if node != "n1" or not 10 < t <= 20 else "none" if 14.6 < t < seen_again else "stopped"
        )

    made = Journal(World(list(N), process_state=state), until=30.0)
    made.step("nap", "pause", 10, 20, targets=["n1"], claims=("paused",))
    made.model(10.0, {"status": {"n1": {"is": "paused"}}}).model(20.0, {})
    made.add("paused", 10.02, node="n1", pids=[4], leaked_s=0.02).add("resumed", 20.02, node="n1", pids=[5])
    made.add("exited", 14.6, node="n1", pid=4, code=None, expected=False)
    made.add("started", 15.0, node="n1", pid=5, why="supervisor").add("paused", 15.0, node="n1", pids=[5])
    assert fault(made, "nap")[0].effective is effective


def clocked(offset_ns, *, restored=True, checks=(), condition=None):
    journal = healthy_journal().step("ahead", "clock", 10, 20, targets=["n1"], claims=("clock",))
    state = condition or {"offset_s": 30.0, "drifts": [], "strobes": [], "frozen_since": None}
    journal.model(10.0, {"clocks": {"n1": state}}).model(20.0, {})
    if offset_ns is not None:
        journal.add(
            "clock", 10.02, node="n1", pids=[4], offset_ns=[[4, offset_ns]], expected_ns=30e9, problems=[]
        )
    for t, check in checks:
        journal.add("clock_check", t, nodes={"n1": [check]})
    return journal.add(
        "clock", 20.02, node="n1", pids=[4], offset_ns=[[4, 0]], expected_ns=0, restored=restored
    )


def test_clock_skew_is_verified_by_the_offset_that_processes_observe():
    found, verdict = fault(clocked(30_000_001_000), "ahead")
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    found, _ = fault(clocked(29_000_000_000), "ahead")
    assert found.effective is False
    assert "n1's process 4 has a clock offset of +29.000 s" in found.reason
    found, _ = fault(clocked(None), "ahead")
    assert found.effective is None
    found, verdict = fault(clocked(30_000_000_000, restored=False), "ahead")
    assert (found.healed, verdict.exit_code) == (False, 5)


def test_clock_skew_applied_late_is_still_verified():
    """On a busy host, a change is applied tenths of a second after it was requested."""
    journal = clocked(None)
    begin = next(e for e in journal.extra if e["event"] == "model" and e["state"])
    begin |= {"at": begin["asked"] + 0.17, "done": begin["asked"] + 0.8}
    journal.add("clock", 10.82, node="n1", pids=[4], offset_ns=[[4, 30e9]], expected_ns=30e9, problems=[])
    found, verdict = fault(journal, "ahead")
    assert (found.effective, verdict.exit_code) == (True, 0)


def test_clock_fault_that_never_changes_the_clock_is_unverified():
    """The observed offset matches the requested one, but would also match without a fault."""
    none = {"offset_s": 0.0, "drifts": [], "strobes": [], "frozen_since": None}
    check = {"pid": 4, "offset_ns": 0, "error_ns": 1000, "covered": True, "why": None}
    for still in (none, {**none, "strobes": [[10.0, 20.0, 10.0]]}, {**none, "drifts": [[10.0, 0.0]]}):
        found, verdict = fault(clocked(0, condition=still, checks=[(15.0, check)]), "ahead")
        assert (found.effective, verdict.verdict) == (None, "inconclusive")
        assert "never changed a clock" in found.reason
    jumps = {**none, "strobes": [[10.0, 20.0, 9.0]]}
    found, _ = fault(clocked(0, condition=jumps, checks=[(15.0, check)]), "ahead")
    assert found.effective


def test_process_unaffected_by_the_clock_skew_disproves_the_fault():
    check = {"pid": 9, "offset_ns": 0, "error_ns": 50, "covered": False, "why": "it makes raw system calls"}
    found, _ = fault(clocked(30_000_000_000, checks=[(15.0, check)]), "ahead")
    assert found.effective is False
    assert "n1's process 9 is not affected by the clock skew: it makes raw system calls" in found.reason


def test_clock_drift_and_freeze_are_checked_against_the_expected_offset():
    drift = {"offset_s": 0.0, "drifts": [[10.0, 1000.0]], "strobes": [], "frozen_since": None}
    check = {"pid": 4, "offset_ns": 5_000_000, "error_ns": 50, "covered": True}
    found, _ = fault(clocked(0, condition=drift, checks=[(15.0, check)]), "ahead")
    assert found.effective is True
    found, _ = fault(
        clocked(0, condition=drift, checks=[(15.0, {**check, "offset_ns": 50_000_000})]), "ahead"
    )
    assert found.effective is False
    frozen = {"offset_s": 0.0, "drifts": [], "strobes": [], "frozen_since": 10.0}
    found, _ = fault(
        clocked(-20_000_000, condition=frozen, checks=[(15.0, {**check, "offset_ns": -5e9})]), "ahead"
    )
    assert found.effective is True


def test_restart_and_start_are_verified_by_process_start_events():
    journal = healthy_journal().step("rude", "restart", 10, 10, targets=["n1"], claims=("restarted",))
    journal.add("exited", 10.01, node="n1", pid=4, code=-9, expected=True)
    assert fault(journal, "rude")[0].effective is None
    journal.add("started", 10.3, node="n1", pid=5, why="restart")
    found, verdict = fault(journal, "rude")
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    joined = healthy_journal().step("join", "start", 10, 10, targets=["n4"], claims=("started",))
    joined.add("started", 10.2, node="n4", pid=5, why="first")
    assert fault(joined, "join")[0].effective is True


def test_fault_without_claims_is_unverified():
    found, verdict = fault(healthy_journal().step("odd", "odd", 10, 20, claims=()), "odd")
    assert found.effective is None
    assert verdict.exit_code == 3


def test_lease_expiry_is_recorded_as_ending_the_fault():
    journal = commanded(healthy_journal(until=30)).beats(PAIRS, (10.04, False), (15.06, True))
    journal.add("lease", 15.0)
    found, _ = fault(journal)
    assert found.ended_by == "lease"


def test_heal_of_the_first_of_two_overlapping_partitions_is_verified_when_the_second_ends():
    def journal(*back):
        made = commanded(healthy_journal(until=40)).step(
            "second", "partition", 15, 30, sides={"a": SIDES[0], "b": SIDES[1]}
        )
        made.extra = [e for e in made.extra if not (e["event"] == "model" and e["asked"] == 20.0)]
        made.model(15.0, CUT).model(20.0, CUT).model(30.0, {})
        return made.beats(PAIRS, (10.04, False), *back)

    found, verdict = fault(journal((30.05, True)))
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    found, verdict = fault(journal())
    assert (found.healed, verdict.exit_code) == (False, 5)


def napping(**after):
    """A pause that ends while the node is killed; ``after`` is the event that follows the end of the kill."""
    journal = (
        healthy_journal().step("nap", "pause", 8, 12, targets=["n1"], claims=("paused",)).kill(10, 20, ["n1"])
    )
    journal.model(8.0, {"status": {"n1": {"is": "paused"}}})
    journal.add("paused", 8.02, node="n1", pids=[4], leaked_s=0.02)
    down = {"status": {"n1": {"is": "down", "signal": "kill", "wipe": False}}}
    return journal.model(12.0, down)


def test_heal_of_a_pause_overlapped_by_a_kill_is_verified_on_restart():
    found, verdict = fault(napping(), "nap")
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    assert found.intervals[0].healed_s == pytest.approx(15.1)
    journal = napping()
    journal.extra = [e for e in journal.extra if e["event"] != "started"]
    assert fault(journal, "nap")[0].healed is False


def test_kill_of_a_node_that_had_already_crashed_is_unverified():
    def journal(expected):
        made = healthy_journal().kill(10, 20, ["n1"])
        made.extra = [
            e | ({"gone": []} if e["event"] == "down" else {}) for e in made.extra if e["event"] != "exited"
        ]
        return made.add("exited", 8.0, node="n1", pid=7, code=1, expected=expected)

    found, verdict = fault(journal(False), "crash")
    assert (found.effective, verdict.exit_code) == (None, 3)
    assert found.reason == "n1 had no process that could be terminated"
    assert fault(journal(True), "crash")[0].effective is True


def test_permanent_fault_is_not_disproved_by_the_final_heal():
    journal = healthy_journal().kill(10, 30, ["n1"])
    journal.extra = [
        e | ({"end": None, "spans": [[10, None, None]], "permanent": True} if e["event"] == "step" else {})
        for e in journal.extra
        if e["event"] != "started"
    ]
    # The last healing starts the node again, some time before the run is over.
    journal.add("started", 30.02, node="n1", pid=8, why="heal")
    events = [e | ({"t": 31.0} if e["event"] in ("healed", "end") else {}) for e in journal.events()]
    verdict = judge(scenario(), events)
    assert [(f.name, f.effective) for f in verdict.faults] == [("crash", True)]
    assert verdict.exit_code == 0


def test_clock_skew_is_unverified_if_the_clock_was_never_measured():
    def journal(*checks):
        made = clocked(None, checks=checks).kill(8, 15, ["n1"])
        made.extra = [e for e in made.extra if not (e["event"] == "model" and e["asked"] in (10.0, 15.0))]
        clock = {"clocks": {"n1": {"offset_s": 30.0, "drifts": [], "strobes": [], "frozen_since": None}}}
        down = {"status": {"n1": {"is": "down", "signal": "kill", "wipe": False}}}
        return made.model(10.0, {**clock, **down}).model(15.0, clock)

    # The node was down when the clock fault began, and is started into it.
    found, verdict = fault(journal(), "ahead")
    assert (found.effective, verdict.exit_code) == (None, 3)
    assert found.reason == "the clock of n1 was not measured"
    seen = {"pid": 8, "offset_ns": 30_000_000_000, "error_ns": 50, "covered": True}
    assert fault(journal((17.0, seen)), "ahead")[0].effective is True
    assert fault(journal((17.0, {**seen, "offset_ns": 0})), "ahead")[0].effective is False


def with_process_samples(journal, samples):
    journal.world.process_state = samples
    return journal


def test_process_sampled_as_running_disproves_a_reported_kill():
    journal = with_process_samples(
        healthy_journal().kill(10, 20, ["n1"]), lambda t, n: "running" if t > 14 else "none"
    )
    found, verdict = fault(journal, "crash")
    assert (found.effective, verdict.exit_code) == (False, 3)
    assert "n1 ran at 9.50 s" in found.reason


def test_kill_is_unverified_without_process_samples():
    journal = healthy_journal().kill(10, 20, ["n1"])
    journal.world.missed = lambda t: 9.9 < t < 20.1
    found, _ = fault(journal, "crash")
    assert found.effective is None
    assert "the processes of n1 were not sampled" in found.reason


def test_process_that_is_only_stopped_disproves_a_kill():
    journal = with_process_samples(
        healthy_journal().kill(10, 20, ["n1"]), lambda t, n: "stopped" if 10 < t < 20 else "running"
    )
    assert fault(journal, "crash")[0].effective is False


def test_clock_check_requested_before_the_heal_does_not_disprove_the_heal():
    late = {"pid": 4, "offset_ns": int(30e9), "error_ns": 100, "covered": True}
    for scheduled_at, healed in ((15.0, True), (24.9, False)):
        journal = clocked(30e9)
        journal.add("clock_check", 25.0, nodes={"n1": [late]}, asked=scheduled_at)
        found, _ = fault(journal, "ahead")
        assert found.healed is healed, (scheduled_at, found.reason)


def test_permanent_fault_is_not_summarized_as_healed():
    healed, _ = fault(healthy_journal().split(10, 20, SIDES))
    permanent = replace(healed, healed=None, permanent=True)
    assert fault_summary([healed, permanent]) == [*fault_summary([healed]), "1 permanent fault verified"]


def test_heal_is_reported_as_not_checked_if_the_fault_lasts_until_the_end_of_the_run():
    journal = Journal(World(list(N)), until=30).split(10, None, [["n1", "n2"], ["n3", "n4"]])
    verdict = judge(scenario(), journal.events())
    assert (verdict.exit_code, verdict.faults[0].healed) == (0, None)
    assert "'split' verified until the end of the run (heal not checked)" in verdict.reasons[0]
    assert "healed" not in verdict.reasons[0]
    text = summary(verdict.to_json(), directory="run", verbose=True)
    assert "  not checked" in text
    assert "stays" not in text


@pytest.mark.parametrize(
    ("gone", "kind", "effective"),
    [
        (True, "kill", True),
        (False, "kill", False),
        (None, "kill", None),
        (None, "churn", True),
        (False, "churn", False),
    ],
)
def test_disk_wipe_is_verified_by_checking_that_the_data_is_gone(gone, kind, effective):
    journal = Journal(World(list(N)), until=30).kill(10, 14, ["n1"], wipe=True)
    journal.extra[0]["kind"] = kind
    journal.add("wiped", 13.9, node="n1", gone=gone, why="~/.chain still has 3 files" if not gone else "")
    found, verdict = fault(journal, "crash")
    assert (found.effective, verdict.exit_code) == (effective, 0 if effective else 3)
    assert effective or "~/.chain still has 3 files" in found.reason


def test_a_failed_wipe_is_not_blamed_on_the_previous_fault():
    journal = Journal(World(list(N)), until=30).kill(10, 12, ["n1"], name="first")
    journal.kill(14, 16, ["n1"], name="second", wipe=True).add("wiped", 15.9, node="n1", gone=False)
    assert [fault(journal, name)[0].effective for name in ("first", "second")] == [True, False]


@pytest.mark.parametrize("later", [12.9, 18])
def test_a_later_fault_does_not_verify_the_restart_of_a_node_that_was_down(later):
    journal = healthy_journal().kill(8, 12, ["n1"]).kill(later, 20, ["n1"], "later")
    journal.step("rude", "restart", 10, 10, targets=["n1"], claims=("restarted",))
    assert fault(journal, "rude")[0].effective is None
