"""Classification of responses, and the self-tests that check a lookup."""

import json
from types import SimpleNamespace

import pytest

from faults.agent.workload.lookup_controls import Control, Lookup
from faults.agent.workload.outcomes import DONE, RefusingExit, ResponseClassifier
from faults.agent.workload.read_after_write import Reads
from faults.agent.workload.request_stream import Stream

VALUE = {"value": {"place": ["value"], "text": "$word"}}
CODE = {"errors": [["result", "code"]]}


def classify(described, body, *, finding):
    judge = ResponseClassifier(described, finding)
    return judge.judge(200, json.dumps(body).encode(), lambda text: text.replace("$word", "abc"))[0]


@pytest.mark.parametrize(
    ("described", "body", "outcome"),
    [
        ({}, {"jsonrpc": "2.0", "error": {"code": -32603, "message": "full"}}, "unknown"),
        ({}, {"errors": [{"message": "full"}]}, "unknown"),
        ({"rpc": True}, {"result": False}, "refused"),
        ({"rpc": True}, {"result": {"error": "full"}}, "unknown"),
        ({}, {"success": False}, "unknown"),
        ({}, {"status": "error"}, "unknown"),
        ({}, {"error": None, "errors": [], "result": None}, "acked"),
        ({"ok": {"place": ["error"], "op": "==", "value": "none"}}, {"error": "none"}, "acked"),
        (CODE, {"result": {"code": 2}}, "refused"),
        (CODE, {"result": {"code": "0"}}, "acked"),
    ],
)
def test_an_error_in_a_200_response_is_not_an_acknowledgement(described, body, outcome):
    assert classify(described, body, finding=False) == outcome


@pytest.mark.parametrize(
    ("described", "body", "outcome"),
    [
        ({"rpc": True}, {"result": None}, "refused"),
        ({"rpc": True}, {"result": 0}, "acked"),
        ({"rpc": True}, {"error": {"code": -5, "message": "key not found"}}, "refused"),
        ({"rpc": True}, {"error": {"code": -5, "message": "leader not found"}}, "unknown"),
        (VALUE, {"value": "abc"}, "acked"),
        (VALUE, {"value": "abd"}, "wrong"),
        (VALUE, {}, "refused"),
        (VALUE, {"error": "no quorum"}, "unknown"),
        ({"value": {"text": "$word"}}, "abc", "acked"),
        ({"ok": {"place": ["v"], "op": "==", "value": "$word"}}, {"v": "abc"}, "acked"),
    ],
)
def test_a_lookup_distinguishes_a_missing_key_a_wrong_value_and_a_failed_request(described, body, outcome):
    assert classify(described, body, finding=True) == outcome


LONG = "TX rejected: transaction " + "ab12" * 16 + " has 226 fees, which is under the required amount of 900"
RPC_ERROR = {"code": -32603, "message": "Internal error", "data": "mempool is full"}
CHECKED = {"result": {"code": 2, "log": "bad nonce"}}


@pytest.mark.parametrize(
    ("described", "status", "body", "reason"),
    [
        ({}, 400, '{"error": "nonce too low"}', "status 400: nonce too low"),
        ({}, 503, '{"errors": [{"message": "read-only"}]}', "status 503: read-only"),
        ({}, 500, json.dumps({"error": RPC_ERROR}), "status 500: Internal error: mempool is full"),
        ({}, 429, "slow\ndown\n", "status 429: slow down"),
        ({}, 502, "<html>Bad Gateway</html>", "status 502"),
        ({}, 400, "{}", "status 400"),
        ({}, 401, "wrong password hunter2", "status 401"),
        ({"rpc": True}, 200, json.dumps({"error": {"code": -26, "message": LONG}}), f"error -26: {LONG}"),
        ({}, 200, json.dumps({"error": RPC_ERROR}), "error -32603: Internal error: mempool is full"),
        (CODE, 200, json.dumps(CHECKED), "result.code is 2: bad nonce"),
        (
            {"ok": {"place": ["result", "code"], "op": "==", "value": 0}},
            200,
            json.dumps(CHECKED),
            "result.code is 2: bad nonce",
        ),
    ],
)
def test_a_rejected_write_has_the_reason_that_the_node_gave(described, status, body, reason):
    assert ResponseClassifier(described).judge(status, body.encode())[1] == reason


def test_reasons_that_differ_only_in_keys_are_counted_together():
    stream = Stream("n1", 0, "st", first=0.0, every=1.0, timeout=1.0)
    for number in range(50):
        stream.done((0, number), 0.0, ("refused", f"status {400 + number // 49}: key k{number} is too long"))
    assert stream.report()["refused"] == {
        "status 400: key k0 is too long": "0-48",
        "status 401: key k49 is too long": "49",
    }


def test_cometbft_transaction_that_waits_in_the_mempool_is_accepted():
    data = "timed out waiting for tx to be included in a block"
    body = json.dumps({"error": {"code": -32603, "message": "Internal error", "data": data}})
    kind, reason = ResponseClassifier({}).judge(500, body.encode())
    assert (kind, reason.cause) == ("unknown", "accepted")


@pytest.mark.parametrize(("rpc", "outcome"), [(True, "unknown"), (False, "refused")])
def test_a_missing_json_rpc_endpoint_does_not_deny_a_key_or_block(rpc, outcome):
    assert ResponseClassifier({"rpc": rpc}, finding=True).judge(404, b"404 page not found")[0] == outcome


def lookup_of(respond):
    """Return a lookup that ``respond(node, key)`` answers at once."""

    def create_transport(described, done, finding):
        return SimpleNamespace(ask=lambda key, text, until: done(key, 0.0, respond(described["node"], key)))

    return Lookup("find", SimpleNamespace(create=create_transport))


@pytest.mark.parametrize(
    ("written", "other", "results", "afterwards"),
    [
        (DONE, ("refused", "status 404"), (True, True), "refused"),
        (DONE, DONE, (True, False), "acked"),
        (("refused", "status 404"), ("refused", "status 404"), (False, True), "refused"),
        (DONE, ("unknown", "error 7: nothing under k{}"), (True, True), "refused"),
        (DONE, ("unknown", "error -32603: Internal error"), (True, True), "unknown"),
        (("unknown", "error 7: no leader"), ("unknown", "error 7: no leader"), (False, None), "unknown"),
    ],
)
def test_lookup_self_test_learns_how_a_node_reports_a_missing_key(written, other, results, afterwards):
    lookup = lookup_of(lambda node, key: written if key == (0, 0) else (other[0], other[1].format(key[1])))
    reports, outcomes = [], []
    control = Control(lookup, {"node": "n1"}, "st0", 5.0, reports.append)
    control.offer((0, 0))
    for second in range(10):
        control.advance(float(second))
    assert (reports[-1]["finds_written"], reports[-1]["rejects_unsent"]) == results
    lookup.open_transport({"node": "n2"}, lambda key, at, outcome: outcomes.append(outcome[0])).ask(
        (0, 5), b"", 0.0
    )
    assert outcomes == [afterwards]


@pytest.mark.parametrize(
    ("unsent", "expected"),
    [(("wrong", "the value is ''"), "unknown"), (("refused", RefusingExit()), "refused")],
)
def test_exit_code_1_is_no_missing_key_if_the_client_reports_that_with_0(unsent, expected):
    answers, outcomes = {(0, 0): DONE, (0, 5): ("refused", RefusingExit("no quorum"))}, []
    lookup = lookup_of(lambda node, key: answers.get(key, unsent))
    control = Control(lookup, {"node": "n1"}, "st0", 5.0, lambda report: None)
    control.offer((0, 0))
    for second in range(10):
        control.advance(float(second))
    lookup.open_transport({"node": "n2"}, lambda key, at, found: outcomes.append(found[0])).ask(
        (0, 5), b"", 0
    )
    assert outcomes == [expected]


@pytest.mark.parametrize("count", [2, 3, 5])
def test_read_after_write_checks_rotate_through_all_pairs_of_writer_and_reader(count):
    pairs = []
    reads = Reads("st0", 5.0, own_writes=False)
    lookup = lookup_of(lambda node, key: pairs.append((key[0], int(node))) or DONE)
    reads.add(lookup, [{"node": str(n)} for n in range(count)])
    for number in range(count - 1):
        for writer in range(count):
            reads.ask((writer, number), str(writer), 1)
    assert sorted(pairs) == [(a, b) for a in range(count) for b in range(count) if a != b]


@pytest.mark.parametrize("finding", [False, True])
@pytest.mark.parametrize(
    ("path", "op", "body", "outcome"),
    [
        ([], "==", b"done\n", "acked"),
        ([], "==", b"Error: no leader", "unknown"),
        ([], "!=", b"Error: no leader", "unknown"),
        (["state"], "==", b"done", "unknown"),
    ],
)
def test_plain_text_response_is_an_acknowledgement_only_if_it_equals_the_expected_body(
    path, op, body, outcome, finding
):
    classifier = ResponseClassifier({"ok": {"place": path, "op": op, "value": "done"}}, finding)
    assert classifier.judge(200, body)[0] == outcome
