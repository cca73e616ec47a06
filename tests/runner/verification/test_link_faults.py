"""Verification of link faults from packet statistics: confirmed, disproved, inconclusive and healed."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from faults.agent.conditions.links.impairments import Impairment
from faults.agent.conditions.links.packet_model import PacketModel
from faults.agent.monitor.probes.flow_stats import Flow, packet
from runner.judge.judge import judge
from runner.verification.binomial import confidence_interval
from runner.verification.link_faults import OUT_OF_REACH
from tests.builders.journals import Journal, World, names, scenario

N = names(4)
SIDES = [["n1", "n2"], ["n3", "n4"]]
PAIR = "n1 n3"


def healthy_journal(until=30.0):
    return Journal(World(list(N)), until=until)


def fault(journal, name="bad"):
    verdict = judge(scenario(), journal.events())
    return next(f for f in verdict.faults if f.name == name), verdict


def links(**parts):
    return {"links": {"blocks": SIDES, "shaped": [[0, 1, parts]]}}


def figures(sent=400, received=400, median=0.0002, p90=0.0003, **rest):
    delay = {"min": median, "median": median, "p90": p90, "max": p90}
    data = {"sent": sent, "received": received, "duplicated": 0, "reordered": 0, "corrupted": 0}
    return {**data, "delay_s": delay, "rate_bit_s": None, "offered_bit_s": None, "doubt": None, **rest}


def check(journal, since, until, trial="bad", without=None, by="netem", late_s=0.0, **pairs):
    named = {k.replace("_", " "): v for k, v in pairs.items()}
    more = {} if without is None else {"without": dict.fromkeys(named, without)}
    fields = {"pairs": named, "from": since, "to": until, "over": until - since, "by": by, "late_s": late_s}
    return journal.add("links_check", until, trial=trial, **fields, **more)


def shaped(during, after=None, before=None, *, start=10.0, end=20.0, journal=None, late_s=0.0, **parts):
    """A link fault from n1, n2 to n3, n4 that was measured before, during and after."""
    journal = journal or healthy_journal()
    journal.step("bad", "link", start, end, claims=("shaped",), sides={"from": SIDES[0], "to": SIDES[1]})
    journal.model(start, links(**parts)).model(end, {})
    check(journal, 6.0, 8.0, trial=None, n1_n3=before or figures())
    if during is not None:
        check(journal, 12.0, 14.0, late_s=late_s, n1_n3=during)
    if after is not None:
        check(journal, 21.0, 23.0, n1_n3=after)
    return journal


def test_loss_is_verified_if_the_confidence_interval_includes_the_configured_rate_but_not_zero():
    found, verdict = fault(shaped(figures(received=281), figures(), loss=0.3))
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    piece = found.evidence[0]
    assert (piece.what, piece.expected, piece.agrees) == ("loss n1→n3", "30%", True)
    assert "29.8% of 400 packets" in piece.seen
    assert piece.seen.endswith("by netem")
    assert found.intervals[0].effective_s == pytest.approx(5.01)  # the kernel change, proved since


def test_zero_measured_loss_disproves_the_loss_fault():
    found, verdict = fault(shaped(figures(), figures(), loss=0.3))
    assert (found.effective, verdict.exit_code) == (False, 3)
    assert found.reason.startswith("loss n1→n3: 0% of 400 packets")


def test_loss_far_above_the_configured_rate_disproves_the_fault():
    assert fault(shaped(figures(received=200), figures(), loss=0.3))[0].effective is False


def test_loss_is_unverified_with_too_few_packets():
    found, _ = fault(shaped(figures(), figures(), loss=0.01))
    assert found.effective is None
    assert found.reason == "loss: 400 packets are too few to distinguish loss of 1% from 0%"
    few, _ = fault(shaped(figures(sent=12, received=8), figures(), loss=0.3))
    assert few.reason == "loss: 12 packets are too few for a measurement"


def dense(lost=0, **counts):
    return figures(sent=25_000, received=25_000 - lost, **counts)


@pytest.mark.parametrize(
    ("during", "after", "effective", "healed"),
    [
        (dense(25), dense(), True, True),
        (dense(11), dense(), True, True),
        (dense(40), dense(4), True, True),
        (dense(), dense(), False, True),
        (dense(1), dense(), False, True),  # one stray loss
        (dense(10), dense(8), None, True),  # the network's own loss
        (dense(25), dense(25), None, None),
        (dense(25), figures(), None, None),
        (figures(received=399), figures(), None, None),
    ],
)
def test_rare_loss_must_exceed_the_loss_without_the_fault(during, after, effective, healed):
    found, verdict = fault(shaped(during, after, loss=0.001))
    assert (verdict.exit_code == 0, found.effective, found.healed) == (bool(effective), effective, healed)


@pytest.mark.parametrize(("part", "count"), [("duplicate", "duplicated"), ("corrupt", "corrupted")])
def test_rare_duplication_and_corruption_are_verified(part, count):
    assert fault(shaped(dense(**{count: 22}), dense(), **{part: 0.001}))[1].exit_code == 0
    assert fault(shaped(dense(), dense(), **{part: 0.001}))[0].effective is False


def test_a_sparser_stream_is_no_control_for_reordering():
    journal = shaped(dense(reordered=25, median=0.0502), figures(), delay_s=0.05, reorder=0.001)
    for since in (24.0, 26.0):
        journal.add(
            "links_check", since, trial=None, pairs={PAIR: dense()}, over=60.0, to=since, **{"from": 24.0}
        )
    assert fault(journal)[0].effective is None


def test_packet_counts_of_pairs_with_the_same_link_condition_are_pooled():
    journal = shaped(None, loss=0.01)
    check(
        journal,
        12.0,
        14.0,
        n1_n3=figures(received=397),
        n1_n4=figures(received=396),
        n2_n3=figures(received=395),
    )
    assert fault(journal)[0].effective is True


def test_single_unaffected_pair_disproves_the_fault_and_is_named():
    journal = shaped(None, loss=0.3)
    check(journal, 12.0, 14.0, n1_n3=figures(received=281), n2_n4=figures())
    found, _ = fault(journal)
    assert found.effective is False
    assert found.reason.startswith("loss n2→n4: 0% of 400")


def test_loss_that_persists_is_reported_as_not_healed():
    found, verdict = fault(shaped(figures(received=281), figures(received=281), loss=0.3))
    assert (found.effective, found.healed, verdict.exit_code) == (True, False, 5)


def test_slight_packet_loss_after_the_heal_is_tolerated():
    assert fault(shaped(figures(received=281), figures(received=399), loss=0.3))[0].healed is True


def test_loss_is_judged_relative_to_the_pre_fault_loss():
    lossy = figures(received=340)
    assert fault(shaped(figures(received=238), lossy, before=lossy, loss=0.3))[0].effective is True
    assert fault(shaped(figures(received=238), lossy, before=lossy, loss=0.3))[0].healed is True


def test_fault_and_heal_are_unknown_without_measurements():
    found, verdict = fault(shaped(None, loss=0.3))
    assert (found.effective, found.reason) == (None, "the affected links were not measured")
    assert verdict.exit_code == 3
    left, _ = fault(shaped(figures(received=281), loss=0.3))
    assert (left.effective, left.healed) == (True, None)
    assert left.reason == "the affected links were not measured after the heal"


def test_probe_buffer_overflow_is_not_counted_as_packet_loss():
    doubtful = figures(
        received=100, doubt="our own buffer at n3 overflowed: 300 packets were thrown away there"
    )
    found, _ = fault(shaped(doubtful, figures(), loss=0.3))
    assert found.effective is None
    assert "overflowed" in found.reason


@pytest.mark.parametrize(
    ("parts", "received", "effective"),
    [({"loss": 0.3}, 280, True), ({"loss": 0.3}, 400, False), ({"delay_s": 0.1}, 400, None)],
)
def test_packets_that_a_busy_monitor_read_late_can_verify_a_loss_fault_but_not_a_delay_fault(
    parts, received, effective
):
    late = figures(received=received, median=0.1004, doubt="too busy", counts_valid=True)
    found, _ = fault(shaped(late, figures(), **parts))
    assert found.effective is effective


def test_delay_is_measured_as_the_increase_in_median_latency():
    found, _ = fault(shaped(figures(median=0.1004, p90=0.101), figures(), delay_s=0.1))
    assert (found.effective, found.healed) == (True, True)
    assert found.evidence[0].expected == "100 ms"
    assert "100.2 ms more than without" in found.evidence[0].seen
    slow_before = figures(median=0.05, p90=0.06)
    journal = shaped(figures(median=0.15, p90=0.16), slow_before, before=slow_before, delay_s=0.1)
    assert fault(journal)[0].effective is True
    assert (
        fault(shaped(figures(median=0.1, p90=0.11), slow_before, before=slow_before, delay_s=0.1))[
            0
        ].effective
        is False
    )


@pytest.mark.parametrize("median", [0.0002, 0.05, 0.2])
def test_delay_that_differs_from_the_configured_value_disproves_the_fault(median):
    assert fault(shaped(figures(median=median, p90=median), figures(), delay_s=0.1))[0].effective is False


def test_delay_tolerance_widens_on_a_busy_host():
    off = figures(median=0.118, p90=0.12)
    assert fault(shaped(off, figures(), delay_s=0.1))[0].effective is False
    assert fault(shaped(off, figures(), late_s=0.02, delay_s=0.1))[0].effective is True


def test_tiny_delay_is_verified_if_latency_is_nearer_to_the_target_than_to_the_baseline():
    assert fault(shaped(figures(median=0.0012, p90=0.0013), figures(), delay_s=0.001))[0].effective is True
    found, _ = fault(shaped(figures(), figures(), delay_s=0.001))
    assert found.effective is None
    assert "cannot be distinguished" in found.reason


def test_delay_is_unverified_without_a_baseline_measurement():
    journal = (
        healthy_journal()
        .step("bad", "link", 10.0, 20.0, claims=("shaped",))
        .model(10.0, links(delay_s=0.1))
        .model(20.0, {})
    )
    check(journal, 12.0, 14.0, n1_n3=figures(median=0.1, p90=0.1))
    found, _ = fault(journal)
    assert (found.effective, "to compare with" in found.reason) == (None, True)
    check(journal, 21.0, 23.0, n1_n3=figures())
    assert fault(journal)[0].effective is True


def test_delay_that_persists_is_reported_as_not_healed():
    slow = figures(median=0.1, p90=0.1)
    found, verdict = fault(shaped(slow, slow, delay_s=0.1))
    assert (found.effective, found.healed, verdict.exit_code) == (True, False, 5)


def test_jitter_is_verified_by_the_latency_spread():
    good = figures(median=0.1, p90=0.116)  # evenly over 80 to 120 ms
    found, _ = fault(shaped(good, figures(), delay_s=0.1, jitter_s=0.02))
    assert found.effective is True
    whats = [e.what for e in found.evidence]
    assert whats[:2] == ["delay n1→n3", "jitter n1→n3"]
    assert whats[2:] == ["delay n1→n3 after the heal", "jitter n1→n3 after the heal"]
    steady = figures(median=0.1, p90=0.1002)
    assert fault(shaped(steady, figures(), delay_s=0.1, jitter_s=0.02))[0].effective is False


def test_duplication_corruption_and_reordering_are_verified_by_packet_counts():
    condition = {"duplicate": 0.1, "corrupt": 0.05, "reorder": 0.25, "delay_s": 0.05}
    good = figures(median=0.05, p90=0.05, duplicated=38, corrupted=21, reordered=96)
    found, _ = fault(shaped(good, figures(), **condition))
    assert (found.effective, found.healed) == (True, True)
    for part in ("duplicated", "corrupted", "reordered"):
        assert fault(shaped({**good, part: 0}, figures(), **condition))[0].effective is False


@pytest.mark.parametrize(
    "condition",
    [
        {"reorder": 0.2, "duplicate": 0.15},
        {"reorder": 0.2, "duplicate": 0.9, "loss": 0.3},
        {"reorder": 0.35, "duplicate": 1.0},
        {"jitter_s": 0.08, "duplicate": 0.8},
    ],
)
def test_a_duplicate_that_overtakes_its_original_does_not_disprove_the_other_impairments(condition):
    model, flow = PacketModel(Impairment(delay_s=0.1, **condition), Random(1).random), Flow(0, "n1", "n3")
    flow.sent, head = 8000, b"head"
    sent_at = [number / 4000 for number in range(flow.sent)]
    arrivals = [
        (model.due(t, b"", 0), number) for number, t in enumerate(sent_at) for _ in range(model.copies())
    ]
    for at, number in sorted(arrivals):
        flow.record_arrival(packet(head, 64), head, number, sent_at[number], at)
    found, _ = fault(shaped(flow.statistics(()), figures(), delay_s=0.1, **condition))
    assert [one.what for one in found.evidence if one.agrees is False] == []
    assert any(one.agrees for one in found.evidence if one.what.startswith(("reordering", "jitter")))


def test_reordering_is_unverified_if_packets_are_too_far_apart():
    thin = figures(sent=40, received=40, median=0.05, p90=0.05)
    found, _ = fault(shaped(thin, figures(), delay_s=0.05, reorder=0.25))
    assert found.effective is None
    assert "to be reordered" in found.reason


def test_bandwidth_limit_is_verified_if_it_throttles_probe_traffic_sent_above_the_limit():
    free = figures(rate_bit_s=1_500_000, offered_bit_s=1_500_000)
    narrow = figures(rate_bit_s=960_000, offered_bit_s=1_500_000)
    found, _ = fault(shaped(narrow, free, before=free, rate_bit_s=1e6))
    assert (found.effective, found.healed) == (True, True)
    assert found.evidence[0].expected == "1mbit"
    assert "960kbit throughput" in found.evidence[0].seen
    assert fault(shaped(free, free, before=free, rate_bit_s=1e6))[0].effective is False
    stays = fault(shaped(narrow, narrow, before=free, rate_bit_s=1e6))[0]
    assert (stays.effective, stays.healed) == (True, False)


@pytest.mark.parametrize(
    ("during", "words"),
    [
        (figures(), "was not measured"),
        (figures(rate_bit_s=500_000, offered_bit_s=1_500_000), "own traffic"),
        (figures(rate_bit_s=990_000, offered_bit_s=1_000_000), "could send only"),
    ],
)
def test_unverified_bandwidth_limit_reports_the_reason(during, words):
    found, _ = fault(shaped(during, None, rate_bit_s=1e6))
    assert found.effective is None
    assert words in found.reason


def test_bandwidth_limit_is_unverified_if_the_link_was_already_slower():
    narrow = figures(rate_bit_s=960_000, offered_bit_s=1_500_000)
    assert "the limit has no effect" in fault(shaped(narrow, None, before=narrow, rate_bit_s=1e6))[0].reason


def test_expected_loss_combines_the_base_link_loss_and_the_fault():
    """A base loss of 10% and a fault of 30% combine to 37%."""
    journal = healthy_journal().step("bad", "link", 10.0, 20.0, claims=("shaped",))
    journal.model(1.0, links(loss=0.1)).model(10.0, links(loss=0.37)).model(20.0, links(loss=0.1))
    check(journal, 6.0, 8.0, trial=None, n1_n3=figures(received=360))
    check(journal, 12.0, 14.0, without={"loss": 0.1}, n1_n3=figures(received=252))
    check(journal, 21.0, 23.0, n1_n3=figures(received=361))
    found, _ = fault(journal)
    assert (found.effective, found.healed) == (True, True)
    assert found.evidence[0].expected == "37%"


def test_loss_fault_is_verified_even_if_an_overlapping_delay_fault_has_no_effect():
    """The missing delay counts against the other fault only."""
    journal = healthy_journal().step("bad", "link", 10.0, 20.0, claims=("shaped",))
    journal.model(9.0, links(delay_s=0.1)).model(10.0, links(delay_s=0.1, loss=0.3)).model(20.0, {})
    check(journal, 12.0, 14.0, without={"delay_s": 0.1}, n1_n3=figures(received=281))
    assert fault(journal)[0].effective is True


def test_measurement_is_ignored_if_the_link_is_partitioned_or_changes():
    journal = shaped(None, loss=0.3)
    cut = {**links(loss=0.3), "cuts": {"blocks": SIDES, "cut": [[0, 1]]}}
    journal.model(11.0, cut).model(15.0, links(loss=0.3))
    check(journal, 12.0, 14.0, n1_n3=figures(received=0))
    found, _ = fault(journal)
    assert (found.effective, found.reason) == (
        None,
        "the affected links are partitioned and cannot be measured",
    )
    changed = shaped(None, loss=0.3)
    changed.model(13.0, links(loss=0.5))
    check(changed, 12.0, 14.0, n1_n3=figures(received=240))
    assert fault(changed)[0].reason == "the affected links were not measured"


def test_measurement_extending_beyond_the_fault_interval_is_ignored():
    journal = shaped(None, loss=0.3)
    check(journal, 9.5, 12.0, n1_n3=figures(received=281))
    check(journal, 19.0, 21.0, n1_n3=figures(received=281))
    assert fault(journal)[0].effective is None


def test_occurrence_is_not_verified_by_the_measurement_of_a_different_occurrence():
    journal = shaped(None, loss=0.3)
    check(journal, 12.0, 14.0, trial="other", n1_n3=figures(received=281))
    assert fault(journal)[0].effective is None


def test_link_fault_is_disproved_if_its_qdisc_disappears_during_the_fault():
    journal = shaped(figures(received=281), figures(), loss=0.3)
    journal.add("lapsed", 16.0, **{"what": "links", "from": 15.0, "to": 16.0, "detail": "no qdisc at n1"})
    found, _ = fault(journal)
    assert found.effective is False
    assert found.reason == "links in the kernel: missing from 10.00 s to 11.00 s (no qdisc at n1)"


def test_link_fault_is_disproved_if_it_is_reapplied_too_late_to_a_replaced_node():
    journal = shaped(figures(received=281), figures(), loss=0.3)
    journal.add("place", 15.0, node="n3", addresses=[], pids=[5], netns=1, why="replaced", leaked_s=0.4)
    found, _ = fault(journal)
    assert (found.effective, found.intervals[0].leaked_s) == (True, pytest.approx(0.4))
    assert any(e.what == "fault reapplied to n3" and e.agrees for e in found.evidence)
    journal.add("place", 17.0, node="n3", addresses=[], pids=[6], netns=2, why="replaced", leaked_s=1.5)
    found, _ = fault(journal)
    assert (found.effective, found.intervals[0].leaked_s) == (False, pytest.approx(1.5))
    assert found.reason == "fault reapplied to n3: escaped 'bad' from 10.50 s to 12.00 s"


def test_node_replaced_before_the_fault_does_not_affect_its_evidence():
    journal = shaped(figures(received=281), figures(), loss=0.3)
    journal.step("other", "kill", 25.0, 26.0, targets=["n2"], claims=())
    journal.add("place", 9.0, node="n3", why="replaced", leaked_s=5.0)
    assert all("reapplied" not in e.what for e in fault(journal)[0].evidence)


@given(st.integers(0, 300), st.integers(1, 300))
def test_confidence_interval_contains_the_observed_proportion(count, of):
    count = min(count, of)
    low, high = confidence_interval(count, of)
    assert 0 <= low <= count / of <= high <= 1
    assert confidence_interval(count, of, 0.9)[1] <= high


def test_confidence_intervals_match_reference_values():
    assert confidence_interval(0, 400) == (0.0, pytest.approx(0.013158, abs=1e-6))
    assert confidence_interval(120, 400) == (
        pytest.approx(0.242432, abs=1e-6),
        pytest.approx(0.362434, abs=1e-6),
    )
    assert confidence_interval(1, 6400)[1] == pytest.approx(0.00116037, abs=1e-8)
    assert confidence_interval(0, 0) == (0.0, 1.0)


def round_trip(median, **rest):
    return figures(median=median, p90=median and median + 0.0001, round_trip=True, **rest)


@pytest.mark.parametrize(("measured_s", "is_effective"), [(0.33, True), (0.23, False)])
def test_a_round_trip_is_compared_with_the_delays_of_both_directions(measured_s, is_effective):
    journal = healthy_journal()
    journal.step("bad", "link", 10.0, 20.0, claims=("shaped",), sides={"from": SIDES[0], "to": SIDES[1]})
    both_ways = [[0, 1, {"delay_s": 0.1}], [1, 0, {"delay_s": 0.2}]]
    journal.model(10.0, {"links": {"blocks": SIDES, "shaped": both_ways}}).model(20.0, {})
    check(journal, 6.0, 8.0, trial=None, n1_n3=round_trip(0.03))
    check(journal, 12.0, 14.0, n1_n3=round_trip(measured_s))
    assert fault(journal)[0].effective is is_effective


@pytest.mark.parametrize("has_firewall", [True, False])
def test_total_loss_between_hosts_is_verified_only_if_probes_pass_without_it(has_firewall):
    nothing = round_trip(None, received=0)
    otherwise = nothing if has_firewall else round_trip(0.03)
    found, _ = fault(shaped(nothing, otherwise, otherwise, loss=1.0))
    assert (found.effective, found.healed) == ((None, None) if has_firewall else (True, True))


def test_a_link_fault_that_misses_the_nodes_own_connection_is_unverified():
    journal = shaped(None, figures(), loss=0.3)
    fields = {"pairs": {PAIR: figures(received=281)}, "from": 12.0, "to": 14.0, "over": 2.0}
    journal.add("links_check", 14.0, trial="bad", indirect=[["n2", "n4"]], **fields)
    assert fault(journal)[0].effective is None


@pytest.mark.parametrize(
    ("limit", "rate", "offered"),
    [
        (1e9, None, None),
        (1e9, 73e6, 73e6),
        (1e8, 99e6, 99e6),
        (1e8, 40e6, 15e7),
        (1e8, 95e6, 15e7),
        (1e8, None, 15e7),
    ],
)
def test_a_limit_that_is_out_of_reach_leaves_the_result_to_the_other_parameters(limit, rate, offered):
    train = {"rate_bit_s": rate, "offered_bit_s": offered}
    fast, slow = figures(**train), figures(median=0.05, p90=0.05, **train)

    def exit_code(during, after, **parts):
        return fault(shaped(during, after, before=fast, rate_bit_s=limit, **parts))[1].exit_code

    assert exit_code(slow, fast, delay_s=0.05) == 0
    assert exit_code(slow, slow, delay_s=0.05) == 5
    assert exit_code(fast, fast, delay_s=0.05) == 3
    assert exit_code(fast, fast) == 3
    assert fault(shaped(fast, fast, before=fast, rate_bit_s=limit))[0].remedy == OUT_OF_REACH


@pytest.mark.parametrize(("left", "healed"), [(0.1, True), (0.5, None), (1, False)])
def test_only_evidence_of_the_fault_disproves_its_heal(left, healed):
    slow, after = (figures(median=s, p90=s) for s in (0.2, 0.2 * left))
    assert fault(shaped(slow, after, before=figures(), delay_s=0.2))[0].healed is healed
    lossy, after = (figures(received=400 - lost) for lost in (200, int(200 * left)))
    assert fault(shaped(lossy, after, before=figures(), loss=0.5))[0].healed is healed
