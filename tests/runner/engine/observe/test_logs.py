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


@pytest.mark.parametrize(("declared", "gaps"), [("/var/log/$name", ["n2"]), (None, [])])
def test_a_declared_log_that_never_appears_is_a_gap(declared, gaps):
    journal, group = [], SimpleNamespace(find=True, log=declared, members=("n1", "n2"))
    driver = SimpleNamespace(
        network=SimpleNamespace(groups=[group]),
        log_of=lambda name: f"/{name}",
        link=SimpleNamespace(request=lambda do, **fields: {"absent": ["n1", "n2"]}),
    )
    followed = LogFollower(driver, group.members, {"p": "p"}, lambda event, **fields: journal.append(fields))
    followed.follow()
    followed.handle_event(report(1))
    followed.journal_missing(2.0)
    assert [fields["node"] for fields in journal if "cause" in fields] == gaps


@pytest.mark.parametrize(("thread", "has_died"), [("push", False), ("sync", True)])
def test_an_allowed_line_does_not_fail_a_stop(thread, has_died):
    driver = SimpleNamespace(network=SimpleNamespace(groups=[]))
    followed = LogFollower(driver, ["n1"], {"no_crash:allowed:push": "push"}, print)
    stopped = {
        "event": "stopped",
        "node": "n1",
        "text": f"Exception in thread {thread}:",
        "thread_died": True,
    }
    assert followed.with_crash_line(stopped)["thread_died"] is has_died
