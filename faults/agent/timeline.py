"""The agent's timeline: it applies scheduled changes, enforces their lease and detects lapses.

It receives desired states and makes no decisions about faults. It reconciles cuts first, then the state
sections that have a ``Reconciler``, then processes, then clocks.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from faults.agent.clock_skew import Clocks
from faults.agent.conditions.cuts import desired_partitions, receiver_tables
from faults.agent.conditions.cuts.desired_partitions import DesiredPartitions
from faults.agent.conditions.cuts.receiver_tables import ReceiverPartitions
from faults.agent.conditions.cuts.switch_table import PreparedTransaction, SwitchPartitions
from faults.agent.conditions.kind import Reconciler
from faults.agent.event_loop import Loop, Timer, now
from faults.agent.fault_lapses import Lapses
from faults.agent.node_state import DOWN, PAUSED, RUNNING, DesiredState, Emit, Node, signal_number
from faults.agent.processes.members import Member
from faults.agent.processes.reconciler import Nodes
from faults.agent.schedule import OF_LINKS, Change, Lease, Schedule, without_nodes
from faults.agent.storage.operations import check_operations
from faults.agent.tcp_resets import read_pairs, reset

_TICK_S = 0.1
_SCAN_INTERVAL_S = 0.25
_SCAN_CPU_SHARE = 0.02
"""The maximum fraction of one CPU core spent scanning for processes that should not run."""
_FIRST_LEASE_S = 5.0
"""The default lease, used if the client has not requested a lease."""
_READY_AHEAD_S = 0.05
_CUTS = "cuts"


class Timeline:
    """One agent's scheduled fault changes.

    ``cuts`` partitions existing nodes. If it is None, partitions apply in the local driver's routing
    namespace.
    """

    def __init__(
        self,
        loop: Loop,
        emit: Emit,
        nodes: Nodes,
        clocks: Clocks,
        holders: Sequence[Reconciler] = (),
        cuts: ReceiverPartitions | None = None,
    ) -> None:
        self._loop = loop
        self._emit = emit
        self._nodes = nodes
        self._clocks = clocks
        self._cuts: SwitchPartitions | ReceiverPartitions | None
        self._cuts, self._no_cuts = (cuts, "") if cuts else _make_cuts()
        self._holders = holders
        self._schedule = Schedule()
        self._lease = Lease()
        self._change_timer: Timer | None = None
        self._state: Mapping[str, Any] = {}
        self._lapsed = {
            part: Lapses(part, emit) for part in (_CUTS, PAUSED, DOWN, *(h.part for h in holders))
        }
        self._next_scan = 0.0
        nodes.started = self.follow
        loop.after(_TICK_S, self._tick)

    @property
    def can_cut(self) -> bool:
        """Whether nftables is usable for network partitions."""
        return self._cuts is not None and (isinstance(self._cuts, SwitchPartitions) or self._cuts.works())

    @property
    def has_conditions(self) -> bool:
        """Whether any condition is active or scheduled."""
        return any(self._state.values()) or self._schedule.next_at is not None

    @property
    def lease_left(self) -> float:
        """Seconds until the lease runs out; 0 where there is none."""
        return self._lease.remaining_s(_boot_time())

    # --- requests

    def reconcile(self, generation: int, changes: Iterable[Mapping[str, Any]]) -> None:
        """Replace the pending changes with these changes (STATEs and EVENTs of the protocol).

        Raises StaleGeneration, LookupError or ValueError, in which case nothing is replaced.
        """
        self._schedule.check(generation)
        read = [self._read(generation, c) for c in changes]
        self._schedule.replace(generation, read)
        if read and not self._lease.held:
            self.renew(_FIRST_LEASE_S)
        self._arm_timer()

    @property
    def generation(self) -> int:
        """The version number of the last accepted fault schedule, initially -1."""
        return self._schedule.generation

    def renew(self, seconds: float) -> float:
        """Renew the lease and return its monotonic expiry time. Raises ValueError."""
        if not 0 < seconds <= 3600:
            raise ValueError("a lease must last more than 0 s and at most an hour")
        instant = now()
        self._lease.renew(seconds, _boot_time())
        for holder in self._holders:
            holder.renew(seconds, instant)
        if self._cuts:
            try:
                since = self._cuts.renew(seconds, instant)
            except FileNotFoundError:
                since = None  # the nftables table is gone, which the next check reports
            if since is not None and self._cuts.cutting:
                self._lapsed[_CUTS].report("the lease was not renewed in time", since, instant)
        return instant + seconds

    def heal(self, key: str, done: Callable[[list[str]], None]) -> None:
        """Remove all active and scheduled conditions. Pass undo failures to ``done``."""
        self._schedule.clear()
        self._arm_timer()
        # Only the runner could roll back a replaceable node, and it may be gone.
        kept = {n.name: n.version for n in self._nodes.all.values() if n.spec.replaceable and n.version}
        self._begin(
            Change(self._schedule.generation, now(), key, {"versions": kept} if kept else {}, ()), done
        )

    def exclude_nodes(self, names: Container[str], done: Callable[[list[str]], None]) -> None:
        """Remove these nodes' active and scheduled process conditions. Keep cuts and link faults."""
        self._schedule.exclude_nodes(names)
        held = Change(self._schedule.generation, now(), "leave", self._state, ())
        self._begin(without_nodes(held, names), done)

    def close(self) -> None:
        """Remove the nftables table and everything that the reconcilers created."""
        if self._cuts:
            with contextlib.suppress(OSError):
                self._cuts.remove()
            self._cuts = None
        for holder in self._holders:
            holder.close()

    def follow(self, name: str) -> None:
        """Apply the active conditions to a node's new processes, namespace or addresses."""
        for holder in self._holders:
            holder.follow(self._nodes[name])

    def follow_locations(self) -> None:
        """Update the cuts after nodes have changed namespace or address."""
        if self._cuts:
            try:
                self._cuts.follow(self._locations(), now())
            except (OSError, ValueError, KeyError) as problem:
                self._emit(
                    "problem", text=f"the partitions could not be updated after a node moved: {problem}"
                )

    def follow_peers(self) -> None:
        """Update the active conditions after nodes on other hosts have changed address."""
        self.follow_locations()
        for holder in self._holders:
            holder.follow_peers()

    def concerns(self, name: str, *, moved: bool) -> bool:
        """Return whether an active condition affects a node's new process.

        Link conditions count only if the node has ``moved`` to a new namespace or address.
        """
        state = self._state
        if any(
            name in value for part, value in state.items() if value and part not in (*OF_LINKS, "versions")
        ):
            return True
        blocks = [b for part in OF_LINKS for b in (state.get(part) or {}).get("blocks") or ()]
        return moved and any(name in block for block in blocks)

    @property
    def next_at(self) -> float | None:
        """The scheduled time of the next change."""
        return self._schedule.next_at

    # --- validation and preparation

    def _read(self, generation: int, raw: Mapping[str, Any]) -> Change:
        state = raw.get("state") or {}
        status, cuts = state.get("status") or {}, desired_partitions.read(state)
        events = raw.get("events") or ()
        self.require_nodes(name for part in (status, state.get("clocks") or {}) for name in part)
        self._known_anywhere(cuts.names())
        for name, one in status.items():
            check_operations(self._nodes[name], one.get("disk", ()))
            signal_number(one.get("signal", "kill"))
            if one["is"] not in (DOWN, PAUSED):
                raise ValueError(f"a node's status must be {DOWN!r} or {PAUSED!r}, not {one['is']!r}")
        wiped = {name for name, one in status.items() if one.get("wipe") or one.get("disk")}
        self._check_versions(state.get("versions") or {})
        for event in events:
            if event["do"] == "reset":
                read_pairs(event["pairs"], self._nodes.places)
                continue
            self.require_nodes(event["nodes"])
            if event["do"] not in ("restart", "start"):
                raise ValueError(f"unknown event {event['do']!r}")
            signal_number(event.get("signal", "kill"))
            wiped |= set(event["nodes"] if event.get("wipe") else ())
        self._nodes.disks.record_outside_writes(self._nodes[name] for name in wiped)
        prepared = {_CUTS: self._prepare(cuts) if self._cuts else None}
        unknown = (
            set(state)
            - {"status", *desired_partitions.PARTS, "clocks", "versions"}
            - {h.part for h in self._holders}
        )
        if unknown:
            raise ValueError(f"this agent does not support these conditions: {', '.join(sorted(unknown))}")
        for holder in self._holders:
            prepared[holder.part] = holder.prepare(state.get(holder.part))
        return Change(generation, float(raw["at"]), str(raw.get("key", "")), state, events, prepared)

    def _check_versions(self, versions: Mapping[str, str]) -> None:
        self.require_nodes(versions)
        for name, version in versions.items():
            spec = self._nodes[name].spec
            if version != spec.version and version not in spec.versions:
                raise ValueError(f"{name} has no version {version!r}")

    def _prepare(self, cuts: DesiredPartitions) -> PreparedTransaction | receiver_tables.PreparedSets:
        assert self._cuts
        return self._cuts.prepare(cuts, self._locations(), now())

    def _locations(self) -> Any:
        """Return the nodes' locations, which are all of the type that ``self._cuts`` expects."""
        return self._nodes.places

    def _known_anywhere(self, names: Iterable[str]) -> None:
        """Check names like ``require_nodes``, but also accept nodes on other hosts."""
        self.require_nodes(name for name in names if name not in self._nodes.peers)

    def require_nodes(self, names: Iterable[str]) -> None:
        """Raise LookupError unless every name is a node of this agent."""
        for name in names:
            if name not in self._nodes.all:
                raise LookupError(f"there is no node {name!r}")

    # --- applying changes

    def _arm_timer(self) -> None:
        if self._change_timer:
            self._change_timer.cancel()
        at = self._schedule.next_at
        self._change_timer = self._loop.at(at, self._due) if at is not None else None

    def _due(self) -> None:
        while change := self._schedule.due(now()):
            self._begin(change, _ignore_result)
        self._arm_timer()

    def _begin(self, change: Change, done: Callable[[list[str]], None]) -> None:
        """Apply a change in this order: cuts, reconcilers, resets, processes, clocks, node starts."""
        began = now()
        since = change.at if change.at > 0 else began
        problems = self._begin_cuts(change)
        left = 2  # one completion for all holders, and one for the clocks

        def finished(more: list[str]) -> None:
            nonlocal left
            problems.extend(more)
            left -= 1
            if not left:
                self._report_began(change, began, problems, done)

        self._begin_holders(change, since, finished)
        for event in change.events:
            if event["do"] == "reset":
                problems += self._reset(event)
        desired = self._desired_states(change.state)
        self._nodes.reconcile(desired, since)
        for event in change.events:
            if event["do"] == "restart":
                how = event.get("signal", "kill")
                self._nodes.restart(event["nodes"], how, bool(event.get("wipe")), since)
        self._state = change.state
        self._end_lapses(desired)
        self._clocks.reconcile(change.state.get("clocks") or {}, self._nodes.all, finished)
        for event in change.events:
            if event["do"] == "start":
                for name in event["nodes"]:
                    self._nodes.start(name, "first")

    def _desired_states(self, state: Mapping[str, Any]) -> dict[str, DesiredState]:
        """Extract the desired process states. A node's initial version is normalised to None."""
        status, versions = state.get("status") or {}, state.get("versions") or {}
        desired = {}
        for name in {**status, **versions}:
            fields, version = status.get(name, {}), versions.get(name)
            new_version = None if version == self._nodes[name].spec.version else version
            desired[name] = DesiredState(
                fields.get("is", RUNNING),
                fields.get("signal", "kill"),
                bool(fields.get("wipe")),
                new_version,
                fields.get("disk", ()),
            )
        return desired

    def _reset(self, event: Mapping[str, Any]) -> list[str]:
        """Reset connections and return error messages."""
        locations = self._nodes.places
        done = reset(locations, read_pairs(event["pairs"], locations), own=self._nodes.all)
        self._emit("reset", pairs=done.pairs, destroyed=done.destroyed, left=done.left)
        return [f"reset: {text}" for text in done.problems]

    def _begin_holders(self, change: Change, since: float, done: Callable[[list[str]], None]) -> None:
        """Apply each changed state section, then call ``done`` once with all error messages."""
        changed = [h for h in self._holders if change.state.get(h.part) != self._state.get(h.part)]
        problems: list[str] = []
        left = len(changed)

        def one(holder: Reconciler, more: list[str]) -> None:
            nonlocal left
            problems.extend(more)
            left -= 1
            self._lapsed[holder.part].end_all(now())
            self._lapsed[holder.part].mark_applied(now())
            if not left:
                done(problems)

        for holder in changed:
            desired = change.state.get(holder.part)
            prepared = (change.prepared or {}).get(holder.part) or holder.prepare(desired)
            holder.hold(desired, prepared, since, partial(one, holder))
        if not changed:
            done(problems)

    def _report_began(
        self, change: Change, began: float, problems: list[str], done: Callable[[list[str]], None]
    ) -> None:
        times = {"at": round(began, 6), "done": round(now(), 6), "asked": change.at}
        self._emit("began", **times, generation=change.generation, key=change.key, problems=problems)
        done(problems)

    def _begin_cuts(self, change: Change) -> list[str]:
        desired, held = desired_partitions.read(change.state), desired_partitions.read(self._state)
        if desired == held:
            return []
        if self._cuts is None:
            return [f"partitions: {self._no_cuts}"]
        instant = now()
        self._check_partitions(instant)
        try:
            prepared: Any = (change.prepared or {}).get(_CUTS) or self._prepare(desired)
            self._cuts.commit(prepared, instant)
        except OSError as problem:
            return [f"partitions: {problem}"]
        self._lapsed[_CUTS].end_all(instant)
        self._lapsed[_CUTS].mark_applied(now())
        return []

    # --- periodic checks

    def _tick(self) -> None:
        instant = now()
        self._loop.after_about(_TICK_S, self._tick)
        coming = self._schedule.next_at
        if coming is not None and coming - instant < _READY_AHEAD_S:
            return  # do not delay an imminent change
        if self._lease.just_expired(_boot_time()):
            self.heal("lease", lambda left: self._emit("lease", left=left))
        self._check_partitions(instant)
        if self._cuts and not self._cuts.cutting and coming is None and not self._state.get("links"):
            # Removing a chain drops the namespace's queued packets, so link faults must have ended.
            with contextlib.suppress(OSError):  # tried again at the next tick
                self._cuts.rest()
        if instant >= self._next_scan:
            self._check_processes()
            for holder in self._holders:
                self._lapsed[holder.part].record_check(
                    holder.find_drift(instant) if self._state.get(holder.part) else {}, instant
                )
            self._next_scan = instant + max(_SCAN_INTERVAL_S, (now() - instant) / _SCAN_CPU_SHARE)

    def _check_partitions(self, instant: float) -> None:
        if self._cuts is None or not self._cuts.cutting:
            return
        try:
            missing = self._cuts.check()
        except OSError as problem:
            missing = f"the partition rules cannot be read back: {problem}"
        self._lapsed[_CUTS].record_check({None: missing} if missing else {}, instant)

    def _check_processes(self) -> None:
        checked_at = now()
        watched = [
            n
            for n in self._nodes.all.values()
            if n.want.status in (DOWN, PAUSED) and n.task is None and not n.starting
        ]
        by_node = self._nodes.members(watched) if watched else {}
        lapses: dict[str, dict[str | None, str]] = {DOWN: {}, PAUSED: {}}
        for node in watched:
            members = by_node[node.name]
            escaped = [m for m in members if self._escaped(node, m)]
            if escaped:
                listing = ", ".join(f"{m.comm} ({m.pid})" for m in escaped)
                lapses[node.want.status][node.name] = f"running: {listing}"
        for status, reasons in lapses.items():
            settled_at: dict[str | None, float] = {
                name: self._nodes[name].settled_at for name in reasons if name
            }
            self._lapsed[status].record_check(reasons, checked_at, settled_at)

    def _escaped(self, node: Node, member: Member) -> bool:
        """Return whether a process runs despite a fault. New processes are handled separately."""
        new = self._nodes.is_new(node, member)
        if node.want.status == DOWN:
            return not new
        return not (member.stopped or member.exiting or new)

    def _end_lapses(self, desired: Mapping[str, DesiredState]) -> None:
        """Close the open reports of ineffective faults for conditions that are no longer active."""
        instant = now()
        for kind in (DOWN, PAUSED):
            still = [name for name, want in desired.items() if want.status == kind]
            self._lapsed[kind].end_all(instant, but=still)
        if not any(self._state.get(part) for part in desired_partitions.PARTS):
            self._lapsed[_CUTS].end_all(instant)


def _ignore_result(problems: list[str]) -> None:
    """Ignore the result of a change."""


def _boot_time() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _make_cuts() -> tuple[SwitchPartitions | None, str]:
    try:
        return SwitchPartitions(), ""
    except OSError as problem:
        return None, f"this kernel does not support nf_tables ({problem})"
