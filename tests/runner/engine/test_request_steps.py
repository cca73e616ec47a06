"""The order of a step's request, its undo and their journal entries, and which requests are repeated."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from faults.request import Request, Reversal
from runner.engine import admin_requests
from runner.engine.request_steps import RequestSteps

ADD = Request(command=["add"], stake=1)
REMOVE = Request(command=["remove"], leaves=True).reversed_by(Reversal(ADD, 5.0))


class Run:
    """Answers each request with the next of ``statuses``, and logs the requests and the events."""

    def __init__(self, *statuses):
        self.t, self.log, self.results, self._statuses = 0.0, [], [], iter(statuses)
        self.clock = SimpleNamespace(now=lambda: self.t)
        self.steps = RequestSteps(self, self)
        self.steps.start("x", REMOVE, ("n1",), self.results.append)

    def write(self, kind, /, **fields):
        self.log.append((fields["stake"], fields["done"]))

    def send(self, request, nodes, then):
        self.log.append((self.t, request.summary))
        then({"status": next(self._statuses), "why": ""})

    def deliver_results(self):
        """Results are delivered at once."""

    def until(self, end):
        for t in range(int(self.t), end):
            self.t = t
            self.steps.poll()
        return self


def test_membership_change_is_journalled_before_it_is_sent_and_undone_after_its_duration():
    run = Run("succeeded", "succeeded").until(5)
    assert (run.results, run.steps.left) == ([], {"n1"})
    assert run.until(9).log == [(0, False), (0, "remove"), (0, True), (1, False), (5, "add"), (1, True)]
    assert (run.results[0]["status"], run.steps.left, run.steps.not_undone()) == ("succeeded", set(), [])


@pytest.mark.parametrize(
    ("statuses", "result", "confirmed", "left_behind"),
    [
        (("failed", "succeeded"), "failed", [1], 0),
        (("succeeded", "failed", "succeeded"), "succeeded", [0, 1], 0),
        (("succeeded", "failed", "failed", "failed"), "failed", [0], 1),
    ],
)
def test_failed_request_is_not_journalled_as_a_confirmed_change(statuses, result, confirmed, left_behind):
    run = Run(*statuses).until(20)
    assert [one["status"] for one in run.results] == [result]
    assert [stake for stake, done in run.log if done is True] == confirmed
    assert len(run.steps.not_undone()) == left_behind


def test_pending_undo_request_is_sent_early_when_the_run_ends():
    run = Run("succeeded", "succeeded")
    run.steps.undo_now()
    assert not run.until(1).steps.busy


@pytest.mark.parametrize(
    ("fields", "sent"),
    [
        ({"operation": "x"}, ["n1", "n2", "n2"]),
        ({"operation": "x", "stake": 0}, ["n1", "n2"]),
        ({}, ["n1", "n2"]),
    ],
)
def test_failed_request_is_retried_only_for_a_maintenance_operation(fields, sent, monkeypatch):
    seen = []

    def fetch(self, request, nodes, timeout_s):
        seen.extend(nodes)
        return {node: {"status": 200 if node == "n1" or len(seen) > 2 else 0} for node in nodes}

    monkeypatch.setattr(admin_requests.AdminRequests, "_fetch", fetch)
    monkeypatch.setattr(admin_requests, "RETRY_S", 0.0)
    result = admin_requests.AdminRequests(None, Path())._result(Request(http="/", **fields), ["n1", "n2"])
    assert (seen, result["status"]) == (sent, "succeeded" if len(sent) > 2 else "failed")
