"""Sends the plan's changes to the agents ahead of time, and journals their reports as ``model`` events.

Changes are sent at most half a lease ahead. Each generation replaces all pending changes, so none is sent
just before a pending change starts: that change would be applied twice.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from faults.conditions.condition import link_condition_kinds
from faults.conditions.versions import Version
from faults.model import NetworkModel, NodeStatus, Status
from runner.engine.clock import RunClock
from runner.networks.agents.clock_offsets import moved_state
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError
from runner.plan.changes import PLANNED_KEY_PREFIX, change_at, change_times, changes, model_at
from runner.plan.membership import healthy_model
from runner.plan.model import Plan, PlannedChange
from runner.plan.spans import round_time
from runner.records.events.run import ModelEvent
from runner.records.events.writing import Write, emit

GUARD_S = 0.06
"""No new generation is sent this close to the start of a pending change."""
LEAD_S = 0.05
"""Lead time of a triggered change; longer than the round trip to the agents."""
INTERACTIVE_LEAD_S = 2 * LEAD_S
"""Lead time of an interactive change, so that several hosts apply it together."""
SINGLE_HOST_LEAD_S = 0.002
"""Lead time with one host, which has no other to wait for. A late change is applied on arrival."""
DRY_RUN_LEAD_S = 3600.0
"""Lead time of dry-run changes, which are cancelled immediately."""
BASELINE_KEY = "normal"
"""Key of the change that applies the network's baseline conditions."""


class _Content(NamedTuple):
    """What the agents are told about a change, as plain data that can be compared."""

    key: str
    at_s: float
    state: dict[str, Any]
    events: Sequence[Mapping[str, Any]]


class _StartedChange(NamedTuple):
    """A change, and the run-clock time at which the agents began to apply it."""

    change: PlannedChange
    at: float


class Scheduler:
    """Holds the plan and sends its upcoming changes to the agents."""

    def __init__(self, plan: Plan, fleet: Fleet, clock: RunClock, *, lease_s: float, write: Write) -> None:
        self.set_plan(plan)
        self._fleet = fleet
        self._clock = clock
        self._lease_s = lease_s
        self._write = write
        self._generation = 0
        """The number of the last list of changes sent to the agents. Each list replaces the previous one."""
        self._sent: dict[str, PlannedChange] = {}
        self._correction_times: tuple[float, ...] = ()
        """Times of corrective changes, needed when a just-cancelled change was applied anyway."""
        self._latest_keys: frozenset[str] = frozenset()
        """Keys of the latest generation's changes, which supersede all earlier pending ones."""
        self._received_keys: frozenset[str] = frozenset()
        """Keys that the agents are known to have received; an interrupted request may be lost."""
        self._started: set[str] = set()
        """Keys of the changes that the agents have applied."""
        self._started_until = float("-inf")
        """The latest timeline time of an applied change."""
        self._latest: _StartedChange | None = None
        """The change that started last, and its start. An earlier, slower change may be reported after it."""
        self._last_sent_contents: list[_Content] = []
        """The content of each pending change as last sent, to avoid sending it again."""
        self.model = NetworkModel(tuple(node.name for node in plan.nodes))
        self.on_begun: list[Callable[[PlannedChange, float], None]] = []
        self._pending_callbacks: list[Callable[[float], None]] = []
        """The callbacks of ``resend_state`` whose resend has not been sent yet."""
        self._resend_callbacks: dict[str, list[Callable[[float], None]]] = {}
        """The key of a sent resend → the callbacks that wait for it to be applied."""

    def set_plan(self, plan: Plan) -> None:
        """Switch to a new plan; changes already applied are unaffected."""
        self.plan = plan
        self._change_times = change_times(plan)
        self._change_cache: dict[float, tuple[PlannedChange, _Content]] = {}
        """Cache of time → change and its message content, which every loop iteration needs."""

    def dry_run(self) -> str:
        """Check that the agents accept every planned change; return their reason for refusing one, or "".

        The agents validate a change when they receive it. So all changes are sent with a start time far in
        the future, and then cancelled before any is applied. Raises LinkError.
        """
        start = self._clock.now() + DRY_RUN_LEAD_S
        messages = [
            {**self._message(change, zero=0.0), "at": self._clock.to_monotonic(start)}
            for change in changes(self.plan)
        ]
        try:
            self._reconcile(messages)
        except LinkError as error:
            if error.kind not in ("refused", "missing"):
                raise
            return str(error)
        self._reconcile([])  # an empty list cancels the pending changes
        return ""

    def apply_baseline(self) -> None:
        """Apply the network's baseline conditions, if any, before the nodes start."""
        baseline = healthy_model(self.plan, float("-inf"))
        if baseline.describe():
            self._send([PlannedChange(float("-inf"), BASELINE_KEY, baseline)])

    def send_ahead(self) -> None:
        """Send the agents the changes that are due within half a lease, so that they can apply them on time.

        The new list replaces the changes that the agents have pending. Nothing is sent if the list is the
        same as last time, or if a pending change is about to start.

        If ``resend_state`` was called, the current state is sent too, even with an unchanged list.
        """
        now = self._clock.timeline()
        changes_with_contents = self._upcoming(now + self._lease_s / 2)
        upcoming = [change for change, _ in changes_with_contents]
        contents = [content for _, content in changes_with_contents]
        is_resend_requested = bool(self._pending_callbacks)
        if contents == self._last_sent_contents and not is_resend_requested:
            return
        # The changes that the agents have received but not applied yet.
        pending = [self._sent[key] for key in self._received_keys - self._started]
        # Replacing a change that is about to start could apply it twice.
        if any(change.at_s <= now + GUARD_S for change in pending):
            return
        resends: list[PlannedChange] = []
        # A change that is due carries the full state, so no resend is needed then.
        if is_resend_requested and not any(change.at_s <= now for change in upcoming):
            # A change at the time -inf is applied on arrival.
            resends = [PlannedChange(float("-inf"), f"again-{self._generation + 1}", self.model)]
        self._send(upcoming, resends)
        self._last_sent_contents = contents
        if resends:
            # The callbacks now wait for the report that this change was applied.
            self._resend_callbacks[resends[0].key] = self._pending_callbacks
            self._pending_callbacks = []

    def _upcoming(self, until_s: float) -> list[tuple[PlannedChange, _Content]]:
        """Return the changes that are yet to be applied and start by ``until_s``, each with its content.

        Most are changes of the plan. The others are corrections: if the agents applied a change that had just
        been cancelled, an extra change restores the planned state.
        """
        applied_until_s = self._started_until
        first = bisect_right(self._change_times, applied_until_s)
        last = bisect_right(self._change_times, until_s)
        correction_times = [at_s for at_s in self._correction_times if applied_until_s < at_s <= until_s]
        times = sorted({*self._change_times[first:last], *correction_times})
        for at_s in times:
            if at_s not in self._change_cache:
                change = change_at(self.plan, at_s)
                content = _Content(change.key, at_s, change.model.describe(), change.events)
                self._change_cache[at_s] = change, content
        return [self._change_cache[at_s] for at_s in times]

    def resend_state(self, then: Callable[[float], None]) -> None:
        """Have ``send_ahead`` send the current state again, for a host that may not have it.

        For example, a node has moved to another host, which must now apply the node's faults. Once the agents
        have applied the state, ``then`` is called with that time on the run clock.
        """
        self._pending_callbacks.append(then)

    def affects(self, node: str) -> bool:
        """Return whether any active condition affects a node."""
        state = self.model.describe()
        # Link conditions list their nodes in ``blocks``; all other parts of the state are keyed by node.
        link_conditions = [state.pop(part, None) or {} for part in link_condition_kinds()]
        return any(node in part for part in state.values()) or any(
            node in block for part in link_conditions for block in part.get("blocks", ())
        )

    @property
    def begun_until(self) -> float:
        """The timeline time up to which all changes have been applied."""
        return self._started_until

    def next_at(self) -> float | None:
        """Return the timeline time of the next change, if any."""
        next_index = bisect_right(self._change_times, self._started_until)
        return self._change_times[next_index] if next_index < len(self._change_times) else None

    def earliest_start(self) -> float:
        """Return the earliest timeline time for a change that is added while the run is in progress.

        The change needs some lead time, so that all hosts receive it before it is due and apply it together.
        One host needs less, but the change must follow those that are about to start. Otherwise they could be
        applied in the wrong order.
        """
        now = self._clock.timeline()
        if self._fleet.several:
            return now + INTERACTIVE_LEAD_S
        imminent = self._change_times[: bisect_right(self._change_times, now + INTERACTIVE_LEAD_S)]
        return max([now, *imminent[-1:]]) + SINGLE_HOST_LEAD_S

    @property
    def is_changing(self) -> bool:
        """Whether a change is being applied or is about to be, so that a new one would be held back."""
        next_change_s = self.next_at()
        return next_change_s is not None and next_change_s <= self._clock.timeline() + INTERACTIVE_LEAD_S

    @property
    def lead_s(self) -> float:
        """The shortest lead time of a triggered change."""
        return LEAD_S if self._fleet.several or self.is_changing else SINGLE_HOST_LEAD_S

    def heal(self) -> str:
        """Replace all pending changes with an immediate heal; return its key. Raises LinkError."""
        key = f"heal-{self._generation + 1}"
        healed = NetworkModel(self.model.nodes)
        # Versions stay: the old one may refuse migrated data, and only Seatrial's own nodes can be upgraded.
        for node, version in self.model.on_nodes(Version).items():
            healed = healed.with_version([node], version.name)
        self._send([PlannedChange(self._clock.timeline(), key, healed)])
        return key

    def stop_for_good(self, nodes: Sequence[str]) -> None:
        """Stop nodes gracefully after the final heal, without journaling it as a fault. Raises LinkError."""
        model = self.model.with_status(nodes, NodeStatus(Status.DOWN, "term"))
        self._send([], [PlannedChange(float("-inf"), f"stop-{self._generation + 1}", model)])

    def has_begun(self, key: str) -> bool:
        """Return whether the agents have reported the change as applied."""
        return key in self._started

    def on_reconnect(self, generation: int | None) -> None:
        """Confirm that a reconnected agent has the latest changes, or else have them and the state resent.

        The lists of changes are numbered, and ``generation`` is the last number that the agent received.
        """
        if generation == self._generation:
            self._received_keys = self._latest_keys
        else:  # the agent may have missed the current state
            self._last_sent_contents = []
            self.resend_state(lambda done: None)

    def on_applied(self, event: Mapping[str, Any]) -> None:
        """Handle the agents' report (``event``) that they have applied a change.

        Call the callbacks that wait for this change, if it was a resend of the state. Then, unless the change
        is unknown or was already reported, update ``model``, journal the change, and notify the ``on_begun``
        listeners.
        """
        for callback in self._resend_callbacks.pop(event["key"], ()):
            callback(self._clock.from_monotonic(event["done"]))
        change = self._sent.get(event["key"])
        if change is None or event["key"] in self._started:
            return
        self._started.add(event["key"])
        self._started_until = max(self._started_until, change.at_s)
        self._last_sent_contents = [sent for sent in self._last_sent_contents if sent.key != event["key"]]
        # The plan may have been edited too late to cancel this change. If so, schedule another change that
        # restores the planned state.
        if change.key.startswith(PLANNED_KEY_PREFIX) and change.model != model_at(self.plan, change.at_s):
            self._correction_times = (round_time(self._clock.timeline() + INTERACTIVE_LEAD_S),)
        due, at, done = (self._clock.from_monotonic(event[key]) for key in ("asked", "at", "done"))
        # Reports can arrive out of order, because a slow change may finish after one that started later.
        # The change that started last is the active one.
        if self._latest is None or at >= self._latest.at:
            self._latest, self.model = _StartedChange(change, at), change.model
        self._journal_change(change, event, due=due, at=at, done=done)
        for listener in self.on_begun:
            listener(change, at)
            if self._latest.change is not change:  # the listener's last call must have the active change
                listener(self._latest.change, self._latest.at)

    def _journal_change(
        self, change: PlannedChange, event: Mapping[str, Any], *, due: float, at: float, done: float
    ) -> None:
        """Write the ``model`` event for a change that the agents have reported as applied in ``event``.

        By their report, the change was due at ``due``, began at ``at`` and was complete at ``done``. These
        times are on the run clock.
        """
        timeline_start = self._clock.zero or 0.0
        # A time of -inf marks a change that is applied on arrival, and has no planned time.
        if change.at_s > float("-inf"):
            # Use the planned time: the estimate of the host's clock offset may have changed since sending.
            due = round(timeline_start + change.at_s, 6)
        emit(
            self._write,
            ModelEvent,
            state=moved_state(change.model.describe(), lambda t: t + timeline_start),
            asked=due,
            at=at,
            done=done,
            key=change.key,
            events=[dict(node_event) for node_event in change.events],
            problems=list(event.get("problems", ())),
            hosts={
                name: {
                    "at": self._clock.from_monotonic(report["at"]),
                    "done": self._clock.from_monotonic(report["done"]),
                    "raw": report["raw"],
                }
                for name, report in event.get("hosts", {}).items()
            },
        )

    def _send(self, upcoming: list[PlannedChange], repeated: Sequence[PlannedChange] = ()) -> None:
        """Send ``upcoming`` to the agents, where it replaces all pending changes. Raises LinkError.

        The changes in ``repeated`` are sent too. They only restate the current state, and are not tracked.
        """
        zero = self._clock.zero or 0.0
        for change in upcoming:
            self._sent[change.key] = change
        self._latest_keys = frozenset(change.key for change in upcoming)
        self._reconcile([self._message(change, zero) for change in (*repeated, *upcoming)])
        self._received_keys = self._latest_keys  # only now, because a failed request may have been lost

    def _message(self, change: PlannedChange, zero: float) -> dict[str, Any]:
        """Serialize a change for the agents, with times on the runner's monotonic clock.

        ``zero`` is the timeline's origin on the run clock. A change at -inf is due immediately.
        """
        at = zero + change.at_s if change.at_s > float("-inf") else self._clock.now()
        return {
            "at": self._clock.to_monotonic(at),
            "key": change.key,
            "state": moved_state(self._desired_state(change), lambda t: self._clock.to_monotonic(zero + t)),
            "events": [dict(event) for event in change.events],
        }

    def _desired_state(self, change: PlannedChange) -> dict[str, Any]:
        """Return the state of the network after a change, as plain data for the agents.

        A pending change is sent many times, so its cached description is used if there is one.
        """
        if change.at_s in self._change_cache:
            cached_change, content = self._change_cache[change.at_s]
            if cached_change is change:
                return content.state
        return change.model.describe()

    def _reconcile(self, messages: list[dict[str, Any]]) -> None:
        """Send the agents a new generation of changes, which replaces all pending ones."""
        self._generation += 1
        self._fleet.request("reconcile", generation=self._generation, changes=messages)
