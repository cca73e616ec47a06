"""The sample of old blocks, from the requests to the judge's changes."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from runner.campaigns.gate.comparison.pooling import pool
from runner.engine.calls import old_blocks
from runner.engine.calls.catalogue import calls_of
from runner.engine.calls.old_blocks import OldBlocks, Reader
from runner.judge.comparison.old_blocks import old_block_changes
from runner.records.comparison import TrialComparison
from runner.records.events.calls import OLD_BLOCKS
from runner.scenario.loader import load

TIP, NODES = 1200, ["n1", "n2"]
SCENARIO = """seatrial: 2
network:
  driver: local
  observe: {http: /, ports: {api: 80}, facts: {height: height}}
  calls: {block: {http: /$height}}
  nodes: {count: 2, run: [x]}
timeline: [{for: 1s, pause: n1}]
limits: {lose_quorum: true}
"""


def block(height, **fields):
    return {"height": height, "txs": [f"tx{height}"], **fields}


def reader(chain):
    def send(requests, _):
        for request in requests:
            found = chain(request.values["height"])
            yield {"status": 200 if found else 404, "body": json.dumps(found or {})}, 0.0

    return Reader(SimpleNamespace(send=send), {}, b"salt")


def compared(previous, candidate, growth=0):
    scenario = load(SCENARIO).scenario
    sample = OldBlocks(calls_of(scenario, scenario.network.groups[0]), 1)
    sample.record(reader(previous), NODES, TIP, precedes_halt=False)
    events = [{"group": "nodes", **one} for one in sample.compare(reader(candidate), NODES, TIP + growth)]
    trial = SimpleNamespace(events={"answers": [], "old_blocks": events}, scenario=scenario, design="periods")
    changes, examined = old_block_changes(trial, [], [])
    heights = next(one.count for one in examined if one.measure == OLD_BLOCKS)
    return [(one.what, one.field, one.is_certain) for one in changes], heights


@pytest.mark.parametrize(
    ("damaged", "change"),
    [
        (block(700, txs=["other"]), ("value", "txs[]", True)),
        ({"height": 700}, ("removed", "txs", True)),
        (None, ("error", "", True)),
    ],
)
def test_one_damaged_block_is_a_certain_difference(damaged, change):
    assert compared(block, lambda height: damaged if height == 700 else block(height)) == ([change], TIP)


def test_a_new_field_or_a_passing_error_is_no_damage():
    failing = set(range(700, 800))

    def candidate(height):
        return failing.remove(height) if height in failing else block(height, size=1)

    assert compared(block, candidate) == ([], TIP - 100)


@pytest.mark.parametrize(
    ("before", "after", "changes"), [(1, 30, []), (900, 1100, []), (1, 900, [("error", "", False)])]
)
def test_pruning_is_told_from_lost_history(before, after, changes):
    previous, candidate = (lambda h, low=low: block(h) if h >= low else None for low in (before, after))
    assert compared(previous, candidate, growth=30) == (changes, TIP + 1 - before)


def test_the_seed_chooses_the_heights(monkeypatch):
    monkeypatch.setattr(old_blocks, "HEIGHTS", 20)
    scenario = load(SCENARIO).scenario

    def heights(seed):
        asked = []
        sample = OldBlocks(calls_of(scenario, scenario.network.groups[0]), seed)
        sample.record(reader(lambda one: asked.append(one) or block(one)), NODES, TIP, precedes_halt=False)
        return asked

    assert heights(1) == heights(1) != heights(2)


def on_snapshot(previous, snapshot="data"):
    scenario = load(SCENARIO).scenario
    group = replace(scenario.network.groups[0], snapshot=snapshot, versions={"new": None})
    sample = OldBlocks(calls_of(scenario, group), 1)
    sample.record(reader(previous), NODES, TIP, precedes_halt=False)
    events = [{"group": "nodes", **one} for one in sample.compare(reader(block), NODES, TIP)]
    scenario = SimpleNamespace(network=SimpleNamespace(groups=[group]))
    trial = SimpleNamespace(events={"answers": [], "old_blocks": events}, scenario=scenario, design="periods")
    return TrialComparison("periods", "1", "2", examined=tuple(old_block_changes(trial, [], [])[1]))


def few(height):
    return block(height) if height % 3 == 1 else None


@pytest.mark.parametrize(
    ("chains", "repeats"),
    [
        ([block], []),
        ([few], ["periods"]),
        ([lambda height: None], ["periods"]),
        ([few, block], []),
        ([few, few], [None]),
    ],
    ids=["enough", "too few", "none", "enough in the repeat", "too few twice"],
)
def test_too_small_a_sample_of_a_snapshot_prevents_a_launch(chains, repeats):
    found = pool([(f"run-{number}", on_snapshot(chain)) for number, chain in enumerate(chains)])
    assert [one.repeat for one in found if one.status == "suspected"] == repeats


def test_a_new_chain_needs_no_sample():
    assert not pool([("run", on_snapshot(few, snapshot=None))])
