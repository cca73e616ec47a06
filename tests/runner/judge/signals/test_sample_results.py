"""Windows store sample results compactly without changing the verdict."""

import random
from itertools import groupby

import pytest

from runner.evidence.findings.finding import Answer
from runner.judge.judge import judge
from runner.judge.signals.node_results import NodeResults
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)


@pytest.mark.parametrize("seed", range(60))
def test_consecutive_equal_results_of_a_node_are_merged_into_one_period(seed):
    rng = random.Random(seed)
    t, answer, all_of_them, marks = 0.0, Answer.HELD, [], NodeResults()
    for _ in range(rng.randrange(1, 40)):
        t += rng.uniform(0.4, 0.6)
        answer = rng.choice(list(Answer)) if rng.random() < 0.3 else answer
        all_of_them.append((t, answer))
        marks.feed(t, answer, "")
    runs = [list(run) for _, run in groupby(all_of_them, lambda mark: mark[1])]
    assert marks.periods() == [(run[0][0], run[-1][0], run[0][1]) for run in runs]


@pytest.mark.parametrize(
    ("expectation", "later", "message"),
    [
        ({"never_back": "height"}, lambda t: chain(t - 3), "at 3.0 s: n2 height fell from 7 to 5 at 3.0 s"),
        (
            {"no_conflict": "finalized"},
            lambda t: chain(t, "x"),
            "at 3.0 s: conflict in finalized at height 6",
        ),
        ("no_crash", chain, "at 2.9 s: n2 exited unexpectedly at 2.9 s"),
    ],
)
def test_cumulative_predicate_reports_the_time_of_its_first_violation(expectation, later, message):
    world = World(list(N), lambda t, node: later(t) if t >= 8.0 and node == "n2" else chain(t))
    journal = Journal(world, until=20)
    if expectation == "no_crash":
        journal.add("exited", 7.9, node="n2", pid=3, code=-11, expected=False)
    (found,) = judge(scenario(expect("always", expectation)), journal.events()).expectations
    assert (found.verdict, found.reason[: len(message)]) == ("violated", message)


def test_conflict_reason_names_both_the_lowest_conflicting_height_and_the_height_of_first_detection():
    def facts(t, node):
        height = 20 if t < 12 else 10
        return {"finalized": [height, f"{'x' if node == 'n2' and t >= 8 else 'b'}{height}"]}

    journal = Journal(World(list(N), facts), until=20)
    (found,) = judge(scenario(expect("always", {"no_conflict": "finalized"})), journal.events()).expectations
    assert found.reason.startswith("at 3.0 s: conflict in finalized at height 10")
    assert found.reason.endswith("at height 20")


class GrowingJournal:
    """A journal that a run is still writing: there is more of it whenever it is read again."""

    def __init__(self, events, more):
        self.events, self.more, self.reads = events, more, 0

    def __iter__(self):
        self.reads += 1
        yield from self.events
        if self.reads > 1:
            yield from self.more


def test_events_appended_to_the_journal_during_judging_are_ignored():
    events = [e for e in Journal(World(list(N)), until=20).events() if e["event"] != "end"]
    expectation = scenario(expect("always", "no_crash"))
    crash = {"t": events[-1]["t"] - 1, "event": "exited", "node": "n2", "code": -11, "expected": False}
    growing = GrowingJournal(events, [crash])
    assert judge(expectation, growing).to_json() == judge(expectation, events).to_json()
    assert growing.reads == 2
