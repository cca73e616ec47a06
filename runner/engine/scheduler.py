"""Sends the plan's changes to the agents ahead of time, and journals their reports as ``model`` events.

Changes are sent at most half a lease ahead. Each generation replaces all pending changes, so none is sent
just before a pending change starts: that change would be applied twice.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from faults.conditions.condition import link_condition_kinds
from faults.conditions.versions import Version
from faults.model import NetworkModel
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
SINGLE_HOST_LEAD_S = 0.02
"""Lead time with one host, covering only planning. A late change is applied on arrival."""
DRY_RUN_LEAD_S = 3600.0
"""Lead time of dry-run changes, which are cancelled immediately."""
BASELINE_KEY = "normal"
"""Key of the change that applies the network's baseline conditions."""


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
        self._latest: tuple[PlannedChange, float] | None = None
        """The change that started last, and its start. An earlier, slower change may be reported after it."""
        self._last_message: list[Any] = []
        """The (key, time, state, events) of each pending change as last sent, to avoid sending it again."""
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
        self._change_cache: dict[float, tuple[PlannedChange, tuple[Any, ...]]] = {}
        """Cache of time → change and its message content, which every loop iteration needs."""

    def dry_run(self) -> str:
        """Dry-run the plan on the agents; return their reason for refusing it, or "".

        All known changes are scheduled far in the future and cancelled immediately. Raises LinkError.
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
        self._reconcile([])
        return ""

    def apply_baseline(self) -> None:
        """Apply the network's baseline conditions, if any, before the nodes start."""
        baseline = healthy_model(self.plan, float("-inf"))
        if baseline.describe():
            self._send([PlannedChange(float("-inf"), BASELINE_KEY, baseline)])

    def send_ahead(self) -> None:
        """Send the changes due within half a lease, unless already sent or a change is imminent.

        If ``resend_state`` was called, the current state is sent along with them.
        """
        now = self._clock.timeline()
        # Each change comes with a plain description, by which to tell whether it has already been sent.
        prepared = self._upcoming(now + self._lease_s / 2)
        upcoming = [change for change, _ in prepared]
        message = [description for _, description in prepared]
        is_resend_requested = bool(self._pending_callbacks)
        if message == self._last_message and not is_resend_requested:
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
        self._last_message = message
        if resends:
            # The callbacks now wait for the report that this change was applied.
            self._resend_callbacks[resends[0].key] = self._pending_callbacks
            self._pending_callbacks = []

    def _upcoming(self, until_s: float) -> list[tuple[PlannedChange, tuple[Any, ...]]]:
        """Return the pending changes that start by ``until_s``, each with its (key, time, state, events).

        These are the plan's changes after the last applied one, and any corrections for a cancelled change
        that was applied anyway.
        """
        first, last = (bisect_right(self._change_times, time_s) for time_s in (self._started_until, until_s))
        corrections = (time_s for time_s in self._correction_times if self._started_until < time_s <= until_s)
        times = sorted({*self._change_times[first:last], *corrections})
        for at_s in times:
            if at_s not in self._change_cache:
                change = change_at(self.plan, at_s)
                self._change_cache[at_s] = change, (change.key, at_s, change.model.describe(), change.events)
        return [self._change_cache[at_s] for at_s in times]

    def resend_state(self, then: Callable[[float], None]) -> None:
        """Resend the current state with the next changes, for a host that may lack it.

        ``then`` receives the run-clock time at which the state was applied.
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
        """Return the timeline time at which an interactive change should start.

        A single host allows a shorter lead, unless an imminent change could be reordered with this one.
        """
        now, next_change_s = self._clock.timeline(), self.next_at()
        can_start_sooner = not self._fleet.several and (
            next_change_s is None or next_change_s > now + INTERACTIVE_LEAD_S
        )
        return now + (SINGLE_HOST_LEAD_S if can_start_sooner else INTERACTIVE_LEAD_S)

    def heal(self) -> str:
        """Replace all pending changes with an immediate heal; return its key. Raises LinkError."""
        key = f"heal-{self._generation + 1}"
        healed = NetworkModel(self.model.nodes)
        # Keep the nodes' versions: a rollback would stop the nodes during the final reads.
        if self.plan.scenario.network.replaces_nodes:
            for node, version in self.model.on_nodes(Version).items():
                healed = healed.with_version([node], version.name)
        self._send([PlannedChange(self._clock.timeline(), key, healed)])
        return key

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
            self._last_message = []
            self.resend_state(lambda done: None)

    def on_applied(self, event: Mapping[str, Any]) -> None:
        """Journal the model that is active after a change that the agents report as applied.

        Also update ``model``, and call the ``on_begun`` listeners and the callbacks of ``resend_state``. A
        repeated report is not journaled again.
        """
        for callback in self._resend_callbacks.pop(event["key"], ()):
            callback(self._clock.from_monotonic(event["done"]))
        change = self._sent.get(event["key"])
        if change is None or event["key"] in self._started:
            return
        self._started.add(event["key"])
        self._started_until = max(self._started_until, change.at_s)
        # The change is no longer pending. An entry of the last message is (key, time, state, events).
        self._last_message = [entry for entry in self._last_message if entry[0] != event["key"]]
        # A change from a superseded plan was applied anyway: schedule a correction.
        if change.key.startswith(PLANNED_KEY_PREFIX) and change.model != model_at(self.plan, change.at_s):
            self._correction_times = (round_time(self._clock.timeline() + INTERACTIVE_LEAD_S),)
        due, at, done = (self._clock.from_monotonic(event[key]) for key in ("asked", "at", "done"))
        # ``_latest`` is (change, start) of the change that started last. A slower, earlier one may be
        # reported after it.
        if self._latest is None or at >= self._latest[1]:
            self._latest, self.model = (change, at), change.model
        self._journal_change(change, event, due=due, at=at, done=done)
        for listener in self.on_begun:
            listener(change, at)
            if self._latest[0] is not change:  # listeners must end on the state that is active
                listener(*self._latest)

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
        """Return a change's desired state, from the cache if possible: every generation resends it."""
        # ``entry`` is (key, time, state, events).
        cached, entry = self._change_cache.get(change.at_s, (None, ()))
        state: dict[str, Any] = entry[2] if cached is change else change.model.describe()
        return state

    def _reconcile(self, messages: list[dict[str, Any]]) -> None:
        """Send the agents a new generation of changes, which replaces all pending ones."""
        self._generation += 1
        self._fleet.request("reconcile", generation=self._generation, changes=messages)
