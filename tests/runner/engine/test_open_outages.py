"""A fault that is measured in failovers does not end during an outage that is still within the limit."""

from math import inf

import pytest

from runner.judge.judge import judge
from tests.builders.simulated_engine import simulated_run
from tests.runner.engine.test_standard_recovery import WAIVER

LIMIT_S, PLANNED_S = 10, 15
FIXED = {"at": "17s", "for": "2s", "isolate": "n3"}


@pytest.mark.parametrize(
    ("lasting", "halt", "later", "lasted_s", "availability"),
    [
        ("1.5 failovers", (inf, inf), [], PLANNED_S, "held"),
        ("1.5 failovers", (9, 17), [], 18, "held"),
        ("1.5 failovers", (9, 30), [], 9 + LIMIT_S + 2, "violated"),
        ("1.5 failovers", (12.5, 30), [], 12.5 + LIMIT_S + 2, "violated"),
        ("1.5 failovers", (9, 17), [FIXED], PLANNED_S, "open_outage"),
        ("15s", (9, 17), [], PLANNED_S, "open_outage"),
    ],
)
def test_an_open_outage_is_decided_or_reported(
    monkeypatch, tmp_path, lasting, halt, later, lasted_s, availability
):
    timeline = [{"for": lasting, "isolate": "n4"}, *later]
    with simulated_run(
        monkeypatch, tmp_path, seatrial=2, recovery="30s", timeline=timeline, waive=WAIVER
    ) as run:

        def watch():
            for start in run.when("model")[:1]:
                run.hosts.halts_at, run.hosts.resumes_at = (start + seconds for seconds in halt)
            run.clock.at(run.clock.t + 1, watch)

        watch()
        run.end()
        start, heal, *_ = run.when("model")
        verdict = judge(run.live.scenario_to_judge, run.written)
    assert heal - start == pytest.approx(lasted_s, abs=1.5)
    results = [one.verdict for one in verdict.expectations if one.name == "quorum available"]
    assert results + [one.cause for one in verdict.not_checked if one.check == "available"] == [availability]


@pytest.mark.parametrize(
    ("responds_s", "lasted_s"),
    [(8, PLANNED_S), (14, 14 + LIMIT_S / 2), (25, 25 + LIMIT_S / 2), (60, PLANNED_S + 30 + 2)],
)
def test_a_node_that_restarts_under_a_fault_meets_it_once_it_is_up(
    monkeypatch, tmp_path, responds_s, lasted_s
):
    timeline = [
        {"for": "1.5 failovers", "isolate": "n4", "name": "alone"},
        {"at": "alone + 7s", "restart": "n4"},
    ]
    with simulated_run(
        monkeypatch, tmp_path, seatrial=2, recovery="30s", timeline=timeline, waive=WAIVER
    ) as run:

        def schedule():
            (start,) = run.when("model")
            run.clock.at(start + 7.1, lambda: setattr(run.hosts, "silent", frozenset(["n4"])))
            run.clock.at(start + 7.1, lambda: run.hosts.emit("started", node="n4", pid=9, why="restart"))
            run.clock.at(start + responds_s, lambda: setattr(run.hosts, "silent", frozenset()))

        run.clock.at(10.0, schedule)
        run.end()
        (span,) = run.live.scheduler.plan.occurrences[0].spans
        verdict = judge(run.live.scenario_to_judge, run.written)
    assert span.end_s - span.start_s == pytest.approx(lasted_s, abs=2)
    assert any(one.check == "start-up" for one in verdict.not_checked) == (responds_s > lasted_s)
