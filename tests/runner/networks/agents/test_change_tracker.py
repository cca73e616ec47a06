"""Tracking when all hosts have applied a fault change."""

from runner.networks.agents.change_tracker import ChangeTracker

HOSTS = {"east", "west"}


def began_event(at, *, generation=1, problems=()):
    return {
        "event": "began",
        "generation": generation,
        "key": "t5",
        "asked": 5.0,
        "at": at,
        "done": at + 0.1,
        "raw": at,
        "problems": problems,
    }


def test_change_is_reported_once_after_the_last_host_confirms_it():
    tracker = ChangeTracker()
    tracker.record_sent(1, HOSTS)
    tracker.record_began("east", began_event(5.2, problems=["it was slow"]))
    assert tracker.pop_confirmed(HOSTS, set()) == []
    tracker.record_began("west", began_event(5.1))
    (event,) = tracker.pop_confirmed(HOSTS, set())
    assert (event["at"], event["done"]) == (5.1, 5.2 + 0.1)
    assert event["problems"] == ["east: it was slow"]
    assert event["hosts"].keys() == HOSTS
    assert tracker.pop_confirmed(HOSTS, set()) == []


def test_unreachable_or_uninvolved_host_does_not_delay_confirmation():
    tracker = ChangeTracker()
    tracker.record_sent(1, HOSTS)
    tracker.record_sent(2, ["east"])
    tracker.record_began("east", began_event(5.0))
    tracker.record_began("east", began_event(6.0, generation=2))
    assert [e["at"] for e in tracker.pop_confirmed(HOSTS, set())] == [6.0]
    assert [e["at"] for e in tracker.pop_confirmed(HOSTS, {"west"})] == [5.0]
