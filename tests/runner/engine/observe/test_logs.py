"""Journaling the agents' reports on logs."""

from types import SimpleNamespace

import pytest

from runner.engine.observe.logs import LogFollower


def logs(journal, *, attached=False):
    driver = SimpleNamespace(
        network=SimpleNamespace(groups=[SimpleNamespace(find=attached)]),
        log_of=lambda name: f"/{name}",
        link=SimpleNamespace(request=lambda do, **fields: {"absent": [], "at": 5.0}),
    )
    return LogFollower(
        driver, ("n1", "n2"), {"p": "p"}, lambda event, **fields: journal.append((event, fields))
    )


def report(at, host="a"):
    return {"event": "log_read", "at": at, "host": host, "nodes": {"n1": 7}, "behind": {}, "absent": ["n2"]}


def test_log_drain_completes_once_the_agents_have_reached_the_end_of_the_logs():
    followed = logs([])
    followed.follow()
    assert (followed.drain(5.0), followed.drain(5.1)) == (True, False)


@pytest.mark.parametrize(("attached", "covered"), [(False, {"n1": 7, "n2": 0}), (True, {"n1": 7})])
def test_missing_log_file_counts_as_fully_read_for_a_local_node_but_not_for_an_attached_node(
    attached, covered
):
    journal = []
    logs(journal, attached=attached).handle_event(report(1))
    assert journal == [("log_read", {"t": 1, "nodes": covered, "behind": {}})]


@pytest.mark.parametrize(
    ("event", "gaps"),
    [(report(9), []), (report(9, "b"), [(1, 9)]), ({"event": "lost", "at": 9, "host": "a"}, [(1, 9)])],
)
def test_dropped_events_or_a_node_changing_host_are_journalled_as_a_log_gap(event, gaps):
    journal = []
    followed = logs(journal, attached=True)
    followed.handle_event(report(1))
    followed.handle_event(event)
    assert [(fields["from"], fields["t"]) for kind, fields in journal if kind == "log_gap"] == gaps
