"""A short fuzzing run. ``python -m tests.fuzz --count 10000`` is the full run."""

import random
import subprocess
import sys

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.fuzz import documents, targets
from tests.fuzz.__main__ import MAKERS, run, tried
from tests.fuzz.agents import hostile_requests
from tests.fuzz.documents import ROOT

SOME = settings(max_examples=150, deadline=None, suppress_health_check=list(HealthCheck))


@SOME
@given(st.randoms(use_true_random=False))
def test_fuzzed_scenario_files_violate_no_invariant(rng):
    tried("scenario", documents.scenario(rng))


@pytest.mark.long
@pytest.mark.timeout(300)
@SOME
@given(st.randoms(use_true_random=False))
def test_fuzzed_node_responses_violate_no_invariant(rng):
    tried("reading", documents.body(rng))


@pytest.mark.full
@pytest.mark.long
@pytest.mark.parametrize("target", sorted(MAKERS))
def test_seeded_fuzzing_of_each_target_finds_no_failure(target):
    assert sum(run(target, 7, 300).values()) == 300


@pytest.mark.full
@pytest.mark.long
def test_fuzzer_generates_both_valid_and_invalid_scenarios():
    found = run("scenario", 11, 400)
    assert found["planned"] > 5
    assert found["refused"] > 200


@pytest.mark.lab
def test_an_agent_keeps_responding_to_fuzzed_requests():
    found = hostile_requests(7, 400)
    assert sum(found.values()) == 400
    assert found["done"] > 10


@pytest.mark.full
@pytest.mark.long
@pytest.mark.parametrize("target", ["scenario", "reading"])
def test_coverage_guided_fuzzing_finds_no_failure(target):
    pytest.importorskip("atheris")
    done = subprocess.run(
        [sys.executable, "-m", "tests.fuzz.guided", target, "1500"],
        capture_output=True, text=True, timeout=110, cwd=ROOT, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr[-3000:]
    assert "1500 tried" in done.stdout


def test_the_same_seed_gives_the_same_input():
    assert documents.scenario(random.Random("1/a")) == documents.scenario(random.Random("1/a"))


def test_fuzzer_detects_a_violated_invariant(monkeypatch):
    monkeypatch.setattr(targets, "MAX_PROBLEMS", 0)
    with pytest.raises(targets.Broken):
        targets.scenario(b"a: 1\nb: 2\n")


def test_fuzzer_reports_an_exception_with_its_seed_and_input_number(monkeypatch):
    def explode(_data):
        raise RecursionError

    monkeypatch.setitem(targets.TARGETS, "reading", explode)
    with pytest.raises(RecursionError) as seen:
        run("reading", 7, 1)
    assert "seed 7, number 0" in seen.value.__notes__[0]
