"""An ``abort`` or ``until`` condition that cannot be evaluated makes the run inconclusive."""

from dataclasses import replace

import pytest

from runner.judge.judge import judge
from runner.scenario.model import Abort
from tests.builders.journals import API, Journal, World, chain, expect, names, scenario, that

SIDES = [["n1", "n2"], ["n3", "n4"]]


def split(facts=None, *, until=20.0):
    """Build a partition from 8 to 14 s."""
    world = World(names(4), facts) if facts else World(names(4))
    return Journal(world, until=until).split(8.0, 14.0, SIDES)


def verdict(journal, *, abort=None, ends=None):
    parsed = scenario(expect("always", "up"), steps=("split",))
    (step,) = parsed.timeline
    timeline = (step.model_copy(update={"until": that(ends)}) if ends else step,)
    aborts = (Abort(when=that(abort)),) if abort else ()
    return judge(replace(parsed, abort=aborts, timeline=timeline), journal.events())


@pytest.mark.parametrize("what", ["abort", "ends"])
def test_stop_condition_that_is_never_evaluable_makes_the_run_inconclusive(what):
    words = {
        "abort": "to abort the run could not be evaluated: ",
        "ends": "to end 'split' early could not be evaluated: ",
    }[what]
    silent = verdict(split(), **{what: {"probe": API}})
    assert (silent.verdict, silent.exit_code) == ("inconclusive", 3)
    assert words + "api has not responded for" in silent.reasons[0]
    fails = split()
    for t in range(1, 20):
        fails.probe(API, t + 0.1, t, None, why="KeyError: 'x'")
    found = verdict(fails, **{what: {"probe": API}})
    assert words + "probe api failed: KeyError: 'x'" in found.reasons[0]
    assert verdict(split(), **{what: "load > 5"}).gaps == ("stop_condition",)


@pytest.mark.parametrize("what", ["abort", "ends"])
def test_briefly_unevaluable_stop_condition_does_not_prevent_a_held_verdict(what):
    def facts(t, node):
        return {**chain(t), "synced": None if 10 < t < 12 else True}

    assert verdict(split(facts), **{what: {"not": "synced"}}).verdict == "held"
    late = split()
    for t in range(9, 20):
        late.probe(API, t + 0.1, t, False)
    assert verdict(late, **{what: {"probe": API}}).verdict == "held"


def test_killed_nodes_do_not_make_an_abort_condition_unevaluable():
    journal = Journal(World(names(4)), until=20.0).kill(6.0, 18.0, names(4))
    parsed = scenario(expect("after", "up", of="crash", within="1s", hold="500ms"), steps=("crash",))
    found = judge(replace(parsed, abort=(Abort(when=that({"not": "up"})),)), journal.events())
    assert found.verdict != "violated"  # a violated run lists no gaps
    assert "stop_condition" not in found.gaps


def test_stop_condition_that_is_eventually_met_counts_as_evaluated():
    journal = split().probe(API, 13.9, 13.8, True)
    assert verdict(journal, ends={"probe": API}).verdict == "held"
