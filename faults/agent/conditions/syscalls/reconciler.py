"""Application of the state's ``syscalls`` to intercepted calls. The rules exist only in the agent's memory.

The section maps a node to its rules, each with the fields of ``faults.conditions.syscalls.SyscallRule``. A
rule needs a node with ``intercept``, unless it counts log lines. It counts from the time at which it appears,
and a ``pause`` lasts until it is removed.

A rule's first effect emits a ``storage`` event, whose ``what`` is ``crash_point`` or ``fsync``. Its removal
emits ``crash_point_end`` or ``fsync_end``, after an ``fsync`` event with a null ``verified`` if O_SYNC writes
bypassed it.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any, ClassVar, NamedTuple

from faults.agent.conditions.kind import Done, Host
from faults.agent.event_loop import now
from faults.agent.kernel.seccomp import SYNC_CALLS, Call, unsupported_reason
from faults.agent.node_state import Node
from faults.agent.storage.bypass import BypassWatch
from faults.agent.storage.log_watch import LogWatch
from faults.agent.storage.operations import POWER_LOSS, check_operations
from faults.agent.storage.patterns import matching_name

_CRASHES = ("kill", POWER_LOSS, "pause")
_EFFECTS = {"delay": "was delayed", "stall": "was stalled", "fail": "failed with EIO"}


class _Rule(NamedTuple):
    do: str
    call: str
    files: str
    nth: int
    delay_s: float
    id: float
    text: str


class SyscallReconciler:
    """Crashes or pauses nodes at matching calls, or delays, stalls or fails those calls."""

    part: ClassVar[str] = "syscalls"

    def __init__(self, host: Host) -> None:
        self._loop, self._emit, self._nodes = host.loop, host.emit, host.nodes
        self._match_counts: dict[str, dict[_Rule, int]] = {}
        """Each node's active rules, crash points first, with the number of calls that matched."""
        self._held_calls: dict[Call, tuple[str, _Rule]] = {}
        """The delayed or stalled calls, each with its node and the rule that holds it back."""
        self._crashed_listeners: set[int] = set()
        """Listeners whose processes are being killed. None of their calls may complete."""
        self._bypasses: dict[tuple[str, _Rule], BypassWatch] = {}
        """For each node and fsync fault, a watch for synchronous writes that the fault cannot affect."""
        self._logs = LogWatch(host.loop, self._on_lines)
        host.nodes.interceptor.on_call = self._on_call
        host.nodes.interceptor.on_close = self._on_close

    def prepare(self, wanted: Any) -> dict[str, list[_Rule]]:
        """Parse each node's crash points and fsync faults. Raises ValueError or LookupError."""
        return {
            name: [self._parse_rule(name, raw) for raw in rules] for name, rules in (wanted or {}).items()
        }

    def _parse_rule(self, name: str, raw: Mapping[str, Any]) -> _Rule:
        """Parse and validate one rule for a node. Raises LookupError or ValueError."""
        if name not in self._nodes.all:
            raise LookupError(f"there is no node {name!r}")
        node = self._nodes[name]
        _check_node_supports(node, name, raw)
        nth, delay_s, rule_id = int(raw.get("nth", 1)), float(raw.get("delay_s", 0)), float(raw.get("id", 0))
        rule = _Rule(
            do=raw["do"],
            call=raw.get("call", "fsync"),
            files=str(raw.get("files", "*")),
            nth=nth,
            delay_s=delay_s,
            id=rule_id,
            text=str(raw.get("text", "")),
        )
        if (
            rule.do not in (*_CRASHES, *_EFFECTS)
            or rule.call not in ("fsync", "rename", "log")
            or rule.nth < 1
        ):
            raise ValueError(f"invalid system call rule {raw!r}")
        if rule.do == POWER_LOSS:
            check_operations(node, [raw])
        return rule

    def hold(self, wanted: Any, prepared: Any, since: float, done: Done) -> None:
        """Replace the active crash points and fsync faults with the rules in ``prepared`` (by node).

        System calls that an ended rule was holding back are released. ``done`` receives any errors.
        ``wanted`` and ``since`` belong to the interface of all reconcilers, and are not needed here.
        """
        previous = self._match_counts
        self._match_counts = {
            name: _initial_counts(rules, previous.get(name, {})) for name, rules in prepared.items()
        }
        self._watch_bypasses()
        for call, (name, rule) in list(self._held_calls.items()):
            if rule not in self._match_counts.get(name, ()):
                self._release(call)
        for name, counts in previous.items():
            for rule in counts.keys() - self._match_counts.get(name, {}).keys():
                self._end_rule(name, rule, match_count=counts[rule])
        done(self._follow_logs())

    def _end_rule(self, name: str, rule: _Rule, match_count: int) -> None:
        """End any pause by a node's removed rule, and report how many calls or log lines it has matched."""
        if rule.do == "pause":
            self._nodes.suspended.discard(name)
        event_name = "crash_point_end" if rule.do in _CRASHES else "fsync_end"
        if rule.call == "log":
            detail = f"{match_count} log lines contained {rule.text!r}"
        else:
            detail = f"{match_count} {rule.call} calls matched {rule.files!r}"
        self._emit("storage", node=name, what=event_name, verified=True, why=detail)

    def _watch_bypasses(self) -> None:
        """Start watching for writes that bypass new fsync faults, and report those of ended faults.

        A file opened with O_SYNC or O_DSYNC needs no sync call, so a fault in those calls does not affect it.
        """
        # The (node, rule) of each active fsync fault.
        active = {
            (name, active_rule)
            for name, rules in self._match_counts.items()
            for active_rule in rules
            if active_rule.do in _EFFECTS
        }
        for name, rule in self._bypasses.keys() - active:
            self._end_bypass_watch(name, rule)
        started = active - self._bypasses.keys()
        members = self._nodes.members(self._nodes[name] for name, _ in started) if started else {}
        for name, rule in started:
            data_folder = os.path.realpath(str(self._nodes[name].spec.data))
            pids = [member.pid for member in members[name]]
            self._bypasses[name, rule] = BypassWatch(data_folder, rule.files, pids)

    def _end_bypass_watch(self, name: str, rule: _Rule) -> None:
        """Stop watching a node for writes that bypass an fsync fault, and report the first such file."""
        bypassing_files = self._bypasses.pop((name, rule)).files()
        if bypassing_files:
            file = bypassing_files[0]
            detail = f"writes to {file} bypassed the fault: the file is opened with O_SYNC or O_DSYNC"
            self._emit("storage", node=name, what="fsync", verified=None, why=detail, file=file)

    def _follow_logs(self) -> list[str]:
        """Watch the logs of exactly those nodes that have a log rule, and return any errors."""
        names = [
            name for name, rules in self._match_counts.items() if any(rule.call == "log" for rule in rules)
        ]
        try:
            self._logs.follow({name: str(self._nodes[name].spec.log) for name in names})
        except OSError as problem:
            return [f"logs cannot be watched for crash points: {problem}"]
        return []

    def _on_lines(self, name: str, lines: bytes) -> None:
        """Count a node's new log lines that contain a rule's text, and crash it at the nth such line."""
        node, counts = self._nodes[name], self._match_counts.get(name, {})
        for rule in counts:
            text = rule.text.encode(errors="replace")
            is_pending_log_rule = rule.call == "log" and counts[rule] < rule.nth
            # Crash points ignore a node that is down or already being terminated.
            if is_pending_log_rule and not node.must_stop and text in lines:
                counts[rule] += sum(text in line for line in lines.split(b"\n"))
                if counts[rule] >= rule.nth:
                    self._crash(node, rule, f"after log line {rule.nth} with {rule.text!r}")

    def _on_call(self, name: str, call: Call) -> None:
        """Decide what happens to a node's intercepted system call, which blocks until it gets a reply.

        Each of the node's rules counts the calls that it matches. A crash point (``_CRASHES``) kills or
        pauses the node at its nth call. An fsync fault (``_EFFECTS``) delays, stalls or fails every call from
        the nth on. If no rule acts, the call proceeds.
        """
        # The caller is being killed at a crash point, so its calls must stay blocked.
        if call.listener in self._crashed_listeners:
            return
        node, counts = self._nodes[name], self._match_counts.get(name, {})
        for rule in counts:
            # Track files that are opened for synchronous writes, which bypass an fsync fault.
            if (watch := self._bypasses.get((name, rule))) and call.name.startswith("open"):
                watch.add(call.paths())
            file = _matching_file(node, rule, call)
            # Crash points ignore a node that is down or already being terminated.
            if file is None or (rule.do in _CRASHES and node.must_stop):
                continue
            counts[rule] += 1
            if rule.do == "pause" and counts[rule] == rule.nth:
                # A thread cannot be paused while it awaits the reply. Let its call proceed; it stops after.
                self._crash(node, rule, f"in {rule.call} call {rule.nth}, on {file}", file=file)
                break
            if rule.do in _CRASHES and counts[rule] == rule.nth:
                self._crashed_listeners.add(call.listener)
                self._crash(node, rule, f"before {rule.call} call {rule.nth}, on {file}", file=file)
                return  # without a reply, so that the call is never executed
            if rule.do in _EFFECTS and counts[rule] >= rule.nth:
                self._bypasses[name, rule].affected.add(file)
                self._impair(name, rule, call, file)
                return
        call.reply()  # let the call proceed

    def _crash(self, node: Node, rule: _Rule, point: str, **details: str) -> None:
        """Carry out a crash point's action on a node, and report it in a ``storage`` event.

        The action ``pause`` suspends the node, and ``kill`` kills and restarts it. A power loss is a kill
        that also discards the node's unsynced writes.

        ``point`` describes where the rule matched, such as "before fsync call 3, on wal". ``details`` are
        further fields of the event.
        """
        if rule.do == POWER_LOSS:
            self._nodes.disks.record_outside_writes([node])
            self._nodes.storage.request(node, [{"do": POWER_LOSS}])
        if rule.do == "pause":
            self._nodes.suspend(node)
        else:
            self._nodes.restart([node.name], name_of_signal="kill", wipes=False, since=now())
        detail = f"{'paused' if rule.do == 'pause' else 'crashed'} {point}"
        self._emit("storage", node=node.name, what="crash_point", verified=True, why=detail, **details)

    def _impair(self, name: str, rule: _Rule, call: Call, file: str) -> None:
        """Apply an fsync fault to one sync call on ``file``, and report the first call that it affects.

        ``fail`` makes the call return EIO. ``delay`` holds the call back for ``delay_s``, and ``stall`` holds
        it until the fault ends.
        """
        if rule.do == "fail":
            was_delivered = call.reply(errno.EIO)
            if not was_delivered:
                self._match_counts[name][rule] -= 1  # the caller has gone, so the call does not count
                return
        else:
            self._held_calls[call] = name, rule
        if rule.do == "delay":
            self._loop.after(rule.delay_s, partial(self._release, call))
        if self._match_counts[name][rule] == rule.nth:  # the rule affects calls from the nth on
            detail = f"{call.name} of {file} {_EFFECTS[rule.do]}"
            self._emit("storage", node=name, what="fsync", verified=True, why=detail, file=file)

    def _release(self, call: Call) -> None:
        """Let a held call proceed, unless its process is being killed."""
        if self._held_calls.pop(call, None) and call.listener not in self._crashed_listeners:
            call.reply()

    def _on_close(self, listener: int) -> None:
        """Forget a closed seccomp listener and its held calls."""
        self._crashed_listeners.discard(listener)
        self._held_calls = {
            call: held for call, held in self._held_calls.items() if call.listener != listener
        }

    def follow(self, node: Node) -> None:
        """Do nothing: new processes install or inherit the filter."""

    def follow_peers(self) -> None:
        """Do nothing: rules do not depend on addresses."""

    def find_drift(self, now: float) -> Mapping[str | None, str]:
        """Report nothing: a seccomp filter cannot be removed."""
        return {}

    def renew(self, seconds: float, now: float) -> None:
        """Do nothing: rules have no kernel-side lease."""

    def capabilities(self) -> Mapping[str, Any]:
        """Report whether seccomp user notifications are available."""
        return {"seccomp": unsupported_reason() or True}

    def close(self) -> None:
        """Remove all rules and release all held calls."""
        self.hold(wanted=None, prepared={}, since=now(), done=lambda _: None)


def _check_node_supports(node: Node, name: str, raw: Mapping[str, Any]) -> None:
    """Raise ValueError if the rule ``raw`` cannot work on this node.

    A log rule needs the node's log file. Any other rule needs the agent to intercept the node's system calls.
    Both work only for a node that the agent started, not for a discovered one.
    """
    is_local = not node.location.is_discovered
    if raw.get("call") == "log":
        is_valid = is_local and node.spec.log and raw.get("text") and raw["do"] in _CRASHES
        if not is_valid:
            raise ValueError(f"a log rule needs 'text', a crash, and a local node with a log: {raw!r}")
    else:
        # The built-in network's fork server installs no filter, but its nodes never sync.
        can_apply = not node.spec.spawner or raw.get("do") in _EFFECTS
        if not (is_local and node.spec.intercept and node.spec.data and can_apply):
            raise ValueError(f"{name} was not started with system call interception")


def _initial_counts(rules: Iterable[_Rule], previous: Mapping[_Rule, int]) -> dict[_Rule, int]:
    """Return the match count with which each of a node's rules starts: its ``previous`` count, or 0.

    Rules are later checked in the order of the result. Crash points come first, because checking stops at an
    fsync fault (``_EFFECTS``) that acts on the call.
    """
    crash_points_first = sorted(rules, key=lambda rule: rule.do in _EFFECTS)  # False sorts first
    return {rule: previous.get(rule, 0) for rule in crash_points_first}


def _matching_file(node: Node, rule: _Rule, call: Call) -> str | None:
    """Return the name of the data file on which a call matches the rule, or None if it does not match.

    The rule's ``files`` pattern selects files in the node's data folder. A call that syncs the whole file
    system matches any pattern, and gives ``"."``.
    """
    # An fsync fault simulates a bad disk, so it affects every kind of sync call. A crash point matches only
    # the call that it names and its variants, such as ``rename`` and ``renameat``.
    is_fsync_fault = rule.do in _EFFECTS
    applies = (call.name in SYNC_CALLS) if is_fsync_fault else call.name.startswith(rule.call)
    if not applies or not node.spec.data:
        return None
    data_folder = os.path.realpath(node.spec.data)
    if call.name == "sync":
        return None if rule.do == "fail" else "."  # sync(2) cannot fail
    if call.name == "syncfs":
        return "." if any(_same_file_system(path, data_folder) for path in call.paths()) else None
    for path in call.paths():
        name = matching_name(path, data_folder, rule.files)
        if name:
            return name
    return None


def _same_file_system(path: str, data_folder: str) -> bool:
    """Return whether a file, which may have been deleted, is on the data folder's file system."""
    existing_path = os.path.dirname(path) if path.endswith(" (deleted)") else path
    try:
        return os.stat(existing_path).st_dev == os.stat(data_folder).st_dev
    except OSError:
        return False
