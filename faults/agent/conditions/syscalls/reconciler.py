"""Application of STATE ``syscalls`` to intercepted calls. The rules exist only in the agent's memory."""

from __future__ import annotations

import errno
import os
from collections.abc import Mapping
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
        self._counts: dict[str, dict[_Rule, int]] = {}
        """Each node's active rules, crash points first, with the number of calls that matched."""
        self._held: dict[Call, tuple[str, _Rule]] = {}
        self._crashed: set[int] = set()
        """Listeners whose processes are being killed. None of their calls may complete."""
        self._bypasses: dict[tuple[str, _Rule], BypassWatch] = {}
        self._logs = LogWatch(host.loop, self._on_lines)
        host.nodes.interceptor.on_call = self._on_call
        host.nodes.interceptor.on_close = self._on_close

    def prepare(self, wanted: Any) -> dict[str, list[_Rule]]:
        """Parse the rules. Raises ValueError or LookupError."""
        return {name: [self._read(name, raw) for raw in rules] for name, rules in (wanted or {}).items()}

    def _read(self, name: str, raw: Mapping[str, Any]) -> _Rule:
        if name not in self._nodes.all:
            raise LookupError(f"there is no node {name!r}")
        node = self._nodes[name]
        if raw.get("call") == "log":
            if node.place.found or not (node.spec.log and raw.get("text") and raw["do"] in _CRASHES):
                raise ValueError(f"a log rule needs 'text', a crash, and a local node with a log: {raw!r}")
        elif not (node.spec.intercept and node.spec.data) or node.spec.spawner or node.place.found:
            raise ValueError(f"{name} was not started with system call interception")
        numbers = int(raw.get("nth", 1)), float(raw.get("delay_s", 0)), float(raw.get("id", 0))
        rule = _Rule(
            raw["do"],
            raw.get("call", "fsync"),
            str(raw.get("files", "*")),
            *numbers,
            str(raw.get("text", "")),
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
        """Replace the rules, and release the calls that ended rules were holding."""
        before = self._counts
        self._counts = {
            name: {r: before.get(name, {}).get(r, 0) for r in sorted(rules, key=lambda r: r.do in _EFFECTS)}
            for name, rules in prepared.items()
        }
        self._watch_bypasses()
        for call, (name, rule) in list(self._held.items()):
            if rule not in self._counts.get(name, ()):
                self._release(call)
        for name, counts in before.items():
            for rule in counts.keys() - self._counts.get(name, {}).keys():
                if rule.do == "pause":
                    self._nodes.suspended.discard(name)
                event_name = "crash_point_end" if rule.do in _CRASHES else "fsync_end"
                why = f"{counts[rule]} {rule.call} calls matched {rule.files!r}"
                if rule.call == "log":
                    why = f"{counts[rule]} log lines contained {rule.text!r}"
                self._emit("storage", node=name, what=event_name, verified=True, why=why)
        done(self._follow_logs())

    def _watch_bypasses(self) -> None:
        """Start watching for writes that bypass new fsync faults, and report those of ended faults."""
        active = {(name, r) for name, rules in self._counts.items() for r in rules if r.do in _EFFECTS}
        for name, rule in self._bypasses.keys() - active:
            for file in self._bypasses.pop((name, rule)).files()[:1]:
                why = f"writes to {file} bypassed the fault: the file is opened with O_SYNC or O_DSYNC"
                self._emit("storage", node=name, what="fsync", verified=None, why=why, file=file)
        new = active - self._bypasses.keys()
        members = self._nodes.members(self._nodes[name] for name, _ in new) if new else {}
        for name, rule in new:
            data, pids = os.path.realpath(str(self._nodes[name].spec.data)), [m.pid for m in members[name]]
            self._bypasses[name, rule] = BypassWatch(data, rule.files, pids)

    def _follow_logs(self) -> list[str]:
        names = [name for name, rules in self._counts.items() if any(r.call == "log" for r in rules)]
        try:
            self._logs.follow({name: str(self._nodes[name].spec.log) for name in names})
        except OSError as problem:
            return [f"logs cannot be watched for crash points: {problem}"]
        return []

    def _on_lines(self, name: str, lines: bytes) -> None:
        node, counts = self._nodes[name], self._counts.get(name, {})
        for rule in counts:
            text = rule.text.encode(errors="replace")
            if rule.call == "log" and counts[rule] < rule.nth and not node.unwanted and text in lines:
                counts[rule] += sum(text in line for line in lines.split(b"\n"))
                if counts[rule] >= rule.nth:
                    self._crash(node, rule, f"after log line {rule.nth} with {rule.text!r}")

    def _on_call(self, name: str, call: Call) -> None:
        if call.listener in self._crashed:
            return
        node, counts = self._nodes[name], self._counts.get(name, {})
        for rule in counts:
            if (watch := self._bypasses.get((name, rule))) and call.name.startswith("open"):
                watch.add(call.paths())
            file = _matching_file(node, rule, call)
            if file is None or (rule.do in _CRASHES and node.unwanted):
                continue
            counts[rule] += 1
            if rule.do == "pause" and counts[rule] == rule.nth:
                # A thread that waits for a reply cannot stop, so the call proceeds and stops on return.
                self._crash(node, rule, f"in {rule.call} call {rule.nth}, on {file}", file=file)
                break
            if rule.do in _CRASHES and counts[rule] == rule.nth:
                self._crashed.add(call.listener)
                self._crash(node, rule, f"before {rule.call} call {rule.nth}, on {file}", file=file)
                return
            if rule.do in _EFFECTS and counts[rule] >= rule.nth:
                self._bypasses[name, rule].affected.add(file)
                self._impair(name, rule, call, file)
                return
        call.reply()

    def _crash(self, node: Node, rule: _Rule, point: str, **details: str) -> None:
        if rule.do == POWER_LOSS:
            self._nodes.disks.record_outside_writes([node])
            self._nodes.storage.request(node, [{"do": POWER_LOSS}])
        if rule.do == "pause":
            self._nodes.suspend(node)
        else:
            self._nodes.restart([node.name], "kill", False, now())
        why = f"{'paused' if rule.do == 'pause' else 'crashed'} {point}"
        self._emit("storage", node=node.name, what="crash_point", verified=True, why=why, **details)

    def _impair(self, name: str, rule: _Rule, call: Call, file: str) -> None:
        if rule.do != "fail":
            self._held[call] = name, rule
        elif not call.reply(errno.EIO):
            self._counts[name][rule] -= 1
            return
        if rule.do == "delay":
            self._loop.after(rule.delay_s, partial(self._release, call))
        if self._counts[name][rule] == rule.nth:
            why = f"{call.name} of {file} {_EFFECTS[rule.do]}"
            self._emit("storage", node=name, what="fsync", verified=True, why=why, file=file)

    def _release(self, call: Call) -> None:
        if self._held.pop(call, None) and call.listener not in self._crashed:
            call.reply()

    def _on_close(self, listener: int) -> None:
        self._crashed.discard(listener)
        self._held = {call: held for call, held in self._held.items() if call.listener != listener}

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
        self.hold(None, {}, now(), lambda _: None)


def _matching_file(node: Node, rule: _Rule, call: Call) -> str | None:
    # A crash point counts one system call. An fsync fault stands for the disk, so it affects all sync calls.
    applies = call.name in SYNC_CALLS if rule.do in _EFFECTS else call.name.startswith(rule.call)
    if not applies or not node.spec.data:
        return None
    data = os.path.realpath(node.spec.data)
    if call.name == "sync":
        return None if rule.do == "fail" else "."  # sync(2) cannot fail
    if call.name == "syncfs":
        return "." if any(_same_file_system(path, data) for path in call.paths()) else None
    return next(filter(None, (matching_name(path, data, rule.files) for path in call.paths())), None)


def _same_file_system(path: str, data: str) -> bool:
    try:
        return (
            os.stat(os.path.dirname(path) if path.endswith(" (deleted)") else path).st_dev
            == os.stat(data).st_dev
        )
    except OSError:
        return False
