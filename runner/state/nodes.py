"""Each node's responsiveness and facts, as the samples change them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import repeat
from math import inf
from operator import itemgetter, le
from types import MappingProxyType
from typing import Any, NamedTuple

from faults.bounds import is_point
from faults.model import ClockCondition
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.placement import Side
from runner.evidence.observed.sample_changes import Change
from runner.evidence.observed.snapshot import NodeView
from runner.evidence.observed.visibility import STARTUP_GRACE_S
from runner.records.events.nodes import (
    DownEvent,
    ExitedEvent,
    HaltedEvent,
    ReadyEvent,
    ReplaceEvent,
    StartedEvent,
    StoppedEvent,
    StoppingEvent,
)
from runner.records.events.observations import NodeEntry, SampleEvent
from runner.records.events.run import RunEvent
from runner.state.desired_state import AppliedState, ModelTimeline
from runner.state.node_timeline import BEFORE_S, NodeTimeline

CLOCK_SLACK_S = 0.05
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
    every_s: Mapping[str, float] = NOTHING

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
        requested = entry.get("observed") or NOTHING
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

        confirms = "confirmed" in entry or "denied" in entry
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
            entry.get("every_s", NOTHING),
        )


_UNCHANGED = ParsedEntry.of(NOTHING, {}, key=False)
_STATUS, _ANSWERS, _FACTS, _WHY = (
    itemgetter(NodeView._fields.index(name)) for name in ("status", "answers", "facts", "why")
)
_NEW_FACTS, _CHANGED, _POINTS, _ROUTINE_UP_TO = (
    itemgetter(ParsedEntry._fields.index(name)) for name in ("facts", "changed", "points", "routine_up_to")
)
_PLAIN = repeat(None), repeat("none"), repeat("none")
"""A view's ``unready``, ``response`` and ``grace``, unless its status is set afterwards."""


def _with_height(facts: Mapping[str, Any]) -> Mapping[str, Any]:
    """Add the height of ``head`` to facts that have no ``height`` of their own."""
    if facts.get("height") is not None:
        return facts
    return {**facts, "height": facts["head"][0] if is_point(facts.get("head")) else None}


def _shows_until(event: SampleEvent) -> float:
    """Return the latest time at which a command can have had an effect that the sample shows."""
    if "took_s" in event:
        return event["t"] + event["took_s"] + CLOCK_SLACK_S
    # The age of a value that has not changed is no effect.
    has_changes = any(entry.keys() - {"observed"} for entry in (event.get("nodes") or {}).values())
    return inf if has_changes or any(map(event.get, ("graph", "processes", "reach"))) else event["t"]


class NodeTracker:
    """Applies samples to the nodes' views, and gives each view the status that the timeline has."""

    def __init__(self, line: ModelTimeline, memory: FactHistory, zero: float = -inf) -> None:
        """``zero`` is the end of the steady state, if known ahead: no fault shows in a sample up to then."""
        self._model_timeline, self._memory, self._steady_state_end = line, memory, zero
        self._states = memory.states if isinstance(memory.states, NodeTimeline) else NodeTimeline(line)
        memory.states = self._states
        self._first_sample = inf
        self._unsettled: set[str] = set()
        self._reported: set[tuple[str, str]] = set()
        """The (node, fact) pairs that have had a value at least once."""
        self._wiped: dict[str, float] = {}
        """Node → when a fault wiped its disk, until its first response after that."""
        self._first_started: dict[str, float] = {}
        self._former_heights: dict[str, float] = {}
        """Node → its height before a stop, until it has reached that again."""
        self._failure_reasons: dict[str, str] = {}
        self._unready: dict[str, tuple[float, str]] = {}
        """Node → since when its readiness check has not passed, and why."""
        self._with_ready_check: frozenset[str] = frozenset()
        self._responsive: dict[str, bool | None] = {}
        """The last reported responsiveness of each node. Samples contain only changes."""
        self._usual_offsets: dict[str, float] = {}
        """Each node's clock offset at its first response, in seconds."""

    # -- events

    def record_header(self, event: RunEvent) -> None:
        """Record the nodes of a ``run`` event."""
        self._with_ready_check = frozenset(
            node["name"] for node in event.get("nodes", ()) if node.get("ready")
        )
        self._states.record_header(event)

    def ready(self, event: ReadyEvent) -> None:
        """Record that a node's readiness check passed or timed out."""
        self._states.record(event)
        if event.get("up"):
            self._unready.pop(event["node"], None)
        else:
            self._unready[event["node"]] = float(event["t"]), str(event.get("why") or "")

    def down(self, event: DownEvent | ExitedEvent) -> None:
        """Record that a node's process ended."""
        self._states.record(event)
        if event["node"] in self._with_ready_check:
            self._unready[event["node"]] = (
                float(event["t"]),
                "its readiness check has not passed since it exited",
            )

    exited = down

    def changed(self, change: AppliedState) -> None:
        """Record the nodes whose disk is wiped by a change of the active faults."""
        self._wiped |= dict.fromkeys(change.wiped(), change.at)

    def started(self, event: StartedEvent) -> None:
        """Record that a node's process started."""
        self._states.record(event)
        self._first_started.setdefault(event["node"], float(event["t"]))
        if event.get("why") != "first":
            self._memory.restarts.setdefault(event["node"], []).append(float(event["t"]))

    def replace(self, event: ReplaceEvent | HaltedEvent | StoppingEvent | StoppedEvent) -> None:
        """Record the replacement of a node's container, a planned halt or a stop."""
        self._states.record(event)

    halted = stopping = stopped = replace

    # -- samples

    def unobserved_views(
        self, t: float, names: Iterable[str], before: Mapping[str, NodeView]
    ) -> dict[str, NodeView]:
        """Return the view of every node at a time without a sample, with the facts that it had ``before``."""
        views = {
            name: NodeView(
                name, answers=None, facts=before[name].facts if name in before else {}, why="not observed"
            )
            for name in names
        }
        self._add_statuses(t, views, before)
        return views

    def apply_sample(
        self, event: SampleEvent, names: Iterable[str], before: Mapping[str, NodeView]
    ) -> dict[str, NodeView]:
        """Apply a sample, which has only changes, to the views ``before``. Record and return the new ones."""
        t, entries, names = float(event["t"]), event.get("nodes") or {}, tuple(names)
        clocks = self._recent_clock_faults(t)
        self._record_logged_values(t, event)
        self._memory.placement.record(
            t, event.get("took_s"), event.get("answered_s", NOTHING), event.get("polls_s", NOTHING)
        )
        # This runs for every node in every sample, so it avoids Python-level loops over the nodes.
        old = (
            list(map(before.__getitem__, names))
            if before
            else [NodeView(name, answers=None) for name in names]
        )
        node_entries = list(map(entries.get, names))
        keys = list(zip(map(id, map(_FACTS, old)), map(id, node_entries), strict=True))
        distinct = {  # many nodes share their entry and their previous facts
            key: _UNCHANGED
            if entry is None
            else ParsedEntry.of(view.facts, entry, key=bool(event.get("key")))
            for key, (view, entry) in dict(
                zip(keys, zip(old, node_entries, strict=True), strict=True)
            ).items()
        }
        parsed = list(map(distinct.__getitem__, keys))
        # The usual case: a running node responds again with new values, and its clock reading is not stale.
        is_usual = map(le, map(self._usual_offsets.get, names, repeat(inf)), map(_ROUTINE_UP_TO, parsed))
        is_routine = list(map(all, zip(is_usual, map(_ANSWERS, old), repeat(not (clocks or self._wiped)))))
        fields = zip(names, map(_STATUS, old), repeat(True), map(_NEW_FACTS, parsed), map(_WHY, old), *_PLAIN)
        views = dict(zip(names, map(tuple.__new__, repeat(NodeView), fields), strict=True))
        changes: list[Change] = list(zip(names, map(_CHANGED, parsed), map(_POINTS, parsed), strict=True))
        if not all(is_routine):
            routine_changes, changes = changes, []
            for view, update, change, routine in zip(old, parsed, routine_changes, is_routine, strict=True):
                if routine:
                    changes.append(change)
                else:
                    views[view.name] = (
                        view if update is _UNCHANGED else self._apply_entry(t, view, update, clocks, changes)
                    )

        self._unsettled = self._add_statuses(t, views, before, _shows_until(event))
        self._memory.record(t, changes)
        self._record_unchained_heights(event)
        if any(entry.confirms for entry in distinct.values()):
            for name, entry in entries.items():
                self._memory.confirm(t, name, entry.get("confirmed", NOTHING))
                if "denied" in entry:
                    self._memory.deny(t, name, entry["denied"])
        return views

    def _recent_clock_faults(self, t: float) -> Clocks:
        """Return the clock faults that may show in the sample at ``t``."""
        states = self._model_timeline.states(t - STALE_S / 2, self._horizon(t))
        clocks = [state.get("clocks") or {} for state in states]
        return clocks if any(clocks) else []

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

    def _add_statuses(
        self, t: float, views: dict[str, NodeView], before: Mapping[str, NodeView], shows_until: float = inf
    ) -> set[str]:
        """Set the status, readiness and grace of the nodes that may not be running; return these.

        A node that responded counts as running if its stop was commanded after ``shows_until``.
        """
        self._first_sample = min(self._first_sample, t)
        since, horizon = min(t, self._memory.last_two_sample_times[0] or t), self._horizon(t)
        unsettled = {*self._states.unsettled(since, horizon), *self._unready, *self._former_heights}
        for name in (unsettled | self._unsettled) & views.keys():
            view = views[name]
            own_horizon = min(horizon, shows_until) if view.answers else horizon
            status, grace = self._states.observe(name, t, own_horizon, responds=bool(view.answers))
            unready_since, unready = self._unready.get(name, (inf, None))
            if any(unready_since < start.ready <= t for start in self._states.starts(name)):
                unready = None  # the check has passed, but its event comes later in the journal
            views[name] = view._replace(status=status, unready=unready, grace=grace)
            is_down = status != "running"
            until = t if is_down else t - (horizon - own_horizon)
            if downtimes := self._states.downtime(name).clip(self._first_sample).overlapping(-inf, until):
                self._memory.down[name] = [
                    (a, None if is_down and b >= t else min(b, t)) for a, b in downtimes
                ]
            self._follow_catching_up(t, views[name], before.get(name))
        return unsettled

    def _follow_catching_up(self, t: float, view: NodeView, before: NodeView | None) -> None:
        """Record for how long a restarted node is below its former height: at most one more grace."""
        name, height = view.name, _with_height(view.facts)["height"]
        if view.status != "running":
            if before and isinstance(former := _with_height(before.facts)["height"], NUMBERS):
                self._former_heights[name] = max(former, self._former_heights.get(name, former))
        elif name in self._former_heights and view.answers and isinstance(height, NUMBERS):
            start = next((start for start in reversed(self._states.starts(name)) if start.began <= t), None)
            is_behind = height < self._former_heights[name]
            if start and (is_behind or start.responded < t):
                limit = min(start.end + start.limit - start.began, start.interrupted)
                self._states.record_catching_up(name, start.responded, limit if is_behind else min(t, limit))
            if not is_behind:
                del self._former_heights[name]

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
        self._responsive[name] = answers

        # After a disk wipe, the node's earlier values no longer apply, so its history starts again.
        side = Side.BEFORE
        if answers and name in self._wiped:
            side = self._memory.placement.side_of_wipe(name, t, self._wiped[name])
        if side is Side.AFTER:  # an ambiguous report is forgotten in turn
            del self._wiped[name]
        if side is not Side.BEFORE:
            self._memory.forget(name)
            changes.append((name, _with_height(parsed.facts), parsed.points))
        elif parsed.is_new:
            changes.append((name, parsed.changed, parsed.points))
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
        response = old.response if parsed.why is None else parsed.response
        return NodeView(name, old.status, answers, parsed.facts, reason, old.unready, response)

    def _record_logged_values(self, t: float, event: SampleEvent) -> None:
        """Record the fact values that the sample at ``t`` took from the nodes' logs."""
        lines = event.get("logged") or {}
        # Skip a node from its restart after a wipe until its first response: the lines of its old process
        # cannot be told from those of the new one.
        usable = {
            node: node_lines
            for node, node_lines in lines.items()
            if max(self._memory.restarts.get(node, ()), default=-inf) < self._wiped.get(node, inf)
        }
        self._memory.record_logged(t, usable)
        for node, facts in (event.get("skipped") or {}).items():
            self._memory.skipped_lines |= {(fact, node): t for fact in facts}

    def _record_fact_visibility(self, t: float, node: str, parsed: ParsedEntry) -> None:
        """Record when a node's facts were polled, and open or close their observation gaps."""
        visibility = self._memory.visibility
        for fact, every_s in parsed.every_s.items():
            visibility.declared_s[node, fact] = every_s
            if fact == "head":
                visibility.declared_s.setdefault((node, "height"), every_s)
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
                grace_end = self._first_started.get(node, 0.0) + STARTUP_GRACE_S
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
