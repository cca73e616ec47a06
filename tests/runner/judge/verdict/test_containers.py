"""The rule for containers that are not nodes, from a back end's ledger to the verdict and the gate."""

import json
from dataclasses import replace

import pytest

from runner.campaigns.gate.decision import decide
from runner.campaigns.model import GateTrial
from runner.campaigns.trials.trial_results import read_result
from runner.engine.run import RunOptions, run_scenario
from runner.judge.judge import judge
from runner.networks.base import NetworkError
from runner.networks.deploy.commands import CommandBackend
from runner.networks.deploy.config import Deploy
from runner.networks.deploy.ledger import Container, ContainerLedger
from runner.records.verdict import Verdict
from runner.reports.run_summary import summary
from runner.scenario import load
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.runner.campaigns.builders import gate, results

JOB = Container("load", "job", "Job/genesis", "genesis")
SIDECAR = Container("exporter", "sidecar", "pod-0", "validator")


def journal(*steps):
    """Return a healthy run's events, with ``(container, exit code)`` steps or the text of a gap."""
    ledger = ContainerLedger()
    for step in steps:
        if isinstance(step, str):
            ledger.gap(step)
        elif step[1] in ("running", "cut short"):
            ledger.unfinished(step[0], is_cut_short=step[1] == "cut short")
        elif step[1] == 0:
            ledger.succeeded(step[0])
        else:
            ledger.failed(step[0], code=step[1], text="disk full", may_retry=step[0].kind == "init")
    *events, end = Journal(World(names(2)), until=15).events()
    return [*events, *({**event, "t": 12.0} for event in ledger.drain()), end]


def judged(*steps, may_fail=None):
    plain = scenario(expect("always", "up"))
    network = replace(plain.network, deploy=Deploy(compose=["compose.yaml"], may_fail=may_fail))
    return judge(replace(plain, network=network), journal(*steps))


CASES = {
    "no failure": ([(JOB, 0)], None, []),
    "job": ([(JOB, 1)], None, [("failed", "")]),
    "no exit code": ([(JOB, None)], None, [("failed", "")]),
    "retried": ([(JOB, 1), (JOB, 1), (JOB, 0)], None, [("failed", "retried")]),
    "failed again": ([(JOB, 1), (JOB, 0), (JOB, 1)], None, [("failed", "")]),
    "another replica succeeded": (
        [(JOB, 1), (replace(JOB, instance="other"), 1), (JOB, 0)],
        None,
        [("failed", "retried"), ("failed", "")],
    ),
    "sidecar": ([(SIDECAR, 2), (SIDECAR, 0)], None, [("failed", "")]),
    "allowed by name": ([(SIDECAR, 2)], ["export*"], [("failed", "allowed")]),
    "allowed by workload": ([(JOB, 1)], ["genesis"], [("failed", "allowed")]),
    "allowed elsewhere": ([(SIDECAR, 2)], ["sentry/exporter"], [("failed", "")]),
    "unfinished": ([(JOB, "running")], None, [("unfinished", "")]),
    "not awaited": ([(JOB, "cut short")], None, [("unfinished", "")]),
    "unfinished retry": ([(JOB, 1), (JOB, "running")], None, [("failed", "")]),
    "allowed to keep running": ([(JOB, "running")], ["genesis"], [("unfinished", "allowed")]),
    "not known to be a task": ([(SIDECAR, "running")], None, [("unfinished", "long_running")]),
    "gap": (["the watch broke"], ["*"], [("unwatched", "")]),
}


@pytest.mark.parametrize(("steps", "may_fail", "expected"), CASES.values(), ids=CASES)
def test_container_failure_makes_the_run_inconclusive_unless_it_is_excused(steps, may_fail, expected):
    verdict = judged(*steps, may_fail=may_fail)
    holds = all(excuse for _, excuse in expected)
    assert (verdict.verdict, verdict.gaps) == (("held", ()) if holds else ("inconclusive", ("container",)))
    assert [(one.cause, one.excuse) for one in verdict.containers] == expected
    assert len(verdict.incidents) == sum(bool(excuse) for _, excuse in expected)
    assert Verdict.from_json(verdict.to_json()).containers == verdict.containers


@pytest.mark.parametrize("may_fail", [None, ["exporter"]])
def test_summary_names_the_failed_container(may_fail):
    text = summary(judged((SIDECAR, 2), may_fail=may_fail).to_json(), directory="run")
    assert "'validator/exporter'" in text


@pytest.mark.parametrize("has_verdict", [True, False])
@pytest.mark.parametrize(
    ("step", "is_interrupted", "answer"),
    [
        ((JOB, 0), False, "launch"),
        ((JOB, 1), False, "cannot tell"),
        ((JOB, "running"), False, "cannot tell"),
        ((JOB, "cut short"), False, "launch"),
        ("the watch broke", False, "cannot tell"),
        ((SIDECAR, 1), True, "cannot tell"),
        ((replace(JOB, kind="init"), 1), False, "cannot tell"),
        ((replace(JOB, kind="init"), 1), True, "launch"),
    ],
)
def test_container_failure_blocks_the_launch_even_if_the_gate_allows_inconclusive_trials(
    tmp_path, has_verdict, step, is_interrupted, answer
):
    (tmp_path / "journal.jsonl").write_text("".join(json.dumps(e) + "\n" for e in journal(step)))
    if has_verdict:
        (tmp_path / "verdict.json").write_text(judged(step).to_text())
    found = read_result(GateTrial("a", 3), tmp_path)
    extra = [replace(results("a", "?", first=3)[0], containers=found.containers)]
    definition, good = gate(("a", 2), inconclusive=5), results("a", "++")
    decision = (
        decide(definition, good, interrupted=extra) if is_interrupted else decide(definition, good + extra)
    )
    assert decision.answer == answer


def test_failed_deployment_records_its_container_failures_in_the_verdict_and_the_journal(
    tmp_path, monkeypatch
):
    def create(backend, *_):
        backend.ledger.failed(JOB, code=7)
        raise NetworkError("the hook failed")

    def sync_ledger(backend):
        raise NetworkError("the runtime does not respond")

    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    monkeypatch.setattr(CommandBackend, "create", create)
    monkeypatch.setattr(CommandBackend, "sync_ledger", sync_ledger)
    deploy = {"up": ["true"], "down": ["true"], "may_fail": "genesis"}
    network = {"driver": "attach", "deploy": deploy, "nodes": {"count": 1, "find": {"netns": "$deployment"}}}
    loaded = load({"seatrial": 2, "network": network}, file=str(tmp_path / "test.yaml"), allow_exec=True)
    outcome = run_scenario(loaded.scenario, out=tmp_path, options=RunOptions(allow_exec=True))
    found = [(one.cause, one.code, one.excuse) for one in outcome.verdict.containers]
    assert found == [("failed", 7, "allowed"), ("unwatched", None, "")]
    (outcome.directory / "verdict.json").unlink()
    assert [one.cause for one in read_result(GateTrial("a", 1), outcome.directory).containers] == [
        "unwatched"
    ]
