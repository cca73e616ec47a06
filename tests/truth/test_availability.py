"""``available`` on the simulated worlds, with an outage of about its limit at a random time."""

from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from tests.truth.expectations import Check, Expectation
from tests.truth.properties import results_of
from tests.truth.recording import record
from tests.truth.reference.availability import available
from tests.truth.reference.logic import FALSE, TRUE
from tests.truth.scenarios import scenario_of
from tests.truth.scripts import random_script
from tests.truth.store import Store
from tests.truth.timeline import TICK_S, Episode
from tests.truth.visibility import random_visibility
from tests.truth.world import World

LIMIT = 8
OUTAGES = {"chain": "halt", "store": "unavailable"}


def judged(topic, seed):
    """Return the truth, the verdict, and whether the run was fully observed."""
    rng = Random(seed)
    script = random_script(rng)
    while script.topic != topic or script.pace or script.stall:
        script = random_script(rng)
    start = rng.randint(script.steady + 2, script.last - 4)
    outage = Episode(OUTAGES[topic], script.nodes, start, start + rng.choice((1, 2, 8, 16, 16, 40)))
    script = replace(script, defects=(outage,), last=script.last + LIMIT)
    view, world = random_visibility(rng, script), World(script)
    view, store = replace(view, queries=replace(view.queries, one_writer=False)), Store(world)
    fields = {"within": f"{LIMIT * TICK_S:g}s"} | ({"fact": "head"} if topic == "chain" else {})
    scenario = scenario_of(
        len(script.nodes), view.queries, [Expectation("always", {}, (Check("available", fields),))]
    )
    (result,) = results_of(scenario, record(scenario, world, store, view))
    return available(world, store, LIMIT), result.verdict, not view.outages


@pytest.mark.parametrize(("topic", "runs"), [("chain", 40), ("store", 15)])
def test_availability_verdicts_agree_with_the_simulations_ground_truth(topic, runs):
    outcomes = Counter()
    for seed in range(runs):
        truth, verdict, is_observed = judged(topic, seed)
        assert (verdict, truth) not in (("held", FALSE), ("violated", TRUE)), seed
        assert not (is_observed and truth == FALSE and verdict == "unknown"), seed
        outcomes[truth, verdict] += 1
    assert outcomes[TRUE, "held"]
    assert outcomes[FALSE, "violated"]
