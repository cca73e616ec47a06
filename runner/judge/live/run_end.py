"""The observations for which a run continues beyond its plan.

A run continues until ``always`` and ``during`` have checked each restarted node, ``always`` has seen progress
since the last fault, and no block is overdue. If it ends earlier, a safety check is unknown, and any other
has a caveat.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf

from runner.evidence.decision.view import View
from runner.evidence.findings.finding import Answer
from runner.evidence.observed.snapshot import Snapshot
from runner.evidence.observed.visibility import exceeds_resolution
from runner.judge.judge import view_of
from runner.judge.live.recoveries import Recoveries
from runner.judge.live.run_so_far import RunSoFar
from runner.judge.signals.expressions import (
    conjuncts,
    evaluate,
    progress_due,
    progress_fact,
    progress_limits,
    unchecked,
)
from runner.scenario.model import Expectation


def awaits_progress(run: RunSoFar, recoveries: Recoveries) -> bool:
    """Return whether the run must continue to see if the chain keeps growing.

    There are three reasons:

    - A recovery is undecided, because it needs more blocks or may be failing again.
    - A node has made no progress since the last fault, although an ``always`` expectation requires it by
      a deadline. The run must outlast that deadline by the resolution, so that a halt can be proved.
    - A block is overdue in a window that lasts until the run ends, and that may be the start of a halt.
    """
    snapshot = run.history.snapshot
    if snapshot is None:
        return False
    if recoveries.any_is_undecided(snapshot.t) or _may_be_halting(run, recoveries, snapshot):
        return True
    return any(
        not exceeds_resolution(snapshot.t - deadline, run.history.memory.sample_s)
        for deadline in _halt_deadlines(run, snapshot)
    )


def _halt_deadlines(run: RunSoFar, now: Snapshot) -> Iterator[float]:
    """Yield when a lack of progress since the last fault would violate a window that has no end."""
    for expectation, view in _endless_invariants(run, now):
        yield from progress_due(expectation.that, view, _tolerate_s(run, expectation)).values()


def _endless_invariants(run: RunSoFar, now: Snapshot) -> Iterator[tuple[Expectation, View]]:
    for expectation in run.scenario.expect:
        phase = expectation.phase
        is_endless = phase == "during" and any(one.end is None for one in run.occurrences(expectation))
        if phase == "always" or is_endless:
            yield expectation, view_of(run.history, now, phase=phase, since=0.0, begun=0.0, units=run.units)


def _tolerate_s(run: RunSoFar, expectation: Expectation) -> float:
    return expectation.tolerate.seconds(run.units) if expectation.tolerate else 0.0


def _may_be_halting(run: RunSoFar, recoveries: Recoveries, now: Snapshot) -> bool:
    """Return whether a rise is overdue, but not yet for long enough to prove a halt."""
    windows = list(_endless_invariants(run, now))
    for standard in (one for one in run.scenario.expect if one.standard and one.phase == "after"):
        for _, last in recoveries.of(standard, now.t):
            since, begun = last.opens, last.fault_began_at
            view = view_of(run.history, now, phase="after", since=since, begun=begun, units=run.units)
            windows.append((last.expectation, view))
    for expectation, view in windows:
        for part in filter(progress_fact, conjuncts(expectation.that)):
            overdue_at = evaluate(part, view).overdue_at or inf
            if overdue_at <= now.t and any(
                not exceeds_resolution(now.t - overdue_at - limit.longest_halt_s, view.sample_s)
                for limit in progress_limits(part, view, _tolerate_s(run, expectation))
            ):
                return True
    return False


def awaits_observation(run: RunSoFar, expectations: Iterable[Expectation]) -> bool:
    """Return whether the run must continue, because a safety claim has not seen a node since a fault."""
    history, zero = run.history, run.history.zero
    if history.snapshot is None or zero is None:
        return False
    for expectation in expectations:
        windows = [("", zero, zero, inf)] if expectation.phase == "always" else []
        if expectation.phase == "after":
            windows = [
                (name, opens, began, run.times(expectation, began, opens).closes or inf)
                for name, opens, began in run.opened_windows(expectation)
            ]
        elif expectation.phase == "during":
            windows = [(o.name, o.start, o.start, o.end or inf) for o in run.occurrences(expectation)]
        for name, since, begun, until in windows:
            view = view_of(
                history,
                history.snapshot,
                phase=expectation.phase,
                since=since,
                begun=begun,
                units=run.units,
                until=until,
                occurrence=name,
            )
            if (finding := unchecked(expectation.that, view)) and finding.early:
                return True
    return False


def awaits_excess(run: RunSoFar, expectations: Iterable[Expectation], due_at: float) -> bool:
    """Return whether an excess that had begun when the run was due to end may still be a brief one."""
    if (zero := run.history.zero) is None:
        return False
    own = (one for one in expectations if one.phase == "always" and not one.standard)
    findings = (run.evaluate(part, "always", zero, zero) for one in own for part in conjuncts(one.that))
    return any(one.answer is Answer.HELD and one.excess and one.excess.since <= due_at for one in findings)


def awaits_start(run: RunSoFar) -> bool:
    """Return whether the run must continue to see if a restarted node comes back.

    A restarted node has a start-up grace period, in which it need not respond. A run that ended then
    could not tell a slow start from a failed one.

    With an ``always`` expectation, the run waits for every such node. With ``during`` expectations only,
    it waits just for a node whose grace period ``ready.within`` has extended.
    """
    snapshot, memory = run.history.snapshot, run.history.memory
    phases = {expectation.phase for expectation in run.scenario.expect}
    if snapshot is None:
        return False
    if "always" in phases:
        nodes_ever_down = memory.down
        return any(_is_start_undecided(run, name, snapshot) for name in nodes_ever_down)
    return "during" in phases and bool(memory.states.slow_starts(snapshot.t))


def _is_start_undecided(run: RunSoFar, name: str, snapshot: Snapshot) -> bool:
    """Return whether it is too early to tell if a node that was down has come back.

    That is so while the node is starting or in its start-up grace. If it is still unresponsive or not
    ready after that, it remains so for one more resolution.
    """
    node = snapshot.nodes.get(name)
    if node is None:
        return False
    if node.status == "starting" or node.grace != "none":
        return True
    if node.answers and node.unready is None:
        return False
    memory = run.history.memory
    downtimes = memory.down[name]
    _, resumed_at = downtimes[-1] if downtimes else (None, None)
    return resumed_at is not None and not exceeds_resolution(snapshot.t - resumed_at, memory.sample_s)
