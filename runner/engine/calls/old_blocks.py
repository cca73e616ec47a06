"""Reads a wide sample of a chain's history from the previous version, and again from the candidate.

A migration may damage one record in a thousand, which the few blocks of a round would miss. Each height is
read from the same node both times. Blocks, so it runs in the thread of a round.
"""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from runner.engine.calls import responses
from runner.engine.calls.catalogue import GroupCall
from runner.engine.calls.client import CallClient, Request
from runner.engine.calls.shapes import Path, TooManyFields, rows_of
from runner.records.events.calls import OldBlockChange
from runner.redaction import redact_log

HEIGHTS = 10_000
"""Per call. Such a sample misses damage to one block in a thousand once in 22,000 trials."""
FIRST_CALL_S, OTHER_CALLS_S = 240.0, 60.0
"""The time for the first call, which reads whole blocks, and for all others together."""
BEFORE_HALT = 0.1
"""The fraction of these times that is spent while a planned halt is approaching."""
BATCH, BATCH_S = 4, 0.5
"""The most requests that a node gets at once. Fewer are sent while a batch takes longer than this."""
MAX_CHANGES, MAX_NAMED, MAX_RETRIES = 40, 3, 30
_DIGEST_CHARS = 8


class Answer(NamedTuple):
    """The fields of an answer, which most heights share, and the joined hashes of their values."""

    paths: tuple[Path, ...]
    digests: str

    def by_path(self) -> dict[Path, str]:
        """Return each field's hash; blank if its value is not compared."""
        starts = range(0, len(self.digests), _DIGEST_CHARS)
        return {
            path: self.digests[at : at + _DIGEST_CHARS] for path, at in zip(self.paths, starts, strict=True)
        }


@dataclass
class _Sample:
    """What the previous version answered to one call, by height, and which node gave the answer."""

    lowest: int
    answers: dict[int, tuple[str, Answer]] = field(default_factory=dict)
    took_s: float = 0.0


class Reader:
    """Sends calls by height for one round."""

    def __init__(self, client: CallClient, facts: Mapping[str, Mapping[str, Any]], salt: bytes) -> None:
        self._client, self._facts, self._salt = client, facts, salt
        self._shapes: dict[tuple[Path, ...], tuple[Path, ...]] = {}

    def read(
        self, call: GroupCall, asks: Sequence[tuple[int, str]], within_s: float
    ) -> Iterator[tuple[int, str, Answer | str | None]]:
        """Yield each height and node with its answer, error, or None for no evidence, until time is up."""
        deadline, size, done = time.monotonic() + within_s, 1, 0
        most = 1 if call.call.request.command else BATCH * len({node for _, node in asks})
        while done < len(asks) and (began := time.monotonic()) < deadline:
            batch = asks[done : done + size]
            requests = [
                Request(call, node, {"height": one}, self._facts.get(node, {})) for one, node in batch
            ]
            for ask, (result, _) in zip(batch, self._client.send(requests, call.timeout_s), strict=True):
                yield *ask, self._reduce(call, responses.read(call, result))
            done += size
            size = min(2 * size, most) if time.monotonic() - began < BATCH_S else max(size // 2, 1)

    def lowest(self, call: GroupCall, node: str, highest: int) -> int | None:
        """Find the oldest height that a node answers about, because it may prune; None if it has none."""

        def is_served(height: int) -> bool:
            return any(
                isinstance(one, Answer) for *_, one in self.read(call, [(height, node)], call.timeout_s)
            )

        if is_served(1):
            return 1
        if not is_served(highest):
            return None
        missing = 1
        while highest - missing > 1:
            middle = (missing + highest) // 2
            missing, highest = (missing, middle) if is_served(middle) else (middle, highest)
        return highest

    def _reduce(self, call: GroupCall, response: responses.Response) -> Answer | str | None:
        if response.kind != "answer":
            # A server that fails on a damaged record may just hang up.
            return (
                response.outcome
                if response.kind == "error" or response.outcome == "connection reset"
                else None
            )
        try:
            rows = rows_of(response.document, call.about, call.call.ignore, self._salt)
        except TooManyFields:
            return None
        paths = tuple(row[0] for row in rows)
        digests = "".join(unordered.ljust(_DIGEST_CHARS) for *_, unordered in rows)
        return Answer(self._shapes.setdefault(paths, paths), digests)


class OldBlocks:
    """The sample of one group, for each call that needs only a height."""

    def __init__(self, calls: Sequence[GroupCall], seed: int) -> None:
        self._random = random.Random(seed)
        by_height = (call for call in calls if call.needs == {"height"} and not call.subscribes)
        self._calls = [call for call in by_height if call.about in ("final", "state")]
        self._samples: dict[GroupCall, _Sample] = {}
        self._highest = 0
        self._is_compared = False

    def record(self, reader: Reader, nodes: Sequence[str], highest: int, *, precedes_halt: bool) -> None:
        """Read the sample from the previous version, unless that has been done."""
        if self._samples or self._is_compared or not highest:
            return
        self._highest, scale = highest, BEFORE_HALT if precedes_halt else 1.0
        others_s = OTHER_CALLS_S * scale
        for number, call in enumerate(self._calls):
            began, is_first = time.monotonic(), not self._samples
            if (lowest := reader.lowest(call, nodes[0], highest)) is None:
                continue
            # In a random order, a sample that the time cuts short still covers the whole chain.
            heights = self._random.sample(range(lowest, highest + 1), min(HEIGHTS, highest + 1 - lowest))
            asks = [(height, nodes[index % len(nodes)]) for index, height in enumerate(heights)]
            within_s = FIRST_CALL_S * scale if is_first else others_s / (len(self._calls) - number)
            sample = self._samples[call] = _Sample(lowest)
            for height, node, answer in reader.read(call, asks, within_s):
                if isinstance(answer, Answer):
                    sample.answers[height] = node, answer
            sample.took_s = time.monotonic() - began
            others_s -= 0 if is_first else sample.took_s

    def compare(self, reader: Reader, nodes: Sequence[str], highest: int) -> Iterator[dict[str, Any]]:
        """Read the sample from the candidate, once. Yield each call's part of an ``old_blocks`` event."""
        if self._is_compared:
            return
        # An empty sample shows the judge that a call could have been compared, and was not.
        samples = self._samples or {call: _Sample(1) for call in self._calls[:1]}
        self._samples, self._is_compared = {}, True
        for call, sample in samples.items():
            asks = [(height, node) for height, (node, _) in sample.answers.items() if node in nodes]
            within_s = 2 * sample.took_s + 2 * call.timeout_s
            first = {height: one for height, _, one in reader.read(call, asks, within_s) if one is not None}
            failed = [ask for ask in asks if isinstance(first.get(ask[0]), str)]
            for height in _passing_errors(reader, call, failed):
                del first[height]
            yield {
                "call": call.call.name,
                "about": call.about,
                "lowest": sample.lowest,
                "highest": self._highest,
                "growth": max(highest - self._highest, 0),
                **_summary(sample, first),
            }


def _passing_errors(reader: Reader, call: GroupCall, failed: Sequence[tuple[int, str]]) -> set[int]:
    """Return the heights whose error may come from the load. The first few are read again, one at a time."""
    tried = failed[:MAX_RETRIES]
    repeated = {
        height
        for ask in tried
        for height, _, one in reader.read(call, [ask], call.timeout_s)
        if isinstance(one, str)
    }
    return set() if len(repeated) == len(tried) else {height for height, _ in failed} - repeated


def _changes(sample: _Sample, height: int, after: Answer | str) -> Iterator[tuple[str, Path]]:
    """Yield how the answer about a height has changed. A new field is no damage."""
    before = sample.answers[height][1]
    if isinstance(after, str):
        yield "error", ()
    elif after != before:
        new = after.by_path()
        for path, digest in before.by_path().items():
            if path not in new:
                yield from [("removed", path)] * (path[:-1] in new)
            elif digest.strip() and new[path].strip() and digest != new[path]:
                yield "value", path


def _summary(sample: _Sample, answers: Mapping[int, Answer | str]) -> dict[str, Any]:
    served = [height for height, one in answers.items() if isinstance(one, Answer)]
    oldest_served = min(served, default=0)
    having = Counter[Path]()
    for paths, count in Counter(sample.answers[height][1].paths for height in served).items():
        having.update(dict.fromkeys(paths, count))
    heights_of: dict[tuple[str, Path], list[int]] = {}
    for height, answer in sorted(answers.items()):
        for what, path in _changes(sample, height, answer):
            is_oldest = what == "error" and (height < oldest_served or not served)
            heights_of.setdefault(("dropped" if is_oldest else what, path), []).append(height)
    changes: list[OldBlockChange] = [
        {
            "what": what,
            "path": [redact_log(part)[:200] for part in path],
            "count": len(heights),
            "among": having[path] if what in ("value", "removed") else len(answers),
            "heights": heights[:MAX_NAMED],
            "last": heights[-1],
            "node": sample.answers[heights[0]][0],
            "outcome": redact_log(one)[:120] if isinstance(one := answers[heights[0]], str) else "",
        }
        for (what, path), heights in sorted(heights_of.items(), key=lambda item: len(item[1]))[:MAX_CHANGES]
    ]
    return {"compared": len(answers), "changes": changes}
