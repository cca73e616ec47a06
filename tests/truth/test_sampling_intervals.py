"""Limits are applied to what the samples prove, however far apart they are."""

from random import Random

import pytest

from faults.fields import parse_duration
from runner.evidence.decision.claimed_period import COMMAND_S
from runner.judge.judge import judge
from tests.builders.journals import Journal, World, expect, names, scenario

NODES = names(4)
SPLIT, SLOW_LINKS = 30.2, {"links": {"blocks": [NODES], "shaped": [[0, 0, {"delay_ms": 150}]]}}
pytestmark = [
    pytest.mark.long,
    pytest.mark.parametrize("seed", range(8)),
    pytest.mark.parametrize("every_s", [0.5, 2, 5]),
]


@pytest.fixture(autouse=True)
def sampling_interval(monkeypatch, every_s):
    monkeypatch.setattr("tests.builders.journals.EVERY", every_s)


def run(facts, heal, every_s):
    journal = Journal(World(NODES, lambda t, node: facts(t)), heal + 14 + 6 * every_s)
    return journal.split(SPLIT, heal, [NODES[:3], NODES[3:]])


def result(journal, expectation):
    events = journal.events()
    samples = [event for event in events if event["event"] == "sample"]
    for sample in samples:
        for entry in sample["nodes"].values():
            entry["observed"] = {"x": sample["t"]}
    (found,) = judge(scenario(expectation, steps=("split",)), events).expectations
    return found, [sample["t"] for sample in samples]


def test_a_deadline_between_two_samples_decides_nothing(every_s, seed):
    rng = Random(seed)
    heal = rng.uniform(36, 41)
    deadline = heal + 10
    recovered = deadline + rng.uniform(-1.2, 1.2) * every_s
    journal = run(lambda t: {"x": not SPLIT < t < recovered}, heal, every_s)
    found, times = result(journal, expect("after", "x", of="split", within="10s"))
    met = min(t for t in times if t >= recovered)
    truth = "held" if met <= deadline else "violated" if met - every_s >= deadline - COMMAND_S else "unknown"
    assert found.verdict == truth


@pytest.mark.sampled(20)
@pytest.mark.parametrize("is_slowed", [False, True])
def test_a_halt_that_the_samples_prove_too_long_does_not_hold(is_slowed, every_s, seed):
    rng = Random(seed)
    start = SPLIT + rng.uniform(0.1, 2 * every_s)
    end = start + 7.7 + rng.uniform(-0.5, 2) * every_s
    journal = run(lambda t: {"x": int(100 * (start if start < t < end else t))}, end + 2 * every_s, every_s)
    if is_slowed:
        journal.model(SPLIT + 0.05, SLOW_LINKS)
    found, times = result(journal, expect("always", {"available": {"within": "7700ms", "fact": "x"}}))
    halted = [t for t in times if start < t < end]
    failure = "unknown" if is_slowed else "violated"
    assert found.verdict == (failure if halted[-1] - halted[0] > 7.7 else "held")


@pytest.mark.sampled(7)
def test_slow_links_never_turn_a_violation_into_a_pass(every_s, seed):
    rng = Random(seed)
    start = SPLIT + 1 + rng.uniform(0.1, 2 * every_s)
    end = start + 7.7 + rng.uniform(1, 4) * every_s
    that = {"available": {"within": "7700ms", "fact": "x"}}
    window = [{"tolerate": parse_duration("400ms")}, {"missing": 0.001}][seed % 2]
    journal = run(lambda t: {"x": int(100 * (start if start < t < end else t))}, end + 2 * every_s, every_s)
    plain, _ = result(journal, expect("always", that, **window))
    slowed, _ = result(journal.model(SPLIT + 0.05, SLOW_LINKS), expect("always", that, **window))
    assert (plain.verdict, slowed.verdict) != ("violated", "held")
