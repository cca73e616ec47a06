"""Verification of resource limits, DNS failures and connection resets."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, names, scenario

N = names(4)
MIB = 1 << 20


def healthy_journal(until=30.0):
    return Journal(World(list(N)), until=until)


def fault(journal, name="bad"):
    verdict = judge(scenario(), journal.events())
    return next(f for f in verdict.faults if f.name == name), verdict


# -- starvation


def starved(*samples, nodes=("n1",), **limits):
    """Build a journal with limits from 10 to 20 s, from samples of (time, each node's usage)."""
    journal = healthy_journal().step("bad", "starve", 10.0, 20.0, claims=("starved",), targets=list(nodes))
    journal.model(10.0, {"limits": dict.fromkeys(nodes, limits)}).model(20.0, {})
    for t, usage in samples:
        journal.add("usage_check", t, nodes={n: {"at": t, **usage} for n in nodes})
    return journal


def cpu(used, throttled=None, of="group", **rest):
    return {"cpu_s": used, "cpu_throttled_s": throttled, "cpu_of": of, **rest}


def disk(written, why=None, bytes_s=None, accepts=None, most=None, **rest):
    """Build disk speeds: flushed, as a program sees them (by default the same), and the reason for a
    shortfall.
    """
    speeds = {"bytes_s": bytes_s, "accepts_bytes_s": accepts or bytes_s, "most_bytes_s": most}
    return {"cpu_s": 0.0, "disk": {"free": 0, "written": written, "why": why, **speeds}, **rest}


def test_cpu_quota_is_verified_when_the_node_was_throttled():
    journal = starved((10.4, cpu(5.0, 0.1)), (19.8, cpu(6.8, 6.0)), (20.5, cpu(9.0, of="processes")), cpu=0.2)
    found, verdict = fault(journal)
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    piece = found.evidence[0]
    assert (piece.what, piece.expected) == ("CPU of n1", "at most 20% of a core")
    assert piece.seen == "used 19.15% of a core and was throttled for 5.90 s"


def test_cpu_usage_above_the_quota_disproves_the_fault():
    found, verdict = fault(starved((10.4, cpu(5.0, 0.1)), (19.8, cpu(10.0, 0.2)), cpu=0.2))
    assert (found.effective, verdict.exit_code) == (False, 3)
    assert "used 53.19% of a core" in found.reason


def test_cpu_quota_is_unverified_if_the_node_was_never_throttled():
    found, _ = fault(starved((10.4, cpu(5.0, 0.0)), (19.8, cpu(5.2, 0.0)), cpu=0.2))
    assert found.effective is None
    assert found.reason == (
        "n1: the node used at most 2.13% of a core and was never throttled, so the quota of 20% had no "
        "effect; send it more requests, or lower 'cpu'"
    )
    one, _ = fault(starved((10.4, cpu(5.0, 0.0)), cpu=0.2))
    assert one.reason == "n1: CPU usage was not measured"


def test_cpu_quota_that_persists_is_reported_as_not_healed():
    held = [(10.4, cpu(5.0, 0.1)), (19.8, cpu(6.8, 6.0))]
    stays = fault(starved(*held, (20.5, cpu(7.0, 6.5)), (21.5, cpu(7.2, 7.0)), cpu=0.2))[0]
    assert (stays.effective, stays.healed) == (True, False)
    result = fault(starved(*held, (20.5, cpu(7.0, 6.5, cpu_limit=0.2)), cpu=0.2))[0]
    assert result.healed is False
    assert fault(starved(*held, (20.5, cpu(7.0, 6.5, cpu_limit=None)), cpu=0.2))[0].healed is True
    assert fault(starved(*held, cpu=0.2))[0].healed is None


def memory(held, **rest):
    return {"cpu_s": 0.0, "memory": held, **rest}


@pytest.mark.parametrize(
    ("during", "answer"),
    [
        (memory(60 * MIB, memory_limit=64 * MIB), True),
        (memory(63 * MIB, memory_failures=4), True),
        (memory(60 * MIB, memory_limit=1 << 40), False),
        (memory(100 * MIB, memory_limit=64 * MIB), False),
        (memory(10 * MIB, memory_peak=12 * MIB), None),
    ],
)
def test_memory_limit_is_judged_by_the_kernel_limit_and_memory_usage(during, answer):
    found, _ = fault(starved((17.0, during), (20.5, memory(90 * MIB, memory_peak=None)), memory=64 * MIB))
    assert (found.effective, found.healed) == (answer, True)


def test_resource_limit_is_unverified_if_it_was_sampled_only_in_the_first_half_of_the_fault():
    held = memory(60 * MIB, memory_limit=64 * MIB)
    found, _ = fault(starved((12.0, held), memory=64 * MIB))
    assert (found.effective, "not sampled in the second half" in found.reason) == (None, True)
    assert fault(starved((12.0, held), (19.5, held), memory=64 * MIB))[0].effective is True


def test_resource_fault_is_unverified_if_the_journal_records_no_limit_for_one_of_its_targets():
    journal = healthy_journal().step("bad", "starve", 10.0, 20.0, claims=("starved",), targets=["n1", "n2"])
    journal.model(10.0, {"limits": {"n1": {"memory": MIB}}}).model(20.0, {})
    for t, limit in ((17.0, MIB), (20.5, None)):
        journal.add("usage_check", t, nodes={"n1": {"at": t, **memory(1, memory_limit=limit)}})
    found, verdict = fault(journal)
    assert (found.effective, verdict.exit_code) == (None, 3)


def test_full_disk_is_verified_only_by_a_write_failing_with_enospc():
    full, free = disk(False, "No space left on device"), disk(True, bytes_s=10 * MIB)
    found, _ = fault(starved((17.0, full), (20.5, free), disk_full=True))
    assert (found.effective, found.healed) == (True, True)
    assert found.evidence[0].seen == "No space left on device"
    assert fault(starved((17.0, free), disk_full=True))[0].effective is False
    other = fault(starved((17.0, disk(False, "Permission denied")), disk_full=True))[0]
    assert (other.effective, "not with ENOSPC" in other.reason) == (None, True)
    assert fault(starved((17.0, full), (20.5, full), disk_full=True))[0].healed is False
    late = disk(False, "it took more than 4 s")
    assert fault(starved((17.0, full), (20.5, late), disk_full=True))[0].healed is None


@pytest.mark.parametrize("first_healed", [True, False])
@pytest.mark.parametrize(
    ("limits", "limited", "free"),
    [
        ({"cpu": 0.2}, cpu(1.0, cpu_limit=0.2), cpu(1.0, cpu_limit=None)),
        ({"memory": MIB}, memory(MIB, memory_limit=MIB), memory(MIB, memory_limit=None)),
        ({"disk_full": True}, disk(False, "No space left on device"), disk(True)),
    ],
)
def test_heals_of_two_consecutive_resource_limits_are_verified_independently(
    limits, limited, free, first_healed
):
    after_first, after_second = (free, limited) if first_healed else (limited, free)
    journal = starved((17.0, limited), (20.5, after_first), (26.0, limited), (27.5, after_second), **limits)
    journal.step("later", "starve", 24.0, 27.0, claims=("starved",), targets=["n1"])
    journal.model(24.0, {"limits": {"n1": limits}}).model(27.0, {})
    assert fault(journal)[0].healed is first_healed
    assert fault(journal, "later")[0].healed is not first_healed


LIMIT_SAMPLES = {
    "cpu": lambda limit: cpu(1.0, cpu_limit=limit),
    "memory": lambda limit: memory(1, memory_limit=limit),
    "disk_bytes_s": lambda limit: disk(True, bytes_s=limit or MIB, disk_limit=limit),
}


@pytest.mark.parametrize("kind", LIMIT_SAMPLES)
@pytest.mark.parametrize(
    ("modeled", "measured", "healed"),
    [
        pytest.param({20: 3, 22: 2, 24: None}, {21: 3, 23: 2, 25: None}, True, id="stricter-twice"),
        pytest.param({20: 3, 22: None}, {21: 3, 23: 4}, False, id="back-after-a-stricter-limit"),
        pytest.param({20: 3}, {21: 3}, None, id="stricter-to-the-end"),
        pytest.param({20: 8, 22: None}, {21: 8, 23: 4}, True, id="relaxed"),
        pytest.param({20: 8, 22: None}, {21: 4, 23: None}, False, id="lifted-only-by-a-later-heal"),
        pytest.param({20: 8, 22: None}, {23: None}, True, id="relaxed-period-not-sampled"),
        pytest.param({20: None, 22: 4, 24: None}, {23: 4, 25: None}, None, id="gap-not-sampled"),
    ],
)
def test_resource_limit_heal_is_checked_at_the_first_time_that_the_plan_relaxes_the_limit(
    kind, modeled, measured, healed
):
    """A limit of 4 ends at 20 s. Both tables give the node's later limits by time."""
    journal = healthy_journal().step("bad", "starve", 10.0, 20.0, claims=("starved",), targets=["n1"])
    for t, limit in {10: 4, **modeled}.items():
        journal.model(float(t), {"limits": {"n1": {kind: limit}}} if limit else {})
    for t, limit in measured.items():
        journal.add("usage_check", float(t), nodes={"n1": {"at": t, **LIMIT_SAMPLES[kind](limit)}})
    assert fault(journal)[0].healed is healed


@pytest.mark.parametrize("overlapping", [{"cpu": 0.1}, {"disk_bytes_s": MIB}, {"disk_full": True}])
@pytest.mark.parametrize(("cpu_s", "effective"), [(4.5, True), (9.0, False)])
def test_cpu_limit_is_verified_independently_of_a_shorter_resource_limit_that_overlaps_it(
    overlapping, cpu_s, effective
):
    fast = disk(True, bytes_s=50 * MIB)
    samples = (10.4, fast | cpu(0.0, 0.1)), (19.8, fast | cpu(cpu_s, 4.0)), (20.5, cpu(9.0, cpu_limit=None))
    journal = starved(*samples, cpu=0.5)
    journal.model(14.0, {"limits": {"n1": {"cpu": 0.5, **overlapping}}})
    journal.model(16.0, {"limits": {"n1": {"cpu": 0.5}}})
    result, _ = fault(journal)
    assert (result.effective, result.healed) == (effective, True)


SLOW, FAST = disk(True, bytes_s=MIB), disk(True, bytes_s=50 * MIB)


def test_disk_limit_is_verified_by_throughput_before_during_and_after():
    found, verdict = fault(starved((7.0, FAST), (12.0, SLOW), (20.5, FAST), disk_bytes_s=MIB))
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    assert found.evidence[0].seen == "1MiB/s, without the limit 50MiB/s"
    missed = fault(starved((7.0, FAST), (12.0, FAST), (20.5, FAST), disk_bytes_s=MIB))[0]
    assert missed.effective is False


def test_disk_limit_is_judged_by_the_write_speed_an_application_sees():
    """Buffered writes that return immediately are not slow, even if they are flushed slowly later."""
    escaped = disk(True, bytes_s=MIB, accepts=900 * MIB)
    assert fault(starved((7.0, FAST), (12.0, escaped), (20.5, FAST), disk_bytes_s=MIB))[0].effective is False
    for most, answer in ((MIB // 4, True), (2 * MIB, None)):
        late = disk(True, "it took more than 4 s", most=most)
        found = fault(starved((7.0, FAST), (12.0, late), (20.5, FAST), disk_bytes_s=MIB))[0]
        assert found.effective is answer
    cached = disk(True, bytes_s=MIB, accepts=900 * MIB)
    assert fault(starved((7.0, FAST), (12.0, SLOW), (20.5, cached), disk_bytes_s=MIB))[0].healed is None


@pytest.mark.parametrize(
    ("without", "why"),
    [
        (disk(True, bytes_s=MIB), "only 1MiB/s without the limit, too close to the limit of 1MiB/s"),
        (disk(True, bytes_s=int(1.4 * MIB)), "to verify it; lower 'disk'"),
        (disk(True, "there is too little room"), "was not measured: there is too little room"),
    ],
)
def test_disk_limit_is_unverified_if_the_disk_was_already_slow(without, why):
    found, verdict = fault(starved((7.0, without), (12.0, SLOW), (20.5, without), disk_bytes_s=MIB))
    assert (found.effective, found.healed, verdict.exit_code) == (None, None, 3)
    assert why in found.reason


def test_disk_limit_is_unverified_if_throughput_was_not_measured():
    found, _ = fault(starved((7.0, FAST), (12.0, disk(True, "too little room")), disk_bytes_s=MIB))
    assert (found.effective, found.healed) == (None, None)
    assert found.reason == "n1: disk throughput was not measured: too little room"


def test_disk_samples_taken_during_injection_or_heal_are_ignored():
    samples = [(7.0, FAST), (10.007, FAST), (12.0, SLOW), (20.007, FAST), (20.5, SLOW)]
    found, _ = fault(starved(*samples, disk_bytes_s=MIB))
    assert found.effective is True


def test_disk_heal_requires_a_removed_kernel_limit_and_restored_throughput():
    held, gone = {**SLOW, "disk_limit": MIB}, {**SLOW, "disk_limit": None}
    before = [(7.0, FAST), (12.0, held)]
    assert fault(starved(*before, (20.5, {**FAST, "disk_limit": None}), disk_bytes_s=MIB))[0].healed is True
    one = fault(starved(*before, (20.5, gone), disk_bytes_s=MIB))[0]
    assert (one.effective, one.healed) == (True, None)
    assert fault(starved(*before, (20.5, gone), (21.5, FAST), disk_bytes_s=MIB))[0].healed is True
    assert fault(starved(*before, (20.5, held), disk_bytes_s=MIB))[0].healed is False
    assert fault(starved((7.0, FAST), (12.0, gone), (20.5, FAST), disk_bytes_s=MIB))[0].effective is False


def test_disk_limit_counts_as_healed_if_throughput_rises_to_the_higher_limit_of_another_fault():
    journal = starved((7.0, FAST), (12.0, SLOW), disk_bytes_s=MIB)
    journal.model(20.0, {"limits": {"n1": {"disk_bytes_s": 4 * MIB // 3}}})
    journal.add("usage_check", 20.5, nodes={"n1": {"at": 20.5, **disk(True, bytes_s=int(1.3 * MIB))}})
    assert fault(journal)[0].healed is True


def test_one_unaffected_target_disproves_a_resource_fault():
    journal = starved((17.0, disk(False, "No space left on device")), nodes=("n1", "n2"), disk_full=True)
    assert fault(journal)[0].effective is True
    journal.add("usage_check", 18.0, nodes={"n2": {"at": 18.0, **disk(True)}})
    found, _ = fault(journal)
    assert (found.effective, found.reason) == (
        False,
        "disk of n2: a test write to the data folder succeeded",
    )


def test_overlapping_resource_faults_on_a_node_are_verified_separately():
    journal = healthy_journal().step("bad", "starve", 10.0, 20.0, claims=("starved",), targets=["n1"])
    journal.step("more", "starve", 9.0, 25.0, claims=("starved",), targets=["n1"])
    journal.model(9.0, {"limits": {"n1": {"memory": 64 * MIB}}})
    journal.model(10.0, {"limits": {"n1": {"memory": 64 * MIB, "disk_full": True}}})
    journal.model(20.0, {"limits": {"n1": {"memory": 64 * MIB}}}).model(25.0, {})
    journal.add(
        "usage_check", 17.0, nodes={"n1": {"at": 17.0, "memory": 99 * MIB, **disk(False, "No space left")}}
    )
    assert fault(journal)[0].effective is True
    assert fault(journal, "more")[0].effective is False


def test_resource_fault_is_disproved_if_its_limit_disappears_during_the_fault():
    journal = starved((17.0, disk(False, "No space left on device")), disk_full=True)
    journal.add(
        "lapsed", 16.0, **{"what": "limits", "node": "n1", "from": 15.0, "to": None, "detail": "grown"}
    )
    found, _ = fault(journal)
    assert found.effective is False
    assert "limits in the kernel: missing at n1 from 10.00 s to the end (grown)" in found.reason


# -- names

OK, NONE = {"answered": True, "why": "ok"}, {"answered": True, "why": "no such name"}
SILENT = {"answered": False, "why": "timeout"}


def unresolved(before, during, after):
    """Make api.example fail for n1 from 10 to 20 s.

    Each sample has its result and that of the control name.
    """
    journal = healthy_journal().step("bad", "dns", 10.0, 20.0, claims=("dns",), targets=["n1"])
    journal.model(10.0, {"dns": {"n1": ["api.example"]}}).model(20.0, {})
    for t, usage in ((7.0, before), (12.0, during), (21.0, after)):
        if usage is not None:
            journal.add(
                "dns_check",
                t,
                node="n1",
                hosts=dict(zip(("api.example", "control.example"), usage, strict=True)),
            )
    return journal


@pytest.mark.parametrize(
    ("before", "during", "after", "effective", "healed"),
    [
        ((OK, OK), (SILENT, OK), (OK, OK), True, True),
        ((OK, NONE), (SILENT, NONE), (OK, NONE), True, True),
        ((OK, OK), (NONE, OK), (OK, OK), True, True),
        ((OK, OK), (OK, OK), (OK, OK), False, True),
        ((NONE, NONE), (NONE, NONE), (NONE, NONE), False, True),
        ((OK, OK), (SILENT, SILENT), (OK, OK), None, True),
        ((SILENT, SILENT), (SILENT, SILENT), (SILENT, SILENT), None, None),
        ((OK, SILENT), (SILENT, SILENT), (OK, SILENT), None, None),
        ((OK, OK), (SILENT, OK), (SILENT, OK), True, False),
        ((OK, OK), (SILENT, OK), (SILENT, SILENT), True, None),
        ((OK, OK), (SILENT, OK), None, True, None),
        (None, (SILENT, OK), (OK, OK), None, None),
        ((OK, OK), None, (OK, OK), None, None),
    ],
)
def test_dns_fault_is_judged_against_pre_fault_responses(before, during, after, effective, healed):
    found, _ = fault(unresolved(before, during, after))
    assert (found.effective, found.healed) == (effective, healed)


def test_dns_timeout_is_not_evidence_if_the_control_query_also_times_out():
    found, _ = fault(unresolved((OK, OK), (SILENT, SILENT), (OK, OK)))
    assert found.evidence[0].agrees is None
    assert found.evidence[0].seen == "api.example: timeout, control.example: timeout"


def test_unverified_dns_fault_reports_the_specific_reason():
    def why(*samples):
        return fault(unresolved(*samples))[0].reason

    silent = (SILENT, SILENT)
    assert why(silent, silent, silent).startswith(
        "n1: DNS queries for api.example, control.example already failed before"
    )
    assert why((OK, OK), silent, (OK, OK)) == "n1: the control DNS query also failed"
    assert why(None, silent, silent) == "n1: DNS was not queried before the fault"
    assert (
        why((OK, OK), (OK, OK), (OK, OK))
        == "DNS queries from n1: api.example: answered, control.example: answered"
    )


# -- connections


def reset(**fields):
    sides = {"a": ["n1"], "b": ["n3", "n4"]}
    journal = healthy_journal().step(
        "bad", "reset", 10.0, 10.0, claims=("reset",), targets=["n1"], sides=sides
    )
    if fields:
        journal.add("reset", 10.03, **fields)
    return journal


def test_reset_is_verified_when_no_earlier_connection_survives():
    journal = reset(pairs=[["n1", "n3"]], destroyed=2, left=0)
    journal.add("reset_check", 10.5, **{"trial": "bad", "before": 2, "left": [], "from": 9.8, "to": 10.5})
    found, verdict = fault(journal)
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    assert [e.seen for e in found.evidence] == ["2 destroyed", "none of 2 earlier connections survived"]


def test_a_reset_does_not_take_the_report_of_the_next_one():
    journal = reset(pairs=[["n1", "n3"]], destroyed=2, left=0)
    journal.add("reset_check", 10.5, **{"trial": "bad", "before": 2, "left": [], "from": 9.8, "to": 10.5})
    journal.step("next", "reset", 11.0, 11.0, claims=("reset",), targets=["n1", "n3"])
    journal.add("reset", 11.03, pairs=[["n1", "n3"]], destroyed=2, left=1)
    found = judge(scenario(), journal.events()).faults[0]
    assert (found.effective, found.intervals[0].leaked_s) == (True, pytest.approx(0.03))


def test_surviving_connection_disproves_the_reset():
    journal = reset(pairs=[["n1", "n3"]], destroyed=2, left=0)
    journal.add(
        "reset_check", 10.5, **{"trial": "bad", "before": 2, "left": [["n1", "n4"]], "from": 9.8, "to": 10.5}
    )
    found, _ = fault(journal)
    assert found.effective is False
    assert "n1–n4" in found.reason
    assert fault(reset(pairs=[["n1", "n3"]], destroyed=1, left=1))[0].effective is False


def test_reset_is_unverified_if_there_was_no_connection():
    found, verdict = fault(reset(pairs=[], destroyed=0, left=0))
    assert (found.effective, found.reason, verdict.exit_code) == (None, "there was no connection to reset", 3)
    assert fault(reset())[0].reason == "the agent did not report resetting any connections"


def test_resets_between_bystanders_do_not_verify_the_fault():
    assert fault(reset(pairs=[["n2", "n3"]], destroyed=3, left=0))[0].effective is None
