"""Whether ``during`` covers the ramps of a staggered fault, in which only some of its parts are active.

The whole step includes its stops, also for a graceful kill. The conditions that may need the fault's full
effect are ``stalled``, ``isolated``, ``not``, and a bound on the graph or on running targets.
"""

from __future__ import annotations

from collections.abc import Set

from runner.evidence.findings.spans import Span
from runner.judge.excuses.other_faults import EDGE_S, STOPPING_CLAIMS
from runner.judge.signals.expressions import conjuncts, is_cumulative
from runner.predicates.facts.bounds import GRAPH_FACTS
from runner.scenario.model import Is, Named, That
from runner.state.occurrences import Occurrence


def covers_ramps(expression: That, occurrence: Occurrence, bystanders: Set[str], *, rolls: bool) -> bool:
    """Return whether a ``during`` expectation is also checked while a staggered fault starts and heals.

    In those periods, the ramps, only some parts of the fault are active. They are checked only for a fault
    that is rolling (``rolls``) or stops nodes. Even then, they are skipped if a condition may need the whole
    fault in order to be met. For example, ``version == v2`` is false until a rolling upgrade is complete.

    ``bystanders`` are the nodes that the fault does not target.
    """
    if not (rolls or _stops_nodes(occurrence)):
        return False
    # A cumulative condition is decided only at the end of the window, so the ramps cannot fail it.
    sampled = (part for part in conjuncts(expression) if not is_cumulative(part))
    return not any(_may_require_effect(part, occurrence, bystanders) for part in sampled)


def _stops_nodes(occurrence: Occurrence) -> bool:
    return not STOPPING_CLAIMS.isdisjoint(occurrence.claims)


def _may_require_effect(expression: That, occurrence: Occurrence, bystanders: Set[str]) -> bool:
    """Return whether a condition may be false merely because the fault is not fully active yet.

    For example, ``version == v2`` on the targets of a rolling upgrade is false until all are upgraded. When
    in doubt, return True. The condition is a predicate (``Named``), a bound on a fact (``Is``), or a
    combination of those. ``bystanders`` are the nodes that the fault does not target.
    """
    if isinstance(expression, Named):
        return expression.predicate.describes_fault
    if not isinstance(expression, Is):
        return True  # a combination is not analysed
    # A negated bound, or a bound on the graph, may describe the fault itself.
    if expression.bound.negated or expression.bound.fact in (*GRAPH_FACTS, "degree"):
        return True
    # Any other bound depends on the fault only if it is checked on the fault's targets. It is not if its
    # ``but`` names the step, if its ``of`` names only bystanders, or if the fault stops its targets.
    excludes_targets = occurrence.step in (expression.but or ()) or (
        expression.of and set(expression.of) <= bystanders
    )
    return not (excludes_targets or _stops_nodes(occurrence))


def ramp_caveats(occurrence: Occurrence, span: Span, common: Span) -> tuple[str, ...]:
    """Return a caveat for a window that skips the gradual onset and heal of a staggered fault.

    The fault lasts for ``span``, but the window covers only ``common``, in which all its parts are active. A
    negligible difference gives no caveat.
    """
    fault_start, fault_end = span
    window_start, window_end = common
    skipped_s = (fault_end - fault_start) - (window_end - window_start)
    text = (
        f"some conditions were checked only while all of '{occurrence.name}' was active, "
        f"not in the {skipped_s:.1f} s of its onset and heal"
    )
    return (text,) if skipped_s > 2 * EDGE_S else ()
