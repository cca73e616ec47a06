"""The requests of a client that reacts to samples and injects many faults, on a fake clock."""

import pytest

from runner.api.pending_evidence import EVIDENCE_WITHIN_S, PendingEvidence
from runner.judge.judge import judge
from runner.records.run_directory import RunDirectory
from tests.builders.simulated_engine import simulated_run

CUT = {"for": "rest", "isolate": "n1"}


@pytest.fixture
def run(monkeypatch, tmp_path):
    """A led run with samples at 0.1 s, 0.6 s and so on."""
    with simulated_run(monkeypatch, tmp_path, led=True) as run:
        run.ask(0.0, "begin")
        yield run


def finish(run, at):
    run.ask(at, "finish")
    assert run.end() == ("plan", "")


def test_a_sample_is_sent_as_it_arrives_and_a_slow_client_gets_the_newest(run):
    run.clock.at(4.0, lambda: setattr(run.hosts, "silent", frozenset(["n4"])))
    first, following, late = run.ask(2.2, "sample"), [], run.ask(5.2, "sample", after_s=1.0)
    run.clock.at(2.25, lambda: following.append(run.ask(2.3, "sample", after_s=first[0][1]["time_s"])))
    invalid = run.ask(5.2, "sample", after_s="now")
    finish(run, 6.0)
    zero = run.when("steady")[0]
    seen = [(t, reply["time_s"] + zero) for ((t, reply),) in (first, following[0], late)]
    assert seen == [pytest.approx(pair) for pair in [(2.2, 2.1), (2.6, 2.6), (5.2, 5.1)]]
    heights = {node: facts["height"] for node, facts in late[0][1]["facts"].items()}
    assert heights == {"n1": 5, "n2": 5, "n3": 5}
    assert invalid[0][1]["refused"]


def test_a_byzantine_node_stays_in_the_plan_and_in_the_samples(run):
    run.ask(1.0, "inject", step={"byzantine": "n4"})
    beyond_f = run.ask(20.0, "inject", step={"for": "1s", "pause": {"pick": "f"}})
    sample = run.ask(20.2, "sample")
    finish(run, 21.0)
    assert beyond_f[0][1]["refused"]
    assert sample[0][1]["facts"]["n4"]["height"] == 20


def test_the_plan_does_not_grow_with_healed_faults_and_all_of_them_are_judged(run):
    sizes = []
    for n in range(1, 7):
        run.ask(n, "inject", step={**CUT, "isolate": f"n{n % 4 + 1}"})
        run.ask(n + 0.6, "heal")
        run.clock.at(n + 0.3, lambda: sizes.append(len(run.live.scheduler.plan.steps)))
    taken = run.ask(7.0, "inject", step={**CUT, "name": "injected-1"})
    again = run.ask(7.2, "inject", step={"for": "500ms", "isolate": "injected-1"})
    check = run.ask(
        9.0,
        "check",
        expect={"name": "back", "that": {"is": "height > 0", "of": "injected-2"}, "within": "2s"},
    )
    finish(run, 10.0)
    assert sizes == [1] * 6
    assert (taken[0][1]["refused"], again[0][1]["targets"]) == (True, ["n2"])
    assert check[0][1]["expect"]["after"] == "injected-7"
    lengths = [step.lasting.seconds() for step in run.live.scenario_to_judge.timeline]
    assert lengths == pytest.approx([0.6] * 6 + [0.5], abs=0.01)
    faults = judge(run.live.scenario_to_judge, run.live.record).faults
    assert [(fault.effective, fault.healed) for fault in faults] == [(True, True)] * 7


def test_a_fault_stays_in_the_plan_until_its_heal_has_been_measured(run):
    steps = []
    run.ask(1.0, "inject", step={"name": "lookups", "for": "100ms", "dns": {"of": "n1", "fail": "a.test"}})
    run.ask(1.3, "inject", step=CUT)
    run.clock.at(1.4, lambda: steps.extend(run.live.scheduler.plan.steps))
    run.clock.at(1.4, lambda: run.live.stop.ask("enough"))
    run.live.follow_timeline(None)
    assert steps == ["lookups", "injected-1"]


def test_the_end_of_a_fault_is_reported_when_it_is_applied(run):
    run.ask(1.0, "inject", step={**CUT, "for": "1s", "name": "short", "repeat": {"times": 2, "every": "2s"}})
    ended = run.ask(1.2, "ended", step="short")
    run.ask(5.0, "inject", step={**CUT, "name": "endless"})
    retired, endless = run.ask(6.0, "ended", step="short"), run.ask(6.0, "ended", step="endless")
    finish(run, 7.0)
    assert ended == [(pytest.approx(run.when("model")[3], abs=0.001), {})]
    assert retired == [(6.0, {})]
    assert endless[0][1]["refused"]


def test_evidence_is_awaited_until_it_is_journaled_or_overdue(run, tmp_path, monkeypatch):
    (journal,) = (RunDirectory(folder).journal for folder in tmp_path.iterdir())
    evidence, pending, beat = PendingEvidence(journal), [], run.hosts._beat
    run.clock.at(0.9, lambda: monkeypatch.setattr(run.hosts, "_beat", lambda: None))
    run.ask(1.0, "inject", step=CUT)
    run.clock.at(1.1, beat)
    run.ask(2.0, "heal")
    run.clock.at(2.3, beat)
    run.ask(3.0, "inject", step={"for": "50ms", "isolate": "n2"})
    for t in (1.08, 1.7, 2.2, 2.4):
        run.clock.at(t, lambda: pending.append(evidence.occurrences("injected-1")))
    run.ask(4.0, "inject", step={"for": "rest", "dns": {"of": "n1", "fail": "a.test"}})
    for t in (3.5, 4.3, 4.8 + EVIDENCE_WITHIN_S):
        run.clock.at(t, lambda: pending.append(evidence.occurrences()))
    finish(run, 21.0)
    assert pending == [{"injected-1"}, set(), {"injected-1"}, set(), set(), {"injected-3"}, set()]
