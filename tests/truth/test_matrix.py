"""A fixed sample of the matrix, and all of its rules. ``python -m tests.truth --matrix`` judges it all."""

import re
from collections import defaultdict
from dataclasses import replace
from functools import cache
from zlib import crc32

import pytest

from runner.judge.judge import judge
from runner.predicates.facts.bounds import GRAPH_FACTS
from runner.predicates.facts.node_bounds import COMPUTED_FACTS
from runner.predicates.predicate import catalogue
from tests.truth.matrix import situations
from tests.truth.matrix.cells import HELD, VIOLATED, Cell, cell, matrix
from tests.truth.matrix.duties import STATES
from tests.truth.matrix.networks import WORKLOADS
from tests.truth.matrix.pairs import equivalent_pairs, gap_pairs
from tests.truth.matrix.results import by_world, failures, load_scenario, simulate_world
from tests.truth.matrix.rows import BY_NAME, REFUSED, ROWS
from tests.truth.matrix.rules import RULES

pytestmark = pytest.mark.long

TOPICS = sorted({row.topic for row in ROWS})
cells = cache(lambda: list(matrix()))


def rank(item):
    return crc32(str(item).encode())


def sample(topic):
    """Return each defect in two worlds, and each row in a window of some healthy worlds."""
    of_topic, worlds, chosen = [one for one in cells() if one.row.topic == topic], defaultdict(list), []
    for group in sorted(by_world(of_topic), key=lambda group: rank(group[0])):
        first = group[0]
        if first.variant in ("healthy", "bystander", "subject", "later") and not first.row.calm:
            worlds[first.variant == "healthy" or (first.row.defect, first.variant == "later")].append(group)
    for kind, groups in worlds.items():
        for group in groups[: 1 if kind is not True else 3 if topic in WORKLOADS else 8]:
            chosen += {one.row: one for one in sorted(group, key=rank)}.values()
    return chosen


def test_every_predicate_and_counted_fact_has_a_row():
    built_in = {name for name, cls in catalogue().items() if cls.__module__.startswith("runner.predicates.")}
    assert {*built_in, *COMPUTED_FACTS, *GRAPH_FACTS} - {row.checks for row in ROWS} == set()


def test_every_row_is_judged_healthy_and_defective_in_every_state_unless_it_gives_a_reason():
    expected = defaultdict(set)
    for one in cells():
        assert bool(one.expected) != bool(one.reason), str(one)
        if one.situation.name not in one.row.except_in:
            expected[one.row.name, one.situation.state].add(one.expected)
    assert {state for _, state in expected} == set(STATES)
    assert [key for key, verdicts in expected.items() if not {HELD, VIOLATED} <= verdicts] == []


def test_cells_that_are_declared_as_refused_are_refused():
    refused = {(one.row, one.window): one for one in cells() if one.reason == REFUSED}
    assert refused
    assert [str(one) for one in refused.values() if load_scenario([one]).scenario] == []


@pytest.mark.parametrize("name", situations.BY_NAME)
def test_simulated_faults_are_verified_and_healed(name):
    healthy = cell(BY_NAME["no_crash"], situations.BY_NAME[name], "always", "healthy")
    assert judge(*simulate_world([healthy])).verdict == "held"


@pytest.mark.full
@pytest.mark.parametrize("topic", TOPICS)
def test_sampled_cells_get_the_verdict_that_the_manual_promises(topic):
    assert failures(sample(topic)) == ([], [])


@pytest.mark.sampled(1)
@pytest.mark.parametrize("situation", sorted({one.situation.name for one in RULES}))
def test_rules_get_the_verdict_that_the_manual_promises(situation):
    assert failures(one for one in RULES if one.situation.name == situation) == ([], [])


@pytest.mark.parametrize(
    ("name", "checks"),
    [*(("starting", one) for one in ("progress", "connected", "serves")), ("wiped", "progress, not stalled")],
)
def test_a_failover_time_has_the_exemptions_of_its_verdict(name, checks):
    rows = [replace(BY_NAME[check], grace="5s") for check in checks.split(", ")]
    chosen = [Cell(row, situations.BY_NAME[name], "during", "healthy") for row in rows]
    for result in judge(*simulate_world(chosen)).expectations:
        assert result.verdict == "held"
        assert result.recovery_s < result.within_s


@pytest.mark.full
@pytest.mark.parametrize("pairs", [gap_pairs, equivalent_pairs])
def test_sampled_pairs_of_cells_have_their_property(pairs):
    assert failures((), sorted(pairs(), key=rank)[:10]) == ([], [])


ONCE_WRONG = [
    "reorg_depth / killed / always / later",
    "(never_back|unchanged) / stopping / during / subject",
    "no_stale_read / total loss / always / healthy",
    "gap: (progress with gain|proposed) / isolated, then another restarts / always / later, rate limit",
    "gap: available chain / killed / after / later, no samples in the recovery",
]


@pytest.mark.parametrize("pattern", ONCE_WRONG)
def test_cells_that_were_once_wrong_get_their_verdict(pattern):
    chosen = [one for one in cells() if re.match(pattern, str(one))]
    pairs = [pair for pair in gap_pairs() if re.match(pattern, str(pair))] if "gap" in pattern else []
    assert chosen or pairs
    assert failures(chosen, pairs) == ([], [])
