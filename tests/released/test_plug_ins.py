"""Predicates and reconcilers that were written for commit 655a1e8 run, under today's soundness rules."""

from typing import ClassVar

import pytest

from faults.agent.conditions import registry
from faults.agent.conditions.kind import ConditionKind, Reconciler
from faults.fields import Targets
from runner.predicates.custom import NodeCheck
from runner.predicates.predicate import Answer, Finding, Predicate
from runner.scenario.model import Expectation, Named
from tests.builders.journals import chain
from tests.runner.judge.test_soundness import result, split


class Always(Predicate):
    answer: str

    def judge(self, view):
        return Finding(Answer(self.answer), "as declared")


class Synced(Predicate, Targets):
    share: str = "all"

    def judge(self, view):
        def one(node):
            if (value := view.fact(node, "synced")) is None:
                return view.lacks(node, "synced")
            return (Answer.HELD if value else Answer.VIOLATED), f"synced is {value}"

        return view.each(self, self.share, one, held="all are synced")


class Stale(Predicate):
    """Reads each node's last value, also while the node is silent."""

    def judge(self, view):
        return Finding(Answer.HELD, "fine", nodes=dict.fromkeys(view.running(), (Answer.HELD, "fine")))


class Undecided(Predicate):
    def judge(self, view):
        return Stale().judge(view)._replace(answer=Answer.UNKNOWN)


class Rising(Predicate):
    def judge(self, view):
        is_known = view.top_height is not None and view.sampled_s > 0 and view.lately("height") != 0
        return Finding(Answer.HELD if is_known else Answer.VIOLATED, "has a height")


class WithHelper(NodeCheck):
    facts: ClassVar = ("synced",)

    def judge(self, value):
        return value

    def check(self, facts):
        return self.judge(facts["synced"])


def network(n3):
    return split(lambda t, node: n3 if node == "n3" and 12 <= t < 18 else {**chain(t), "synced": True})


HEALTHY, BEHIND, SILENT = network({"synced": True}), network({"synced": False}), network("timeout")


@pytest.mark.parametrize(
    ("predicate", "journal", "verdict"),
    [
        (Always(answer="violated"), HEALTHY, "violated"),
        (Always(answer="unknown"), HEALTHY, "unknown"),
        (Always(answer="held"), HEALTHY, "held"),
        (Always(answer="held"), SILENT, "unknown"),
        (Synced(), HEALTHY, "held"),
        (Synced(), BEHIND, "violated"),
        (Synced(), SILENT, "unknown"),
        (Synced(share="most"), BEHIND, "held"),
        (Synced(of=["n1"]), SILENT, "held"),
        (Stale(), SILENT, "unknown"),
        (Undecided(), HEALTHY, "unknown"),
        (Rising(), HEALTHY, "held"),
        (WithHelper(), BEHIND, "violated"),
    ],
)
def test_judge_is_called_and_holds_only_for_observed_nodes(predicate, journal, verdict):
    assert result(journal, Expectation("x", "always", Named(predicate))).verdict == verdict


@pytest.mark.parametrize(("answers", "when_idle"), [({Answer.HELD}, "holds"), ((), "neither")])
def test_idle_says_what_a_lost_host_may_cause(answers, when_idle):
    class Declared(Always):
        idle = frozenset(answers)

    assert Declared(answer="held").needs().when_idle == when_idle


@pytest.mark.parametrize("base", [object, Reconciler])
def test_look_and_can_of_a_holder_are_called(base, monkeypatch):
    class Own(base):
        def look(self, now):
            return {"n1": f"gone at {now}"}

        def can(self):
            return {"own": True}

    monkeypatch.setattr(registry, "KINDS", (ConditionKind(lambda host: Own(), {}),))
    (holder,) = registry.make_reconcilers(None)
    assert (holder.find_drift(2), holder.capabilities()) == ({"n1": "gone at 2"}, {"own": True})
