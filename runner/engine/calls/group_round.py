"""Asks the nodes of one group all their read calls. Blocks, so it runs in a thread."""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from faults.agent.workload.keys import CODES, KeyFinder
from runner.engine.calls import responses
from runner.engine.calls.arguments import Arguments, Finality, label
from runner.engine.calls.catalogue import GroupCall, calls_of
from runner.engine.calls.client import CallClient, Request
from runner.engine.calls.old_blocks import OldBlocks, Reader
from runner.engine.calls.recording import Recording
from runner.observers.json_path import find
from runner.scenario.model import Group, Scenario

NEW_BLOCKS, OLD_BLOCKS = 3, 4
"""How many blocks a round adds, and how many of the latest rounds' blocks it repeats besides the first."""
SEARCHED_BLOCKS = 12
ROUND_S = 180.0
BATCH = 8
"""The most requests that a node gets at once. Bitcoin Core's queue holds 16."""
PAUSE_S = 0.3, 0.9
"""The range of the time between two passes. A fixed time could meet the same phase of every block."""
TIP_WAIT_S, LONG_WAIT_S = 3.0, 12.0
PASSES = 4
"""Final data is asked for twice. A call that is compared only by shape needs more samples."""
Ask = tuple[GroupCall, str, list[Arguments]]
"""A call, the label of its arguments, and the blocks that have these."""


@dataclass(frozen=True)
class Round:
    """One round's circumstances. ``step`` is None before the first step, and empty before a planned halt."""

    step: str | None
    client: CallClient
    previous: Sequence[str]
    candidate: Sequence[str]
    writes: Sequence[Mapping[str, tuple[str, int]]]
    prefixes: Sequence[str]
    facts: Callable[[], Mapping[str, Mapping[str, Any]]]
    precedes_halt: bool = False

    @property
    def nodes(self) -> list[str]:
        """The nodes to ask. The previous version comes first, so that its answers supply the arguments."""
        return [*self.previous, *self.candidate]


class GroupRounds:
    """The calls of one group, with the arguments of its earlier rounds."""

    def __init__(self, scenario: Scenario, group: Group, salt: bytes, seed: int) -> None:
        self.group, self._salt = group, salt
        self._recordings = {call: Recording(call, salt) for call in calls_of(scenario, group)}
        self._finality = Finality(scenario, group)
        self._reads_blocks = any(load.find and load.find.by_height for load in scenario.workload)
        self._old: list[Arguments] = []
        self._new: list[Arguments] = []
        self._deadline = 0.0
        self._round: Round
        self._old_blocks = OldBlocks(list(self._recordings), seed)
        self.old_block_fields: list[dict[str, Any]] = []
        """The fields of the last round's ``old_blocks`` events."""

    def run(self, this: Round) -> None:
        """Send the calls, within about ``ROUND_S``, and then those about old blocks."""
        self._round, self._deadline = this, time.monotonic() + ROUND_S
        self.old_block_fields = []
        earlier = [*self._old, *self._new]
        self._old = earlier[:1] + earlier[1:][-OLD_BLOCKS:]
        for call, recording in self._recordings.items():
            recording.begin(set(self._arguments(call, self._old)))
        self._new = self._new_arguments()
        plain = [call for call in self._recordings if not call.subscribes]
        self._ask_all(plain)
        if this.step is None:  # later rounds repeat these calls on the previous version
            return
        subscriptions = threading.Thread(target=self._subscribe, name="subscriptions", daemon=True)
        subscriptions.start()
        for number in range(1, PASSES):
            self._pause(for_tip=number == 1)
            self._ask_all([call for call in plain if number == 1 or call.about == "node"])
        subscriptions.join()
        self._read_old_blocks()

    def _read_old_blocks(self) -> None:
        this, final = self._round, self._finality.final(self._facts())
        reader = Reader(this.client, this.facts(), self._salt)
        if this.candidate:
            compared = self._old_blocks.compare(reader, this.candidate, final)
            self.old_block_fields = [{"group": self.group.name, **fields} for fields in compared]
        else:
            self._old_blocks.record(reader, this.previous, final, precedes_halt=this.precedes_halt)

    def event_fields(self) -> Iterator[dict[str, Any]]:
        """Yield each call's part of the ``answers`` events of the last round."""
        for recording in self._recordings.values():
            yield {"group": self.group.name, **recording.fields()}

    def _facts(self) -> list[Mapping[str, Any]]:
        facts = self._round.facts()
        return [facts[node] for node in self._round.nodes if node in facts]

    def _pause(self, *, for_tip: bool) -> None:
        """Wait for the next pass. A new block shows which values depend on the tip, as confirmations do."""
        tip = self._finality.tip(self._facts())
        # Before a halt, no other round of the previous version shows that.
        until = time.monotonic() + (LONG_WAIT_S if self._round.precedes_halt else TIP_WAIT_S)
        time.sleep(random.uniform(*PAUSE_S) + for_tip)  # a timestamp in seconds changes too
        while (
            for_tip
            and tip is not None
            and self._finality.tip(self._facts()) == tip
            and time.monotonic() < until
        ):
            time.sleep(0.1)

    # -- arguments

    def _new_arguments(self) -> list[Arguments]:
        """Choose the newest final blocks that have the workload's writes, or else the most to take."""
        highest_old = max((one.height or 0 for one in self._old), default=0)
        may_wait = self._round.step is None and not self._round.precedes_halt and self._finality.has_heights
        until, scores = time.monotonic() + LONG_WAIT_S * may_wait, dict[int, tuple[bool, int]]()
        while True:
            final = self._finality.final(self._facts())
            for height in range(final, max(final - SEARCHED_BLOCKS, highest_old), -1):
                if self._reads_blocks and sum(has_writes for has_writes, _ in scores.values()) >= NEW_BLOCKS:
                    break
                if height not in scores and time.monotonic() < self._deadline - ROUND_S / 2:
                    scores[height] = self._score(height)
            if any(has_writes for has_writes, _ in scores.values()) or time.monotonic() >= until:
                break
            time.sleep(0.25)
        heights = sorted(sorted(scores, key=lambda height: (scores[height], height))[-NEW_BLOCKS:])
        return [
            Arguments(heights[index % len(heights)] if heights else None, writes)
            for index, writes in enumerate(self._round.writes)
        ]

    def _score(self, height: int) -> tuple[bool, int]:
        """Return whether a block has the writes that it could have, and how many arguments it offers."""
        calls = [call for call in self._recordings if call.needs == {"height"} and not call.subscribes]
        takers, lookups = [call for call in calls if call.call.take], [call for call in calls if call.load]
        calls = takers[:1] + lookups[:1] or calls[:1]
        requests = [Request(call, self._round.nodes[0], {"height": height}, {}) for call in calls]
        results = [result for result, _ in self._round.client.send(requests, 2.0)]
        block = Arguments(height, {})
        for call, result in zip(calls, results, strict=True):
            take_arguments(call, responses.read(call, result), block)
        text = "".join(result.get("body", "") for result in results).encode(errors="replace")
        finders = (KeyFinder(prefix, code) for prefix in self._round.prefixes for code in CODES)
        has_writes = any(next(finder.transactions(text), None) for finder in finders)
        return has_writes or not self._reads_blocks, len(block.taken)

    def _arguments(self, call: GroupCall, blocks: Sequence[Arguments]) -> dict[str, list[Arguments]]:
        """Return the blocks that have a call's arguments, by the label of those."""
        by_label: dict[str, list[Arguments]] = {}
        for block in blocks:
            if (values := block.for_call(call)) is not None:
                by_label.setdefault(label(values, self._salt), []).append(block)
        return by_label

    # -- sending

    def _ask_all(self, calls: Sequence[GroupCall]) -> None:
        for batch in self._batches(calls):
            if time.monotonic() < self._deadline:
                self._ask(batch)
                continue
            for call, _, _ in batch:
                self._recordings[call].problem = f"the round of calls took more than {ROUND_S:.0f} s"

    def _batches(self, calls: Sequence[GroupCall]) -> Iterator[list[Ask]]:
        """Yield the requests to send together. On a busy host, each trip to the agent is slow."""
        batch: list[Ask] = []
        for call in calls:
            blocks = self._new if call.about == "node" and call.needs else [*self._old, *self._new]
            # Many processes at once would disturb the nodes.
            size = 1 if call.call.request.command else BATCH
            for one in self._arguments(call, blocks).items():
                if batch and (len(batch) >= size or batch[0][0].timeout_s != call.timeout_s):
                    yield batch
                    batch = []
                batch.append((call, *one))
            if batch and call.call.take:  # the next calls need its values
                yield batch
                batch = []
        if batch:
            yield batch

    def _subscribe(self) -> None:
        """Open all subscriptions at once, because each waits for an event. Repeat those that were quick."""
        calls = [call for call in self._recordings if call.subscribes]
        began = time.monotonic()
        for number in range(PASSES):
            asks = [
                (call, *one) for call in calls for one in [*self._arguments(call, self._new).items()][-1:]
            ]
            if not asks or (number >= 2 and time.monotonic() > began + TIP_WAIT_S):
                return
            self._ask(asks)
            calls = [call for call in calls if self._recordings[call].has_answered]

    def _ask(self, asks: Sequence[Ask]) -> None:
        """Send calls with their arguments to all nodes at the same moment, and record the responses."""
        facts, nodes = self._round.facts(), self._round.nodes
        requests = [
            Request(call, node, blocks[0].for_call(call) or {}, facts.get(node, {}))
            for call, _, blocks in asks
            for node in nodes
        ]
        results = iter(self._round.client.send(requests, max(call.timeout_s for call, _, _ in asks)))
        for call, arguments, blocks in asks:
            recording = self._recordings[call]
            for node, response, took_s in _responses(call, nodes, results):
                recording.add(node, arguments, response, took_s, is_candidate=node in self._round.candidate)
                for block in blocks:
                    take_arguments(call, response, block)
            if contents := blocks[0].contents if call.needs else None:
                recording.contents[arguments] = sorted(contents)


def _responses(
    call: GroupCall, nodes: Sequence[str], results: Iterator[tuple[Mapping[str, Any], float]]
) -> Iterator[tuple[str, responses.Response, float]]:
    """Yield the response of each node. Equal results are parsed once."""
    parsed: dict[tuple[Any, ...], responses.Response] = {}
    for node, (result, took_s) in zip(nodes, results, strict=False):
        key = tuple(result.get(name) for name in ("status", "body", "why", "code"))
        if key not in parsed:
            parsed[key] = responses.read(call, result)
        yield node, parsed[key], took_s


def take_arguments(call: GroupCall, response: responses.Response, block: Arguments) -> None:
    """Add the values that a call takes from its response to the arguments of a block."""
    if response.kind != "answer":
        return
    for name, path in call.call.take.items():
        if name not in block.taken:
            try:
                block.take(name, find(response.document, path, block.height))
            except TypeError, ValueError, ArithmeticError, RecursionError:  # a node's data can be anything
                continue
        if name in block.taken and call.needs == {"height"}:
            block.contents.add(name)
