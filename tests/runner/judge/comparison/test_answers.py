"""Differences between the answers and metrics of two versions, and the noise that is none."""

import pytest

from runner.engine.calls import group_round
from runner.records.comparison import ANSWER, METRIC
from tests.builders.read_calls import CALLS, METRICS, NOT_FOUND, CallTrial

designs = pytest.mark.parametrize("design", ["periods", "halves"])
FAILURE = 500, {"error": {"code": 13, "message": "corrupt"}}


def at(route, change, when=lambda query: True):
    """Return a version that changes the answers of a route: to a document, or to a status and a body."""

    def version(query, status, document):
        if query.route != route or status != 200 or not when(query):
            return None
        changed = change(document) if callable(change) else change
        return changed if isinstance(changed, tuple) else (200, changed)

    return version


def without(name, **added):
    return lambda document: {key: value for key, value in document.items() if key != name} | added


def is_old(query):
    return query.height <= query.upgraded_at


def is_new(query):
    return not is_old(query)


def found(trial, *, refuses=True):
    return {(one.of, one.what, one.field) for one in trial.compared()[0] if one.refuses == refuses}


@designs
@pytest.mark.parametrize("count", [2, 3, 4])
def test_equal_versions_show_nothing_although_fields_vary(design, count):
    changes, examined = CallTrial(design, count=count).compared()
    assert changes == []
    assert {one.of for one in examined if one.count} - {"nodes"} == {*CALLS, "/status"}
    assert not any(one.problem for one in examined)


DEFECTS = {
    "renamed field": (at("status", without("hash", digest="h")), ("/status", "removed", "hash")),
    "removed field": (at("tx", without("gas")), ("tx", "removed", "gas")),
    "removed from items": (
        at("search", lambda one: one | {"found": [*map(without("fee"), one["found"])]}),
        ("search", "removed", "found[].fee"),
    ),
    "type": (at("status", without("", sync={"lag": "0"})), ("/status", "type", "sync.lag")),
    "null": (at("tx", without("", gas=None)), ("tx", "type", "gas")),
    "value": (at("tx", without("", gas=22)), ("tx", "value", "gas")),
    "value of state": (at("balance", {"amount": 1}), ("balance", "value", "amount")),
    "order": (
        at("search", lambda one: one | {"found": one["found"][::-1]}),
        ("search", "value", "found"),
    ),
    "error": (at("search", FAILURE), ("search", "error", "")),
    "error of state": (at("balance", FAILURE), ("balance", "error", "")),
    "dropped connection": (at("search", (0, "reset")), ("search", "error", "")),
    "hang": (at("search", (0, "timeout")), ("search", "error", "")),
    "error code": (lambda query, status, _: FAILURE if status == 404 else None, ("missing", "error", "")),
    "index of old blocks": (at("tx", NOT_FOUND, is_old), ("tx", "error", "")),
    "index of new blocks": (at("tx", NOT_FOUND, is_new), ("tx", "error", "")),
    "empty old results": (at("search", without("", found=[]), is_old), ("search", "value", "found")),
    "empty new results": (at("search", without("", found=[]), is_new), ("search", "value", "found")),
}


@designs
@pytest.mark.parametrize("defect", DEFECTS)
def test_each_defect_is_the_only_difference(design, defect):
    candidate, expected = DEFECTS[defect]
    assert found(CallTrial(design, candidate)) == {expected}


@pytest.mark.parametrize("defect", ["renamed field", "value", "index of old blocks"])
@pytest.mark.parametrize(("design", "count"), [("periods", 1), ("halves", 3)])
def test_smallest_networks_show_a_defect_but_need_another_trial(design, count, defect):
    candidate, expected = DEFECTS[defect]
    trial = CallTrial(design, candidate, count=count)
    assert found(trial) == {expected}
    assert count > 1 or not any(one.is_certain for one in trial.compared()[0])


def test_changed_value_comes_with_an_example():
    ((change,), _) = CallTrial("halves", DEFECTS["value"][0]).compared()
    assert change.is_certain
    assert "22" in change.text
    assert "21" in change.text


def test_wrong_value_of_the_newest_blocks_shows_when_every_answer_is_distinct():
    candidate = at("block", without("", hash="wrong"), lambda query: query.height > 90)
    trial = CallTrial("halves", candidate, count=16)
    assert found(trial) == {("block", "value", "hash")}
    assert not any(one.problem for one in trial.compared()[1])


@designs
def test_added_field_and_changed_metrics_are_only_listed(design):
    def candidate(query, status, document):
        if query.route == "metrics":
            return 200, METRICS.replace("blocks", "height").replace("gauge", "summary")
        return at("tx", without("", tip=1))(query, status, document)

    trial = CallTrial(design, candidate)
    assert found(trial) == set()
    assert {(one.measure, one.what, one.field) for one in trial.compared()[0]} == {
        (ANSWER, "added", "tip"),
        (METRIC, "removed", "blocks"),
        (METRIC, "type", "peers"),
    }


@designs
def test_call_that_begins_to_work_is_only_listed(design):
    trial = CallTrial(design, previous=at("search", NOT_FOUND))
    assert (found(trial), found(trial, refuses=False)) == (set(), {("search", "added", "")})


SHARED = {
    "pruned state": at("balance", NOT_FOUND, lambda query: query.height < query.now - 30),
    "pruned blocks": at("tx", NOT_FOUND, lambda query: query.height < query.now - 30),
    "only the leader answers": at(
        "search", FAILURE, lambda query: query.node != f"n{query.now // 40 + 1:.0f}"
    ),
    "one node has no index": at("tx", NOT_FOUND, lambda query: query.node == "n1"),
    "keys that are data": lambda query, *_: query.route == "status" and (200, {f"0x{query.now}": 1}),
    "release in the answer": lambda query, *_: (
        query.route == "tx" and (200, {"server": "node/1.5.0" if query.upgraded_at else "node/1.4.2"})
    ),
}


@designs
@pytest.mark.parametrize("behaviour", SHARED)
def test_what_both_versions_do_is_no_difference(design, behaviour):
    assert found(CallTrial(design, SHARED[behaviour], SHARED[behaviour])) == set()


@designs
@pytest.mark.parametrize(
    "candidate",
    [
        lambda query, *_: query.height == 99999 and (404, {"error": {"code": 5, "message": "unknown"}}),
        at("search", (429, "slow down")),
        lambda query, *_: query.node == "n1" and (0, "refused"),
    ],
    ids=["text of an error", "rate limit", "node is down"],
)
def test_what_is_no_evidence_about_the_version_is_no_difference(design, candidate):
    assert found(CallTrial(design, candidate)) == set()


@designs
def test_single_error_is_no_difference(design):
    failures = iter([True])
    assert found(CallTrial(design, at("tx", FAILURE, lambda _: next(failures, False)))) == set()


def test_timeouts_while_the_host_stalled_are_not_compared():
    changes, examined = CallTrial("halves", DEFECTS["hang"][0], stalls=[{"from": 0, "to": 999}]).compared()
    assert changes == []
    assert [(one.of, one.count) for one in examined if one.problem] == [("search", 0)]


def test_call_that_was_sent_only_once_in_time_is_not_compared(monkeypatch):
    monkeypatch.setattr(group_round, "ROUND_S", 0.5)
    _, examined = CallTrial("halves", DEFECTS["value"][0]).compared()
    assert not any(one.count for one in examined if one.measure == ANSWER)


def test_lost_old_state_shows_side_by_side_and_needs_another_trial():
    ((change,), _) = CallTrial("halves", at("balance", NOT_FOUND, is_old)).compared()
    assert (change.of, change.refuses, change.is_certain) == ("balance", True, False)


@pytest.mark.parametrize("from_preset", [True, False])
def test_without_a_control_only_a_preset_vouches_for_old_data(from_preset):
    young = at("block", without("", txs=[]), lambda query: query.height < 30)
    trial = CallTrial("periods", lambda *one: young(*one) or at("tx", NOT_FOUND, is_old)(*one), young)
    for event in trial.events:
        event["from_preset"] = from_preset
    assert found(trial) == ({("tx", "error", "")} if from_preset else set())


def test_without_a_workload_an_earlier_block_with_a_transaction_is_chosen():
    sparse = at("block", without("", txs=[]), lambda query: query.height != 9)
    trial = CallTrial("periods", sparse, sparse)
    assert {
        one["arguments"] for event in trial.events if event["call"] == "tx" for one in event["replies"]
    } == {"tx 9"}


def test_ignored_field_is_not_compared():
    calls = CALLS | {"tx": CALLS["tx"] | {"ignore": ["gas"]}}
    assert found(CallTrial("halves", DEFECTS["value"][0], calls=calls)) == set()


@designs
def test_call_without_arguments_is_named_as_not_compared(design):
    empty = at("block", without("", txs=[]))
    _, examined = CallTrial(design, empty, empty).compared()
    assert [(one.of, one.count) for one in examined if one.of == "tx"] == [("tx", 0)]
