"""The arguments of read calls, and the calls that a group gets."""

import pytest

from runner.engine.calls.arguments import Arguments, Finality, Writes, filled, label
from runner.engine.calls.catalogue import calls_of
from tests.builders.read_calls import OBSERVE, network_scenario


def calls(**network):
    scenario = network_scenario(**network)
    return {one.call.name: one for one in calls_of(scenario, scenario.network.groups[0])}


def request(call, **values):
    listed = calls(calls={"first": {"http": "/", "take": {"tx": "tx"}}, "call": call})
    return filled(listed["call"].call, {"height": 26, **{f"arg.{k}": v for k, v in values.items()}}).request


def test_argument_keeps_its_type_in_json_and_is_escaped_in_a_path():
    assert request({"rpc": "m", "params": ["$height", "0x$height", "at $height"]}).params == [
        26,
        "0x1a",
        "at 26",
    ]
    assert request({"http": "/tx/$arg.tx"}, tx="../a b?c").http == "/tx/..%2Fa%20b%3Fc"


@pytest.mark.parametrize("value", ["--force", "a b", "a;b"])
def test_command_takes_only_a_plain_word_from_a_node(value):
    with pytest.raises(ValueError, match="plain word"):
        request({"command": ["ctl", "$arg.tx"]}, tx=value)


@pytest.mark.parametrize("value", [None, "", [], "$data", ["$data"], "a\r\nb", "x" * 40_000], ids=range(7))
def test_empty_or_unsafe_value_is_not_taken(value):
    arguments = Arguments(1, {})
    arguments.take("tx", value)
    assert arguments.taken == {}


def test_long_arguments_have_distinct_labels():
    assert label({"arg.tx": "a" * 99 + "1"}, b"") != label({"arg.tx": "a" * 99 + "2"}, b"")


@pytest.mark.parametrize(
    ("observe", "facts", "expected"),
    [
        ("cometbft", [{"height": 20, "finalized": [20, "a"]}, {"height": 19, "finalized": [19, "b"]}], 17),
        ("etcd", [{"height": 20}], 18),
        ("geth", [{"height": 20}], 14),
        ("beacon", [{"height": 99, "finalized": [1, "a"], "finalized_slot": [32, "a"]}], 32),
        ("beacon", [{"height": 20}], 0),
        ("geth", [{}], 0),
    ],
)
def test_height_is_final_at_every_node(observe, facts, expected):
    scenario = network_scenario(observe=observe)
    assert Finality(scenario, scenario.network.groups[0]).final(facts) == expected


def test_keys_are_those_of_acknowledged_writes_from_the_period():
    writes = Writes()
    writes.follow({"event": "workload", "load": "kv", "prefix": "p", "streams": {"n1": [3, 0.0]}})
    for t, outcomes in [(1, {"acked": "0-4"}), (5, {"refused": "5"}), (6, {"acked": "7-9"})]:
        writes.follow({"event": "load", "t": t, "load": "kv", "nodes": {"n1": outcomes}})
    assert writes.after(4, 2) == [{"kv": ("ps0003n000000007", 7)}, {}]


def test_queries_and_lookups_are_calls_and_nothing_is_sent_twice():
    observe = [OBSERVE, OBSERVE | {"http": "/peers", "facts": {"peers": "count"}}]
    listed = calls(observe=observe, calls={"status": {"http": "/status"}})
    assert {name: one.about for name, one in listed.items()} == {"status": "node", "/peers": "node"}


def test_own_call_replaces_the_preset_call_and_uses_its_connection():
    observe = {"use": "geth", "ports": {"http": 1, "ws": 2}}
    listed = calls(observe=observe, calls={"eth_chainId": {"rpc": "own"}})
    assert (listed["eth_chainId"].call.request.rpc, listed["eth_chainId"].from_preset) == ("own", False)
    ports = [
        listed[name].call.request.ports for name in ("eth_chainId", "eth_call", "eth_subscribe newHeads")
    ]
    assert ports == [{"http": 1}, {"http": 1}, {"ws": 2}]
