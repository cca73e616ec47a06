"""Reads the writes back between two steps, to show which step lost or duplicated one.

A waiver of some steps needs that, and so does a rollback. The result dates damage; the final read-back
decides what is damaged.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from itertools import count, pairwise
from typing import Any

from faults.agent.workload.number_ranges import format_ranges
from runner.engine.interfaces import EventLoop
from runner.engine.workload_requests import RunningWorkload
from runner.records.events.workloads import InterimReadBackEvent
from runner.records.events.writing import emit
from runner.scenario.checks.waivers import dated_waivers
from runner.scenario.model import Scenario
from runner.scenario.timeline.rollbacks import final_rollback
from runner.workload.bitset import Bitset, parse_ranges

ROUNDS = 3
"""A round waits for missing writes while new ones are acknowledged, so another round follows it."""
REPLY_S = 20.0
Writes = dict[str, Bitset]
"""Stream index → request numbers."""


def preceded_steps(scenario: Scenario) -> set[str]:
    """Return the steps that wait for a recovery next to a rollback, or to a waiver of the read-back."""
    checks = ("nothing_lost", "nothing_twice")
    waived = {step for check in checks for one in dated_waivers(scenario, check) for step in one.steps}
    waived.add(final_rollback(scenario))
    groups: list[list[str]] = []
    for step in scenario.timeline:
        if step.after_recovery or not groups:
            groups.append([])
        groups[-1].append(step.name)
    return {later[0] for earlier, later in pairwise(groups) if waived.intersection([*earlier, *later])}


class InterimReadBacks:
    """Gives each read-back a workload of its own at the agents, because a block reader audits only once."""

    def __init__(self, live: EventLoop, seed: int, *, lookups_s: float) -> None:
        """``lookups_s`` is the time that the agents may take for many keys, beyond ``find.within``."""
        self._live, self._seed, self._lookups_s = live, seed, lookups_s
        self._numbers = count(1)
        self._load_id = ""
        self._results: dict[str, dict[str, Writes]] = {}
        """Result, such as ``twice`` → node → writes."""
        self._scans_blocks = False

    def takes(self, event: Mapping[str, Any]) -> bool:
        """Collect an agent's workload event, and return True, if it belongs to the current read-back."""
        if event["load"] != self._load_id:
            return False
        if event["event"] == "found" and (event.get("audit") or not self._scans_blocks):
            for result, by_node in self._results.items():
                _add(by_node.setdefault(event["node"], {}), event.get(result) or {})
        return True

    def read(
        self,
        workload: RunningWorkload,
        lookups: list[dict[str, Any]],
        unacknowledged: Callable[[], dict[str, str]],
        meanwhile: Callable[[], None],
    ) -> None:
        """Read back all acknowledged writes with one of the ``lookups`` for each node. Raises LinkError."""
        examined: Writes = {}
        for _ in range(ROUNDS):
            acknowledged: Writes = {}
            for node, ranges in workload.acked.items():
                _add(acknowledged, {str(workload.senders.index(node)): ",".join(ranges)})
            new = _without(acknowledged, examined)
            if not self._round(workload, lookups, new, unacknowledged(), meanwhile):
                return
            examined = acknowledged

    def _round(
        self,
        workload: RunningWorkload,
        lookups: list[dict[str, Any]],
        writes: Writes,
        optional: dict[str, str],
        meanwhile: Callable[[], None],
    ) -> bool:
        """Journal which of these writes each node lacks or has twice. Return whether any is missing."""
        live, load = self._live, workload.load
        began, within_s = live.clock.now(), load.within.seconds(live.driver.network.units)
        self._load_id = f"{load.name}/interim-{next(self._numbers)}"
        self._results = {"of": {}, "twice": {}, "unconfirmed": {}}
        self._scans_blocks = bool(load.find and load.find.by_height)
        walks, by_key = (lookups, []) if self._scans_blocks else ([], lookups)

        def request(action: str, **fields: Any) -> Any:
            wait_s = REPLY_S + (2 * within_s + self._lookups_s if action == "seek" else 0.0)
            return live.driver.link.request(
                action, monitor=True, within_s=wait_s, meanwhile=meanwhile, load=self._load_id, **fields
            )

        request("load", prefix=workload.prefix, timeout=workload.timeout, seed=self._seed, walks=walks)
        reply = request("seek", of=_ranges(writes), optional=optional, streams=by_key, within=within_s)
        request("drop")
        live.process_events(0)
        complete = [node for node, result in reply["nodes"].items() if result is True]
        found, twice, unconfirmed = (
            {node: by_node.get(node, {}) for node in complete} for by_node in self._results.values()
        )
        missing = {node: _without(_without(writes, found[node]), unconfirmed[node]) for node in complete}
        emit(
            live.write,
            InterimReadBackEvent,
            load=load.name,
            since=round(began, 6),
            of=_ranges(writes),
            missing={node: _ranges(own) for node, own in missing.items()},
            twice={node: _ranges(own) for node, own in twice.items() if own},
            unconfirmed={node: _ranges(own) for node, own in unconfirmed.items() if own},
        )
        return any(missing.values())


def _add(writes: Writes, ranges: Mapping[str, str]) -> None:
    for stream, text in ranges.items():
        for first, last in parse_ranges(text):
            writes.setdefault(stream, Bitset()).add(first, last)


def _without(writes: Writes, others: Writes) -> Writes:
    return {stream: left for stream, own in writes.items() if (left := own - others.get(stream, Bitset()))}


def _ranges(writes: Writes) -> dict[str, str]:
    return {stream: format_ranges(list(numbers)) for stream, numbers in writes.items()}
