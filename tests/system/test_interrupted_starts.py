"""The standard gate's kills meet a migration, and a node that survives them holds."""

import json

import pytest

from tests.system import migrating_node
from tests.system.conftest import ROOT, causes

pytestmark = [pytest.mark.system, pytest.mark.lab]


def run_on(run, tmp_path, behaviour):
    network = {
        "driver": "local",
        "nodes": migrating_node.nodes(behaviour),
        "observe": {"http": "/status", "facts": {"height": "height"}},
        "recovery": "30s",
    }
    (file := tmp_path / "network.yaml").write_text(json.dumps(network))
    ended = run(
        ROOT / "scenarios/standard/interrupted-migration.yaml", "--network", str(file), "--fail-early"
    )
    return ended, next(one for one in ended.verdict["faults"] if one["kind"] == "interrupt_start")


@pytest.mark.core
def test_an_interrupted_migration_that_is_fatal_is_a_crash(run, tmp_path):
    ended, fault = run_on(run, tmp_path, "fragile")
    assert ended.code == 1, str(ended)
    assert "no_crash" in {cause["condition"] for cause in causes(ended)}
    assert fault["effective"]


def test_the_kills_end_once_a_start_is_complete(run, tmp_path):
    ended, fault = run_on(run, tmp_path, "safe")
    assert ended.code == 0, str(ended)
    (interval,) = fault["intervals"]
    assert interval["ended_s"] < interval["started_s"] + 60  # its 'for'
