"""Misordered samples are no rollback, and hide none."""

import random

import pytest

from runner.judge.judge import judge
from runner.records.migration.sample_order import in_order
from tests.builders.journals import Journal, World, chain, expect, names, scenario


def misordered(seed, falls_at, *, renumbered):
    rng = random.Random(seed)
    world = World(names(2), lambda t, node: chain(4 * t - 40 * (t >= falls_at)))
    events = Journal(world, until=30).events()
    slots = [i for i, event in enumerate(events) if event["event"] == "sample"][rng.randrange(20, 45) :]
    slots = slots[: rng.randint(2, 5)]
    samples = [events[i] for i in slots]
    for slot, own, other in zip(slots, samples, reversed(samples), strict=True):
        events[slot] = other | {"n": own["n"]} if renumbered else other
    return events


@pytest.mark.parametrize("seed", range(8))
@pytest.mark.parametrize("renumbered", [False, True])
@pytest.mark.parametrize("falls_at", [18, 99])
def test_only_a_true_rollback_is_violated(seed, renumbered, falls_at):
    events = misordered(seed, falls_at, renumbered=renumbered)
    (result,) = judge(scenario(expect("always", {"never_back": "finalized"})), events).expectations
    assert (result.verdict == "violated") == (falls_at < 30)


def test_a_journal_that_only_lacks_samples_is_unchanged():
    events = Journal(World(names(2), missed=lambda t: t in (5, 6, 29)), until=30).events()
    assert list(in_order(events)) == events


def test_a_late_sample_passes_its_changes_to_the_next():
    entries = [(2, {}), (1, {"facts": {"a": 1, "b": 1}}), (3, {"facts": {"b": 3}})]
    events = [{"event": "sample", "n": n, "t": t, "nodes": {"n1": e}} for n, (t, e) in enumerate(entries)]
    assert [one["nodes"] for one in in_order(events)][1:] == [{}, {"n1": {"facts": {"a": 1, "b": 3}}}]
