"""The connection attempts that verify a rejecting cut."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from random import Random
from socket import IPPROTO_TCP
from typing import Any

from faults.conditions.rejections import Rejection
from runner.measurements.measurement import Measurement, Phase
from runner.records.events.base import since
from runner.records.events.evidence import RejectedEvent
from runner.records.events.writing import emit
from runner.verification.result import TOLERANCE_S

_MAX_ATTEMPTS = 8


class RejectionMeasurement(Measurement):
    """Probes random links of each rejecting cut, until one refuses."""

    def begun(self, phase: Phase) -> None:
        """Schedule the first probe of each active rejecting cut."""
        for occurrence in () if phase.healed else phase.present:
            if links := phase.state_of(occurrence).get(Rejection.key):
                self._run.at(phase.now_s + TOLERANCE_S, partial(self._probe, occurrence.name, links, 1))

    def _probe(self, occurrence: str, links: Mapping[str, Any], attempt: int) -> None:
        rng = Random(f"{self._run.seed} {occurrence} {attempt}")
        senders, receivers, rejection = rng.choice(links[Rejection.pairs])
        sender = rng.choice(links["blocks"][senders])
        receiver = rng.choice([node for node in links["blocks"][receivers] if node != sender])
        targets = self._run.fleet.probe_routes.routed.get((sender, receiver), ())

        def retry() -> None:
            if attempt < _MAX_ATTEMPTS:
                self._probe(occurrence, links, attempt + 1)

        def record(reply: Mapping[str, Any]) -> None:
            if not reply["refused"]:
                return retry()
            began, ended = self._run.journalled(reply["at"]), self._run.journalled(reply["until"])
            emit(
                self._run.write,
                RejectedEvent,
                trial=occurrence,
                pair=[sender, receiver],
                **since(began),
                to=ended,
            )

        self._run.ask(
            "rejection",
            record,
            otherwise=retry,
            monitor=True,
            node=sender,
            to=receiver,
            port=rng.choice(rejection["ports"] or [None]),
            routed=[[address, port] for protocol, address, port in targets if protocol == IPPROTO_TCP],
        )
