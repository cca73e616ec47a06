"""Lookup self-tests: a node must return a written key, and must not return one that was never sent."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from faults.agent.workload import number_ranges
from faults.agent.workload.keys import Key, key_text
from faults.agent.workload.outcomes import (
    ACKED,
    REFUSED,
    TWICE,
    UNKNOWN,
    UNSENT,
    WRONG,
    Outcome,
    RefusingExit,
    signature,
)
from faults.agent.workload.transports import Done, Transport, TransportFactory

_NEVER_SENT: Key = (0, number_ranges.MOST)
_ROUNDS = 3
"""An error counts as "not found" if it comes this often in a row, each time after a written key was found."""
_RETRY_S, _MAX_RETRY_S = 0.1, 2.0


class Lookup:
    """One kind of lookup (``find`` or ``read``), with the errors by which it reports a missing key."""

    def __init__(self, name: str, means: TransportFactory) -> None:
        self.name, self._transports = name, means
        self.not_found: set[str] = set()
        self.exit_means_missing = True
        """False once a command has reported a missing key with exit code 0."""

    def open_transport(self, described: Mapping[str, Any], done: Done) -> Transport:
        """Open a transport for this lookup at one node. Raises Refused.

        An error that is known to mean "not found" reaches ``done`` as a refusal.
        """

        def on_response(key: Key, at: float, outcome: Outcome) -> None:
            if isinstance(outcome[1], RefusingExit) and not self.exit_means_missing:
                outcome = UNKNOWN, outcome[1]
            kind, reason = outcome
            is_missing = kind == UNKNOWN and signature(reason) in self.not_found
            done(key, at, (REFUSED, reason) if is_missing else outcome)

        return self._transports.create(described, on_response, finding=True)


class Control:
    """A lookup self-test at one node: queries a written and an unsent key until both have a result."""

    def __init__(
        self,
        lookup: Lookup,
        described: Mapping[str, Any],
        prefix: str,
        timeout: float,
        report: Callable[[dict[str, Any]], None],
    ) -> None:
        """Open a transport to the node, as the lookup's settings (``described``) specify.

        ``prefix`` begins the text of the workload's keys, ``timeout`` limits each lookup in seconds, and
        ``report`` receives each new result.
        """
        self.node = str(described["node"])
        self._lookup, self._prefix, self._timeout, self._report = lookup, prefix, timeout, report
        self.transport = lookup.open_transport(described, self._on_response)
        self._candidates: list[Key] = []
        """The first and the latest acknowledged key: the first may be lost, the latest not replicated yet."""
        self._found_key: Key | None = None
        self._rejects_unsent: bool | None = None
        self._errors: list[str] = []
        self._failure = ""
        self._attempts = 0
        self._next_at = 0.0
        self._waiting = False
        """Whether a lookup is in flight."""
        self._unsent_next = False
        """Whether the next lookup is that of the never-sent key."""
        self._just_found = False
        """Whether the latest lookup of a written key found it."""

    @property
    def finished(self) -> bool:
        """Whether the lookups of both the written key and the unsent key have a result."""
        return self._found_key is not None and self._rejects_unsent is not None

    def offer(self, key: Key) -> None:
        """Offer an acknowledged key for the self-test to look up."""
        # Keep the first key, and replace the latest.
        self._candidates[1:] = [key]

    def advance(self, now: float) -> None:
        """Send the self-test's next lookup if it is due; call this several times a second.

        Lookups alternate between a written key and a key that was never sent, until the latter has a result.
        """
        if self._waiting or self.finished or now < self._next_at or not self._candidates:
            return
        if self._unsent_next:
            key = _NEVER_SENT
        else:
            # Reuse a written key that was found before, or else try the acknowledged keys in turn.
            key = self._found_key or self._candidates[self._attempts % len(self._candidates)]
            self._attempts += 1
        self._waiting = True
        self.transport.ask(key, key_text(self._prefix, key), now + self._timeout)

    def _on_response(self, key: Key, at: float, outcome: Outcome) -> None:
        """Record a lookup's outcome, choose the next key, and report if the self-test's state has changed."""
        previous_state = self._reported_state()
        kind, reason = outcome
        if key == _NEVER_SENT:
            self._record_unsent_outcome(outcome)
        elif kind in (ACKED, TWICE):  # the written key was found
            self._found_key = key
            self._just_found = True
            self._failure = ""
        else:  # the written key was not found, so back off before the next attempt
            self._just_found = False
            self._failure = reason
            self._errors = []  # the node may be failing, so its errors for the never-sent key prove nothing
            self._next_at = at + min(_MAX_RETRY_S, _RETRY_S * self._attempts)
        self._waiting = False
        # After a written key, look up the never-sent key, unless that already has a result.
        self._unsent_next = key != _NEVER_SENT and self._rejects_unsent is None
        if self._reported_state() != previous_state:
            results = {"finds_written": self._found_key is not None, "rejects_unsent": self._rejects_unsent}
            self._report({"request": self._lookup.name, "node": self.node, **results, "why": self._failure})

    def _reported_state(self) -> tuple[Key | None, bool | None, bool]:
        """Return the parts of the self-test's state whose change causes a new report."""
        return self._found_key, self._rejects_unsent, bool(self._failure)

    def _record_unsent_outcome(self, outcome: Outcome) -> None:
        """Decide from a lookup of the never-sent key whether the node rejects that key, as it should.

        A definite response decides at once. But some nodes report a missing key with an error, which could
        also mean that the node is failing. So an error counts as a rejection only after ``_ROUNDS``
        repetitions. If it was the same error each time, later lookups treat it as "not found".
        """
        kind, reason = outcome
        # ``UNKNOWN`` is an error, and ``UNSENT`` means that the lookup itself could not be sent.
        is_definite = kind not in (UNKNOWN, UNSENT)
        if is_definite:
            self._rejects_unsent = kind in (REFUSED, WRONG)
            if self._rejects_unsent and not isinstance(reason, RefusingExit):
                self._lookup.exit_means_missing = False
        # An error counts only if the node has just found a written key, which shows that it is healthy.
        elif kind == UNKNOWN and self._just_found:
            self._errors.append(signature(reason))
            if len(self._errors) == _ROUNDS:
                self._rejects_unsent = True
                # An empty signature is too vague to identify a cause.
                if len(set(self._errors)) == 1 and self._errors[0]:
                    self._lookup.not_found.add(self._errors[0])
