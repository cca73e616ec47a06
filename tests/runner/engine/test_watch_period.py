"""A run with ``watch`` lasts for that time and for its gate's, and its checks apply until the end."""

from contextlib import closing
from math import inf

import pytest

from runner.engine.watch_flags import Flag, WatchFlags
from runner.judge.judge import judge
from runner.scenario.standard.watch import WATCH
from tests.builders.simulated_engine import simulated_run
from tests.ci.marks import full

pytestmark = pytest.mark.long

QUERY = {"http": "/", "ports": {"api": 80}, "facts": {"height": "height"}}
SCENARIO = {
    "seatrial": 2,
    "network": {"driver": "local", "nodes": {"count": 2, "run": ["x"]}, "observe": QUERY},
    "recovery": "10s",
    "watch": "50s",
    "timeline": [{"for": "2s", "partition": "halves"}],
}


def finished(monkeypatch, folder, *, halt=(inf, inf), changes=(), **options):
    """Return the run and its verdict. ``changes`` has the times at which the gate sets or clears a flag."""
    with (
        closing(WatchFlags()) as flags,
        simulated_run(monkeypatch, folder, watch_flags=flags.descriptor, **SCENARIO | options) as run,
    ):
        run.hosts.halts_at, run.hosts.resumes_at = halt
        for at, flag, is_set in changes:
            run.clock.at(at, lambda flag=flag, is_set=is_set: flags.__setitem__(flag, is_set))
        run.end()
        assert flags[Flag.IS_WATCHING]
    return run, judge(run.live.scenario_to_judge, run.written)


def violated(verdict):
    return [one.name for one in verdict.expectations if one.verdict == "violated"]


@pytest.mark.parametrize(
    ("options", "least_s"),
    [
        full({"early": "decided"}, 50),
        full({"watch_s": 0.0}, 21),
        ({"changes": [(0, Flag.GATE_GOES_ON, True), (85, Flag.GATE_GOES_ON, False)]}, 75),
    ],
)
def test_the_run_lasts_for_its_watch_its_last_deadline_and_its_gate(monkeypatch, tmp_path, options, least_s):
    run, verdict = finished(monkeypatch, tmp_path, **options)
    assert (verdict.verdict, run.live.ended_by) == ("held", "plan")
    assert least_s <= run.when("heal")[0] - run.clock.zero < least_s + 10


@pytest.mark.full
def test_a_halt_in_the_last_moment_prolongs_the_run_until_it_is_a_violation(monkeypatch, tmp_path):
    (end,) = finished(monkeypatch, tmp_path / "healthy")[0].when("heal")
    assert violated(finished(monkeypatch, tmp_path / "halts", halt=(end - 3, inf))[1]) == [WATCH]


def test_a_lasting_halt_ends_a_trial_that_its_gate_would_prolong(monkeypatch, tmp_path):
    changes = [(0, Flag.GATE_GOES_ON, True), (200, Flag.GATE_GOES_ON, False)]
    run, verdict = finished(monkeypatch, tmp_path, halt=(40, inf), changes=changes, early="violated")
    assert (violated(verdict), run.live.ended_by) == ([WATCH], "violated")


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("resumes_at", "expected"), [(73, "held"), (inf, "violated")])
def test_an_overload_excuses_only_the_halt_that_ends_with_it(monkeypatch, tmp_path, resumes_at, expected):
    changes = [(40, Flag.HOST_IS_OVERLOADED, True), (70, Flag.HOST_IS_OVERLOADED, False)]
    _, verdict = finished(monkeypatch, tmp_path, halt=(42, resumes_at), changes=changes)
    assert verdict.verdict == expected
