"""A fault whose mechanism works is verified only if it ran on time and touched the nodes."""

import pytest

from runner.judge.judge import index_of, judge
from runner.verification.fault_effects import EFFECT, TIMING, missing_effect
from tests.builders.journals import Journal, World, names, scenario
from tests.runner.verification.test_blocked_ports import closed, probed
from tests.runner.verification.test_limits_dns_resets import MIB, OK, SILENT, memory, starved, unresolved


def missing(journal, *, records_effects=True):
    """Return the subjects of the evidence that the journal's only fault lacks."""
    header, *events = journal.events()
    verdict = judge(scenario(), [{**header, "records_effects": records_effects}, *events])
    (fault,) = verdict.faults
    lacking = [e.what for e in fault.evidence if e.agrees is None]
    has_honest_nodes = len(verdict.byzantine) < verdict.node_count
    assert fault.effective == (None if lacking else True)
    assert verdict.verdict == ("held" if has_honest_nodes and not lacking else "inconclusive")
    return lacking


def blocked_port():
    return probed(closed(), (10.05, False), (20.06, True))


def failed_dns():
    return unresolved((OK, OK), (SILENT, OK), (OK, OK))


def limited_memory(used=10 * MIB, **sample):
    during, after = memory(used, memory_limit=64 * MIB, **sample), memory(used, memory_limit=None)
    return starved((17.0, during), (20.5, after), memory=64 * MIB)


def test_unreached_memory_limit_stays_unverified_despite_an_overlapping_cpu_limit():
    journal = starved((17.0, memory(10 * MIB, memory_limit=64 * MIB)), memory=64 * MIB, cpu=0.2)
    journal.step("slow", "starve", 10.0, 20.0, claims=("starved",), targets=["n1"])
    own_limits = {"bad": {"memory": {"n1": 64 * MIB}}, "slow": {"cpu": {"n1": 0.2}}}
    header, *events = journal.events()
    events = [{**e, "draws": own_limits[e["step"]]} if e["event"] == "step" else e for e in events]
    index = index_of([{**header, "records_effects": True}, *events])[0]
    results = {name: missing_effect(index, step, step.intervals) for name, step in index.occurrences.items()}
    assert (results["bad"][0].what, results["slow"]) == (EFFECT, None)


def split():
    return Journal(World(names(4)), until=30.0).split(10.0, 20.0, [["n1", "n2"], ["n3", "n4"]])


def twins():
    """Return a run in which n3 and n4 are the twins of n1 and n2."""
    journal = split()
    next(event for event in journal.extra if event["event"] == "step")["kind"] = "twins"
    return journal


@pytest.mark.parametrize("journal", [blocked_port, failed_dns, limited_memory, twins])
def test_fault_is_unverified_without_a_measured_effect_unless_the_journal_predates_such_measurements(journal):
    assert missing(journal()) == [EFFECT]
    assert missing(journal(), records_effects=False) == []


@pytest.mark.parametrize(
    ("t", "trial", "senders", "lacking"),
    [
        (10.1, "quiet", ["n1"], []),
        (10.1, "quiet", [], [EFFECT]),
        (10.1, "other", ["n1"], [EFFECT]),
        (7.0, "quiet", ["n1"], [EFFECT]),
    ],
)
def test_port_block_is_verified_only_by_traffic_during_its_own_occurrence(t, trial, senders, lacking):
    assert missing(blocked_port().add("traffic", t, trial=trial, senders=senders)) == lacking


@pytest.mark.parametrize(
    ("node", "since", "t", "lacking"),
    [
        ("n1", 10.01, 12.0, []),
        ("n1", 10.01, 20.01, []),
        ("n2", 10.01, 12.0, [EFFECT]),
        ("n1", 6.0, 8.0, [EFFECT]),
        ("n1", 22.0, 23.0, [EFFECT]),
    ],
)
def test_dns_fault_is_verified_only_by_a_response_dropped_at_a_target(node, since, t, lacking):
    assert missing(failed_dns().add("dns_dropped", t, node=node, **{"from": since})) == lacking


@pytest.mark.parametrize("sample", [{"used": 60 * MIB}, {"memory_peak": 63 * MIB}, {"memory_failures": 1}])
def test_a_memory_limit_that_was_reached_is_verified(sample):
    assert missing(limited_memory(**sample)) == []


@pytest.mark.parametrize(
    ("senders", "exits_at", "lacking"),
    [(["n3", "n4"], 25.0, []), (["n3", "n4"], 13.0, [EFFECT]), (["n3"], 25.0, [EFFECT])],
)
def test_twins_fault_is_verified_only_if_every_twin_connects_and_runs_until_the_heal(
    senders, exits_at, lacking
):
    journal = twins().add("traffic", 11.5, trial="split", senders=senders)
    assert missing(journal.add("exited", exits_at, node="n4", pid=7, code=0, expected=False)) == lacking


@pytest.mark.parametrize(
    ("step", "due", "protocol_time", "lacking"),
    [
        ("split", 7.0, True, [TIMING]),
        ("split", 9.2, True, []),
        ("split", 7.0, False, []),
        ("split", -20.0, False, [TIMING]),
        ("other", -20.0, True, []),
    ],
)
def test_step_postponed_past_its_scheduled_time_is_unverified(step, due, protocol_time, lacking):
    journal = split().add("postponed", 9.9, step=step, due=due, start=10.0, protocol_time=protocol_time)
    assert missing(journal) == lacking


@pytest.mark.parametrize(("late_s", "lacking"), [(1.0, []), (3.0, [TIMING])])
def test_a_fault_that_was_applied_far_too_late_is_unverified(late_s, lacking):
    journal = limited_memory(used=60 * MIB)
    applied = next(event for event in journal.extra if event["event"] == "model")
    applied |= {key: applied[key] + late_s for key in ("t", "at", "done")}
    assert missing(journal) == lacking
