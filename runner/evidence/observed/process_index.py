"""The journal's record of processes: crashes, and the time in which a crash would have been seen.

Besides a node's main process, the agent discovers its other processes every 0.1 to 0.5 s. The first rule that
matches decides about the exit of a process that:

- listens, and descends from a running server: no crash on code 0 or SIGTERM, unknown without a code, and
  otherwise as in the next rule.
- has opened a listening TCP or UDP socket: a crash if it fails, or if it ran for 2 s.
- has the command line of an earlier server or crashed program: a crash if it fails.
- is the only program of a node that listens on nothing: a crash if it fails after 2 s, and unknown if it
  fails repeatedly after 0.5 s.
- ran for 2 s: a crash on SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV or SIGTRAP.
- was started together with the program, and does not listen: unknown if it fails after 5 s, or after 2 s if
  nothing listens.

Shells, init steps and CLI calls never crash. Before Linux 6.15, the agent cannot read the exit status of a
child process. The exit of a server is then still a crash, but the other failures are unknown.

A main process that fails at start-up may be too short-lived to be seen. Its exit is read from Docker's
events, the pod's status, the restart counter of systemd or the container, or else the kernel's process events
from a fault's signal until the node runs again. It is a crash, but unknown if:

- A container's code is 0, or is 137 or 143 after the fault has ended, as a late record of Seatrial's own kill
  would be. In a pod, ``OOMKilled`` is a crash.
- A supervisor's child failed before its command line could be read, or with another one than the node's.
  Helpers such as ``curl``, ``grep`` and ``pgrep`` are ignored.
- A restart policy tried, but had not brought the node back within 5 s, so that Seatrial's own start reset the
  counter.
- The agent was unreachable, or gets no process events because it is outside the host's PID and network
  namespaces. Finding the node by ``unit`` or by its container's name avoids the latter.
- The container failed just as Seatrial was stopping it again, after its policy had started it during a fault.
- The container was restarted while Seatrial deployed it. This affects only ``always`` and a gate's ``never``.

``no_crash`` is also unknown if a node crashed before the window and stayed down, if the run ends with a
wrapper that has been without its program for 5 s, or if a stopped node is not seen again after its start-up
grace. For a run's first 20 crashes, the verdict quotes the fatal line from the last 256 KiB of the log.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from signal import SIGKILL
from typing import Any, NamedTuple

from runner.evidence.observed.planned_halts import PlannedHalts
from runner.evidence.observed.stops import GRACEFUL, Stop
from runner.records.events import nodes, run
from runner.records.events.union import kinds

_Exit = nodes.ExitedEvent | nodes.CrashedEvent
_Watch = nodes.WatchedEvent | nodes.LinkEvent | nodes.LostEvent | nodes.AmbiguousEvent
_Stop = nodes.StoppingEvent | nodes.StoppedEvent | nodes.StopCodeEvent
_Life = nodes.StartedEvent | nodes.PlaceEvent | nodes.HaltedEvent | _Exit | _Stop
_Event = run.RunEvent | _Life | _Watch | nodes.FinalStopEvent | run.EndEvent
PROCESS_EVENTS = frozenset(kinds(_Event))
DATING_S = 1.0
"""The error in the time of a probe's kill: Kubernetes dates its events to the second."""
_SAME_CRASH_S = 0.5
_STOP_CODES = (None, 0, 137, 143, -9, -15)
"""The exit codes of a process that a stop command ends."""


class Crash(NamedTuple):
    """An exit that no fault caused. ``program`` is set if it was not the node's main process."""

    t: float
    node: str
    code: int | None
    program: str = ""
    text: str = ""
    """The panic or other fatal line in the node's log, if there is one."""
    in_stop: bool = False
    """Whether it ended a graceful stop."""
    probe: str = ""
    """The liveness probe or watchdog that stopped the node, or that may have."""
    last_words: str = ""
    is_forced: bool = False
    """Whether the node panicked in a stop, and was killed when that stop timed out."""

    @classmethod
    def of(cls, event: Mapping[str, Any]) -> Crash:
        """Read an ``exited`` or ``crashed`` event."""
        program, text = str(event.get("program", "")), str(event.get("text", ""))
        last_words = str(event.get("last_words", ""))
        return cls(float(event["t"]), event["node"], event.get("code"), program, text, last_words=last_words)

    @property
    def quote(self) -> str:
        """The fatal line, or else the last words, as the end of a sentence about the crash."""
        return f": {self.text}" if self.text else self.last_words and f"; its log ends: {self.last_words}"

    @property
    def how(self) -> str:
        """The exit status in words."""
        if not isinstance(self.code, int):
            status = "exit status unknown"
        else:
            status = f"signal {-self.code}" if self.code < 0 else f"exit code {self.code}"
        status += " when its stop timed out" if self.is_forced else " during a graceful stop" * self.in_stop
        status += f", stopped by its {self.probe}" if self.probe else ""
        return f"child process {self.program}, {status}" if self.program else status


class ProcessIndex:
    """Indexes process events. For a journal on disk it is complete before the first sample is judged."""

    def __init__(self) -> None:
        self.crashes: list[Crash] = []
        self.suspects: list[Crash] = []
        """Exits of child processes that may have been the node's program or a helper."""
        self.probe_restarts: list[Crash] = []
        """Exits that are no crashes, because a fault made the node's liveness probe or watchdog fail."""
        self.stops: list[Stop] = []
        self.is_torn_down = False
        """Whether the final heal has begun, whose stops are not judged."""
        self._awaiting_final_stop: set[str] = set()
        self.started_at: dict[str, float] = {}
        self._last_stop: dict[str, Stop] = {}
        self._groups: dict[str, str] = {}
        self._versions: dict[str, set[str]] = {}
        """Node → the named versions that it has been started with."""
        self._previous_codes: dict[str | None, set[int]] = {}
        """Group → the exit codes of its previous version's clean stops."""
        self.deployment_exits: set[str] = set()
        """The nodes that exited during their deployment, and were restarted."""
        self.ambiguous: dict[str, str] = {}
        """Node → the containers of its pod, if it is unknown which of them is the node."""
        self.records_coverage = False
        """False for an old journal, in which only main processes were watched."""
        self.missing_since: dict[str, float] = {}
        """Node → the time from which its wrapper ran without the program."""
        self._hosts: dict[str, str] = {}
        self._confirmed_watched: set[str] = set()
        """The nodes that their agents watched for crashes up to the end of the run."""
        self._link_lost_at: dict[str, float] = {}
        """Host → when the connection to its agent last broke."""
        self._events_lost_since: dict[str, float] = {}
        """Host → the time from which some of its events are missing."""
        self._stopped: dict[str, list[tuple[float, float]]] = {}
        """Node → the (start, end) of each period without a main process."""
        self._stopped_by_fault_at: dict[str, float] = {}
        """Node → when a fault stopped it, if no later process has been seen."""
        self._last_crash: dict[str, Crash] = {}
        self.halts = PlannedHalts()
        self._run_ended = False

    def record(self, event: _Event) -> None:
        """Index one journal event about a node's processes (see ``PROCESS_EVENTS``)."""
        t = float(event["t"])
        if event["event"] == "halted" or event["event"] == "started":
            self.halts.record(event)
        if event["event"] == "halted":  # it is journaled after the exit that it explains
            for exits in (self.crashes, self.suspects):
                exits[:] = [
                    one for one in exits if one.in_stop or not self.halts.explains(one.node, one.t, one.code)
                ]
            if (stop := self._last_stop.get(event["node"])) and t <= stop.end < inf:
                self._judge_stop(stop)
        elif event["event"] == "exited" or event["event"] == "crashed":
            self._exit(event, t)
        elif event["event"] == "stopping" or event["event"] == "stopped" or event["event"] == "stop_code":
            self._stop(event)
        elif event["event"] == "started" or (event["event"] == "place" and event.get("pids")):
            # The node was started, or was discovered (``place``) with running processes.
            self._stopped_by_fault_at.pop(event["node"], None)
            self.started_at[event["node"]] = t
            if event["event"] == "started" and (version := event.get("version")):
                self._versions.setdefault(event["node"], set()).add(version)
            # The node runs again, so close its open period of being stopped.
            if spans := self._stopped.get(event["node"]):
                stopped_at, stopped_until = spans[-1]
                if stopped_until == inf:
                    spans[-1] = stopped_at, t
            if "host" in event:
                self._hosts[event["node"]] = event["host"]
        elif event["event"] == "watched":
            self._confirmed_watched.update(event["nodes"])
            self.missing_since = {node: t - float(age) for node, age in event["missing"].items()}
        elif event["event"] == "ambiguous":
            self.ambiguous[event["node"]] = ", ".join(event["containers"])
        elif event["event"] == "link":
            self._link_lost_at[event["host"]] = float(event["lost"])
        elif event["event"] == "lost":
            # The host's events are missing from when the link to it was last lost.
            self._events_lost_since.setdefault(event["host"], self._link_lost_at.get(event["host"], 0.0))
        elif event["event"] == "run":
            self.records_coverage = bool(event.get("watches_processes"))
            self._groups = {node["name"]: node.get("group") or "" for node in event.get("nodes", ())}
            self._hosts = {node["name"]: node.get("host") or "" for node in event.get("nodes", ())}
        elif event["event"] == "final_stop":
            self._awaiting_final_stop = set(event["nodes"])
        elif event["event"] == "end":
            self._run_ended = True

    def _exit(self, event: _Exit, t: float) -> None:
        """Record that a process exited, and decide whether that was a crash.

        An exit is not a crash if a fault caused it (``expected``), or if the node was still being deployed.
        It is only a suspected crash if the process may not have been the node's own program.
        """
        crash = Crash.of(event)
        if event["event"] == "exited":  # the node's main process ended
            self._open_stopped_period(crash.node, t, is_expected=bool(event.get("expected")))
        is_expected = event.get("expected")
        if not is_expected:
            self.halts.exits.setdefault(crash.node, []).append(t)
        if self.halts.explains(crash.node, t, crash.code):
            return
        may_be_helper = not event.get("certain", True)
        may_be_other_container = crash.node in self.ambiguous
        if event.get("in_deployment"):
            self.deployment_exits.add(crash.node)
        elif may_be_helper or (may_be_other_container and not is_expected):
            self.suspects.append(crash)
        elif not is_expected:
            previous = self._last_crash.get(crash.node)
            self._last_crash[crash.node] = crash
            # ``program`` is set for the crash of a child process. If its wrapper, the main process, exits
            # right afterwards, that is the same crash.
            program_just_crashed = previous and previous.program and t - previous.t < _SAME_CRASH_S
            if crash.program or not program_just_crashed:
                self.crashes.append(crash)

    def _stop(self, event: _Stop) -> None:
        """Record an event of a stop."""
        node = event["node"]
        if event["event"] == "stopping":
            self._last_stop.pop(node, None)
            begun = Stop.of(event)
            begun.is_final = node in self._awaiting_final_stop
            begun.process_started = self.started_at.get(node, -inf)
            if (previous := event.get("previous_version")) is not None:
                begun.is_previous = self._versions.get(node, set()) <= {previous}
                begun.previous_codes = tuple(self._previous_codes.get(self._groups.get(node), ()))
            self._awaiting_final_stop.discard(node)
            if begun.is_final or not self.is_torn_down:
                self.stops.append(self._last_stop.setdefault(node, begun))
            return
        stop = self._last_stop.get(node)
        if stop is None or (stop.end < inf and stop.code is not None):
            return
        if event["event"] == "stopped":
            stop.finish(event)
        elif event["event"] == "stop_code":
            stop.code = event["code"]
        self._judge_stop(stop)

    def _judge_stop(self, stop: Stop) -> None:
        """Count a stop as a crash, or a suspected one. A late exit code or halt revises the outcome."""
        node, (program, code) = stop.node, stop.failure or ("", stop.code)
        for found in (self.crashes, self.suspects):
            found[:] = [one for one in found if not (one.in_stop and (one.node, one.t) == (node, stop.end))]
        stop.is_planned = self.halts.explains(node, stop.end, code, stop.text or "")
        if stop.signal not in GRACEFUL or stop.is_planned:
            return
        if stop.is_previous and stop.outcome == "clean" and stop.code is not None:
            self._previous_codes.setdefault(self._groups.get(node), set()).add(stop.code)
        if stop.outcome in ("crashed", "unknown"):
            found = self.crashes if stop.outcome == "crashed" else self.suspects
            is_forced = stop.forced and code == -SIGKILL
            found.append(Crash(stop.end, node, code, program, stop.text or "", True, is_forced=is_forced))

    @property
    def graceful_stops(self) -> list[Stop]:
        """The stops by a signal that requests a shutdown."""
        return [stop for stop in self.stops if stop.signal in GRACEFUL]

    def stop_end(self, node: str, since: float, until: float) -> float:
        """Return when a node's stops that began in a period had ended; -inf without one, inf if never."""
        ends = (stop.end for stop in self.stops if stop.node == node and since <= stop.began <= until)
        return max(ends, default=-inf)

    def _open_stopped_period(self, node: str, t: float, *, is_expected: bool) -> None:
        """Note that the node has no main process from ``t`` on, unless it is stopped already.

        The period's end is inf until the next start. ``is_expected`` means that a fault stopped the node.
        """
        stopped_spans = self._stopped.setdefault(node, [])
        is_already_stopped = stopped_spans and stopped_spans[-1][1] == inf
        if not is_already_stopped:
            stopped_spans.append((t, inf))
            if is_expected:
                self._stopped_by_fault_at[node] = t

    def explain(
        self, kill: nodes.ProbeKillEvent, *, is_caused: bool | None, was_paused: bool
    ) -> float | None:
        """Reclassify the exit that follows a probe's kill, and return its time, if it was seen.

        ``is_caused`` is whether a fault made the probe fail. A panic stays a crash, except in a pause.
        """
        node, since = kill["node"], kill["t"] - DATING_S
        exited_at = next((start for start, _ in self._stopped.get(node, ()) if start >= since), None)
        if exited_at is None or (is_caused is False and not kill["certain"]):
            return None
        probe = kill["probe"] + ", perhaps" * (is_caused is None)
        for found in (self.suspects, self.crashes):
            for crash in [
                one for one in found if one.node == node and since <= one.t <= exited_at + _SAME_CRASH_S
            ]:
                if is_caused is False or (crash.text and not was_paused):
                    found[found.index(crash)] = crash._replace(probe=probe)
                else:
                    found.remove(crash)
                    (self.probe_restarts if is_caused else self.suspects).append(crash._replace(probe=probe))
        return exited_at

    def doubt_next_kill(self, node: str, since: float) -> None:
        """Downgrade the node's next crash to a suspected crash, if a late stop command may have caused it.

        A stop command that was reported as failed may still take effect later, which looks like a crash. Only
        the first crash from ``since`` on is considered. It must look like a stop: the main process ended with
        a typical exit code, and logged no fatal line.
        """
        crash = next(
            (candidate for candidate in self.crashes if candidate.node == node and candidate.t >= since), None
        )
        if not crash:
            return
        fatal_line, child_program = crash.text, crash.program
        if crash.code in _STOP_CODES and not fatal_line and not child_program:
            self.crashes.remove(crash)
            self.suspects.append(crash)

    def extend_deployment(self, until: float) -> None:
        """Count the exits that the agents saw before ``until`` as exits during the deployment."""
        self.deployment_exits.update(one.node for one in (*self.crashes, *self.suspects) if one.t < until)

    def watched_until(self, node: str) -> float:
        """Return the time up to which a crash of this node would certainly have been noticed.

        That is inf, unless events from the node's host were lost.

        At the end of a run, each agent also confirms which nodes it watched. A node without that confirmation
        counts as watched only until the connection to its host last broke. If the connection never broke, the
        node counts as never watched (-inf).
        """
        host = self._hosts.get(node, "")
        needs_confirmation = self._run_ended and self.records_coverage
        if node in self._confirmed_watched or not needs_confirmation:
            return self._events_lost_since.get(host, inf)
        return self._events_lost_since.get(host, self._link_lost_at.get(host, -inf))

    def awaits_start(self, node: str, t: float) -> bool:
        """Check whether a fault had stopped the node by ``t``, and no later process of it was ever seen."""
        return self._stopped_by_fault_at.get(node, inf) <= t

    def still_down(self, node: str, since: float, until: float) -> Crash | None:
        """Return the earlier crash that kept a node down for the whole period from ``since`` to ``until``.

        Return None if the node ran at some time in that period, or if it was stopped without a crash.
        """
        stop_times = [start for start, end in self._stopped.get(node, ()) if start < since and end > until]
        if not stop_times:
            return None
        crashes = (crash for crash in self.crashes if crash.node == node and crash.t < since)
        # The crash that caused the stop may precede it slightly, if the program ran under a wrapper.
        return next((crash for crash in crashes if crash.t >= stop_times[0] - _SAME_CRASH_S), None)

    def end_before(self, node: str, t: float) -> tuple[float, float]:
        """Return when the process that a node lacked just before ``t`` was signalled, and when it had ended.

        Both are ``t`` if no exit is known.
        """
        spans = self._stopped.get(node, ())
        exited = max((start for start, end in spans if start <= t <= end + _SAME_CRASH_S), default=t)
        for stop in reversed(self.stops):
            if stop.node == node and stop.began <= exited <= stop.end + _SAME_CRASH_S < inf:
                return stop.began, min(t, stop.end)
        return exited, exited

    def was_stopped(self, node: str, t: float, slack_s: float) -> bool:
        """Check whether the node had exited by ``t``, and was not restarted more than ``slack_s`` before."""
        return any(start <= t <= end + slack_s for start, end in self._stopped.get(node, ()))
