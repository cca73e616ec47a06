"""``request`` steps: validation, and which responses count as success."""

import pytest

from faults.request import Request
from runner.engine.admin_requests import result_of
from runner.engine.credentials import preload
from runner.engine.exec_policy import exec_problems
from runner.scenario import load
from runner.state.index import JournalIndex
from runner.state.occurrences import occurrence_of
from runner.verification.activities import activity_claim

HEAD = "seatrial: 2\nnetwork: {driver: local, nodes: {count: 3, use: devnet}}\n"


def loaded(request):
    return load(f"{HEAD}timeline: [{{at: 1s, request: {request}}}]\n", file="x.yaml")


@pytest.mark.parametrize(
    ("fields", "response", "strict", "lenient"),
    [
        ({"http": "/"}, {"status": 204, "body": ""}, "succeeded", "succeeded"),
        ({"http": "/"}, {"status": 500, "body": "full"}, "failed", "succeeded"),
        ({"http": "/"}, {"status": 0, "why": "refused"}, "failed", "failed"),
        ({"http": "/"}, {}, "failed", "failed"),
        ({"http": "/"}, {"status": 200, "body": '{"error": "not leader"}'}, "failed", "succeeded"),
        ({"http": "/"}, {"status": 200, "body": '{"success": false}'}, "failed", "succeeded"),
        ({"http": "/"}, {"status": 200, "body": '{"errors": []}'}, "succeeded", "succeeded"),
        ({"command": ["x"]}, {"status": 200, "body": '{"errors": 2}'}, "succeeded", "succeeded"),
        ({"rpc": "m"}, {"status": 200, "body": '{"result": null}'}, "succeeded", "succeeded"),
        ({"rpc": "m"}, {"status": 200, "body": '{"error": {"code": 1}}'}, "failed", "succeeded"),
        ({"rpc": "m"}, {"status": 200, "body": "<html>"}, "failed", "succeeded"),
        ({"rpc": "m"}, {"status": 200, "body": '{"result": false}'}, "failed", "succeeded"),
        ({"rpc": "m", "params": [0]}, {"status": 200, "body": '{"result": false}'}, "failed", "succeeded"),
        ({"rpc": "m", "params": [False]}, {"status": 200, "body": '{"result": false}'}, *["succeeded"] * 2),
        ({"rpc": "m"}, {"status": 200, "body": '{"result": {"error": "busy"}}'}, "failed", "succeeded"),
        ({"rpc": "m"}, {"status": 200, "body": '{"result": {"success": false}}'}, "failed", "succeeded"),
        ({"rpc": "m"}, {"status": 200, "body": '{"result": {"code": 0, "log": ""}}'}, *["succeeded"] * 2),
        ({"http": "/"}, {"status": 200, "body": '{"result": {"code": 5, "log": ""}}'}, "failed", "succeeded"),
        ({"http": "/"}, {"status": 200, "body": '{"code": 200}'}, "succeeded", "succeeded"),
        ({"http": "/"}, {"status": 200, "body": "false"}, "failed", "succeeded"),
        ({"grpc": "a.B/C"}, {"status": 200, "body": '{"error": ""}'}, "succeeded", "succeeded"),
        ({"grpc": "a.B/C"}, {"status": 200, "body": "[]"}, "succeeded", "succeeded"),
        ({"grpc": "a.B/C"}, {"status": 200, "body": '[{"success": false}]'}, "failed", "succeeded"),
        (
            {"grpc": "a.B/C"},
            {"status": 200, "body": '{"status": {"code": 0, "message": ""}}'},
            *["succeeded"] * 2,
        ),
        (
            {"grpc": "a.B/C"},
            {"status": 200, "body": '{"status": {"code": 3, "message": ""}}'},
            "failed",
            "succeeded",
        ),
        ({"grpc": "a.B/C"}, {"status": 0, "why": "gRPC query: unknown method"}, "failed", "failed"),
        ({"command": ["x"]}, {"status": 0, "why": "reworded", "code": 1}, "failed", "succeeded"),
    ],
)
def test_request_allowed_to_fail_accepts_an_error_response_but_not_a_missing_response(
    fields, response, strict, lenient
):
    assert result_of(Request(**fields), {"n1": response})["status"] == strict
    assert result_of(Request(**fields, may_fail=True), {"n1": response})["status"] == lenient


@pytest.mark.parametrize(
    ("may_fail", "crashes", "verified"),
    [
        (True, {"n1": 5.5, "n2": 5.5}, True),
        (False, {"n1": 5.5, "n2": 5.5}, None),
        (True, {"n1": 5.5, "n3": 5.5}, None),
        (True, {"n1": 5.5, "n2": 4.9}, None),
        (True, {"n1": 5.5, "n2": 7.0}, None),
    ],
)
def test_missing_response_is_excused_only_if_a_crash_point_triggers_during_the_request(
    may_fail, crashes, verified
):
    responses = {"n1": {"why": "reset"}, "n2": {"why": "timeout"}, "n3": {"status": 200}}
    result = result_of(Request(http="/", may_fail=may_fail), responses)
    index = JournalIndex(
        activities={"x": {"from": 5.0, "t": 6.0, **result}},
        storage=[{"what": "crash_point", "node": node, "t": t} for node, t in crashes.items()],
    )
    step = occurrence_of({"step": "x", "trial": "x", "start": 5.0})
    assert activity_claim(index, step, step.intervals[0]).effective is verified


def test_a_node_that_crashes_in_a_request_shows_that_it_got_it():
    result = result_of(Request(http="/", may_fail=True), {"n1": {"why": "reset"}})
    index = JournalIndex(activities={"x": {"from": 5.0, "t": 6.0, **result}})
    index.processes.record(
        {"event": "exited", "t": 5.9, "node": "n1", "pid": 7, "code": 2, "expected": False}
    )
    step = occurrence_of({"step": "x", "trial": "x", "start": 5.0})
    assert activity_claim(index, step, step.intervals[0]).effective


@pytest.mark.parametrize(
    ("written", "message"),
    [
        ("{of: n1}", "needs one of http"),
        ("{http: /x}", "needs 'ports'"),
        ("{http: /$nme, ports: {a: 1}}", "neither a parameter nor a node variable"),
        ("{http: /x, ports: {a: 1}, timeout: 5m}", "invalid timeout"),
        ("{http: /x, ports: {a: 1}, headers: {Authorization: x}}", "looks like a secret"),
        ("{command: [x], post: 1}", "'post' cannot be used with 'command'"),
    ],
)
def test_invalid_request_is_rejected(written, message):
    (problem,) = loaded(written).problems
    assert message in str(problem)


def test_command_request_requires_allow_exec_and_its_environment_variables():
    scenario = loaded("{command: [ctl, $data, 5], env: {KEY: {env: SEATRIAL_UNSET}}}").scenario
    assert "--allow-exec" in str(*exec_problems(scenario))
    assert "SEATRIAL_UNSET" in str(*preload(scenario))


def test_workload_without_read_back_needs_no_key_placeholder():
    text = HEAD + "workload: {send: {http: /x, ports: {a: 1}}}\ntimeline: [{at: 1s, restart: n1}]\n"
    assert not load(text, file="x.yaml").problems
