"""The facts with which a node says that it is well, such as ``synced``."""

from __future__ import annotations

import re
from functools import cache
from itertools import takewhile
from typing import Any

from runner.evidence.decision import duties
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Evidence, NodeEvidence, Observed
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.predicates.node_predicate import FactField, NodePredicate

_WELL = re.compile(
    r"synced|synchroni[sz]ed|in_sync|caught_up|bootstrapped|healthy?|status|ready|ok|a?live|online|active"
    r"|running|connected|available|serving|voting|voter|can_vote|validating|validator|participating|signing"
    r"|mining|smeshing|has_leader|has_quorum"
)
_UNWELL = re.compile(r"syncing|catching_up|stalled|stuck|halted|degraded|jailed|offline|unhealthy|read_?only")
_GOOD_TEXTS = frozenset(["true", "yes", "ok", "up", "green", "healthy", "ready", "running", "synced"])


@cache
def wanted(fact: str) -> bool | None:
    """Return a health fact's value at a healthy node, by the end of its name; None for any other fact."""
    words = fact.split("_")
    for start in range(len(words)):
        ending, is_negated = "_".join(words[start:]), not {"not", "no"}.isdisjoint(words[:start])
        if _WELL.fullmatch(ending) or _UNWELL.fullmatch(ending):
            return bool(_WELL.fullmatch(ending)) != is_negated
    return None


def is_in_order(fact: str, value: Any) -> bool:
    """Return whether a health fact has the value of a healthy node."""
    if isinstance(value, str):
        return value.lower() in (_GOOD_TEXTS if wanted(fact) else ("false", "no"))
    return value is not None and bool(value) is wanted(fact)


def recent_health(view: View, node: str, fact: str) -> list[bool]:
    """Return whether a fact was in order in each of the window's latest samples, oldest first."""
    since = max(view.since, view.now.t - 2 * RESOLUTION_S)
    recent = takewhile(lambda sample: sample.t >= since, reversed(view.memory.recent_samples))
    reports = [one for sample in recent if (one := sample.nodes.get(node)) and one.answers]
    return [is_in_order(fact, one.facts.get(fact)) for one in reversed(reports)]


def _only_flickers(view: View, node: str, fact: str) -> bool:
    """A fact such as ``synced`` may be false whenever a block is arriving."""
    recent = recent_health(view, node, fact)
    return 2 * sum(recent) > len(recent)


class Healthy(NodePredicate):
    """Each target reports a health fact as it did before the faults."""

    name = "healthy"
    fact: FactField

    def examine(self, view: View) -> Evidence:
        """Leave out the nodes that a step has removed from the validator set."""
        removed = duties.without_vote(view)
        nodes = {node: self._outcome(view, node) for node in self.judged(view) if node not in removed}
        return Evidence(summary=f"{self.fact} is as before", nodes=nodes)

    def _outcome(self, view: View, node: str) -> NodeEvidence:
        if (value := view.fact(node, self.fact)) is None:
            return view.lacks(node, self.fact)
        if is_in_order(self.fact, value) or _only_flickers(view, node, self.fact):
            return Observed.MATCH, f"{self.fact} is as before"
        return Observed.MISMATCH, f"{self.fact} is {str(value).lower()}, unlike before the faults"
