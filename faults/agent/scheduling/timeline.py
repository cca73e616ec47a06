"""The agent's timeline: it applies scheduled changes, enforces their lease and detects lapses.

It receives desired states and makes no decisions about faults. It reconciles cuts first, then the state
sections that have a ``Reconciler``, then processes, then clocks.

A change's state comes from ``NetworkModel.describe``, with times on the agent's clock. Its events happen
once:

- ``{"do": "restart", "nodes", "signal", "wipe"}`` stops and starts nodes. With ``"replace": true``, a
  deployed node gets a new container.
- ``{"do": "start", "nodes"}`` starts the nodes that are not running.
- ``{"do": "reset", "pairs": {"blocks", "pairs": [[i, j]]}}`` resets the TCP connections between the blocks i
  and j.

A change whose time has passed begins at once. The event ``began`` then reports its ``generation``, ``key``
and ``problems``, and when it was due (``asked``), first changed the kernel (``at``) and was complete
(``done``). When the lease expires, the timeline applies the empty state and emits ``lease``; each node keeps
its version.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from faults.agent.clock.reconciler import Clocks
from faults.agent.conditions.cuts import desired_partitions, receiver_tables
from faults.agent.conditions.cuts.desired_partitions import DesiredPartitions
from faults.agent.conditions.cuts.receiver_tables import ReceiverPartitions
from faults.agent.conditions.cuts.switch_table import PreparedTransaction, SwitchPartitions
from faults.agent.conditions.kind import Reconciler
from faults.agent.event_loop import Loop, Timer, now
from faults.agent.kernel.members import Member
from faults.agent.node_state import DOWN, PAUSED, RUNNING, DesiredState, Emit, Node, signal_number
from faults.agent.processes.reconciler import Nodes
from faults.agent.scheduling.fault_lapses import Lapses
from faults.agent.scheduling.schedule import OF_LINKS, Change, Lease, Schedule, without_nodes
from faults.agent.storage.operations import check_operations
from faults.agent.tcp_resets import read_pairs, reset

_TICK_S = 0.1
_SCAN_INTERVAL_S = 0.25
_SCAN_CPU_SHARE = 0.02
"""The maximum fraction of one CPU core spent scanning for processes that should not run."""
_FIRST_LEASE_S = 5.0
"""The default lease, used if the client has not requested a lease."""
_READY_AHEAD_S = 0.05
_MAX_POSTPONED_S = 1.0
"""How long closely spaced changes may postpone the check that the faults are still in effect."""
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
        """Create an empty fault schedule and start the periodic checks.

        ``holders`` are the reconcilers, each of which applies one section (``part``) of the desired state.
        ``cuts`` applies partitions to existing nodes; without it, the local driver's table is created.
        """
        self._loop = loop
        self._emit = emit
        self._nodes = nodes
        self._clocks = clocks
        self._cuts: SwitchPartitions | ReceiverPartitions | None
        self._cuts, self._no_cuts_reason = (cuts, "") if cuts else _make_cuts()
        self._reconcilers = holders
        self._schedule = Schedule()
        self._lease = Lease()
        self._lease_heals_in_progress = 0
        """The number of heals after an expired lease that are still in progress."""
        self._change_timer: Timer | None = None
        self._state: Mapping[str, Any] = {}
        """The desired state that was applied last."""
        self._lapses = {
            part: Lapses(part, emit)
            for part in (_CUTS, PAUSED, DOWN, *(reconciler.part for reconciler in holders))
        }
        """By kind of fault, the record of the periods in which it should have been in effect but was not."""
        self._next_scan = 0.0
        nodes.started = self.follow  # a callback, so that active faults also apply to a node's new process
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

    @property
    def awaits_lease(self) -> bool:
        """Whether a lease is held, or the heal after its expiry has not been reported yet."""
        return self._lease.held or self._lease_heals_in_progress > 0

    # --- requests

    def reconcile(self, generation: int, changes: Iterable[Mapping[str, Any]]) -> None:
        """Replace the schedule of pending fault changes with the runner's new one.

        Each change has a time, the desired state from then on, and one-off events such as restarts.
        ``generation`` numbers the runner's schedules, so that an outdated one is rejected. A lease is started
        if there are changes but no lease yet, so that the faults end even if the runner disappears.

        Raises StaleGeneration, LookupError or ValueError, in which case nothing is replaced.
        """
        self._schedule.check(generation)
        parsed = [self._parse_change(generation, raw) for raw in changes]
        self._schedule.replace(generation, parsed)
        if parsed and not self._lease.held:
            self.renew(_FIRST_LEASE_S)
        self._arm_timer()

    @property
    def generation(self) -> int:
        """The version number of the last accepted fault schedule, initially -1."""
        return self._schedule.generation

    def renew(self, seconds: float) -> float:
        """Extend the lease to ``seconds`` from now, and return its monotonic expiry time. Raises ValueError.

        All faults end when the lease expires. Partition rules expire by themselves, so a late renewal means
        that an active partition was lifted for a while. That period is reported.
        """
        if not 0 < seconds <= 3600:
            raise ValueError("a lease must last more than 0 s and at most an hour")
        renewed_at = now()
        self._lease.renew(seconds, _boot_time())
        for reconciler in self._reconcilers:
            reconciler.renew(seconds, renewed_at)
        if self._cuts:
            try:
                expired_at = self._cuts.renew(seconds, renewed_at)
            except FileNotFoundError:
                expired_at = None  # the nftables table is gone, which the next check reports
            if expired_at is not None and self._cuts.cutting:
                self._lapses[_CUTS].report("the lease was not renewed in time", expired_at, renewed_at)
        return renewed_at + seconds

    def heal(self, key: str, done: Callable[[list[str]], None]) -> None:
        """Remove all active and scheduled conditions. Pass undo failures to ``done``.

        ``key`` labels the healing change in its event.
        """
        self._schedule.clear()
        self._arm_timer()
        # Versions stay: the old one may refuse migrated data, and only the runner can replace a container.
        current_versions = {
            node.name: node.version
            for node in self._nodes.all.values()
            if node.version and (node.spec.replaceable or node.version != node.spec.version)
        }
        healthy_state = {"versions": current_versions} if current_versions else {}
        self._begin(
            Change(self._schedule.generation, at=now(), key=key, state=healthy_state, events=()), done
        )

    def exclude_nodes(self, names: Container[str], done: Callable[[list[str]], None]) -> None:
        """End the faults on these nodes' processes, and remove them from the scheduled changes too.

        To end them, the current state is applied again without these nodes. Cuts and link faults stay.
        ``done`` receives any error messages.
        """
        self._schedule.exclude_nodes(names)
        current = Change(self._schedule.generation, at=now(), key="leave", state=self._state, events=())
        self._begin(without_nodes(current, names), done)

    def close(self) -> None:
        """Remove the nftables table and everything that the reconcilers created."""
        if self._cuts:
            with contextlib.suppress(OSError):
                self._cuts.remove()
            self._cuts = None
        for reconciler in self._reconcilers:
            reconciler.close()

    def follow(self, name: str) -> None:
        """Apply the active conditions to a node's new processes, namespace or addresses."""
        for reconciler in self._reconcilers:
            reconciler.follow(self._nodes[name])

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
        for reconciler in self._reconcilers:
            reconciler.follow_peers()

    def concerns(self, name: str, *, moved: bool) -> bool:
        """Return whether an active fault must be applied to a new process of the node ``name``.

        Faults such as a pause or clock skew act on processes, so they always must. Cuts and link faults act
        on the node's network, so they must be applied again only if it has ``moved`` to a new namespace or
        address.
        """
        for part, section in self._state.items():
            is_process_fault = part not in (*OF_LINKS, "versions")  # such a section is keyed by node name
            if section and is_process_fault and name in section:
                return True
        # A section of cuts or link faults lists its nodes in groups, under ``blocks``.
        link_sections = (self._state.get(part) or {} for part in OF_LINKS)
        node_groups = [group for section in link_sections for group in section.get("blocks") or ()]
        return moved and any(name in group for group in node_groups)

    @property
    def next_at(self) -> float | None:
        """The scheduled time of the next change."""
        return self._schedule.next_at

    # --- validation and preparation

    def _parse_change(self, generation: int, raw: Mapping[str, Any]) -> Change:
        """Validate one change that the runner sent, and prepare it. Raises LookupError or ValueError.

        Slow work, such as building the partition rules, is done now, so that the change can be applied on
        time. The results are stored in the change's ``prepared``, by section of the desired state.
        """
        state = raw.get("state") or {}
        status, cuts = state.get("status") or {}, desired_partitions.read(state)
        events = raw.get("events") or ()
        # The sections ``status`` and ``clocks`` are keyed by node name.
        self.require_nodes(name for section in (status, state.get("clocks") or {}) for name in section)
        self._require_nodes_or_peers(cuts.names())
        self._check_statuses(status)
        self._check_versions(state.get("versions") or {})
        self._check_events(events)
        self._record_outside_writes(status, events)
        prepared = {_CUTS: self._prepare_cuts(cuts) if self._cuts else None}
        self._check_sections(state)
        for reconciler in self._reconcilers:
            prepared[reconciler.part] = reconciler.prepare(state.get(reconciler.part))
        return Change(generation, float(raw["at"]), str(raw.get("key", "")), state, events, prepared)

    def _record_outside_writes(
        self, statuses: Mapping[str, Mapping[str, Any]], events: Iterable[Mapping[str, Any]]
    ) -> None:
        """Note which files a node writes outside its data folder, if a change wipes or damages its disk."""
        targets = {name for name, status in statuses.items() if status.get("wipe") or status.get("disk")}
        for event in events:
            if event["do"] != "reset" and event.get("wipe"):
                targets.update(event["nodes"])
        self._nodes.disks.record_outside_writes(self._nodes[name] for name in targets)

    def _check_sections(self, state: Mapping[str, Any]) -> None:
        """Raise ValueError if a desired state has a section that this agent cannot apply."""
        built_in = {"status", *desired_partitions.PARTS, "clocks", "versions"}
        reconciled = {reconciler.part for reconciler in self._reconcilers}
        if unknown := set(state) - built_in - reconciled:
            raise ValueError(f"this agent does not support these conditions: {', '.join(sorted(unknown))}")

    def _check_statuses(self, statuses: Mapping[str, Mapping[str, Any]]) -> None:
        """Raise ValueError unless each node's desired status, signal and disk operations are valid."""
        for name, node_status in statuses.items():
            check_operations(self._nodes[name], node_status.get("disk", ()))
            signal_number(node_status.get("signal", "kill"))  # raises ValueError for an unknown signal
            if node_status["is"] not in (DOWN, PAUSED):
                raise ValueError(f"a node's status must be {DOWN!r} or {PAUSED!r}, not {node_status['is']!r}")

    def _check_events(self, events: Iterable[Mapping[str, Any]]) -> None:
        """Raise LookupError or ValueError unless each event is a valid connection reset, restart or start."""
        for event in events:
            if event["do"] == "reset":
                read_pairs(event["pairs"], self._nodes.places)  # called only to validate the pairs
                continue
            self.require_nodes(event["nodes"])
            if event["do"] not in ("restart", "start"):
                raise ValueError(f"unknown event {event['do']!r}")
            signal_number(event.get("signal", "kill"))  # raises ValueError for an unknown signal

    def _check_versions(self, versions: Mapping[str, str]) -> None:
        """Raise LookupError for an unknown node, or ValueError for a version that its node lacks."""
        self.require_nodes(versions)
        for name, version in versions.items():
            spec = self._nodes[name].spec
            if version != spec.version and version not in spec.versions:
                raise ValueError(f"{name} has no version {version!r}")

    def _prepare_cuts(self, cuts: DesiredPartitions) -> PreparedTransaction | receiver_tables.PreparedSets:
        """Precompute the nftables update that applies these partitions."""
        assert self._cuts
        return self._cuts.prepare(cuts, self._locations(), now())

    def _locations(self) -> Any:
        """Return the nodes' locations, which are all of the type that ``self._cuts`` expects."""
        return self._nodes.places

    def _require_nodes_or_peers(self, names: Iterable[str]) -> None:
        """Check names like ``require_nodes``, but also accept nodes on other hosts."""
        self.require_nodes(name for name in names if name not in self._nodes.peers)

    def require_nodes(self, names: Iterable[str]) -> None:
        """Raise LookupError unless every name is a node of this agent."""
        for name in names:
            if name not in self._nodes.all:
                raise LookupError(f"there is no node {name!r}")

    # --- applying changes

    def _arm_timer(self) -> None:
        """Set the timer for the next scheduled change, if there is one."""
        if self._change_timer:
            self._change_timer.cancel()
        at = self._schedule.next_at
        self._change_timer = self._loop.at(at, self._apply_due_changes) if at is not None else None

    def _apply_due_changes(self) -> None:
        while change := self._schedule.due(now()):
            self._begin(change, _ignore_result)
        self._arm_timer()

    def _begin(self, change: Change, done: Callable[[list[str]], None]) -> None:
        """Apply a change in this order: cuts, reconcilers, resets, processes, clocks, node starts.

        The reconcilers and the clocks finish asynchronously. ``done`` then receives all error messages.
        """
        began_at = now()
        due_at = change.at if change.at > 0 else began_at  # a scheduled time of 0 means "immediately"
        problems = self._apply_cuts(change)
        pending = 2  # one completion for all reconcilers, and one for the clocks

        def part_done(part_problems: list[str]) -> None:
            nonlocal pending
            problems.extend(part_problems)
            pending -= 1
            if not pending:
                self._report_began(change, began_at, problems, done)

        self._apply_sections(change, due_at, part_done)
        for event in change.events:
            if event["do"] == "reset":
                problems += self._reset(event)
        desired = self._desired_states(change.state)
        self._nodes.reconcile(desired, due_at)
        for event in change.events:
            if event["do"] == "restart":
                for name in event["nodes"] if event.get("replace") else ():
                    self._nodes.all[name].is_replacement_due = True
                signal_name = event.get("signal", "kill")
                self._nodes.restart(event["nodes"], signal_name, bool(event.get("wipe")), due_at)
        self._state = change.state
        self._end_lapses(desired)
        self._clocks.reconcile(change.state.get("clocks") or {}, self._nodes.all, part_done)
        for event in change.events:
            if event["do"] == "start":
                for name in event["nodes"]:
                    self._nodes.start(name, why="first")

    def _desired_states(self, state: Mapping[str, Any]) -> dict[str, DesiredState]:
        """Extract the desired process states. A node's initial version is normalised to None."""
        status, versions = state.get("status") or {}, state.get("versions") or {}
        desired = {}
        for name in {**status, **versions}:
            fields, version = status.get(name, {}), versions.get(name)
            new_version = None if version == self._nodes[name].spec.version else version
            desired[name] = DesiredState(
                status=fields.get("is", RUNNING),
                signal=fields.get("signal", "kill"),
                wipe=bool(fields.get("wipe")),
                version=new_version,
                disk=fields.get("disk", ()),
            )
        return desired

    def _reset(self, event: Mapping[str, Any]) -> list[str]:
        """Reset the TCP connections that a ``reset`` event names, and return error messages.

        The emitted event counts the connections that were ``destroyed``, and those that survived (``left``).
        """
        locations = self._nodes.places
        result = reset(locations, read_pairs(event["pairs"], locations), own=self._nodes.all)
        self._emit("reset", pairs=result.pairs, destroyed=result.destroyed, left=result.left)
        return [f"reset: {text}" for text in result.problems]

    def _apply_sections(self, change: Change, since: float, done: Callable[[list[str]], None]) -> None:
        """Have the reconcilers apply their parts of a change, then call ``done`` once with all errors.

        Each reconciler owns one section of the desired state, such as ``links``, and runs only if that
        section has changed. It may finish asynchronously. ``since`` is the time at which the change was due.
        """
        changed = [
            candidate
            for candidate in self._reconcilers
            if change.state.get(candidate.part) != self._state.get(candidate.part)
        ]
        problems: list[str] = []
        pending = len(changed)

        def section_done(reconciler: Reconciler, section_problems: list[str]) -> None:
            nonlocal pending
            problems.extend(section_problems)
            pending -= 1
            # A lapse is a period in which a fault was not in effect. Those of the replaced fault end now.
            lapses = self._lapses[reconciler.part]
            lapses.end_all(now())
            lapses.mark_applied(now())
            if not pending:
                done(problems)

        for reconciler in changed:
            desired = change.state.get(reconciler.part)
            prepared_in_advance = (change.prepared or {}).get(reconciler.part)
            prepared = prepared_in_advance or reconciler.prepare(desired)
            reconciler.hold(desired, prepared, since, partial(section_done, reconciler))
        if not changed:
            done(problems)

    def _report_began(
        self, change: Change, began_at: float, problems: list[str], done: Callable[[list[str]], None]
    ) -> None:
        """Emit the ``began`` event for a change that has been applied, and pass its errors to ``done``."""
        # When applying it started, when that finished, and when it was scheduled.
        times = {"at": round(began_at, 6), "done": round(now(), 6), "asked": change.at}
        self._emit("began", **times, generation=change.generation, key=change.key, problems=problems)
        done(problems)

    def _apply_cuts(self, change: Change) -> list[str]:
        """Apply a change's partitions if they differ from the active ones, and return any errors."""
        desired, active = desired_partitions.read(change.state), desired_partitions.read(self._state)
        if desired == active:
            return []
        if self._cuts is None:
            return [f"partitions: {self._no_cuts_reason}"]
        instant = now()
        # Record any damage to the old rules before they are replaced.
        self._check_partitions(instant)
        try:
            prepared: Any = (change.prepared or {}).get(_CUTS) or self._prepare_cuts(desired)
            self._cuts.commit(prepared, instant)
        except OSError as problem:
            return [f"partitions: {problem}"]
        self._lapses[_CUTS].end_all(instant)
        self._lapses[_CUTS].mark_applied(now())
        return []

    # --- periodic checks

    def _tick(self) -> None:
        """Enforce the lease, check that the active faults are still in effect, and remove idle tables."""
        instant = now()
        self._loop.after_about(_TICK_S, self._tick)
        self._enforce_lease()
        next_change_at = self._schedule.next_at
        is_imminent = next_change_at is not None and next_change_at - instant < _READY_AHEAD_S
        if is_imminent and instant < self._next_scan + _MAX_POSTPONED_S:
            return  # do not delay the change
        self._check_partitions(instant)
        if next_change_at is None:
            self._remove_idle_tables()
        if instant >= self._next_scan:
            self._scan_for_lapses(instant)

    def _remove_idle_tables(self) -> None:
        """Remove the partition tables, unless a partition or a link fault is active."""
        # Removing a chain drops the namespace's queued packets, so link faults must have ended.
        if self._cuts and not self._cuts.cutting and not self._state.get("links"):
            with contextlib.suppress(OSError):  # tried again at the next tick
                self._cuts.rest()

    def _scan_for_lapses(self, began_at: float) -> None:
        """Record which active faults, except partitions, are not in effect, and schedule the next scan."""
        self._check_processes()
        for reconciler in self._reconcilers:
            is_active = self._state.get(reconciler.part)  # ``part`` is the reconciler's section of the state
            drift = reconciler.find_drift(began_at) if is_active else {}
            self._lapses[reconciler.part].record_check(drift, began_at)
        # Scan less often if scanning would take more than its share of a CPU core.
        scan_s = now() - began_at
        self._next_scan = began_at + max(_SCAN_INTERVAL_S, scan_s / _SCAN_CPU_SHARE)

    def _enforce_lease(self) -> None:
        """Heal if the lease has just expired, and emit ``lease`` when that is done."""

        def report(problems: list[str]) -> None:
            self._lease_heals_in_progress -= 1
            self._emit("lease", left=problems)

        if self._lease.just_expired(_boot_time()):
            self._lease_heals_in_progress += 1
            self.heal("lease", report)

    def _check_partitions(self, instant: float) -> None:
        """Record whether the active partition rules are intact at the time ``instant``."""
        if self._cuts is None or not self._cuts.cutting:
            return
        try:
            damage = self._cuts.check()
        except OSError as problem:
            damage = f"the partition rules cannot be read back: {problem}"
        # Damage to the rules concerns the whole host, so it is recorded under the node name None.
        self._lapses[_CUTS].record_check({None: damage} if damage else {}, instant)

    def _check_processes(self) -> None:
        """Check that the nodes that should be down or paused have no running process.

        A running process opens a lapse: a period in which the fault was not in effect. The lapse lasts until
        a later check finds no such process.
        """
        checked_at = now()
        # Skip nodes that are in transition: those with a task in progress, and those that are starting.
        watched = [
            candidate
            for candidate in self._nodes.all.values()
            if candidate.desired.status in (DOWN, PAUSED)
            and candidate.task is None
            and not candidate.starting
        ]
        by_node = self._nodes.members(watched) if watched else {}
        lapses: dict[str, dict[str | None, str]] = {DOWN: {}, PAUSED: {}}
        for node in watched:
            members = by_node[node.name]
            escaped = [member for member in members if self._runs_despite_fault(node, member)]
            if escaped:
                listing = ", ".join(f"{member.comm} ({member.pid})" for member in escaped)
                lapses[node.desired.status][node.name] = f"running: {listing}"
        for status, reasons in lapses.items():
            # A new lapse is dated from the previous check, but not before the node went down or was paused.
            settled_at: dict[str | None, float] = {
                name: self._nodes[name].settled_at for name in reasons if name
            }
            self._lapses[status].record_check(reasons, checked_at, settled_at)

    def _runs_despite_fault(self, node: Node, member: Member) -> bool:
        """Return whether a process still runs although its node should be down or paused.

        A process that appeared since the last scan does not count: the node tracker applies the fault to it.
        """
        is_new = self._nodes.is_new(node, member)
        if node.desired.status == DOWN:
            return not is_new
        return not (member.stopped or member.exiting or is_new)

    def _end_lapses(self, desired: Mapping[str, DesiredState]) -> None:
        """End the open lapses (periods in which a fault was not in effect) of the faults that have ended.

        ``desired`` has the nodes' new process states. The lapses of a node that is still faulted stay open.
        """
        instant = now()
        for kind in (DOWN, PAUSED):
            still_faulted = [name for name, want in desired.items() if want.status == kind]
            self._lapses[kind].end_all(instant, but=still_faulted)
        if not any(self._state.get(part) for part in desired_partitions.PARTS):
            self._lapses[_CUTS].end_all(instant)


def _ignore_result(problems: list[str]) -> None:
    """Ignore the result of a change."""


def _boot_time() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _make_cuts() -> tuple[SwitchPartitions | None, str]:
    """Create the local driver's partition table. Return (None, reason) if nftables is unusable."""
    try:
        return SwitchPartitions(), ""
    except OSError as problem:
        return None, f"this kernel does not support nf_tables ({problem})"
