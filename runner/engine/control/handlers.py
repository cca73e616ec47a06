"""Handlers for control socket requests, which operate on a live network interactively."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Protocol

from faults.fault import ChoiceError
from runner.engine.agent_events import AgentEvents
from runner.engine.control.check_handler import start_check
from runner.engine.control.sample_handler import send_sample
from runner.engine.control.state import RequestRefused
from runner.engine.control.timeline_handlers import TimelineContext, TimelineRequests
from runner.engine.journal_recorder import JournalRecorder
from runner.engine.stop_signals import Stop
from runner.networks.agents.link import LinkError
from runner.plan import edits
from runner.plan.model import PlanError

Reply = Callable[[Mapping[str, Any]], None]
TIMELINE_EDITS = ("inject", "heal", "withdraw")
"""Requests that change the timeline."""


class ControlContext(TimelineContext, Protocol):
    """The parts of a run that control requests use."""

    agent_events: AgentEvents
    record: JournalRecorder
    stop: Stop
    is_down: bool

    @property
    def is_ending(self) -> bool:
        """Whether the run is ending and its network may be kept; injections are deferred meanwhile."""


class ControlRequests:
    """Handles control requests, each with exactly one reply."""

    def __init__(self, live: ControlContext) -> None:
        self._live = live

    def handle(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Handle a request. Errors that it causes are sent as the reply, not raised."""
        if message.get("do") in TIMELINE_EDITS and self._live.is_ending:
            self._live.run_control.defer_reply(lambda: self._handle_after_run(message, reply))
            return
        try:
            handlers: dict[str, Callable[[Mapping[str, Any], Reply], None]] = {
                "status": self._status,
                "exec": self._exec,
                "wait": self._wait,
                "down": self._down,
                "check": partial(start_check, self._live),
                "sample": partial(send_sample, self._live),
                "journal": self._reply_when_journal_grows,
                **TimelineRequests(self._live).requests(),
            }
            handler = handlers.get(str(message.get("do")))
            if handler is None:
                raise RequestRefused(f"unknown control request '{message.get('do')}'")
            handler(message, reply)
        except LinkError as error:
            reply({"error": str(error)})
        except (RequestRefused, ChoiceError, PlanError, edits.InvalidStep) as error:
            reply({"error": str(error), "refused": True})

    def _handle_after_run(self, message: Mapping[str, Any], reply: Reply) -> bool:
        """Try to answer a timeline edit that arrived while the run was ending; return True if answered.

        The edit has to wait until the run has ended, because its fault would otherwise be healed with the
        run, or never. Until then, return False, so that the edit is tried again later. Afterwards, handle the
        edit, or refuse it if the network has been shut down.
        """
        if self._live.is_down:
            reply({"error": "the run is over, and its network has been shut down", "refused": True})
            return True
        if self._live.is_ending:
            return False
        self.handle(message, reply)
        return True

    def _status(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply with the nodes' addresses and PIDs, the active faults, and the agent's PID."""
        live = self._live
        names = [node.name for node in live.driver.nodes]
        members = live.driver.link.request("members", nodes=names)
        nodes = {
            node.name: {
                "address": node.address,
                "pids": [member["pid"] for member in members.get(node.name, ())],
            }
            for node in live.driver.nodes
        }
        reply({"nodes": nodes, "state": live.scheduler.model.describe(), "agent": live.driver.agent_pid})

    def _reply_when_journal_grows(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply once the journal has more than ``size`` bytes, with whether measurements are to come."""
        size = message.get("size")
        if not isinstance(size, int):
            raise RequestRefused("'size' must be a number of bytes")

        def try_reply() -> bool:
            if has_grown := self._live.record.size > size:
                reply({"is_measuring": self._live.reachability.busy})
            return has_grown

        self._live.run_control.defer_reply(try_reply)

    def _exec(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Start a command in a node, and reply with its PID."""
        fields = {
            key: message[key]
            for key in ("node", "argv", "stdin", "stdout", "stderr", "env", "cwd")
            if key in message
        }
        if not fields.get("argv"):
            raise RequestRefused("no command to execute was given")
        started = self._live.driver.link.request("exec", **fields)
        # Register the PID, so that ``wait`` requests can add their reply callbacks until the command exits.
        self._live.agent_events.waiting[started["pid"]] = []
        reply({"pid": started["pid"]})

    def _wait(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply with the exit code of a command started by ``exec``, as soon as it has exited."""
        pid = message.get("pid")
        if pid in self._live.agent_events.codes:
            reply({"code": self._live.agent_events.codes[pid]})
        elif pid in self._live.agent_events.waiting:
            self._live.agent_events.waiting[pid].append(reply)
        else:
            raise RequestRefused(f"no command with PID {pid} was started in this network")

    def _down(self, message: Mapping[str, Any], reply: Reply) -> None:
        self._live.stop.ask("stopped by 'seatrial down'")
        reply({})
