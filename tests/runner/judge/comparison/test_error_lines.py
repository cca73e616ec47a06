"""Which new kinds of log line refuse a release."""

import pytest

from runner.judge.comparison.error_lines import error_line_changes
from runner.judge.comparison.periods import periods_of
from runner.judge.comparison.trial import ComparedTrial
from runner.judge.judge import index_of
from tests.builders.journals import Journal, World, names, scenario

NODES = names(6)
"""The builder puts the first two nodes into one group, and the others into another."""
HALF = ("n3", "n5")
THROUGHOUT = range(21, 60)


class Trial:
    """Nodes are upgraded at 20 s, and the period lasts from 30 s to 60 s."""

    def __init__(self, upgraded=HALF, unread=(), design="halves"):
        self.design = design
        self.journal = Journal(World(NODES), until=65.0).model(
            20, {"versions": dict.fromkeys(upgraded, "new")}
        )
        for node in upgraded:
            self.journal.add("started", 20.5, node=node, pid=8, why="upgrade")
        self.journal.add("period", 60.0, step="upgrade", **{"from": 30.0})
        self.journal.add("log_read", 64.0, nodes={n: 1 for n in NODES if n not in unread}, behind={})

    def logs(self, nodes, seconds, kind="index is broken", level="error", **more):
        for t in seconds:
            line = {"level": level, "kind": kind, "count": 1, "example": f"E {kind}"}
            part = {"from": t, "to": t + 0.9, "lines": 5, "kinds": [line] if kind else [], **more}
            self.journal.add("log_kinds", t + 1.0, nodes=dict.fromkeys(nodes, part))
        return self

    def stalls(self, start, end):
        self.journal.add("host_stall", end, to=end, lost_s=(end - start) / 2, cause="cpu", **{"from": start})
        return self

    def compared(self):
        events = self.journal.events()
        index = index_of(events)[0]
        by_kind = {kind: [one for one in events if one["event"] == kind] for kind in ("period", "log_kinds")}
        periods = periods_of(by_kind["period"], index)
        return error_line_changes(ComparedTrial(scenario(), index, self.design, periods, by_kind))

    def result(self):
        changes, _ = self.compared()
        return " ".join("certain" if c.is_certain else "refuses" if c.refuses else "listed" for c in changes)


@pytest.mark.parametrize(
    ("nodes", "seconds", "result"),
    [
        (HALF, THROUGHOUT, "certain"),
        (HALF, range(20, 60), "certain"),  # the first slice begins before the candidate's start
        (HALF, [32, 42, 52], "certain"),
        (["n3"], THROUGHOUT, "refuses"),
        (["n3"], [31, 45, 58], "listed"),  # the previous version was the leader too briefly to log it
        (HALF, [31, 32, 34, 38, 46], "listed"),  # reconnects with a backoff
        (HALF, range(54, 59), "listed"),  # one burst
        (HALF, [35, 55], "listed"),
        (HALF, [35, 45, 59.5], "listed"),  # the read calls begin in the last slice
        (HALF, [22], ""),  # the restart may have caused it at these nodes
        (["n3"], [22, 25, 28, 62], ""),
    ],
)
def test_new_error_refuses_only_if_it_recurs_in_a_period(nodes, seconds, result):
    assert Trial().logs(nodes, seconds).result() == result


@pytest.mark.parametrize(
    ("nodes", "second", "result"), [(NODES, 22, "listed"), (NODES[1:], 22, ""), (NODES, 62, "")]
)
def test_line_outside_the_periods_is_listed_if_every_node_logs_it_at_its_start(nodes, second, result):
    assert Trial(NODES, design="periods").logs(nodes, [second]).result() == result


def test_lines_of_a_rotating_proposer_count_together():
    assert Trial().logs(["n3"], [31, 58]).logs(["n5"], [45]).result() == "refuses"


def test_new_warning_is_only_listed():
    assert Trial().logs(HALF, THROUGHOUT, level="warning").result() == "listed"


@pytest.mark.parametrize(("node", "second", "level"), [("n3", 2, "error"), ("n4", 63, "warning")])
def test_kind_that_the_previous_version_logged_anywhere_is_not_new(node, second, level):
    assert Trial().logs(HALF, THROUGHOUT).logs([node], [second], level=level).result() == ""


def test_error_is_not_certain_without_the_previous_version_beside_it_in_its_group():
    assert Trial(NODES[2:]).logs(NODES[2:], THROUGHOUT).result() == "refuses"
    assert Trial().logs(HALF, THROUGHOUT).logs(["n4"], [40], kind="", is_partial=True).result() == "refuses"


def test_stall_explains_only_the_lines_about_timing():
    assert Trial().logs(HALF, THROUGHOUT, "request timed out").result() == "refuses"
    assert Trial().logs(HALF, THROUGHOUT, "request timed out").stalls(35, 55).result() == "listed"
    assert Trial().logs(HALF, range(36, 55), "slow disk", "warning").stalls(35, 55).result() == ""
    assert Trial().logs(HALF, THROUGHOUT).stalls(35, 55).result() == "certain"


@pytest.mark.parametrize(
    "trial",
    [
        Trial(unread=NODES),
        Trial(unread=["n3"]),
        Trial(NODES, unread=["n1", "n3"]),
        Trial().logs(HALF, [40], kind="", has_levels=False),
        Trial().logs(HALF, [40], kind="", is_partial=True),
    ],
)
def test_logs_that_were_not_examined_are_not_reported_as_equal(trial):
    assert [bool(one.problem) for one in trial.compared()[1]] == [True]


def test_logs_without_errors_are_counted():
    changes, (examined,) = Trial().logs(NODES, [10, 40], kind="").compared()
    assert (changes, examined.count, examined.problem) == ([], 10, "")
