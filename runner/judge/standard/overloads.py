"""What a run's ``overload`` steps did not put to the test."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from faults.agent.workload.large_values import MAX_CLIENT_SIZE, MAX_SIZE
from runner.records.events.workloads import OverloadEvent, OverloadResult
from runner.records.overloads import GENERATOR_LIMITS, format_size
from runner.records.standard_checks import NotChecked
from runner.scenario.model import Scenario
from runner.workload.config import Workload

_WRITES = {"rate": "saturation by writes", "size": "large values"}


def untested(scenario: Scenario, events: Sequence[OverloadEvent]) -> Iterator[NotChecked]:
    """Yield each omission once. A baseline claims nothing, apart from the writes that it has lost."""
    loads = {load.name: load for load in scenario.workload}
    found: dict[tuple[str, str], None] = {}
    for event in events:
        if not loads:
            found[_WRITES[event["raises"]], "there is no workload"] = None
        for result in event["results"]:
            own = (
                _of_baseline(result)
                if event["baseline"]
                else _omissions(event, result, loads.get(result["load"]))
            )
            suffix = f" ({result['load']})" * (len(loads) > 1 and bool(result["load"]))
            found |= dict.fromkeys((subject + suffix, reason) for subject, reason in own)
    return (NotChecked(subject, reason, "left_out") for subject, reason in found)


def _of_baseline(result: OverloadResult) -> Iterator[tuple[str, str]]:
    read = result.get("read_back")
    if read and (read["lost"] or read["wrong"] or read["twice"]):
        yield "the baseline's writes", "some were lost, changed or duplicated before the upgrade"


def _omissions(
    event: OverloadEvent, result: OverloadResult, load: Workload | None
) -> Iterator[tuple[str, str]]:
    subject = _WRITES[event["raises"]] if load else "saturation by reads"
    if "untried" in result:
        yield subject, result["untried"]
        return
    if not result["requests"]["succeeded"]:
        yield subject, f"every request failed: {next(iter(result['requests']['failed']), 'none was sent')}"
        return
    if "peak" in result and (limit := GENERATOR_LIMITS.get(result["peak"]["limit"])):
        yield subject, limit
    if load and load.register:
        yield "lost writes of the overload", "a register workload has no 'find'"
    if load and (stored := result.get("stored")):
        yield from _size_omissions(load, stored[-1], result["sizes"][-1])


def _size_omissions(load: Workload, stored: int, sent: int) -> Iterator[tuple[str, str]]:
    is_compared = bool(load.find and load.find.value and "$word" in load.find.value.text)
    if load.send.program and not is_compared:
        yield "large values", "the program may ignore WORD; let 'find' return it, with 'value: $word'"
    if stored < MAX_SIZE:
        is_client = bool(load.send.program or load.send.ask.command) and stored >= MAX_CLIENT_SIZE
        who = "the network" if stored < sent else "the previous version"
        reason = "a command or program gets no more" if is_client else f"{who} stored no more"
        yield f"values above {format_size(stored)}", reason
