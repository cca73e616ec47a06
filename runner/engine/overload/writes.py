"""One workload's part of an overload step."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from hashlib import blake2b
from typing import Any

from faults.agent.workload.large_values import CLIENT_EXPONENTS, EXPONENTS, SIZES_PER_ATTEMPT, size_of
from faults.overload import Overload
from runner.engine.overload.agents import Agents
from runner.engine.overload.peaks import peak_of, requests_of
from runner.engine.overload.read_back import Writes, read_back, sample, writes_in
from runner.engine.overload.templates import with_large_values, with_unique_keys
from runner.engine.workload_requests import RunningWorkload, WorkloadRequests
from runner.records.events.workloads import OverloadResult
from runner.workload.spacemesh import layout

PER_NODE, IN_ALL, COMMANDS = 768, 4608, 32
"""The most writes in flight. The first leaves room in a node's common limit of 1024 open files."""
LOOKUPS, BASELINE_LOOKUPS = 5000, 500
ATTEMPTS = 2


class OverloadWrites:
    """Prepared in the engine's thread, which raises NetworkError. Its methods block, and raise LinkError."""

    def __init__(
        self,
        agents: Agents,
        fault: Overload,
        workload: RunningWorkload,
        requests: WorkloadRequests,
        *,
        name: str,
        running: Collection[str],
        seed: int,
        height: int,
        within_s: float,
    ) -> None:
        """``name`` is the occurrence's, and ``height`` that of a block before its first write."""
        self._agents, self._fault, self._workload, self._within_s = agents, fault, workload, within_s
        load, grows = with_unique_keys(workload.load), None
        if fault.raises == "size":
            load, grows = with_large_values(load)
        self._load = load
        prefix = "so" + blake2b(f"{workload.prefix} {name}".encode(), digest_size=3).hexdigest()
        self._fields = {
            "load": name,
            "ids": [*workload.ids],
            "prefix": prefix,
            "seed": seed,
            "timeout": workload.timeout,
            "grows": grows,
        }
        self._streams = [
            {"node": node, "stream": stream, **requests.send_request(load, node)}
            for stream, node in enumerate(workload.senders)
            if node in running
        ]
        lookups = [requests.read_back_request(load, node) for node in workload.readers if node in running]
        self._walks = [{**one, "from": height} for one in lookups if load.find and load.find.by_height]
        self._finds = [] if self._walks else lookups

    def _obstacle(self) -> str:
        if self._workload.load.register and self._load.send.program:
            return "a register's program writes only its few keys"
        if self._load.send.pays and self._fault.raises == "size":
            return "a payment carries no data"
        return "" if self._streams else "no recipient of the workload is running"

    def rise(self, seconds: float) -> OverloadResult:
        """Raise the rate of writes for this long."""
        if obstacle := self._obstacle():
            return {"load": self._load.name, "untried": obstacle}
        most = COMMANDS if self._load.send.ask.command else min(PER_NODE, IN_ALL // len(self._streams))
        if self._load.send.pays:
            in_flight = self._load.rate_hz * self._workload.timeout
            most = min(most, layout.spare_wallets(len(self._workload.senders), in_flight))
        reports = self._send(self._streams, seconds, seconds=seconds, most=max(1, most))
        result: OverloadResult = {"load": self._load.name, "requests": requests_of(reports.values())}
        result["peak"] = peak_of(reports.values())
        writes = self._acknowledged(reports)
        if self._finds:
            writes = sample(writes, BASELINE_LOOKUPS if self._fault.baseline else LOOKUPS)
        self._read_back(writes, result, is_patient=True)
        return result

    def grow(self, sizes: Collection[int] | None) -> OverloadResult:
        """Send these sizes in bytes, or with None all that the client can carry."""
        send = self._load.send
        exponents: Sequence[int] = CLIENT_EXPONENTS if send.program or send.ask.command else EXPONENTS
        exponents = [one for one in exponents if sizes is None or size_of(one) in sizes]
        if obstacle := self._obstacle() or (
            "" if exponents else "the previous version stored no large value"
        ):
            return {"load": self._load.name, "untried": obstacle}
        writes, reports, left = Writes(), list[Any](), exponents
        for attempt in range(ATTEMPTS):
            if left:
                new = self._send(self._turns(left, attempt), len(left))
                writes |= self._acknowledged(new)
                reports += new.values()
                left = [one for one in left if all(size_of(one) != size_of(number) for _, number in writes)]
        result: OverloadResult = {"load": self._load.name, "requests": requests_of(reports)}
        missing = self._read_back(writes, result, is_patient=not self._fault.baseline)
        result["sizes"] = [size_of(one) for one in exponents]
        result["stored"] = sorted(size_of(number) for _, number in writes - missing)
        return result

    def _turns(self, exponents: Sequence[int], attempt: int) -> list[dict[str, Any]]:
        numbers: dict[int, list[tuple[int, int]]] = {}
        for turn, exponent in enumerate(exponents):
            index = (exponent + attempt) % len(self._streams)
            numbers.setdefault(index, []).append((turn, exponent + attempt * SIZES_PER_ATTEMPT))
        return [{**self._streams[index], "numbers": own} for index, own in numbers.items()]

    def _send(self, streams: list[dict[str, Any]], sends_s: float, **fields: Any) -> dict[str, Any]:
        takes_s = sends_s + self._workload.timeout
        return self._agents.ask("overload", takes_s, streams=streams, **self._fields, **fields)

    def _acknowledged(self, reports: Mapping[str, Any]) -> Writes:
        return writes_in(
            {str(self._workload.senders.index(node)): one["acked"] for node, one in reports.items()}
        )

    def _read_back(self, writes: Writes, result: OverloadResult, *, is_patient: bool) -> Writes:
        if not (writes and (self._walks or self._finds)):
            return set()
        fields = {**self._fields, "walks": self._walks, "streams": self._finds}
        result["read_back"], missing = read_back(
            self._agents, fields, writes, self._within_s, is_patient=is_patient
        )
        return missing
