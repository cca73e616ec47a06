"""Predicates and reconcilers that were written for commit 655a1e8 run, under today's soundness rules."""

from dataclasses import replace
from typing import ClassVar

import pytest
from runner.predicates.chain_safety import Agree

from faults.agent.conditions import registry
from faults.agent.conditions.kind import ConditionKind, Reconciler
from faults.fields import Targets
from runner.predicates.custom import NodeCheck
from runner.predicates.predicate import Answer, Finding, Predicate
from runner.scenario.model import Expectation, Named, Not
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
        return replace(Stale().judge(view), answer=Answer.UNKNOWN)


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
        (Rising(), split(lambda t, node: chain(t)), "held"),
        (WithHelper(), BEHIND, "violated"),
    ],
)
def test_judge_method_of_a_plug_in_predicate_decides_the_result_unless_a_target_is_unobserved(
    predicate, journal, verdict
):
    assert result(journal, Expectation("x", "always", Named(predicate))).verdict == verdict


def scripted(judge, **attributes):
    """Return a predicate with this ``judge``."""
    body = {"__module__": __name__, "judge": lambda self, view: judge(view), **attributes}
    return type("Scripted", (Predicate,), body)()


def finding(is_met, **more):
    return Finding(Answer.HELD if is_met else Answer.VIOLATED, "as examined", **more)


def skips_silent_nodes(view):
    return finding(True, nodes={n: (Answer.HELD, "fine") for n in view.running() if view.node(n).answers})


def assumes_synced(view):
    return finding(all(view.fact(n, "synced") is not False for n in view.running()))


def reads_the_snapshot(view):
    return finding(all(seen.facts.get("synced", True) for seen in view.now.nodes.values()))


def reads_an_unknown_fact(view):
    return finding(not any(view.fact(n, "errors") for n in view.running()))


def has_a_fallback(view):
    return finding(all((view.fact(n, "slot") or view.fact(n, "height")) is not None for n in view.running()))


def finds_a_lagging_node(view):
    return finding(any(view.fact(n, "synced") is False for n in view.running()))


def compares_heights(view):
    return finding(len({view.fact(n, "height") for n in view.running()}) == 1)


def evades(**flag):
    """Return a ``judge`` that has no result exactly while a node is behind."""
    return lambda view: Finding(Answer.UNKNOWN, "later", **flag) if 12 <= view.now.t < 18 else finding(True)


def raises_once(view):
    return finding(1 / (view.now.t != 15) > 0)


class Stricter(Agree):
    def judge(self, view):
        found = super().judge(view)
        return assumes_synced(view) if found.answer is Answer.HELD else found


def following(**n3):
    return split(lambda t, node: {**chain(t), **(n3 if node == "n3" and 12 <= t < 18 else {})})


def has_no_stranger(view):
    return finding(all("stranger" not in edge for edge in view.now.overlay or ()))


def without_graph():
    events = following().events()
    return [{**e, "graph": None} if e["event"] == "sample" and e["t"] >= 12 else e for e in events]


UNREPORTED = following(synced=None)
SOUNDNESS = {
    "a silent node is left out": (Named(scripted(skips_silent_nodes)), SILENT, "unknown"),
    "a missing fact passes": (Named(scripted(assumes_synced)), UNREPORTED, "unknown"),
    "a missing fact has a default": (Named(scripted(reads_the_snapshot)), UNREPORTED, "unknown"),
    "no node has the fact": (Named(scripted(reads_an_unknown_fact)), HEALTHY, "unknown"),
    "the graph is unobserved": (Named(scripted(has_no_stranger)), without_graph(), "unknown"),
    "the result is about the run": (
        Named(scripted(lambda _: finding(True, overall=True))),
        SILENT,
        "unknown",
    ),
    "only the last sample is seen": (Named(scripted(assumes_synced, cumulative=True)), SILENT, "unknown"),
    "silence meets the negation": (Not(Named(scripted(finds_a_lagging_node))), SILENT, "unknown"),
    "neutral with running targets": (Named(scripted(evades(neutral=True))), BEHIND, "unknown"),
    "early in mid-window": (Named(scripted(evades(early=True))), BEHIND, "unknown"),
    "the answer is text": (Named(scripted(lambda view: Finding("violated", ""))), HEALTHY, "unknown"),
    "an exception at one sample": (Named(scripted(raises_once)), HEALTHY, "unknown"),
    "a stale value is no counterexample": (Named(scripted(compares_heights)), SILENT, "unknown"),
    "a subclass of a built-in": (Named(Stricter(fact="height")), following(synced=False), "violated"),
}


@pytest.mark.parametrize(("that", "journal", "verdict"), SOUNDNESS.values(), ids=SOUNDNESS)
def test_a_plug_in_predicate_that_ignores_missing_data_cannot_hold_without_evidence(that, journal, verdict):
    assert result(journal, Expectation("x", "always", that)).verdict == verdict


@pytest.mark.parametrize(
    "that",
    [
        *map(Named, map(scripted, (skips_silent_nodes, assumes_synced, has_a_fallback, compares_heights))),
        Named(scripted(assumes_synced, cumulative=True)),
        Not(Named(scripted(finds_a_lagging_node))),
        Named(Stricter(fact="height")),
        Named(scripted(has_no_stranger)),
    ],
)
def test_plug_in_predicates_hold_on_a_healthy_network(that):
    assert result(following(), Expectation("x", "always", that)).verdict == "held"


@pytest.mark.parametrize(("answers", "when_idle"), [({Answer.HELD}, "holds"), ((), "neither")])
def test_released_idle_attribute_of_a_predicate_is_mapped_to_the_when_idle_field(answers, when_idle):
    class Declared(Always):
        idle = frozenset(answers)

    assert Declared(answer="held").needs().when_idle == when_idle


@pytest.mark.parametrize("base", [object, Reconciler])
def test_plug_in_reconciler_may_still_use_the_old_names_of_find_drift_and_capabilities(base, monkeypatch):
    class Own(base):
        def look(self, now):
            return {"n1": f"gone at {now}"}

        def can(self):
            return {"own": True}

    monkeypatch.setattr(registry, "KINDS", (ConditionKind(lambda host: Own(), {}),))
    (holder,) = registry.make_reconcilers(None)
    assert (holder.find_drift(2), holder.capabilities()) == ({"n1": "gone at 2"}, {"own": True})


def test_dataclasses_replace_changes_only_the_given_field_of_a_finding():
    changed = replace(Finding(Answer.HELD, "fine", unit="s"), reason="also fine")
    assert changed == Finding(Answer.HELD, "also fine", unit="s")
