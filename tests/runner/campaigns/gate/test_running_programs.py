"""A gate's decision follows the programs that its trials were seen to run."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from runner.campaigns.gate.decision import decide
from runner.campaigns.model import Candidate, Gate, GateTrial, Result, Series
from runner.campaigns.trial_identity import Identity, Program
from runner.engine.programs.watch import ProgramWatch
from runner.networks.description import Group, Version
from runner.records.running_programs import Running, RunningProgram

OLD = RunningProgram("nodes", "v1", "main", "/v1/node", "1" * 64)
NEW = RunningProgram("nodes", "v2", "main", "/v2/node", "2" * 64)
HELPER = RunningProgram("nodes", "v2", "helper", "/bin/check", "3" * 64)


def decision(*trials, series="ab", allows_same=False):
    names = dict.fromkeys(series)
    gate = Gate(
        "g",
        tuple(Series(name, "s.yaml", series.count(name)) for name in names),
        candidate=Candidate({"nodes": "v2"}, allows_same=allows_same),
    )
    script = (Program("nodes", "/start.sh", "0" * 64),)
    results = [
        Result(
            GateTrial(name, number), "", "held", identity=Identity(files={}, programs=script, running=running)
        )
        for number, (name, running) in enumerate(zip(series, trials, strict=True), 1)
    ]
    return decide(gate, results)


@pytest.mark.parametrize("series", ["aa", "ab"])
@pytest.mark.parametrize(
    ("second", "answer"),
    [
        (Running((OLD, NEW)), "launch"),
        (Running((OLD, NEW, HELPER)), "launch"),
        (Running((OLD, replace(NEW, name="/tmp/build7/node"))), "launch"),
        (Running((OLD, replace(NEW, sha256="4" * 64))), "cannot tell"),
        (Running((OLD, replace(NEW, name="/v3/node", sha256="4" * 64))), "cannot tell"),
        (Running((OLD, replace(OLD, version="v2"))), "cannot tell"),
        (Running((OLD, NEW), replaced=("/v2/node",)), "cannot tell"),
    ],
)
def test_all_trials_must_run_one_candidate(series, second, answer):
    assert decision(Running((OLD, NEW)), second, series=series).answer == answer


def test_an_identical_candidate_launches_only_if_allowed_and_the_decision_says_so():
    trials = Running(), Running(is_candidate_same=True)
    assert decision(*trials).answer == "cannot tell"
    allowed = decision(*trials, allows_same=True)
    assert allowed.answer == "launch"
    assert any("--allow-same" in reason for reason in allowed.reasons)


@pytest.mark.parametrize(
    ("digests", "is_same"), [("aabb", True), ("aabc", False), ("abcc", False), ([*"aab", None], None)]
)
def test_two_tags_of_one_image_in_every_group_are_the_same_candidate(digests, is_same):
    groups = [Group(name, (name,), versions={"v2": Version()}, images={"v2": "node:2"}) for name in "xy"]
    driver = SimpleNamespace(network=SimpleNamespace(groups=groups, driver="docker"))
    watch = ProgramWatch(SimpleNamespace(driver=driver), ".", Path())
    rows = [{"group": name, **version} for name in "xy" for version in ({}, {"version": "v2"})]
    watch.follow(
        {
            "event": "programs",
            "programs": [{**row, "sha256": one} for row, one in zip(rows, digests, strict=True)],
        }
    )
    assert watch.is_candidate_same(SimpleNamespace(occurrences=())) is is_same
