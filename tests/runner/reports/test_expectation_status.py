"""Progress lines say what is awaited and what fails, and never anticipate a held verdict."""

from dataclasses import replace
from itertools import pairwise

from faults.fields import Duration
from runner.engine.wait_notices import WaitNotices
from runner.reports.expectation_status import ExpectationStatus
from tests.builders.journals import Journal, World, chain, expect, names, scenario

RECOVERS = expect("after", "synced", of="split", within="12s", hold="2s")


def notices(expectation, unsynced):
    """Follow a run with a split from 10 s to 20 s, in which n3 is not synced at the given times."""
    world = World(names(4), lambda t, node: chain(t) | {"synced": node != "n3" or not unsynced(t)})
    journal = Journal(world, until=40).split(10, 20, [["n1", "n2"], ["n3", "n4"]])
    status = ExpectationStatus(scenario(expectation))
    return [text for event in journal.events() for text, _ in (status.feed(event) or {}).get("notices", ())]


def test_waiting_notice_names_the_unmet_condition_and_the_nodes():
    waiting, met = notices(RECOVERS, lambda t: 10 < t < 26)
    assert waiting.startswith("waiting for 'after split' (")
    assert "n3" in waiting
    assert "synced" in waiting
    assert met.startswith("after split is met so far")


def test_status_announces_a_relapse_during_recovery_and_never_reports_the_expectation_as_held():
    lines = notices(RECOVERS, lambda t: t > 27)
    assert lines[1].startswith("after split is no longer met: n3")
    assert not any("held" in line for line in lines)


def test_late_recovery_is_announced_as_too_late():
    assert "too late" in notices(RECOVERS, lambda t: 10 < t < 34)[-1]


def test_a_violated_invariant_is_announced_once():
    for expectation in (expect("always", "synced"), expect("during", "synced", of="split")):
        for end in (14.6, 19):
            [line] = notices(expectation, lambda t, end=end: 14.4 < t < end)
            assert line.startswith(f"{expectation.name} is at risk: n3")


def test_tolerated_failure_or_pending_progress_is_not_announced_as_violated():
    tolerant = replace(expect("always", "synced"), tolerate=Duration(5))
    assert not notices(tolerant, lambda t: 12 < t < 15)
    assert notices(tolerant, lambda t: 12 < t < 19)
    gain = expect("during", "up", {"progress": {"fact": "height", "gain": 6}}, of="split")
    assert not any("at risk" in line for line in notices(gain, lambda t: False))


def test_a_wait_is_announced_every_15_s_however_its_reason_changes():
    waits = WaitNotices()
    assert [t for t in range(40) if waits.is_due("w", f"n{t % 3} is behind", t)] == [3, 18, 33]


def test_a_long_wait_for_several_expectations_prints_one_line_every_15_s():
    world = World(names(4), lambda t, node: chain(t) | {"synced": t < 10 or node != f"n{int(t / 4) % 4 + 1}"})
    journal = Journal(world, until=80).split(10, 20, [["n1", "n2"], ["n3", "n4"]])
    status = ExpectationStatus(
        scenario(*(expect("after", "synced", of="split", within="90s", name=n) for n in "abc"))
    )
    events = filter(None, map(status.feed, journal.events()))
    times = [event["t"] for event in events for _ in event["notices"]]
    assert [round(later - earlier) for earlier, later in pairwise(times)] == [15, 15, 15]


def test_no_violation_is_announced_once_an_expired_lease_has_healed_the_fault():
    world = World(names(4), lambda t, node: chain(t) | {"synced": t < 14})
    journal = Journal(world, until=30).split(10, 20, [["n1", "n2"], ["n3", "n4"]]).add("lease", 13.9, left=[])
    status = ExpectationStatus(scenario(expect("during", "synced", of="split")))
    assert not any(event["notices"] for event in filter(None, map(status.feed, journal.events())))
