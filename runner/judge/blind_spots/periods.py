"""What a run shows: its periods, and each node's facts, roles and duties. Times are on the run clock."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterator
from dataclasses import dataclass
from itertools import pairwise
from math import inf
from typing import Any, NamedTuple

from faults.bounds import is_point
from faults.fields import Targets
from faults.quorum import is_quorum
from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.block_interval import INTERVALS
from runner.evidence.observed.node_states import State
from runner.judge.blind_spots.excerpts import Excerpts
from runner.judge.judge import index_of, view_of
from runner.judge.planting import samples
from runner.judge.planting.defects import Events
from runner.judge.signals.expressions import leaves, predicates, random_facts, required_facts
from runner.judge.windows.window import Window
from runner.predicates.chain.progress import MIN_STALL_S, Progress
from runner.records.blind_spots import ALWAYS, Defect
from runner.records.participants import participants_of, quorum_of
from runner.scenario.model import Named, Scenario, That
from runner.scenario.observers.layers import declarations
from runner.scenario.observers.observe import queries_of
from runner.state.history import History
from runner.state.index import JournalIndex

MOMENTARY: frozenset[Defect] = frozenset(["crash", "conflict", "rollback", "lost_write"])
"""The defects whose mildest form is a single event."""
OF_CHAIN: frozenset[Defect] = frozenset(["halt", "stuck_node", "fork"])
"""The lasting defects that show only once a block is due."""
CLOCK_FACTS = frozenset(["layer", "slot", "epoch", "round"])
"""Counters that follow the clock, and keep rising when a chain halts."""
EXCERPTS_FROM = 200
"""The number of samples beyond which excerpts of the journal are replayed."""
QUERY_TIMEOUT_S = 1.0
_NO_PROCESS = (State.ABSENT, State.STOPPED, State.STOPPING)


@dataclass(frozen=True)
class Period:
    """The time during one occurrence of a step, or from its end to the next step's start."""

    name: str
    start: float
    end: float
    targets: tuple[str, ...] = ()


@dataclass(frozen=True)
class Site:
    """Where a defect can occur: at one node, or at all nodes of a layer."""

    nodes: tuple[str, ...]
    facts: frozenset[str]
    """The facts that the defect changes."""
    is_observed: bool
    owed: Spans
    """The times at which the symptom would be a defect."""
    load: str | None = None


class Role(NamedTuple):
    """A node's layer, whether the fault and the condition select it, and facts such as ``leader``."""

    traits: Hashable
    is_steady: bool
    """Whether each ``where`` selects the node throughout the period, or never."""


def periods_of(index: JournalIndex) -> list[Period]:
    """Return a run's periods in the order of their starts. A run without faults has one."""
    run_end = min(index.closed, max(index.samples, default=0.0))
    occurrences = [] if index.header.get("undisturbed") else list(index.occurrences.values())
    periods = []
    for one in occurrences:
        end = run_end if one.end is None else min(one.end, run_end)
        later_starts = [other.start for other in occurrences if other is not one and other.start >= end]
        periods.append(Period(f"during {one.step}", one.start, end, one.targets))
        periods.append(Period(f"after {one.step}", end, min([run_end, *later_starts]), one.targets))
    periods = sorted((period for period in periods if period.end > period.start), key=lambda p: p.start)
    return periods or [Period(ALWAYS, index.begun or 0.0, run_end)]


class Run:
    """A held run, as far as it decides where defects are planted."""

    def __init__(self, scenario: Scenario, events: Events) -> None:
        self.scenario, (self.index, _) = scenario, index_of(events)
        self.periods, self.sample_s = periods_of(self.index), self.index.every()
        self.span = self.periods[0].start, max(period.end for period in self.periods)
        # Sampling goes on during the final read-back, when a defect would be too late for any window.
        self.events = [e for e in events if e["event"] != "sample" or e["t"] <= self.index.observed_until]
        self._history = History(self.index, required_facts(scenario), groups=declarations(scenario.network))
        self._history.memory.random_facts = random_facts(scenario)
        for event in self.events:
            self._history.feed(event)
        self.nodes = self._history.roster.members
        self.values: dict[str, dict[str, Any]] = {node: {} for node in self.nodes}
        """Node → fact → its last known value."""
        self._labels: dict[tuple[str, str], list[tuple[float, Hashable]]] = defaultdict(list)
        """(node, fact) → the changes of a fact that can name a role, such as ``leader``."""
        self.builds_without_quorum = False
        """Whether heads run ahead of finality, which shows that a block needs no quorum."""
        self._first_queries = {
            node: query
            for group in scenario.network.groups
            for query in queries_of(scenario.network, group)[:1]
            for node in self._history.roster.named(group.name)
        }
        """The query that decides whether a node responds."""
        self._read_facts(required_facts(scenario))
        self.facts = {fact for values in self.values.values() for fact in values}
        checks = predicates(*(expectation.that for expectation in scenario.expect))
        self._progress = [check for check in checks if isinstance(check, Progress)]
        self.stall_s = self._stall_s()
        estimators = {
            memory.prefix + fact: estimator
            for memory in self._history.memory.with_layers()
            for fact, estimator in memory.interval_estimators.items()
        }
        self.intervals = {key: interval for key, one in estimators.items() if (interval := one.interval())}
        # What is normal for a rate, or for an irregular chain, takes all samples to learn.
        rising = {check.fact for check in self._progress if check.random is not False}
        needs_all = (
            any(check.rate for check in self._progress)
            or self._history.irregular_in_hindsight(rising)
            or any(
                e.longest_gap_s(self.sample_s) for key, e in estimators.items() if key.endswith((*rising,))
            )
        )
        self.excerpts = Excerpts() if len(self.index.samples) > EXCERPTS_FROM and not needs_all else None

    def slack_s(self, defect: Defect, site: Site) -> float:
        """Return how much later than a planted defect a real one can show, because it falls between polls."""
        if defect == "silence":
            query, units = self._first_queries.get(site.nodes[0]), self._history.units
            every_s = query.every.seconds(units) if query and query.every else 0.0
            timeout_s = query.timeout.seconds(units) if query and query.timeout else QUERY_TIMEOUT_S
            return max(self.sample_s, every_s) + timeout_s
        poll_s = min(map(self._history.memory.visibility.poll_interval_s, site.facts), default=0.0)
        return poll_s + (self.stall_s / INTERVALS if defect in OF_CHAIN else self.sample_s)

    def is_needed_for_quorum(self, node: str, t: float) -> bool:
        """Return whether the other participants that can vote at ``t`` have no quorum."""
        participants = participants_of(self.index.header)
        away = [node, *(n for n in self.nodes if t in self.spans(n, *_NO_PROCESS, State.NO_QUORUM))]
        others = participants.stake(set(self.nodes).difference(participants.whole(away)))
        return not is_quorum(others, participants.stake(self.nodes), quorum_of(self.index.header))

    def _read_facts(self, required: Collection[str]) -> None:
        for t, node in samples.replay(self.events, self.nodes):
            if not self.builds_without_quorum:
                head, final = node.facts.get("head", ()), node.facts.get("finalized", ())
                self.builds_without_quorum = is_point(head) and is_point(final) and head[0] > final[0] + 1
            for fact, value in (node.entry.get("facts") or {}).items():
                if value is not None:
                    self.values[node.name][fact] = value
                if fact in required and isinstance(value, bool | str):
                    # Many nodes name the leader, so compare the value with the node's own name and ID.
                    is_own = value in (node.name, node.facts.get("id"))
                    self._labels[node.name, fact].append((t, "" if is_own else value))

    def _stall_s(self) -> float:
        """Return the time without a block from which this chain counts as halted."""
        history, hold_s = self._history, max(MIN_STALL_S, self._history.hold_s())
        if history.snapshot is None:
            return hold_s
        view = view_of(history, history.snapshot, phase="always", since=0.0, begun=0.0, units=history.units)
        checks = [check for check in self._progress if check.fact == "height" or "height" not in self.facts]
        stalls_s = []
        for layer in history.memory.by_layer or [""]:
            for check in checks or [Progress(fact="height")]:
                # A generous declared interval must not hide the periods in which a halt would be plain.
                learned = check.model_copy(update={"interval": None}).timing(view.within(layer))
                stalls_s.append((learned if learned.interval_s else check.timing(view.within(layer))).stall_s)
        return max(hold_s, *stalls_s)

    def sites(self, defect: Defect) -> list[Site]:
        """Return the places at which a defect can occur. A client has no defect in its partner's job."""
        layers = self._history.memory.layers
        if defect == "lost_write":
            return list(self._reader_sites())
        if defect == "refused_writes":
            senders = [
                node for node in self.nodes if any(node in w.streams for w in self.index.loads.values())
            ]
            return [self._site(defect, senders)] if senders else []
        exempt = layers.exempt("" if defect == "lost_connections" else "height")
        nodes = [node for node in self.nodes if defect in ("crash", "silence") or node not in exempt]
        if defect == "halt":
            by_layer = ([n for n in nodes if n in members] for members in layers.members.values())
            return [self._site(defect, members) for members in list(by_layer) or [nodes] if members]
        sites = [self._site(defect, [node]) for node in nodes]
        return [site for site in sites if site.is_observed or defect != "conflict"]

    def _reader_sites(self) -> Iterator[Site]:
        loads = {name: workload.readers for name, workload in self.index.loads.items() if workload.readers}
        layers, whole = self._history.memory.layers, Spans([self.span])
        for load, readers in loads.items() or [(None, ())]:
            partners = {partner for node in readers for partner in layers.partners(node)}.difference(readers)
            for node in self.nodes:
                if node not in partners and self.span[1] not in self.spans(node, *_NO_PROCESS):
                    yield Site((node,), frozenset(), node in readers, whole, load)

    def _site(self, defect: Defect, nodes: list[str]) -> Site:
        states: tuple[State, ...] = _NO_PROCESS
        if defect not in MOMENTARY and defect != "silence":
            states += (
                (State.NO_QUORUM,) if defect == "lost_connections" else (State.NO_QUORUM, State.NO_PARTNER)
            )
        owed = Spans(span for node in nodes for span in Spans([self.span]) - self.spans(node, *states))
        facts = frozenset(fact for node in nodes for fact in self._changed_facts(defect, node))
        is_observed = bool(facts) or defect in ("crash", "refused_writes")
        if defect == "lost_connections":
            has_edges = any(any((event.get("graph") or {}).values()) for event in self.events)
            is_observed = has_edges or any(fact.startswith(("peers", "graph:")) for fact in self.facts)
        return Site(tuple(nodes), facts, is_observed, owed)

    def _changed_facts(self, defect: Defect, node: str) -> set[str]:
        """Return the fewest facts of a node that a defect must change."""
        values, query = self.values[node], self._first_queries.get(node)
        blocks = {
            fact for fact, value in values.items() if isinstance(value, list | tuple) and is_point(value)
        }
        counters = {check.fact for check in self._progress} - CLOCK_FACTS
        chain = blocks | (values.keys() & {"height"}) or values.keys() & counters
        if chain and "finalized" in values:
            chain.add("finalized")
        final = {fact for fact in chain if fact.startswith("finalized")}
        by_defect = {
            "silence": set() if query and query.command else set(values),  # a command's timeout is only a gap
            "halt": chain,
            "stuck_node": chain,
            "fork": blocks & {"head"} or blocks - final,
            "conflict": blocks & final,
            "rollback": final or chain,  # with finality, a lower head is only a reorg
            "lost_connections": {"peers"},
        }
        return by_defect.get(defect, set())

    def spans(self, node: str, *states: State) -> Spans:
        """Return the times at which a node is in any of these states."""
        return Spans(span for state in states for span in self.index.states.spans(node, state))

    def role(self, window: Window, that: That, period: Period, nodes: Collection[str]) -> Role:
        """Return what can make a condition treat nodes differently from others, or in another period."""
        frame, at = window.frame, (period.start + period.end) / 2
        roster = self._history.roster_at(at, frame.fault_began_at, frame.occurrence)
        selections: list[Collection[str]] = [period.targets, *self._history.memory.layers.members.values()]
        traits: list[Hashable] = []
        is_steady = True
        for leaf in leaves(that):
            subject = leaf.predicate if isinstance(leaf, Named) else leaf
            if not isinstance(leaf, Named):
                traits.append(self._labels_in(period, nodes, leaf.bound.fact))
            if getattr(subject, "share", "all") != "all":  # it depends on how many others are down
                traits += [period.name, *(node.stake for node in roster.nodes if node.name in nodes)]
            for targets in (subject, *vars(subject).values()):
                if isinstance(targets, Targets):
                    selections.append(roster.select(targets, lambda _node, _bound: True))
                    if targets.where is not None:
                        traits.append(labels := self._labels_in(period, nodes, targets.where.fact))
                        is_steady &= len(labels) == 1
        traits += [frozenset(node in selection for node in nodes) for selection in selections]
        return Role(tuple(traits) if is_steady else (tuple(nodes), period), is_steady)

    def _labels_in(self, period: Period, nodes: Collection[str], fact: str) -> frozenset[Hashable]:
        changes = (pair for node in nodes for pair in pairwise([*self._labels[node, fact], (inf, None)]))
        return frozenset(value for (t, value), (end, _) in changes if t < period.end and end > period.start)


def length_s(span: Span) -> float:
    """Return the length of a time span."""
    return span[1] - span[0]
