"""The JSON Schema accepts valid scenarios and rejects most invalid ones."""

from __future__ import annotations

from pathlib import Path

import pytest
from jsonschema import Draft202012Validator

from runner.scenario import load
from runner.scenario.document.yaml_parser import read
from runner.scenario.files import starter_template
from runner.scenario.reference.json_schema import schema
from tests.runner.scenario.scenario_texts import scenario

pytestmark = pytest.mark.long

SAMPLES = sorted((Path(__file__).parents[1] / "samples").glob("*.yaml"))


@pytest.fixture(scope="module")
def validator():
    return Draft202012Validator(schema())


def test_schema_is_valid_draft_2020_12():
    Draft202012Validator.check_schema(schema())


def test_every_field_is_described():
    document = schema()
    undescribed = [
        f"{name}.{key}"
        for name, model in {"scenario": document, **document["$defs"]}.items()
        for form in (model, *model.get("anyOf", [])[-1:])
        for key, field in form.get("properties", {}).items()
        if not field.get("description")
    ]
    assert undescribed == []
    assert document["$defs"]["Targets"]["properties"]["but"]["description"].startswith("Excludes these nodes")


def test_scenario_with_a_sweep_passes_the_schema(validator):
    text = scenario(step="{at: 1s, for: $t, kill: n1}", more="parameters: {t: 5s}\nsweep: {t: [5s, 9s]}\n")
    assert load(text).scenario is not None
    assert list(validator.iter_errors(read(text, "x").data)) == []


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda p: p.stem)
def test_scenarios_accepted_by_the_loader_pass_the_schema(sample, validator):
    assert load(sample).scenario is not None
    assert [e.message for e in validator.iter_errors(read(sample.read_bytes(), "x").data)] == []


def test_starter_template_passes_the_schema(validator):
    assert list(validator.iter_errors(read(starter_template.text(), "x").data)) == []


@pytest.mark.parametrize(
    "text",
    [
        scenario(more="sed: 7\n"),
        scenario(step="{at: 1s, kill: n1}"),
        scenario(step="{at: 1s, for: 5, kill: n1}"),
        scenario(step="{at: 1s, for: 5s, kil: n1}"),
        scenario(step="{at: 1s, for: 5s, kill: n1, pause: n2}"),
        scenario(step="{at: 1s, for: 5s, restart: n1}"),
        scenario(step="{at: 1s, for: 5s, clock: {offset: 30s}}"),
        scenario(step="{at: 1s, link: {delay: 40ms}}"),
        scenario(step="{at: 1s, for: 5s, link: {loss: 5}}"),
        scenario(step="{at: 1s, for: 5s, link: {rate: 10Mbit}}"),
        scenario(step="{at: 1s, for: 5s, starve: {cpu: 20}}"),
        scenario(step="{at: 1s, for: 5s, starve: {disk: fill}}"),
        scenario(step="{at: 1s, for: 5s, dns: {of: n1}}"),
        scenario(step="{at: 1s, for: 5s, reset: {between: [n1, n2]}}"),
        scenario(
            network="network: {driver: local, nodes: {use: devnet}, links: [{between: [a], loss: 1%}]}\n"
        ),
        scenario(network="network: {driver: local, nodes: {use: devnet}, links: {use: world, loss: 5}}\n"),
        scenario(step="{at: 1s, activity: {provider: {type: pyton, module: m, func: f}}}"),
        scenario(step="{at: 1s, activity: {provider: {type: http}}}"),
        scenario(expect="{always: {probe: {provider: {type: process, path: x}}}}"),
        scenario(more="chaostoolkit: {confguration: {}}\n"),
        scenario(expect="{after: x, that: connected}"),
        scenario(expect="{after: x, within: 5s, that: {agre: head}}"),
        scenario(network="network: {driver: lokal, nodes: {count: 3}}\n"),
    ],
)
def test_structurally_invalid_scenarios_fail_the_schema(text, validator):
    assert load(text, file="x").scenario is None
    assert list(validator.iter_errors(read(text, "x").data))
