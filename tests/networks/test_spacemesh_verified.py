"""The verified layer, which only go-spacemesh's metrics report."""

import pytest

from runner.judge.standard.omissions import verification
from runner.observers.prometheus import prometheus
from runner.scenario import load
from runner.scenario.observers.observe import facts_of, preset

pytestmark = pytest.mark.quick
METRICS = """# TYPE spacemesh_tortoise_state_layers gauge
spacemesh_tortoise_state_layers{kind="evicted"} 0
spacemesh_tortoise_state_layers{kind="last"} 56
spacemesh_tortoise_state_layers{kind="processed"} 56
spacemesh_tortoise_state_layers{kind="verified"} 54
"""


def test_the_preset_reads_the_verified_layer_from_a_real_response():
    (query,) = preset("spacemesh-metrics").queries
    assert prometheus("/metrics", 1, query.facts).reading(METRICS).facts == {"verified": 54, "finalized": 54}


def scenario(observe, condition, version=2):
    network = f"{{driver: local, nodes: {{count: 2, run: [x]}}, observe: {observe}}}"
    return f"seatrial: {version}\nnetwork: {network}\nexpect: [{{always: {condition}}}]\n"


@pytest.mark.parametrize("api", ["spacemesh", "spacemesh-grpc"])
@pytest.mark.parametrize("condition", ["{progress: verified}", "{agree: verified}", "verified > 3"])
def test_verified_needs_the_metrics_in_format_2(api, condition):
    (problem,) = load(scenario(api, condition)).problems
    assert "spacemesh-metrics" in str(problem)
    assert not load(scenario(f"[{api}, spacemesh-metrics]", condition)).problems


@pytest.mark.parametrize(("observe", "gaps"), [("spacemesh", 1), ("[spacemesh, spacemesh-metrics]", 0)])
def test_format_1_keeps_verified_and_says_if_that_checks_no_verification(observe, gaps):
    assert len(list(verification(load(scenario(observe, "{agree: verified}", 1)).scenario))) == gaps


@pytest.mark.parametrize("condition", ["{progress: verified}", "verified > 3", "{up: {where: verified > 3}}"])
def test_format_1_takes_no_layer_number_from_the_alias(condition):
    (problem,) = load(scenario("spacemesh", condition, 1)).problems
    assert "spacemesh-metrics" in str(problem)
    assert not load(scenario("[spacemesh, spacemesh-metrics]", condition, 1)).problems


@pytest.mark.parametrize("order", [1, -1])
def test_no_group_has_the_alias_if_one_has_the_metrics(order):
    observers = [("plain", "spacemesh"), ("full", ["spacemesh", "spacemesh-metrics"])][::order]
    groups = [
        {"group": name, "names": name, "count": 1, "run": ["x"], "observe": observe}
        for name, observe in observers
    ]
    expect = [{"always": {"progress": {"fact": "verified", "of": "full"}}}]
    loaded = load({"seatrial": 1, "network": {"driver": "local", "nodes": groups}, "expect": expect})
    assert not loaded.problems
    reporting = [one.name for one in loaded.scenario.network.groups if "verified" in facts_of(one.observe)]
    assert reporting == ["full"]
