"""Runs ``request`` steps: the request, its undo after ``for``, and the journal of membership changes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from itertools import count
from math import inf

from faults.request import UNDO_ATTEMPTS, Request
from runner.engine.activity_process import Reply
from runner.engine.admin_requests import AdminRequests
from runner.engine.interfaces import EventLoop
from runner.records.events.run import MembershipEvent
from runner.records.events.writing import emit

Callback = Callable[[Reply], None]


@dataclass(eq=False)
class _Undo:
    """A step that has yet to be undone. ``due`` is on the run clock, and infinite while a request is out."""

    occurrence: str
    request: Request
    nodes: tuple[str, ...]
    after_s: float
    then: Callback
    first: Reply | None = None
    due: float = inf
    attempts: int = 0


class RequestSteps:
    """The ``request`` steps in progress. All methods and callbacks run in the engine's thread."""

    def __init__(self, live: EventLoop, requests: AdminRequests) -> None:
        self._live, self._requests = live, requests
        self._change_numbers = count(1)
        self._pending_undos: list[_Undo] = []
        self._failed_undos: list[_Undo] = []
        self._is_ending = False
        self.left: set[str] = set()
        """The targets of requests with ``leaves``, until another membership change succeeds there."""

    @property
    def busy(self) -> bool:
        """Whether a step is waiting for its undo."""
        return bool(self._pending_undos)

    def start(self, trial: str, request: Request, nodes: tuple[str, ...], then: Callback) -> None:
        """Begin the occurrence named ``trial``. ``then`` receives its result, after any undo."""
        if request.reversal:
            undo = _Undo(trial, request.reversal.request, nodes, request.reversal.after_s, then)
            self._pending_undos.append(undo)
            then = partial(self._on_first_result, undo)
        self._send(trial, request, nodes, then)

    def poll(self) -> None:
        """Collect the results, and send each undo that is due."""
        self._requests.deliver_results()
        now = self._live.clock.now()
        for undo in self._pending_undos:
            is_in_flight = undo.due == inf
            # At the end of the run, no undo waits for its time.
            if not is_in_flight and (undo.due <= now or self._is_ending):
                undo.due = inf
                undo.attempts += 1
                self._send(undo.occurrence, undo.request, undo.nodes, partial(self._on_undo_result, undo))

    def undo_now(self) -> None:
        """Make every undo due, because the run is ending."""
        self._is_ending = True

    def not_undone(self) -> list[str]:
        """Describe the steps whose undo has not succeeded."""
        return [
            f"request '{undo.occurrence}' was not undone at {', '.join(undo.nodes)}: send "
            f"{undo.request.summary}"
            for undo in (*self._failed_undos, *self._pending_undos)
        ]

    def close(self) -> None:
        """Stop repeating failed requests."""
        self._requests.close()

    def _send(self, occurrence: str, request: Request, nodes: tuple[str, ...], callback: Callback) -> None:
        """Send an admin request to the nodes, and pass its reply to ``callback``.

        A request that changes the nodes' stake, such as leaving the validator set, is a membership change. It
        is journaled twice: before it is sent, because the response may never come, and again once it has
        succeeded. ``self.left``, the set of nodes that were asked to leave, is kept up to date.
        """
        stake, change_number = request.new_stake, next(self._change_numbers)

        def journal_membership(*, done: bool) -> None:
            if stake is not None:
                emit(
                    self._live.write,
                    MembershipEvent,
                    change=change_number,
                    trial=occurrence,
                    nodes=list(nodes),
                    stake=stake,
                    leaves=request.leaves,
                    done=done,
                )

        def on_result(reply: Reply) -> None:
            if reply["status"] == "succeeded":
                journal_membership(done=True)
                if request.stake is not None and not request.leaves:  # the nodes have rejoined
                    self.left.difference_update(nodes)
            callback(reply)

        journal_membership(done=False)
        if request.leaves:
            self.left.update(nodes)
        self._requests.send(request, nodes, on_result)

    def _on_first_result(self, undo: _Undo, reply: Reply) -> None:
        """Keep the result of a step's request, and schedule its undo."""
        undo.first, undo.due = reply, self._live.clock.now() + undo.after_s

    def _on_undo_result(self, undo: _Undo, reply: Reply) -> None:
        """Retry a failed undo after a second, or finish the step and pass its result to ``undo.then``."""
        is_undone = reply["status"] == "succeeded"
        if not is_undone and undo.attempts < UNDO_ATTEMPTS:
            undo.due = self._live.clock.now() + 1.0
            return
        self._pending_undos.remove(undo)
        if is_undone:
            # The step's result is the reply to the original request (``first``), not that to its undo.
            undo.then(undo.first or reply)
        else:
            self._failed_undos.append(undo)
            undo.then({"status": "failed", "why": f"its undo failed: {reply['why']}"})
