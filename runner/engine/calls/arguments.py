"""The arguments of read calls: final heights, acknowledged writes, and values of earlier answers. Pure."""

from __future__ import annotations

import json
import re
from base64 import b64encode
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from hashlib import blake2b
from typing import Any
from urllib.parse import quote

from faults.agent.workload.keys import key_text
from runner.engine.calls.catalogue import GroupCall
from runner.engine.observe.queries import map_strings
from runner.networks.description import Call
from runner.observers.fact_parameters import PLAIN_WORD
from runner.records.events.union import typed
from runner.records.events.workloads import LoadEvent, WorkloadEvent
from runner.redaction import redact_log
from runner.scenario.model import Group, Scenario
from runner.scenario.observers.call_fields import ARGUMENT
from runner.scenario.observers.layers import declarations
from runner.scenario.observers.observe import queries_of
from runner.workload.bitset import parse_ranges

MARGIN = 2
"""Even a final block is left alone this close to the tip, because nodes index blocks asynchronously."""
DEPTH = 6
"""The depth at which a block of a chain without finality counts as final."""
MAX_CHARS = 1 << 15
_REFERENCE = re.compile(rf"(0x)?({ARGUMENT.pattern})")
_KEPT_WRITES = 4096


@dataclass(eq=False)
class Arguments:
    """The arguments that belong to one block. A taken value stays, so that requests repeat exactly."""

    height: int | None
    writes: Mapping[str, tuple[str, int]]
    """Workload → the key and number of an acknowledged write."""
    taken: dict[str, Any] = field(default_factory=dict)
    contents: set[str] = field(default_factory=set)
    """The names of the values that the block itself offered, such as a transaction."""

    def for_call(self, call: GroupCall) -> dict[str, Any] | None:
        """Return the arguments that a call needs, or None if one is unknown."""
        known = {"height": self.height, **{f"arg.{name}": value for name, value in self.taken.items()}}
        if write := self.writes.get(call.load or next(iter(self.writes), "")):
            key, number = write
            encoded = {"key_hex": key.encode().hex(), "key_base64": b64encode(key.encode()).decode()}
            known |= {"key": key, "number": number, **encoded}
        values = {
            name: known.get(name) for name in sorted(call.needs, key=lambda name: (name != "height", name))
        }
        return None if None in values.values() else values

    def take(self, name: str, value: Any) -> None:
        """Keep a node's value as an argument, unless it is empty, too long, or could act as a variable."""
        text = json.dumps(value)
        is_text = not isinstance(value, str) or value.isprintable()
        if value not in (None, "", [], {}) and is_text and "$" not in text and len(text) <= MAX_CHARS:
            self.taken.setdefault(name, value)


def label(values: Mapping[str, Any], salt: bytes) -> str:
    """Describe arguments briefly, and so that different arguments have different labels."""
    whole = ", ".join(f"{name.removeprefix('arg.')} {_text(value)}" for name, value in values.items())
    if (masked := redact_log(whole)) == whole and len(whole) <= 80:
        return whole
    return f"{masked[:70]}… #{blake2b(whole.encode(), digest_size=4, key=salt).hexdigest()}"


def filled(call: Call, values: Mapping[str, Any]) -> Call:
    """Return a call with its arguments filled in. Raises ValueError if a command cannot take one."""

    def in_text(text: str, escape: Callable[[str], str] = str) -> str:
        def expand(match: re.Match[str]) -> str:
            prefix, name = match[1] or "", match[2][1:]
            if name not in values:  # the escape $$
                return match[0]
            value = values[name]
            return hex(value) if prefix and type(value) is int else prefix + escape(_text(value))

        return _REFERENCE.sub(expand, text)

    def in_json(text: str) -> Any:
        return values[text[1:]] if text.startswith("$") and text[1:] in values else in_text(text)

    request = call.request
    request = replace(
        request,
        http=request.http and in_text(request.http, partial(quote, safe="")),
        sent=tuple(map_strings(request.sent, in_json)),
        params=map_strings(request.params, in_json),
        command=tuple(in_text(word, _plain_word) for word in request.command),
        headers={
            name: in_text(one) if isinstance(one, str) else one for name, one in request.headers.items()
        },
    )
    return replace(call, request=request, options=map_strings(call.options, in_text))


def _text(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value)


def _plain_word(text: str) -> str:
    if not PLAIN_WORD.fullmatch(text):
        raise ValueError("an argument is not a plain word, as a command requires")
    return text


class Finality:
    """Tells from the facts of a group's nodes which heights all of them will keep."""

    def __init__(self, scenario: Scenario, group: Group) -> None:
        declared = declarations(scenario.network)[group.name]
        protocols = [query.protocol for query in queries_of(scenario.network, group) if query.protocol]
        fact = declared.in_head_units("finalized")
        is_comparable = declared.units.get(fact, declared.units.get("head")) == declared.units.get("head")
        self._fact = fact if is_comparable and declared.provides(fact) else None
        self._is_optional = any("finalized" in protocol.optional for protocol in protocols)
        depths = [DEPTH, *(load.find.behind for load in scenario.workload if load.find)]
        self._depth = MARGIN if any(protocol.durable_height for protocol in protocols) else max(depths)
        self.has_heights = declared.provides("height") or self._fact is not None

    def tip(self, facts: Iterable[Mapping[str, Any]]) -> int | None:
        """Return the height that all of these nodes have reached."""
        return _lowest(facts, "height")

    def final(self, facts: list[Mapping[str, Any]]) -> int:
        """Return the highest height to ask about; 0 if there is none."""
        tip, finalized = self.tip(facts), _lowest(facts, self._fact or "")
        if tip is None:
            return max((finalized or 0) - MARGIN, 0)
        if self._fact is None or self._is_optional:
            finalized = max(finalized or 0, tip - self._depth)
        return max(min(finalized or 0, tip - MARGIN), 0)


def _lowest(facts: Iterable[Mapping[str, Any]], name: str) -> int | None:
    values = (own.get(name) for own in facts)
    heights = (value[0] if isinstance(value, list | tuple) and value else value for value in values)
    return min((int(height) for height in heights if isinstance(height, int | float)), default=None)


class Writes:
    """Follows the journal for the writes that were acknowledged lately."""

    def __init__(self) -> None:
        self.prefixes: dict[str, str] = {}
        self._streams: dict[str, dict[str, int]] = {}
        self._acknowledged: dict[str, deque[tuple[float, int, int]]] = {}

    def follow(self, record: Mapping[str, Any]) -> None:
        """Process one journaled event."""
        event: WorkloadEvent | LoadEvent = typed(record)
        if event["event"] == "workload" and "register" not in event:  # a register's keys are overwritten
            self.prefixes[event["load"]] = event["prefix"]
            self._streams[event["load"]] = {node: int(own[0]) for node, own in event["streams"].items()}
            self._acknowledged[event["load"]] = deque(maxlen=_KEPT_WRITES)
        elif event["event"] == "load" and event["load"] in self.prefixes:
            streams = self._streams[event["load"]]
            acknowledged = [
                (event["t"], streams[node], first)
                for node, outcomes in event["nodes"].items()
                for first, _ in parse_ranges(outcomes.get("acked", ""))
            ]
            self._acknowledged[event["load"]].extend(acknowledged[:8])

    def after(self, t: float, count: int) -> list[dict[str, tuple[str, int]]]:
        """Return ``count`` choices of a write per workload: the first after ``t``, or else the last."""
        choices: list[dict[str, tuple[str, int]]] = [{} for _ in range(count)]
        for load, writes in self._acknowledged.items():
            chosen = [write for write in writes if write[0] >= t] or list(writes)[-count:]
            for choice, (_, stream, number) in zip(choices, chosen, strict=False):
                choice[load] = key_text(self.prefixes[load], (stream, number)).decode(), number
        return choices
