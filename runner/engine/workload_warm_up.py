"""Tracks whether a workload is ready: its clients respond and its self-tests have finished. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from faults.agent.workload.evm.operations import DEPLOYMENT, SUITES
from runner.evidence.findings.share import names

CLIENT_S = 30.0
"""The longest wait for a client's first response."""
REFUSED_S = 10.0
"""The longest wait for a first acknowledgement from nodes that respond."""
READ_CONTROL_S = 10.0
"""The longest wait for the controls of ``read``; those of ``find`` get ``find.within``."""


class WarmUp:
    """The warm-up state of a workload: client start-up and read-back self-tests.

    Every wait has a timeout, after which the run continues and the verdict reports the missing evidence.
    """

    def __init__(
        self,
        at: float,
        senders: Iterable[str],
        controls: Mapping[str, Iterable[str]],
        within_s: float,
        funding_s: float = 0.0,
        *,
        has_contracts: bool = False,
    ) -> None:
        """Begin the warm-up of a workload that started at the time ``at``.

        The warm-up has two stages. First, each of the nodes in ``senders`` must respond to a request. Then
        each way to read a write back (a lookup: ``find`` or ``read``) is self-tested. It must find a key that
        was written, and reject a key that was never sent.

        ``controls`` maps each lookup to the nodes at which it is tested. ``within_s`` is the timeout for the
        self-test of ``find``. Senders that must be funded first get ``funding_s`` more, for a first
        acknowledgement each.
        """
        self._funding_s = funding_s
        self._awaited_suites = set(SUITES if has_contracts else ())
        self._started_at, self._silent_senders = at, set(senders)
        self._acknowledged = False
        self._awaiting_written_key = set(controls)
        self._awaiting_rejection = {lookup: set(nodes) for lookup, nodes in controls.items()}
        self._timeouts_s = {"find": within_s, "read": READ_CONTROL_S}
        self.ready: float | None = None
        """When the clients were ready, on the run's clock."""

    @property
    def needs_keys(self) -> bool:
        """Whether a key lookup self-test is unfinished, so hosts without a writer need acknowledged keys."""
        return any(nodes for nodes in self._awaiting_rejection.values()) or bool(self._awaiting_written_key)

    def handle_event(self, event: Mapping[str, Any]) -> None:
        """Update the warm-up state from a workload event.

        ``load`` events show which senders get responses. ``found`` and ``load_control`` events report the
        self-tests: a lookup must find a written key, and reject one that was never sent.
        """
        if self._awaited_suites:
            self._note_contracts(event)
        if event["event"] == "load" and self.ready is None:
            for node, outcomes in event["nodes"].items():
                self._note_responses(node, outcomes)
        elif event["event"] == "found" and event.get("of"):  # ``of`` has the keys that were found
            self._awaiting_written_key.discard("find")
        elif event["event"] == "load_control":
            lookup = event["request"]
            if event["finds_written"]:
                self._awaiting_written_key.discard(lookup)
            if event["rejects_unsent"] is not None:  # None until that self-test has a result
                self._awaiting_rejection[lookup].discard(event["node"])

    def _note_contracts(self, event: Mapping[str, Any]) -> None:
        self._awaited_suites -= {one["suite"] for one in event.get("executions", ()) if "transaction" in one}
        for outcomes in event.get("nodes", {}).values():
            rejected = outcomes.get("rejected", ())
            self._awaited_suites.difference_update(SUITES if DEPLOYMENT in rejected else rejected)

    def _note_responses(self, node: str, outcomes: Mapping[str, Any]) -> None:
        """Record whether a node's request outcomes include an acknowledgement, or any response at all."""
        self._acknowledged |= bool(outcomes.get("acked"))
        # ``unknown`` is keyed by the reason for the unknown outcome. Only a timeout is no response.
        other_reasons = set(outcomes.get("unknown", ())) - {"timeout"}
        has_failed = outcomes.get("refused") or other_reasons
        if self._funding_s:
            has_failed = "client_failed" in outcomes.get("causes", ())
        if outcomes.get("acked") or has_failed:
            self._silent_senders.discard(node)

    def awaited_client(self, now: float) -> str:
        """Describe what the clients have yet to do; empty once they are ready or the wait is over."""
        if self._silent_senders and now < self._started_at + CLIENT_S + self._funding_s:
            awaited = "confirmed transaction" if self._funding_s else "response"
            return f"the first {awaited} from {names(sorted(self._silent_senders))}"
        if not self._acknowledged and now < self._started_at + REFUSED_S:
            return "the first acknowledged write"
        return ""

    def awaited_control(self, now: float) -> str:
        """Describe the self-test that the warm-up is still waiting for, or return "" if there is none.

        Each way to read a write back (``find``, ``read``) must find a written key, and reject a key that was
        never sent. These tests begin only once the clients are ready and a write was acknowledged. A test
        that has timed out is no longer awaited.
        """
        if self.ready is None or not self._acknowledged:
            return ""
        for lookup, untested_nodes in self._awaiting_rejection.items():
            deadline = self.ready + self._timeouts_s[lookup]
            if now < deadline:
                if lookup in self._awaiting_written_key:
                    return f"'{lookup}' to find a written key"
                if untested_nodes:
                    return f"'{lookup}' to reject a key that was never sent"
        if self._awaited_suites and now < self.ready + 2 * self._funding_s:
            return "a receipt for each kind of contract transaction"
        return ""
