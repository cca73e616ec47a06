"""The calls of the bundled presets get their arguments from the recorded responses of real programs."""

import json
import lzma
from pathlib import Path

import pytest

from runner.engine.calls import responses
from runner.engine.calls.arguments import Arguments, filled
from runner.engine.calls.catalogue import calls_of
from runner.engine.calls.group_round import take_arguments
from runner.scenario.observers.call_fields import arguments_of
from tests.builders.read_calls import network_scenario

# From etcd 3.4.23, CometBFT 0.38.26 with kvstore, geth 1.13.15, Litecoin Core 0.21.2.1, go-spacemesh 1.7.4.
RECORDED = json.loads(lzma.decompress(Path(__file__).with_name("real_responses.json.xz").read_bytes()))


def calls(preset):
    scenario = network_scenario(observe=preset)
    return calls_of(scenario, scenario.network.groups[0])


@pytest.mark.parametrize("preset", RECORDED)
def test_every_call_gets_its_arguments(preset):
    block, skipped = Arguments(30, {"load": ("key", 1)}), set()
    for call in calls(preset):
        name, values = call.call.name, block.for_call(call)
        if values is None:
            skipped.add(name)
            continue
        assert not arguments_of(filled(call.call, values).request)
        if call.call.take:
            take_arguments(call, responses.read(call, {"status": 200, "body": RECORDED[preset][name]}), block)
    cosmos = {call.call.name for call in calls(preset) if call.call.name.startswith("cosmos")}
    assert skipped == cosmos - {"cosmos app/version"}


@pytest.mark.parametrize("preset", sorted({*RECORDED, "evm", "beacon", "spacemesh-grpc"} - {"spacemesh"}))
def test_preset_has_final_data_missing_objects_and_a_subscription(preset):
    assert {"final", "node", "missing"} <= {call.about for call in calls(preset)}
    assert any(call.subscribes or call.call.request.messages for call in calls(preset))
