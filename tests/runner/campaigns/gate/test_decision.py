"""Gate decisions from rules and results: every outcome, and the trials that remain."""

import random
from dataclasses import replace
from fractions import Fraction

import pytest

from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.folder import _tally_to_json
from runner.campaigns.gate.tally import tally
from runner.campaigns.gate.trial_order import MAX_INCONCLUSIVE_ATTEMPTS, remaining_trials
from runner.campaigns.model import Baseline, Recovery
from runner.reports.gate import row
from tests.runner.campaigns.builders import gate, results


def failed_rules(decision):
    return [rule.name for rule in decision.rules if rule.status == "failed"]


def still(gate_spec, done, running=()):
    return remaining_trials(gate_spec, decide(gate_spec, done).tallies, done, running)


@pytest.mark.parametrize(
    ("held", "outcomes", "answer", "settled"),
    [
        ("1", "+" * 20, "launch", True),
        ("1", "+" * 19, "cannot tell", False),
        ("1", "-", "do not launch", True),
        ("19/20", "+" * 19, "launch", True),
        ("19/20", "-" + "+" * 18, "cannot tell", False),
        ("19/20", "-" + "+" * 19, "launch", True),
        ("19/20", "--", "do not launch", True),
        ("19/20", "", "cannot tell", False),
    ],
)
def test_decision_follows_from_the_counts_of_held_and_violated_trials(held, outcomes, answer, settled):
    definition = gate(("a", 20), held=held)
    found = decide(definition, results("a", outcomes))
    assert (found.answer, found.is_settled) == (answer, settled)
    if answer == "cannot tell":
        assert still(definition, results("a", outcomes))


def test_violated_never_predicate_fails_the_gate_regardless_of_counts():
    done = results("a", "+" * 8) + results("a", "-", first=9, broken=("no_conflict",))
    found = decide(gate(("a", 10), held="1/2", never=("no_conflict",)), done)
    assert found.answer == "do not launch"
    assert failed_rules(found) == ["never no_conflict"]
    assert "a 9" in found.reasons[0]


def test_gate_with_a_never_rule_runs_all_trials_before_it_passes():
    """Enough trials have held, but the next one could still violate the predicate."""
    definition = gate(("a", 10), held="1/2", never=("no_conflict",))
    assert decide(definition, results("a", "+" * 9)).answer == "cannot tell"
    assert decide(definition, results("a", "+" * 10)).answer == "launch"


def test_inconclusive_trials_are_repeated_up_to_the_allowed_number():
    definition = gate(("a", 10), inconclusive=1)
    done = results("a", "+" * 9 + "?")
    assert [t.number for t in still(definition, done)] == [11]
    assert decide(definition, results("a", "+" * 9 + "?+")).answer == "launch"
    done = results("a", "+" * 8 + "??")
    assert still(definition, done) == []
    found = decide(definition, done)
    assert found.answer == "cannot tell"
    assert "2 trials were inconclusive, 1 allowed; a 9: because ?" in found.reasons[0]


def test_gate_does_not_pass_on_inconclusive_trials_alone():
    assert decide(gate(("a", 3), inconclusive=5), results("a", "???")).answer == "cannot tell"


def test_series_with_only_inconclusive_trials_is_abandoned():
    definition = gate(("a", 9), "b", inconclusive=9)
    done = results("a", "?" * MAX_INCONCLUSIVE_ATTEMPTS)
    assert [t.series for t in still(definition, done)] == ["b"]


def test_gate_fails_if_a_held_trial_leaves_the_network_unhealthy():
    held, unhealthy = results("a", "+"), results("a", "?", first=2, unhealthy=True)
    definition = gate(("a", 2))
    assert decide(definition, [replace(held[0], left_unhealthy=True), *unhealthy]).answer == "do not launch"
    assert [t.number for t in still(definition, [*held, *unhealthy])] == [3]


def test_violated_control_trial_fails_the_gate_with_its_own_reason():
    definition = gate("a", undisturbed=1)
    assert [str(t) for t in still(definition, [])] == ["a undisturbed 1", "a 1"]
    assert decide(definition, results("a", "+")).answer == "cannot tell"
    found = decide(definition, results("a", "-", undisturbed=True))
    assert (found.answer, found.reasons[0]) == (
        "do not launch",
        "a: 1 of 1 trial without any fault violated",
    )


def test_recovery_slower_than_the_baseline_fails_the_gate():
    rng = random.Random(1)
    before = Baseline("old", {"a": {"after split": [10 * rng.uniform(0.7, 1.4) for _ in range(20)]}})
    definition = gate(("a", 20), slower=0.5)
    slow = results("a", "+" * 20, recovered=[20 * rng.uniform(0.7, 1.4) for _ in range(20)])
    found = decide(definition, slow, before)
    assert found.answer == "do not launch"
    assert failed_rules(found) == ["slower"]
    assert found.reasons[0].startswith("a: after split:")
    assert decide(definition, slow[:19], before).answer == "cannot tell", (
        "nothing is compared before all have run"
    )
    assert decide(definition, slow).answer == "launch", "there is nothing to compare with"


def test_trials_of_different_series_are_interleaved():
    definition = gate(("a", 2), ("b", 4))
    assert [str(t) for t in still(definition, [])] == ["a 1", "b 1", "b 2", "a 2", "b 3", "b 4"]
    running = still(definition, [])[:2]
    assert [str(t) for t in still(definition, [], running)] == ["b 2", "a 2", "b 3", "b 4"]


@pytest.mark.parametrize("seed", range(40))
def test_gate_always_reaches_a_decision_that_obeys_its_rules_for_random_trial_outcomes(seed):
    """The gate never passes unless its rules are met."""
    rng = random.Random(seed)
    definition = gate(
        ("a", rng.randint(1, 6)), ("b", rng.randint(1, 6)), held=str(Fraction(rng.randint(1, 4), 4)),
        inconclusive=rng.randint(0, 3), undisturbed=rng.randint(0, 2),
    )  # fmt: skip
    done = []
    for _ in range(60):
        found = decide(definition, done)
        waiting = still(definition, done)
        if found.is_settled or not waiting:
            break
        trial = waiting[0]
        assert trial not in [r.trial for r in done]
        mark = rng.choice("++++-?")
        done += results(trial.series, mark, undisturbed=trial.undisturbed, first=trial.number)
    else:
        pytest.fail(f"seed {seed}: it never ended")
    assert found.reasons
    silent = sum(not r.counts for r in done)
    if found.answer == "launch":
        assert silent <= definition.rules.allowed_inconclusive(definition.trials())
        for counted in found.tallies:
            assert counted.violated <= definition.rules.allowed_failures(counted.wanted)
            assert not counted.undisturbed[1]


@pytest.mark.parametrize(
    ("earlier", "answer"),
    [({"during a": [1.0] * 6}, "do not launch"), ({}, "launch")],
    ids=["slower", "untimed"],
)
def test_slower_compares_failovers_unless_the_baseline_predates_them(earlier, answer):
    failover = {"during a": Recovery(4.0, 5.0, is_failover=True)}
    trials = [
        replace(r, recoveries=r.recoveries | failover) for r in results("a", "+" * 6, recovered=[2] * 6)
    ]
    baseline = Baseline("old", {"a": {"after split": [2.0] * 6, **earlier}})
    assert decide(gate(("a", 6), slower=0.5), trials, baseline).answer == answer


@pytest.mark.parametrize(
    ("recovered", "unknown", "cell"),
    [(2.0, 1, "2.0 s"), (2.0, 2, "unknown"), (None, 3, "over 15 s"), (0.4, 0, "under 0.4 s")],
)
def test_a_minor_expectation_does_not_stand_in_for_an_unknown_recovery(recovered, unknown, cell):
    spec, trials = gate(("a", 3)), results("a", "---", recovered=[recovered] * 3)
    trials[:unknown] = [replace(one, unmeasured=("main",)) for one in trials[:unknown]]
    assert row(_tally_to_json(tally(spec, spec.series[0], trials, None)))[3] == cell
