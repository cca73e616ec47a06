"""Reads the acknowledged writes of an overload back, and waits while their backlog shrinks."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass
from math import ceil
from typing import Any

from faults.agent.workload.key_read_back import MANY_KEYS_S
from faults.agent.workload.keys import key_text
from faults.agent.workload.number_ranges import format_ranges
from runner.engine.overload.agents import Agents
from runner.records.events.workloads import Damage, ReadBack
from runner.workload.bitset import Bitset, parse_ranges

MAX_BACKLOG_S = 180.0
MIN_WITHIN_S = 10.0
SPARE_BLOCKS = 3
"""A write is lost, and not pending, once this many more blocks have brought none of the missing ones."""
Writes = set[tuple[int, int]]
"""Stream indexes and request numbers."""


def writes_in(*ranges: Mapping[str, str]) -> Writes:
    """Expand ranges of numbers by stream."""
    return {
        (int(stream), number)
        for by_stream in ranges
        for stream, text in by_stream.items()
        for number in Bitset(parse_ranges(text))
    }


def sample(writes: Writes, most: int) -> Writes:
    """Return an even sample."""
    return set(sorted(writes)[:: ceil(len(writes) / most) or 1])


@dataclass(frozen=True)
class _Node:
    """One round's result at a node."""

    missing: Writes
    wrong: Writes
    twice: Writes
    height: int | None
    problem: str

    @classmethod
    def of(cls, reply: Mapping[str, Any], wanted: Writes) -> _Node:
        def part(name: str) -> Writes:
            return writes_in(*reply.get(name, ()))

        is_complete = reply["result"] is True
        missing = wanted - part("of") - part("unconfirmed") if is_complete else part("missing")
        problem = "" if is_complete else str(reply["result"])
        return cls(missing, part("wrong") & missing, part("twice"), reply.get("height"), problem)

    def is_final(self, earlier: _Node | None) -> bool:
        """Return whether a further wait would bring no missing write."""
        if self.problem or self.missing <= self.wrong:
            return True
        if earlier is None or self.missing != earlier.missing:
            return False
        return self.height is None or self.height >= (earlier.height or 0) + SPARE_BLOCKS


def read_back(
    agents: Agents, fields: Mapping[str, Any], writes: Writes, within_s: float, *, is_patient: bool
) -> tuple[ReadBack, Writes]:
    """Return the result, and the writes that a node lacks. Raises LinkError.

    ``fields`` are those of the request ``recall``. Unless it ``is_patient``, one round is enough.
    """
    within_s = max(within_s, MIN_WITHIN_S)
    of = {
        str(stream): format_ranges(sorted(number for own, number in writes if own == stream))
        for stream in {stream for stream, _ in writes}
    }
    until = time.monotonic() + MAX_BACKLOG_S
    changed: dict[str, _Node] = {}
    """Each node's first result with the writes that it lacks now."""
    while True:
        replies = agents.ask("recall", 2 * within_s + MANY_KEYS_S, of=of, within=within_s, **fields)
        nodes = {name: _Node.of(reply, writes) for name, reply in replies.items()}
        pending = {name for name, node in nodes.items() if not node.is_final(changed.get(name))}
        missing = set[tuple[int, int]]().union(*(node.missing for node in nodes.values()))
        if not (pending and is_patient) or time.monotonic() > until:
            return _result(fields["prefix"], len(writes), nodes, pending), missing
        agents.notes.put(f"waiting for {len(missing)} of the overload's {len(writes)} writes to appear")
        changed = {
            name: changed[name] if name in changed and changed[name].missing == node.missing else node
            for name, node in nodes.items()
        }


def _result(prefix: str, examined: int, nodes: Mapping[str, _Node], pending: set[str]) -> ReadBack:
    def damage(by_node: Mapping[str, Writes]) -> Damage | None:
        writes = set[tuple[int, int]]().union(*by_node.values())
        if not writes:
            return None
        first = min(writes, key=lambda write: write[::-1])
        at = [name for name, own in by_node.items() if first in own]
        return {
            "count": len(writes),
            "key": key_text(prefix, first).decode(),
            "number": first[1],
            "nodes": at,
        }

    unread = {name: node.problem for name, node in nodes.items() if node.problem}
    unread |= {name: f"{len(nodes[name].missing)} writes may still be included" for name in sorted(pending)}
    return {
        "examined": examined,
        "lost": damage({name: one.missing - one.wrong for name, one in nodes.items() if name not in pending}),
        "wrong": damage({name: one.wrong for name, one in nodes.items()}),
        "twice": damage({name: one.twice for name, one in nodes.items()}),
        "unread": unread,
    }
