"""How an overload adapts a workload's requests, and when it calls a write lost."""

from queue import SimpleQueue
from types import SimpleNamespace as Fake

import pytest

from faults.fields import Duration, Targets
from runner.engine.overload import read_back as reading
from runner.engine.overload.reads import OverloadReads
from runner.engine.overload.templates import with_large_values, with_unique_keys
from runner.scenario import load
from runner.scenario.workloads.workload import load_preset
from runner.scenario.workloads.workload_request import request_text
from runner.workload.config import Workload


def workload(name):
    preset = load_preset(name)
    limits = Duration(5), Targets(), Targets(), Duration(5)
    return Workload(name, preset.send, preset.find, 10.0, *limits, register=preset.register)


@pytest.mark.parametrize(
    ("preset", "grows"),
    [
        ("cometbft", "word"),
        ("etcd-register", "word"),
        ("consul-register", "word"),
        ("etcd", "key"),
        ("evm", "key"),
    ],
)
def test_each_preset_can_carry_a_large_value(preset, grows):
    adapted, variable = with_large_values(with_unique_keys(workload(preset)))
    assert variable == grows
    assert ("$word" in request_text(adapted.send)) == (grows == "word")
    assert "$value" not in request_text(adapted.send)


def test_lookup_expects_the_value_that_grows():
    assert with_large_values(workload("cometbft"))[0].find.value.text == "$key=$word"


def read_back(*rounds):
    replies = [{"n1": {"result": True, "of": [{"0": found}], **more}} for found, more in rounds]
    agents = Fake(ask=lambda *_, **__: replies.pop(0), notes=SimpleQueue())
    result, _ = reading.read_back(agents, {"prefix": "so"}, {(0, n) for n in range(10)}, 1.0, is_patient=True)
    assert not replies
    return result


def test_backlog_that_shrinks_is_no_loss():
    result = read_back(("0-2", {"height": 1}), ("0-5", {"height": 9}), ("0-9", {"height": 19}))
    assert (result["lost"], result["unread"]) == (None, {})


def test_write_is_lost_once_further_blocks_have_not_brought_it():
    result = read_back(*(("0-3,5-9", {"height": height}) for height in (5, 6, 7, 8)))
    assert result["lost"] == {"count": 1, "key": "sos0000n000000004", "number": 4, "nodes": ["n1"]}


def test_backlog_that_outlasts_the_wait_is_unknown(monkeypatch):
    monkeypatch.setattr(reading, "MAX_BACKLOG_S", -1.0)
    result = read_back(("0-2", {"height": 1}))
    assert (result["lost"], [*result["unread"]]) == (None, ["n1"])


def test_incomplete_lookup_loses_only_the_keys_that_the_node_denied():
    result = read_back(("0-2", {"result": "timeout", "missing": [{"0": "3"}]}))
    assert (result["lost"]["count"], result["unread"]) == (1, {"n1": "timeout"})


def test_each_step_sends_only_the_calls_that_are_still_answered(tmp_path):
    (tmp_path / "s.yaml").write_text(
        "seatrial: 2\ntimeline: [{overload: rate}]\n"
        "network:\n  driver: local\n  nodes: {count: 1, run: [sh]}\n"
        "  observe: {http: /status, ports: {api: 80}, facts: {height: height}}\n"
        "  calls: {state: {http: /state/$height, about: state}}\n"
    )
    pruned, sent = set(), []
    client = Fake(
        send=lambda requests, _: [
            ({"status": 404 if one.call.call.name in pruned else 200, "body": "{}"}, 0.0) for one in requests
        ],
        entry=lambda _, request, __: {request.call.call.name: request.values},
    )
    agents = Fake(ask=lambda *_, streams, **__: sent.append(streams[0]["calls"]) or {})
    reads = OverloadReads(load(tmp_path / "s.yaml").scenario)
    for height, gone in ((20, ""), (40, ""), (60, "state")):
        pruned.add(gone)
        facts = {"n1": {"height": height}}
        reads.choose(client, facts, {})
        reads.rise(agents, client, facts, facts, 1.0)
    assert sent == [[{"state": {"height": 14}}, {"/status": {}}]] * 2 + [[{"/status": {}}]]
