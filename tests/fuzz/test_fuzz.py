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
def test_no_structure_of_a_scenario_file_breaks_a_promise(rng):
    tried("scenario", documents.scenario(rng))


@pytest.mark.long
@SOME
@given(st.randoms(use_true_random=False))
def test_no_answer_of_a_node_breaks_a_promise(rng):
    tried("reading", documents.body(rng))


@pytest.mark.long
@pytest.mark.parametrize("target", sorted(MAKERS))
def test_drawn_by_seed(target):
    assert sum(run(target, 7, 300).values()) == 300


@pytest.mark.long
def test_scenarios_are_not_all_refused():
    found = run("scenario", 11, 400)
    assert found["planned"] > 5
    assert found["refused"] > 200


@pytest.mark.lab
def test_an_agent_survives_hostile_requests():
    found = hostile_requests(7, 400)
    assert sum(found.values()) == 400
    assert found["done"] > 10


@pytest.mark.long
@pytest.mark.parametrize("target", ["scenario", "reading"])
def test_bytes_guided_by_coverage(target):
    pytest.importorskip("atheris")
    done = subprocess.run(
        [sys.executable, "-m", "tests.fuzz.guided", target, "1500"],
        capture_output=True, text=True, timeout=110, cwd=ROOT, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr[-3000:]
    assert "1500 tried" in done.stdout


def test_the_same_seed_gives_the_same_input():
    assert documents.scenario(random.Random("1/a")) == documents.scenario(random.Random("1/a"))


def test_a_broken_promise_is_seen(monkeypatch):
    monkeypatch.setattr(targets, "MOST_SAID", 0)
    with pytest.raises(targets.Broken):
        targets.scenario(b"a: 1\nb: 2\n")


def test_an_exception_is_seen(monkeypatch):
    def explode(_data):
        raise RecursionError

    monkeypatch.setitem(targets.TARGETS, "reading", explode)
    with pytest.raises(RecursionError) as seen:
        run("reading", 7, 1)
    assert "seed 7, number 0" in seen.value.__notes__[0]
