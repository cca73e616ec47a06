"""State for externally controlled runs, client sessions and deferred control replies.

A run normally follows its plan. In an externally controlled run, a control client decides when the timeline
starts and when the run ends.
"""

from __future__ import annotations

from collections.abc import Callable

from runner.plan.edits import CheckedStep
from runner.plan.retired_steps import RetiredSteps

STEADY_AGAIN_TIMEOUT_S = 60.0
"""Time allowed after ``begin`` for the steady state to return."""


class RequestRefused(Exception):
    """A control request cannot be fulfilled. The message is user-facing."""


class RunControl:
    """Start permission and deferred replies for a run."""

    def __init__(self, *, externally_controlled: bool) -> None:
        self.is_externally_controlled = externally_controlled
        self._begins_at = None if externally_controlled else 0.0
        """When the run was allowed to begin. None until an external client sends ``begin``."""
        self.was_steady = not externally_controlled
        """Whether the steady state was reached while waiting for ``begin``."""
        self._waiting: list[Callable[[], bool]] = []
        """The deferred replies. Each function returns whether it has sent its reply."""
        self.steps_by_session: dict[str, set[str]] = {}
        """Client session on a kept network → the names of its steps."""
        self.retired = RetiredSteps()
        """The injected steps that are over, which the scheduler's plan lacks."""
        self.checked_steps: dict[str, CheckedStep] = {}
        """An injected step as JSON → its validated form, so that an adversary's next use is quicker."""

    def begin(self, now: float) -> None:
        """Allow the timeline to start at the next steady state."""
        if self._begins_at is None:
            self._begins_at = now

    def may_begin(self) -> bool:
        """Record that the steady state is reached; return whether the timeline may start."""
        self.was_steady = True
        return self._begins_at is not None

    def tolerates_unsteady(self, now: float) -> bool:
        """Return whether the loss of a previously reached steady state is tolerated at ``now``.

        Only an externally controlled run tolerates it: until its client sends ``begin``, and for
        ``STEADY_AGAIN_TIMEOUT_S`` after that.
        """
        if not self.is_externally_controlled or not self.was_steady:
            return False
        return self._begins_at is None or now < self._begins_at + STEADY_AGAIN_TIMEOUT_S

    def defer_reply(self, try_reply: Callable[[], bool]) -> None:
        """Defer a control reply: poll the callback ``try_reply``, starting now, until it returns True."""
        if not try_reply():
            self._waiting.append(try_reply)

    def retry_replies(self) -> None:
        """Poll the control requests whose replies were deferred."""
        self._waiting = [try_reply for try_reply in self._waiting if not try_reply()]
