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
from runner.predicates.node_states import State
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
            # Remember a step that lasts to the end of the run, since no ``after`` window can follow it.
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
    """Return the times at which to plant a defect: the earliest and the latest in each period, sorted.

    A momentary defect, such as a crash, keeps a small distance from the period's edges. A permanent defect,
    such as a halt, needs time to show before the period ends. That takes the stall time ``stall_s`` plus a
    few times ``hold_s``, the time for which a recovery must last.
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
    """Return for how many seconds a chain may go without a block before this run counts it as halted.

    That time depends on the block intervals seen in the run, so the journal's ``events`` are replayed first.
    Each ``progress`` check has its own time for each layer of the network, and the longest is returned.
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
    """Group the nodes that the scenario treats alike, so that a defect need be planted at only one of each.

    Steps, expectations, layers and workloads each select sets of nodes. Two nodes are in the same class if
    every such set contains both or neither. For example, if n1 is killed and all checks apply to all nodes,
    the classes are n1 and the rest.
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
        request_receivers = set(load.streams)
        selections += [set(load.readers), request_receivers]
    classes: dict[Hashable, list[str]] = {}
    for node in roster.members:
        memberships = tuple(node in selection for selection in selections)
        classes.setdefault(memberships, []).append(node)
    return [tuple(nodes) for nodes in classes.values()]


def _fault_selections(index: JournalIndex) -> list[set[str]]:
    """Return the sets of nodes that the faults make the checks treat differently: the targets of each step.

    Some faults, such as partitions, leave their targets running and exempt none from a check. The targets of
    all these faults are merged into one set, under an empty key.
    """
    targets_by_step: dict[str, set[str]] = {}
    for occurrence in index.occurrences.values():
        selection_key = "" if occurrence.kind in LEAVE_RUNNING else occurrence.step
        targets_by_step.setdefault(selection_key, set()).update(occurrence.targets)
    return list(targets_by_step.values())


def _earlier_selections(
    scenario: Scenario, index: JournalIndex, last_targets: dict[str, tuple[str, ...]]
) -> Iterator[set[str]]:
    """Yield the node sets that the expectations select for the earlier occurrences of repeated steps.

    An expectation can select nodes by a step's name, and a repeated step may have other targets each time.
    For example, ``crash`` may mean n1 at first and n3 later. ``last_targets`` maps each such name only to its
    last targets (n3), so the selections are repeated with the earlier ones (n1).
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
    return [node.name for node in index.nodes if has_process(index, node.name, run_end)]


def has_process(index: JournalIndex, node: str, t: float) -> bool:
    """Return whether a node is a member whose process should be running at ``t``."""
    return not any(
        t in index.states.spans(node, state) for state in (State.ABSENT, State.STOPPED, State.STOPPING)
    )
