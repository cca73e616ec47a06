"""The judge classifies failed requests by the cause that the agent recorded, whatever its wording."""

import json

import pytest

from faults.agent.workload.outcomes import UNKNOWN, ClientFailure, ResponseClassifier
from faults.agent.workload.request_stream import Stream
from runner.records.migration.journals import upgrade
from runner.state.workload_writes import begin, record_outcomes
from runner.workload import history


def code_of(outcome, *, is_released=False):
    stream = Stream("n1", 0, "st", first=0.0, every=1.0, timeout=1.0)
    stream.sent = 1
    stream.done((0, 0), 0.5, outcome)
    report = json.loads(json.dumps(stream.report()))
    if is_released:
        del report["causes"]
    loads = {}
    announced = {"load": "w", "prefix": "st", "at": 0, "every": 1, "timeout": 1, "audits": True}
    begin(loads, {**announced, "streams": {"n1": [0, 0.0]}})
    record_outcomes(loads, *upgrade([{"t": 2.0, "event": "load", "load": "w", "nodes": {"n1": report}}]))
    return loads["w"].streams["n1"].outcomes[0]


@pytest.mark.parametrize("is_released", [False, True])
@pytest.mark.parametrize(
    ("status", "body", "code"),
    [
        (503, b"", history.ERROR),
        (504, b"", history.UNKNOWN),
        (400, b"", history.REFUSED),
        (200, b'{"error": "no leader"}', history.ERROR),
        (200, b'{"error": "deadline exceeded"}', history.UNKNOWN),
    ],
)
def test_error_responses_are_classified_separately_from_timeouts(status, body, code, is_released):
    assert code_of(ResponseClassifier({}, False).judge(status, body), is_released=is_released) == code


def test_a_client_failure_is_recognised_by_its_type_regardless_of_its_message():
    assert code_of((UNKNOWN, ClientFailure("reworded"))) == history.CLIENT_FAILED


def test_error_text_that_resembles_a_client_failure_is_not_classified_as_one():
    assert code_of((UNKNOWN, "transaction cannot be run: out of gas")) == history.UNKNOWN
