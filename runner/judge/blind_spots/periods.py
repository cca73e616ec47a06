"""The times and nodes at which defects are planted. Times are on the run clock."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import dataclass

from faults.fields import Targets
from runner.judge.expressions import leaves, random_facts, required_facts
from runner.judge.judge import view_of
from runner.judge.planting.defects import Events
from runner.judge.state.history import History
from runner.judge.state.index import JournalIndex
from runner.judge.state.step_targets import targets_of
from runner.predicates.layers import Layers
from runner.predicates.progress import MIN_STALL_S, Progress
from runner.predicates.targets import Roster
from runner.records.blind_spots import ALWAYS
from runner.scenario.layers import declarations
from runner.scenario.model import Named, Scenario
from runner.scenario.windows import HOLD_S

EDGE_S = 0.5
"""The distance of a crash or rollback from the edges of its period."""
HOLDS_TO_SHOW = 2
"""The hold periods, besides the stall time, that a lasting defect has to show before its period ends."""

LEAVE_RUNNING = frozenset(
    ["partition", "isolate", "eclipse", "cut", "reset", "link", "clock", "dns", "starve"]
)
"""Faults that exempt no node from a check. The targets of all of them are treated alike."""


@dataclass(frozen=True)
class Period:
    """The time during one occurrence of a step, or from its end to the next step's start."""

    name: str
    start: float
    end: float
    open_step: str = ""
    """The step, if the period lasts to the end of the run because the step does."""


@dataclass(frozen=True)
class Onset:
    """A time at which a defect is planted."""

    at: float
    period: Period


def periods_of(index: JournalIndex) -> list[Period]:
    """Return a run's periods in the order of their starts. A run without faults has one.

    Each fault occurrence gives a period during it, and one from its end until the next fault starts.
    """
    observed_from = index.begun or 0.0
    run_end = min(index.closed, max(index.samples, default=0.0))
    is_control_run = index.header.get("undisturbed")
    occurrences = [] if is_control_run else list(index.occurrences.values())
    periods = []
    for occurrence in occurrences:
        end = run_end if occurrence.end is None else min(occurrence.end, run_end)
        if end > occurrence.start:
            # Name the step only if its fault is still active at the end of the run.
            open_step = occurrence.step if end == run_end else ""
            periods.append(Period(f"during {occurrence.step}", occurrence.start, end, open_step))
        if end < run_end:
            later_starts = [
                other.start for other in occurrences if other is not occurrence and other.start > end
            ]
            periods.append(Period(f"after {occurrence.step}", end, min([run_end, *later_starts])))
    if not periods:
        return [Period(ALWAYS, observed_from, run_end)]
    return sorted(periods, key=lambda period: period.start)


def onsets_of(
    index: JournalIndex, periods: list[Period], *, is_permanent: bool, stall_s: float
) -> list[Onset]:
    """Return the earliest and the latest onset in each period, in order of time.

    An onset is a time at which a defect is planted. A momentary defect keeps a distance from the period's
    edges. A permanent one must begin early enough to show before the period ends, which takes the stall time
    ``stall_s`` and a few holds. A hold is the time for which a recovery must persist to count.
    """
    hold_s = float(index.learnt.get("hold_s") or HOLD_S)  # a run may lengthen it for slow blocks
    time_to_show_s = stall_s + HOLDS_TO_SHOW * hold_s
    onsets = []
    for period in periods:
        if is_permanent:
            earliest, latest = period.start, period.end - time_to_show_s
        else:
            margin_s = min(EDGE_S, (period.end - period.start) / 2)
            earliest, latest = period.start + margin_s, period.end - margin_s
        onsets.append(Onset(earliest, period))
        if latest > earliest:
            onsets.append(Onset(latest, period))
    return sorted(onsets, key=lambda onset: onset.at)


def stall_time_s(scenario: Scenario, index: JournalIndex, events: Events) -> float:
    """Return the longest time without a block that ``progress`` accepts in this run.

    The result is in seconds: the maximum over all ``progress`` checks and layers, given the block intervals
    that a replay of the journal shows.
    """
    history = History(index, required_facts(scenario), groups=declarations(scenario.network))
    history.memory.random_facts = random_facts(scenario)
    for event in events:
        history.feed(event)
    if history.snapshot is None:
        return MIN_STALL_S
    view = view_of(history, history.snapshot, phase="always", since=0.0, begun=0.0, units=history.units)
    checks = progress_checks(scenario) or [Progress(fact="height")]
    return max(
        check.timing(view.within(layer)).stall_s
        for check in checks
        for layer in history.memory.by_layer or [""]
    )


def progress_checks(scenario: Scenario) -> list[Progress]:
    """Return the ``progress`` predicates of a scenario's expectations."""
    named = (
        leaf
        for expectation in scenario.expect
        for leaf in leaves(expectation.that)
        if isinstance(leaf, Named)
    )
    return [leaf.predicate for leaf in named if isinstance(leaf.predicate, Progress)]


def node_classes(scenario: Scenario, index: JournalIndex) -> list[tuple[str, ...]]:
    """Group the nodes that no step, expectation, layer or workload distinguishes into classes.

    Each of these selects sets of nodes, and the nodes of a class belong to exactly the same selections. A
    defect therefore needs to be planted at only one node of each class.
    """
    targets_by_name: dict[str, tuple[str, ...]] = {}  # a name that expectations can select → its nodes
    for occurrence in index.occurrences.values():
        targets_by_name |= targets_of(occurrence)
    roster = Roster(index.nodes, targets_by_name)
    selections = [*_fault_selections(index), *_selections(scenario, roster), set(lasting_nodes(index))]
    selections += _earlier_selections(scenario, index, targets_by_name)
    layers = Layers(index.nodes, declarations(scenario.network))
    selections += [set(members) for members in layers.members.values()]
    selections.append(set(layers.exempt("height")))  # clients whose partner reports the height instead
    for load in index.loads.values():
        selections += [set(load.readers), set(load.streams)]
    classes: dict[Hashable, list[str]] = {}
    for node in roster.members:
        memberships = tuple(node in selection for selection in selections)
        classes.setdefault(memberships, []).append(node)
    return [tuple(nodes) for nodes in classes.values()]


def _fault_selections(index: JournalIndex) -> list[set[str]]:
    """Return the targets of each step. The targets of all faults that leave nodes running form one set."""
    targets_by_step: dict[str, set[str]] = {}
    for occurrence in index.occurrences.values():
        selection_key = "" if occurrence.kind in LEAVE_RUNNING else occurrence.step
        targets_by_step.setdefault(selection_key, set()).update(occurrence.targets)
    return list(targets_by_step.values())


def _earlier_selections(
    scenario: Scenario, index: JournalIndex, last_targets: dict[str, tuple[str, ...]]
) -> Iterator[set[str]]:
    """Yield the node sets that the expectations select after the earlier occurrences of repeated steps.

    A repeated step may have other targets each time. ``last_targets`` has only the last ones, by the name
    with which expectations select them.
    """
    for occurrence in index.occurrences.values():
        own_targets = targets_of(occurrence)
        if any(last_targets[name] != nodes for name, nodes in own_targets.items()):
            yield from _selections(scenario, Roster(index.nodes, last_targets | own_targets))


def _selections(scenario: Scenario, roster: Roster) -> Iterator[set[str]]:
    """Yield the node sets that the expectations select. A ``where`` may select any single node."""
    for expectation in scenario.expect:
        # ``before`` expectations end before any defect is planted, so they are skipped.
        for leaf in leaves(expectation.that) if expectation.phase != "before" else ():
            targets = leaf.predicate if isinstance(leaf, Named) else leaf
            if isinstance(targets, Targets) and targets.where is not None:
                yield from ({node} for node in roster.members)
            elif isinstance(targets, Targets):
                yield set(roster.select(targets))


def lasting_nodes(index: JournalIndex) -> list[str]:
    """Return the nodes that have been started and should be running at the end of the run."""
    run_end = min(index.healing, max(index.samples, default=0.0))
    started = {event["node"] for event in index.lifecycle_events if event["event"] == "started"}
    # A node also counts as started if any of its process samples shows a process.
    started |= {
        node
        for node, samples in index.sampled_processes.items()
        if any(sample.state != "none" for sample in samples)
    }
    # Without any process samples, all nodes are assumed to have started.
    candidates = [node.name for node in index.nodes if node.name in started or not index.sampled_processes]
    return [node for node in candidates if index.model_timeline.status(run_end, node) == "running"]
