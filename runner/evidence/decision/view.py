"""A predicate's input: the present snapshot, the past, the targets and the window."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from math import inf
from typing import Any

from faults.bounds import is_point, separator_hint
from faults.fields import Targets, has_selector
from faults.node_references import resolve_node_reference
from runner.evidence.decision import observations, time_alignment
from runner.evidence.decision.claimed_period import ClaimedPeriod
from runner.evidence.decision.instant import Instant
from runner.evidence.decision.targets import Roster
from runner.evidence.finality.blocks import branches
from runner.evidence.finality.blocks.depth import Depth
from runner.evidence.findings.evidence import NodeEvidence, Observed
from runner.evidence.observed.builtin_facts import NO_PROCESSES, UNKNOWN_BECAUSE
from runner.evidence.observed.placement import Process
from runner.evidence.observed.snapshot import NodeView


@dataclass(frozen=True)
class View(Instant):
    """An instant of a window, with queries for targets and facts."""

    def effect(self, *, first: bool = False) -> float:
        """Return the time from which the samples show the fault's effect.

        That is one sampling interval after the fault took effect. A flapping fault takes effect several
        times: use the latest time, or with ``first`` the first one.

        Only a ``during`` window has such a fault. For any other window, return the window's start.
        """
        window_start = self.since
        took_effect_at = self.first_onset if first else self.onset
        return window_start if took_effect_at is None else took_effect_at + self.sample_s

    def claimed(self, node: str) -> ClaimedPeriod:
        """Return the period that the window claims at a node."""
        return ClaimedPeriod(self, node)

    def last_before(self, node: str, edge: float, fact: str = "") -> float:
        """Return the date of a baseline: that up to which a node's reports certainly precede an edge."""
        return self.memory.placement.last_before(node, edge, fact)

    def first_after(self, node: str, fact: str, edge: float) -> float:
        """Return the date of a witness: that from which a node's value certainly follows an edge."""
        return self.memory.placement.first_after(node, fact, edge)

    def first_answer(self, dates: Mapping[str, float]) -> float:
        """Return the time by which one of several nodes' reports had certainly been made."""
        first = min(dates.values())
        return min(
            self.memory.placement.answered(node, date) for node, date in dates.items() if date == first
        )

    def successors(self, node: str) -> list[Process]:
        """Return the processes that have replaced a node's first one by now, in order."""
        if node not in self.memory.restarts:
            return []
        answered = self.memory.placement.answered(node, self.now.t)
        return [one for one in self.memory.placement.successors(node) if one.started <= answered]

    def process(self, node: str, until: float = inf) -> Process:
        """Return a node's latest process that started by ``until``."""
        successors = reversed(self.memory.placement.successors(node))
        return next((one for one in successors if one.started <= until), Process())

    def within(self, layer: str, without: frozenset[str] = frozenset()) -> View:
        """Return the view of a layer's nodes and their history (of all nodes, for an unknown layer).

        The nodes in ``without`` are left out of the view's roster. Views are cached.

        A layer is a part of the network whose nodes are compared with each other, such as execution or
        consensus.
        """
        memory = self.memory.by_layer.get(layer)
        if memory is None and not without:
            return self
        if (layer, without) not in self._layers:
            members = self.memory.layers.members.get(layer, self.roster.names)
            included = frozenset(members) - without
            roster = Roster(
                tuple(node for node in self.roster.nodes if node.name in included), self.roster.hits
            )
            self._layers[layer, without] = replace(self, roster=roster, memory=memory or self.memory)
        return self._layers[layer, without]

    def of_layer(self, node: str) -> View:
        """Return the view in which a node's heights and blocks are comparable with all others."""
        return self.within(self.memory.layers.of(node).layer) if self.memory.by_layer else self

    @cached_property
    def _layers(self) -> dict[tuple[str, frozenset[str]], View]:
        return {}

    def running(self) -> tuple[str, ...]:
        """Return the nodes that should be running now, except helpers, in the network's order."""
        return self._running

    @cached_property
    def _running(self) -> tuple[str, ...]:
        if not self.now.has_stopped_nodes:
            return self.roster.members
        return tuple(n for n in self.roster.members if self.is_running(n))

    @cached_property
    def top_height(self) -> tuple[float | None, bool]:
        """Return (greatest known height of a running node, whether some node's height is unknown).

        A node with an unknown height may be higher than the result. Nodes that have never reported a height
        are ignored.
        """
        unobserved = observations.unobserved(self, ("height",))
        reporting = self.memory.series("height")  # the nodes that have reported a height
        # ``PENDING`` means only that a node was last polled before the window opened; its height is used.
        unknown = {node for node, (outcome, _) in unobserved.items() if outcome is not Observed.PENDING}
        heights = [
            None if node in unknown else self.fact(node, "height")
            for node in self._running
            if node in reporting
        ]
        highest = max((height for height in heights if isinstance(height, int | float)), default=None)
        return highest, None in heights

    @cached_property
    def earlier_top_heights(self) -> Mapping[str, float]:
        """For each node whose response is older than the others, the greatest height at that time."""
        return time_alignment.earlier_tops(self, "height", self._running)

    @cached_property
    def possible_fork_depths(self) -> Mapping[str, Depth]:
        """Estimate, for each node, how deep an undetected fork could be.

        A fork shows when two nodes report different hashes for one height. Nodes that never report ``head``
        at the same height cannot be compared, so they could be on different chains unnoticed.
        """
        poll_s = self.memory.visibility.poll_interval_s("head")
        # Nodes on one chain need some time to report a common block, so ignore branches newer than that.
        wait_s = branches.LINK_SAMPLES * self.sample_s + branches.LINK_POLLS * poll_s
        return branches.possible_fork_depths(self.memory.ledgers["head"], self._running, self.now.t - wait_s)

    def targets(self, targets: Targets) -> tuple[str, ...]:
        """Return the nodes that the target fields select, running or not; all but helpers by default.

        A node that was Byzantine when the window opened is never a target.
        """
        nodes = self.roster.members
        if has_selector(targets):
            # ``selected`` has a (condition, node) pair for each node that meets a ``where`` condition.
            nodes = self.roster.select(targets, lambda node, where: (where, node) in self.selected)
        byzantine = self.memory.byzantine_since
        return tuple(n for n in nodes if byzantine.get(n, inf) > self.since) if byzantine else nodes

    def chosen(self, targets: Targets) -> tuple[str, ...]:
        """Return the honest nodes that the target fields select; the running ones by default."""
        if not has_selector(targets):
            return self.running()
        return tuple(n for n in self.targets(targets) if self.is_running(n) or not self.is_turning(n))

    def judged(self, targets: Targets) -> tuple[str, ...]:
        """Return the targets that should be running now."""
        if not has_selector(targets):
            return self.running()
        return tuple(n for n in self.targets(targets) if self.is_running(n))

    def ran(self, targets: Targets, fact: str = "") -> tuple[str, ...]:
        """Return the targets that should have been running at some time in the window, or changed ``fact``.

        A node that is being stopped can go on responding, and no state exempts it from safety.
        """
        return tuple(
            node
            for node in self.targets(targets)
            if self.is_running(node) or self._ran_earlier(node) or (fact and self._has_changed(node, fact))
        )

    def _has_changed(self, node: str, fact: str) -> bool:
        since = self.last_before(node, self.since)
        is_constant = self.memory.interval(fact) is None  # a chain's last block may be from before the stop
        if is_constant and len({value for _, value in self.memory.values(fact, node, since)}) > 1:
            return True
        reports = (self.memory.series(fact).get(node), self.memory.texts.get(fact, {}).get(node))
        return any(
            t > self.since + self.sample_s and value is not None
            for series in reports
            if series
            for t, value in zip(series.times[-2:], series.values[-2:], strict=True)
        ) or any(one.node == node and one.t > since for one in self.memory.decreases.get(fact, ()))

    def _ran_earlier(self, node: str) -> bool:
        """Return whether a node that is now stopped counts as having run during this window.

        It must have stopped after the window opened. It then counts if it was observed in the window. A node
        that was not observed counts only if it ran for long enough to leave a gap in the observations.
        """
        downtimes = self.memory.down.get(node)
        if not downtimes:
            return False
        down_since, _ = downtimes[-1]
        window_start = self.since
        if down_since <= window_start:
            return False
        # An empty fact name stands for the node itself.
        was_observed = not observations.is_never_observed(self, node, fact="")
        return was_observed or bool(observations.history_gaps(self, node, fact=""))

    def node(self, name: str) -> NodeView:
        """Return a node's state; a node that was never observed has no response."""
        return self.now.nodes.get(name) or NodeView(name, answers=None)

    def lacks(self, name: str, fact: str) -> NodeEvidence:
        """Return the evidence "does not report FACT" for the node ``name``, with the cause if it is known.

        If the node responds and has errors recorded per fact, the cause is the error of this fact's query.
        Otherwise it is the node's overall error. Without an error, point out a fact that no node has ever
        reported.
        """
        if observations.is_measured(self, fact):
            return Observed.GAP, f"has no {fact}: {UNKNOWN_BECAUSE.get(fact, NO_PROCESSES)}"
        node = self.node(name)
        reason = node.why
        # Find the fact that is actually queried: "height" for the computed fact "lag", and also for a phrase
        # such as "height as a number or a point".
        source_fact = observations.derived_from(self, fact).split(" ")[0]
        error_by_fact = self.memory.fact_errors.get(name) if node.answers else None
        if error_by_fact is not None:
            sources = [fact, source_fact]
            if source_fact == "height":
                sources.append("head")  # the query for the head also provides the height
            reason = next((error_by_fact[source] for source in sources if source in error_by_fact), "")
        if hint := separator_hint(source_fact, node.facts.get(source_fact)):
            reason = f"it is text{hint}"
        if not reason and source_fact not in self.memory.known:
            reason = f"no node ever did: map {source_fact} in 'observe'"
            if source_fact in self.memory.layers.declared_facts:
                reason = "no node ever did: check its path in 'observe'; for a metric, use '|| 0' or absent()"
        return Observed.GAP, f"does not report {fact}" + (f" ({reason})" if reason else "")

    def names(self, fact: str) -> Mapping[str, bool]:
        """Return node → whether that node is the one that ``fact`` refers to.

        This is for facts whose value identifies a node. For example, if n1 and n2 both report n1 as their
        ``leader``, the result is ``{"n1": True, "n2": False}``. It is empty if no value identifies a node.
        """
        if fact not in self._named:
            facts = {n: node.facts for n, node in self.now.identifiable.items()}
            addresses = {node.name: node.address for node in self.roster.nodes}
            self._named[fact] = resolve_node_reference(fact, facts, addresses)
        return self._named[fact]

    @cached_property
    def _named(self) -> dict[str, Mapping[str, bool]]:
        return {}

    def fact(self, node: str, name: str) -> Any:
        """Return the value that a node last reported, or None. ``height`` falls back on that of ``head``."""
        facts = self.node(node).facts
        value = facts.get(name)
        if value is None and name == "height" and is_point(facts.get("head")):
            return facts["head"][0]  # a point is [height, hash]
        if value is None and observations.is_measured(self, name):
            return self.memory.number(name, node, self.now.t)
        return value
