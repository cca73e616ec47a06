"""Tracking of each node's commanded status, responsiveness and facts across journal events."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from math import inf, nextafter
from types import MappingProxyType
from typing import Any, NamedTuple

from faults.bounds import is_point
from faults.model import ClockCondition
from runner.judge.state.desired_state import AppliedState, ModelTimeline
from runner.judge.state.startup_grace import StartupGrace
from runner.predicates.fact_history import FactHistory
from runner.predicates.sample_changes import Change
from runner.predicates.snapshot import NodeView
from runner.predicates.visibility import STARTUP_GRACE_S
from runner.records.events.nodes import DownEvent, ExitedEvent, ReadyEvent, ReplaceEvent, StartedEvent
from runner.records.events.observations import NodeEntry, SampleEvent
from runner.records.events.run import RunEvent

BEFORE_S = 0.5
"""Lookahead: a sample in flight when a node is taken down may already show it unresponsive."""
AFTERWARDS_S = 0.25
"""Lookback: a sample taken this soon after a node's start or resumption may still show it unresponsive."""
STALE_S = 3.0
"""A response is stale if its clock lags the modeled clock by more than this."""

NUMBERS = (int, float)
NOTHING: Mapping[str, Any] = MappingProxyType({})

Clocks = Sequence[Mapping[str, Any]]
"""The clock conditions by node, for each of several consecutive model states."""


class ParsedEntry(NamedTuple):
    """A parsed sample entry, shared by nodes that have the same entry and previous facts."""

    facts: Mapping[str, Any]
    """All current facts."""
    changed: Mapping[str, Any]
    points: Mapping[str, Sequence[Sequence[Any]]]
    is_new: bool
    answers: Any
    """Whether the node responds; ``...`` if the entry does not specify it."""
    why: str | None
    response: str
    clock_error: float | None
    requested: Mapping[str, float | None]
    """The request time of each fact that is polled less often than the samples."""
    routine_up_to: float
    """The entry only updates values at nodes whose usual clock error is at most this; otherwise -inf."""
    toggled: Sequence[str]
    """The facts that have appeared or disappeared."""
    confirms: bool
    fact_errors: Mapping[str, str] | None

    @classmethod
    def of(cls, before: Mapping[str, Any], entry: NodeEntry, *, key: bool) -> ParsedEntry:
        """Parse one node's entry in a sample, and merge it with the node's previous facts, ``before``.

        An entry normally has only the facts that changed, with None for a fact that disappeared. If ``key``
        is true, the sample is a keyframe, and the entry has all facts.

        The result also has flags that let ``apply_sample`` skip work for an ordinary entry.
        """
        # This runs for every distinct entry of every sample, so its steps are not separate functions.
        changed = entry.get("facts")
        points = entry.get("points")  # fact → newly reported blocks, as (height, hash)
        if key and "facts" in entry:
            # A fact absent from a keyframe is no longer reported.
            removed = {name: None for name in before if name not in (changed or ())}
            changed = {**removed, **(changed or NOTHING)}
        facts = {**before, **changed} if changed else before

        # The reason for a failure is None if the entry changes neither it nor the node's responsiveness.
        reason = str(entry.get("why") or "") if "answers" in entry or "why" in entry else None
        # Fact → the time of its request, for facts that are polled less often than the samples.
        requested = entry.get("observed") or NOTHING
        # The facts that have appeared or disappeared.
        toggled = [
            name for name, value in (changed or NOTHING).items() if value is None or before.get(name) is None
        ]

        # A node that reports no height of its own gets the height of its ``head``.
        if facts.get("height") is None:
            if changed and "head" in changed:
                changed = _with_height(changed)
                if "head" in toggled:
                    toggled.append("height")
            if "head" in requested:
                requested = {**requested, "height": requested["head"]}

        # ``apply_sample`` has a fast path for an entry that only updates values and is not stale. An entry is
        # stale if its clock offset is over ``STALE_S`` below the node's usual one. Several nodes can share
        # this result, so ``routine_up_to`` is the highest usual offset at which the fast path applies.
        clock_error = facts.get("clock_error")
        clock_error = clock_error if isinstance(clock_error, NUMBERS) else None
        is_new = bool(changed or points)
        only_updates_values = is_new and reason is None and not (toggled or requested)
        if not only_updates_values:
            routine_up_to = -inf  # no node
        elif clock_error is None:
            routine_up_to = inf  # every node
        else:
            routine_up_to = clock_error + STALE_S  # at a larger usual offset, the response may be stale

        confirms = "confirmed" in entry
        # Positional arguments are faster than keywords.
        return cls(
            facts,
            changed or NOTHING,
            points or NOTHING,
            is_new,
            entry.get("answers", ...),  # ``...`` means that the responsiveness is unchanged
            reason,
            entry.get("response", "none"),
            clock_error,
            requested,
            routine_up_to,
            toggled,
            confirms,
            entry.get("fact_errors"),
        )


def _with_height(facts: Mapping[str, Any]) -> Mapping[str, Any]:
    """Add the height of ``head`` to facts that have no ``height`` of their own."""
    if facts.get("height") is not None:
        return facts
    return {**facts, "height": facts["head"][0] if is_point(facts.get("head")) else None}


class NodeTracker:
    """The state of all nodes. ``History`` supplies the events, the commanded states and the memory."""

    def __init__(
        self,
        line: ModelTimeline,
        memory: FactHistory,
        zero: float = -inf,
        ready_times: Mapping[str, Sequence[float]] | None = None,
    ) -> None:
        """Track nodes against ``line``, the states that faults command, and store their facts in ``memory``.

        ``zero`` is the end of the steady state. ``ready_times`` has the times at which each node's readiness
        check passed. Both are given only if they are known ahead.
        """
        self._grace = StartupGrace(memory, ready_times)
        self._steady_state_end = zero
        """The end of the steady state, if known ahead. No fault can show in a sample up to then."""
        self._reported: set[tuple[str, str]] = set()
        """The (node, fact) pairs that have had a value at least once."""
        self._model_timeline = line
        self._memory = memory
        self._starting: dict[str, float] = {}
        """Node → when its start-up grace began: the time in which it need not respond yet."""
        self._replacing: set[str] = set()
        """Nodes whose container Seatrial is replacing."""
        self._awaiting_exit: set[str] = set()
        """Nodes due for a restart that have not exited yet. Their responses come from the old process."""
        self._just_restarted: set[str] = set()
        """Nodes restarted around the time of the latest sample."""
        self._stopped_by_fault: set[str] = set()
        self._grace_used_s: dict[str, float] = {}
        """The start-up grace that each node has used without responding."""
        self._not_running: set[str] = set()
        """Nodes that were down, paused or still starting at the latest sample."""
        self._wiped: dict[str, float] = {}
        """Node → when a fault wiped its disk, until its first response after that."""
        self._started: dict[str, float] = {}
        """Node → when its first process started."""
        self._answered: set[str] = set()
        """Nodes that have responded at least once."""
        self._settled: set[str] = set()
        """Nodes that were running from the beginning, or have completed their first start."""
        self._failure_reasons: dict[str, str] = {}
        """Per node, the reason why some of its queries fail."""
        self._unready: dict[str, str] = {}
        """Nodes whose readiness check has not passed since their start, with the reason."""
        self._with_ready_check: frozenset[str] = frozenset()
        """Nodes that have a readiness check."""
        self._responsive: dict[str, bool | None] = {}
        """The last reported responsiveness of each node. Samples contain only changes."""
        self._usual_offsets: dict[str, float] = {}
        """Each node's clock offset at its first response, in seconds."""

    # -- events

    def record_header(self, event: RunEvent) -> None:
        """Record which nodes of a ``run`` event have a readiness check."""
        self._with_ready_check = frozenset(
            node["name"] for node in event.get("nodes", ()) if node.get("ready")
        )
        self._grace.record_header(event)

    def ready(self, event: ReadyEvent) -> None:
        """Record that a node's readiness check started or stopped passing."""
        if event.get("up"):
            self._unready.pop(event["node"], None)
            self._grace.ready(event["node"], float(event["t"]))
        else:
            self._unready[event["node"]] = str(event.get("why") or "")

    def down(self, event: DownEvent | ExitedEvent) -> None:
        """Record that a node's process ended."""
        self._awaiting_exit.discard(event["node"])
        expected = event.get("event") == "down" or bool(event.get("expected"))
        self._grace.stopped(event["node"], float(event["t"]), expected=expected)
        if event["node"] in self._with_ready_check:
            self._unready[event["node"]] = "its readiness check has not passed since it exited"

    def changed(self, change: AppliedState) -> None:
        """Record the nodes whose disk is wiped, or that are restarted, by a change of the active faults."""
        self._wiped |= dict.fromkeys(change.wiped(), change.at)
        # Look only at the instant of this change. The range excludes its start, so begin one float earlier.
        just_before = nextafter(change.at, -inf)
        restarted = self._model_timeline.restarted(just_before, change.at)
        self._awaiting_exit |= restarted
        self._starting |= dict.fromkeys(restarted, change.at)

    def started(self, event: StartedEvent) -> None:
        """Record that a node's process started."""
        node = event["node"]
        self._awaiting_exit.discard(node)
        if node not in self._started:
            self._started[node] = float(event["t"])
            # Any node's status can depend on the first starts, so make the next sample recompute them all.
            self._settled.clear()
        if event.get("why") != "first":
            self._memory.restarts.setdefault(node, []).append(float(event["t"]))

    def replace(self, event: ReplaceEvent) -> None:
        """Record that Seatrial has begun or finished replacing a node's container.

        The node counts as starting for as long as the replacement takes. Its start-up grace, the time in
        which it need not respond, begins again when the replacement is done.
        """
        self._starting[event["node"]] = float(event["t"])
        if event["done"]:
            self._replacing.discard(event["node"])
        else:
            self._replacing.add(event["node"])

    def exited(self, event: ExitedEvent) -> None:
        """Record an exit. An expected exit starts the node's startup grace period."""
        self.down(event)
        if event.get("expected"):
            self._starting[event["node"]] = float(event["t"])

    # -- samples

    def unobserved_views(
        self, t: float, names: Iterable[str], before: Mapping[str, NodeView]
    ) -> dict[str, NodeView]:
        """Return the view of every node at a time without a sample.

        ``before`` has the views of the previous sample, whose facts are kept.
        """
        commanded = self._commanded_status(t)
        return {
            name: NodeView(
                name,
                status=self._status(name, t, commanded.get(name, "running"), view=None),
                answers=None,
                facts=before[name].facts if name in before else {},
                why="not observed",
            )
            for name in names
        }

    def apply_sample(
        self, event: SampleEvent, names: Iterable[str], before: Mapping[str, NodeView]
    ) -> dict[str, NodeView]:
        """Update the nodes from a sample, and return the new view of every node.

        A sample contains only changes, which are applied to the previous views (``before``). New values are
        also added to the facts' history.

        The loop runs for every node in every sample, so it has an inline fast path for the usual case: a
        running node responds again with new values.
        """
        t = float(event["t"])
        entries = event.get("nodes") or {}
        is_key_frame = bool(event.get("key"))
        commanded = self._commanded_status(t)
        self._just_restarted = self._model_timeline.restarted(t - AFTERWARDS_S, self._horizon(t))
        clocks = self._recent_clock_faults(t)
        has_transitions = bool(commanded) or self._has_node_in_transition()
        views: dict[str, NodeView] = {}
        changes: list[Change] = []
        cache: dict[tuple[int, int], ParsedEntry] = {}  # Many nodes share their entry and previous facts.
        self._record_logged_values(t, event)
        allows_fast_path = not (has_transitions or clocks or self._wiped)

        for name in names:
            view, entry = before.get(name), entries.get(name)
            if view is None:
                view = NodeView(name, answers=None)
            if entry is not None:
                cache_key = id(view.facts), id(entry)
                parsed = cache.get(cache_key)
                if parsed is None:
                    parsed = cache[cache_key] = ParsedEntry.of(view.facts, entry, key=is_key_frame)
                # The comparison is true if the entry only updates values, and its clock reading is not stale.
                if (
                    allows_fast_path
                    and view.answers
                    and self._usual_offsets.get(name, inf) <= parsed.routine_up_to
                ):
                    # The fast path: the same result as ``_apply_entry`` gives for such an entry.
                    changes.append((name, parsed.changed, parsed.points))
                    # Skip NodeView's slower constructor. The last fields are ``response`` and ``grace``.
                    view = tuple.__new__(
                        NodeView,
                        (name, view.status, True, parsed.facts, view.why, view.unready, "none", "none"),
                    )
                else:
                    view = self._apply_entry(t, view, parsed, clocks, changes)
            # Recompute the status, unless the node is already running and nothing can have changed that.
            if (
                has_transitions
                or name not in self._settled
                or view.status != "running"
                or view.unready is not None
            ):
                view = self._with_model_status(t, view, commanded.get(name, "running"))
            views[name] = view

        self._memory.record(t, changes)
        self._record_unchained_heights(event)
        # Record the earlier blocks that the nodes reported again.
        if any(parsed.confirms for parsed in cache.values()):
            for name, entry in entries.items():
                self._memory.confirm(t, name, entry.get("confirmed", NOTHING))
        return views

    def _recent_clock_faults(self, t: float) -> Clocks:
        """Return the clock faults that may show in the sample at ``t``.

        The faults can change around ``t``, so the list has one mapping (node → clock fault) for each state of
        the faults near that time. The list is empty if no clock is skewed in any of them.
        """
        states = self._model_timeline.states(t - STALE_S / 2, self._horizon(t))
        clocks = [state.get("clocks") or {} for state in states]
        return clocks if any(clocks) else []

    def _has_node_in_transition(self) -> bool:
        """Return whether some node is stopped, restarting or not ready, so that statuses need updating."""
        return bool(
            self._just_restarted
            or self._stopped_by_fault
            or self._starting
            or self._unready
            or self._not_running
            or self._grace.judged  # nodes to which expectations apply although they are not ready yet
        )

    def _record_unchained_heights(self, event: SampleEvent) -> None:
        """Record the sample's evidence that a fact's block hashes do not commit to their ancestors.

        With chained hashes, two nodes that share block 10 also share block 9. The sample's ``unchained``
        lists the heights that break this rule, as state roots can. Fork checks must then compare the older
        blocks too.

        Each height comes with the length of the list of recent blocks in which it was seen.
        """
        for fact, heights in (event.get("unchained") or {}).items():
            for memory in self._memory.with_layers():
                if fact in memory.ledgers:
                    unchained = memory.ledgers[fact].unchained
                    unchained.update((height, list_length) for height, list_length in heights)

    def _with_model_status(self, t: float, view: NodeView, commanded: str) -> NodeView:
        """Return a node's view with its status, readiness and start-up grace at ``t``; record its downtime.

        ``commanded`` is the status that the faults give the node: running, paused or down.
        """
        name = view.name
        status = self._status(name, t, commanded, view)
        # Open or close the node's downtime.
        if status != "running" or name in self._not_running:
            self._update_downtime(name, t, status)
        unready = self._unready.get(name)
        grace = self._grace.state(name, t) if status == "running" else "none"
        if view.status == status and view.unready == unready and view.grace == grace:
            return view
        return view._replace(status=status, unready=unready, grace=grace)

    def _apply_entry(
        self, t: float, old: NodeView, parsed: ParsedEntry, clocks: Clocks, changes: list[Change]
    ) -> NodeView:
        """Apply a node's entry in the sample at ``t`` to its ``old`` view, and return the new view.

        The entry's new values are appended to ``changes``. The node's responsiveness, errors and observation
        gaps are recorded too.

        A response whose clock reading is too old counts as no observation. ``clocks`` has the recent clock
        faults, so that injected skew is not mistaken for age.
        """
        name, last_answers = old.name, self._responsive.get(old.name)
        # An entry states whether the node responds only when that changes; ``...`` means unchanged.
        answers = last_answers if parsed.answers is ... else parsed.answers
        keeps_responding = last_answers is True and answers
        if not keeps_responding or self._starting:  # a response can also end a node's start-up
            self._record_responsiveness(t, name, answers)

        # After a disk wipe, the node's earlier values no longer apply, so its history starts again.
        if self._wiped and answers and self._has_lost_its_disk(name, t):
            del self._wiped[name]
            self._memory.forget(name)
            changes.append((name, _with_height(parsed.facts), parsed.points))
        elif parsed.is_new:
            changes.append((name, parsed.changed, parsed.points))
        # Some facts have appeared or disappeared (``toggled``), or have a request time of their own.
        if parsed.toggled or parsed.requested:
            self._record_fact_visibility(t, name, parsed)

        if parsed.why is not None:  # None means that the reason for failures is unchanged
            self._failure_reasons[name] = parsed.why
            self._memory.fact_errors[name] = parsed.fact_errors
        reason = self._failure_reasons.get(name, "")

        # A stale response, recognised by the old time in it, proves nothing about the node's current state.
        offset = parsed.clock_error
        if answers and offset is not None:
            usual_offset = self._usual_offsets.get(name)
            # Without a clock fault, check only clocks that lag far behind their usual offset.
            may_be_stale = clocks or usual_offset is None or usual_offset - offset > STALE_S
            if may_be_stale and (age_s := self._response_age_s(t, name, offset, clocks)) > STALE_S:
                answers = None
                reason = f"its response is {age_s:.0f} s old, or its clock is that far behind"

        if answers is not old.answers:
            self._record_node_visibility(t, name, answers)
        # ``response`` is what the node sent instead of a usable response: "error", "invalid" or "none".
        response = old.response if parsed.why is None else parsed.response
        return NodeView(name, old.status, answers, parsed.facts, reason, old.unready, response)

    def _has_lost_its_disk(self, node: str, t: float) -> bool:
        """Return whether a response at ``t`` is the first one after a wipe, not a late one from before it."""
        if t <= self._wiped.get(node, inf):  # a sample can be journaled after a change that it precedes
            return False
        if self._has_restarted_since_wipe(node, t):
            return True
        # No start is recorded since the wipe. The response is late if the old process has yet to exit, if
        # the sample precedes the restart, or if the node should be down.
        precedes_restart = t < self._starting.get(node, t)
        is_from_old_process = node in self._awaiting_exit or precedes_restart
        return not is_from_old_process and self._model_timeline.status(t, node) != "down"

    def _has_restarted_since_wipe(self, node: str, t: float) -> bool:
        """Return whether a node has restarted between the wipe of its disk and ``t``."""
        return any(self._wiped.get(node, inf) <= at <= t for at in self._memory.restarts.get(node, ()))

    def _record_logged_values(self, t: float, event: SampleEvent) -> None:
        """Record the fact values that the sample at ``t`` took from the nodes' logs.

        Also record the facts for which some log lines were dropped, because their history is then incomplete.
        """
        lines = event.get("logged") or {}
        # Skip a node from its restart after a wipe until its first response: the lines of its old process
        # cannot be told from those of the new one. With ``t=inf``, a restart at any time counts.
        usable = {
            node: node_lines
            for node, node_lines in lines.items()
            if not self._has_restarted_since_wipe(node, t=inf)
        }
        self._memory.record_logged(t, usable)
        # ``skipped`` lists each node's facts of which some log lines were dropped.
        for node, facts in (event.get("skipped") or {}).items():
            self._memory.skipped_lines |= {(fact, node): t for fact in facts}

    def _record_fact_visibility(self, t: float, node: str, parsed: ParsedEntry) -> None:
        """Record when a node's facts were polled, and open or close their observation gaps.

        ``parsed.toggled`` lists the facts that appeared or disappeared in the sample at ``t``.
        """
        visibility = self._memory.visibility
        visibility.polled(t, node, parsed.requested)
        for fact in parsed.toggled:
            # A fact that disappeared is unobserved since the previous sample.
            if parsed.changed[fact] is None:
                previous_sample_at, _ = self._memory.last_two_sample_times
                visibility.interrupt(previous_sample_at, node=node, fact=fact)
                continue
            # A fact that first appears after the start-up grace was unobserved since the end of that grace.
            if (node, fact) not in self._reported:
                self._reported.add((node, fact))
                grace_end = self._started.get(node, 0.0) + STARTUP_GRACE_S
                if t > grace_end:
                    visibility.interrupt(grace_end, node=node, fact=fact)
            visibility.resume(t, node=node, fact=fact)

    def _record_node_visibility(self, t: float, node: str, answers: bool | None) -> None:
        """Record that a node has begun or ceased to respond, so that predicates know the gaps in its data.

        ``answers`` is True if the node responded at ``t``, False if it failed to, and None if Seatrial could
        not observe it. Without a response, a gap begins at the previous sample. Only False is the node's own
        failure, so only then is the node also marked as silent.
        """
        visibility = self._memory.visibility
        previous_sample_at = self._memory.last_two_sample_times[0]
        if answers:
            visibility.resume(t, node=node)
        else:
            visibility.interrupt(previous_sample_at, node=node)
        if answers is False:
            visibility.fall_silent(node, previous_sample_at)
        else:
            visibility.silent.pop(node, None)

    def _record_responsiveness(self, t: float, node: str, answers: bool | None) -> None:
        """Record whether a node responds in the sample at ``t``; ``answers`` is None if that is unknown.

        The first response after a restart ends the node's ``starting`` status, so that it is judged again.
        """
        self._responsive[node] = answers
        if answers:
            self._answered.add(node)
            self._grace_used_s.pop(node, None)
            if node in self._starting and self._is_back(node, t):
                self._grace.begin_judging(node, began=self._starting.pop(node))

    def _response_age_s(self, t: float, node: str, offset: float, clocks: Clocks) -> float:
        """Estimate how many seconds old a node's response is, from the clock reading in it.

        ``offset`` is that reading minus the true time. For example, a node's offset is usually +1 s, and a
        fault adds 10 s of skew, so +11 s is expected. A response with an offset of +6 s is then 5 s old.

        ``clocks`` has the clock faults, by node, of each recent model state.
        """
        node_clocks = [state.get(node) for state in clocks] if clocks else ()
        if not node_clocks or not any(node_clocks):
            # The first offset that the node shows without a clock fault becomes its usual offset.
            usual_offset = self._usual_offsets.setdefault(node, offset)
            return usual_offset - offset
        # The skew may be changing. Assume its lowest value in the last second, which gives the lowest age.
        times = (t - 1.0, t - 0.5, t)
        injected_skew_s = min(
            ClockCondition.read(clock).error_at(at) if clock else 0.0 for clock in node_clocks for at in times
        )
        return injected_skew_s + self._usual_offsets.get(node, 0.0) - offset

    def _horizon(self, t: float) -> float:
        """Return the time up to which fault changes may already show in a sample dated ``t``.

        Sampling takes time, so that is a little after ``t``, except up to the steady state, when there are no
        faults.
        """
        return t if t <= self._steady_state_end else t + BEFORE_S

    def _commanded_status(self, t: float) -> dict[str, str]:
        """Return the nodes that the model has paused or down around ``t``, with their status."""
        timeline = self._model_timeline
        start, end = t - AFTERWARDS_S, self._horizon(t)
        # Nodes that are suspended at a crash point count as paused.
        commanded = dict.fromkeys(timeline.suspended(start, end), "paused")
        # If the membership ever changes, nodes that may have left count as down.
        if timeline.membership.times:
            commanded |= dict.fromkeys(timeline.membership.away(start, end), "down")
        # Add the nodes that faults stop. A node that is down at any time in the range stays "down".
        for change in timeline.between(start, end):
            for node, status in change.state.get("status", {}).items():
                if status and commanded.get(node) != "down":
                    commanded[node] = str(status["is"])
        return commanded

    def _status(self, node: str, t: float, commanded: str, view: NodeView | None) -> str:
        """Return a node's status at ``t``: running, starting, paused or down.

        ``commanded`` is the status that the faults give the node. A node that should run is still "starting"
        until it responds or its start-up grace runs out. This method also begins and ends that grace;
        ``_starting`` holds the time at which it began.

        ``view`` is None if there is no sample at ``t``.
        """
        if commanded != "running":
            self._note_stop(node, t, commanded)
            return commanded
        # The fault that stopped the node has just ended, so its grace begins. Backdate that beginning by any
        # grace that the node used before it was paused.
        if node in self._stopped_by_fault:
            self._stopped_by_fault.discard(node)
            self._starting[node] = t - self._grace_used_s.setdefault(node, 0.0)
        if node in self._just_restarted and view is not None and not view.answers:
            return "starting"

        first_started = self._started.get(node)
        if first_started is not None and t < first_started + AFTERWARDS_S:
            return "down"  # The sample was taken before or during the start.
        if self._started and first_started is None and node not in self._answered:
            return "down"  # Other nodes have started, so this one waits for a later step.

        if node in self._replacing:
            return "starting"
        if node in self._starting:
            answers_again = view is not None and view.answers and self._is_back(node, t)
            is_within_grace = not answers_again and self._grace.excuses(node, self._starting[node], t)
            if is_within_grace:
                return "starting"
            self._end_grace(node, has_responded=bool(answers_again))
        self._settled.add(node)  # later samples need not recompute the status while nothing changes
        return "running"

    def _end_grace(self, node: str, *, has_responded: bool) -> None:
        """End the start-up grace of a node that has responded or run out of time; it counts as running."""
        if has_responded:
            self._grace_used_s.pop(node, None)
        self._grace.begin_judging(node, began=self._starting.pop(node))
        self._awaiting_exit.discard(node)

    def _note_stop(self, node: str, t: float, status: str) -> None:
        """Record that a fault keeps a node down or paused at ``t``, and how much start-up grace it has used.

        A node that is down gets a full grace at its next start. A pause does not renew the grace, or repeated
        pauses would excuse a node that never responds. For example, a node that stays silent for 2 s between
        two pauses has about 2 s less grace after the second.
        """
        if status != "paused":
            self._grace_used_s.pop(node, None)
        elif node not in self._stopped_by_fault and node in self._grace_used_s:
            # The pause has just begun, and the node has not responded since its last stop. If its grace is
            # already over, the used time becomes infinite. ``BEFORE_S`` and ``AFTERWARDS_S`` are the margins
            # around a pause, in which the process runs although it counts as paused.
            grace_began = self._starting.get(node, -inf)
            self._grace_used_s[node] = t + BEFORE_S + AFTERWARDS_S - grace_began
        self._stopped_by_fault.add(node)

    def _is_back(self, node: str, t: float) -> bool:
        """Return whether a response at ``t`` shows that a node is back from its restart.

        The response must come from the new process. So the old process must have exited, and the sample must
        not precede the restart.
        """
        # Older journals record no limit for a node's start-up time. There, it must pass its readiness check.
        awaits_readiness = node in self._unready and node not in self._grace.limits
        if awaits_readiness or node in self._awaiting_exit:
            return False
        restarted_at = self._starting.get(node, t)
        return t >= restarted_at

    def _update_downtime(self, node: str, t: float, status: str) -> None:
        """Open or close the node's interval of downtime when its status changes."""
        spans = self._memory.down.setdefault(node, [])
        if status == "running":
            self._not_running.discard(node)
            down_since, _ = spans[-1]
            spans[-1] = (down_since, t)
        elif node not in self._not_running:
            self._not_running.add(node)
            spans.append((t, None))
