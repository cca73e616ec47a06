"""Sends a write to each node, reads one back from each, and checks that a key that was never sent is absent.

HTTP requests and commands are sent directly, so that their responses can be shown. Client programs and block
readers exist only in the load generator, which reports just the outcome.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from faults.agent.protocol.excerpt import CUT
from faults.agent.workload import number_ranges
from faults.agent.workload.keys import key_text
from faults.agent.workload.outcomes import (
    ACKED,
    DONE,
    REFUSED,
    UNKNOWN,
    Outcome,
    ResponseClassifier,
    value_of,
)
from faults.agent.workload.request_template import RandomWords, substitute
from runner.engine.observe.queries import HEX, at_height, map_strings
from runner.engine.probe.client import ProbeClient
from runner.engine.probe.exchange import Exchange, exchange_of
from runner.engine.probe.registers import register_problems
from runner.engine.workload_requests import WorkloadRequests, first_searched_height
from runner.workload.config import Workload

_SEED = 0
_RETRY_S = 1.0
_MIN_SCAN_S = 5.0
_SEND_ROUNDS = 3
_REGISTER_EVERY_S = 0.02
_SEND_ONCE_EVERY_S = 1e6
"""An interval between requests that is so long that the load generator sends only one."""
_NEVER_SENT = number_ranges.MOST
_TEMPLATED = ("path", "headers", "body", "command")
Request = Mapping[str, Any]


def _narrowed(targets: Sequence[str], probed: Sequence[str]) -> Sequence[str]:
    """Return the targets that are among the probed nodes, or else only the first target."""
    return [node for node in targets if node in probed] or targets[:1]


def _new_prefix() -> str:
    return f"st{secrets.token_hex(3)}"


def _declined(exchange: Exchange) -> Exchange:
    """Turn a failure into a remark, because another node served the same request."""
    return exchange if exchange.ok else replace(exchange, outcome=exchange.error, error="", declined=True)


def _fill_placeholders(request: Request, fill: Callable[[str], str], number: int) -> dict[str, Any]:
    """Return the request for the write with this ``number``. ``fill`` expands the placeholders in a text."""
    query = {
        field_name: map_strings(template, fill) if field_name in _TEMPLATED else template
        for field_name, template in request.items()
    }
    # In a JSON body, ``$number`` on its own becomes a number instead of a text.
    if "post" in query:
        query["post"] = map_strings(query["post"], lambda text: number if text == "$number" else fill(text))
    return query


class WorkloadProbe:
    """One attempt at a workload. ``wait_s`` limits the read-back; the default is ``find.within``."""

    def __init__(self, client: ProbeClient, load: Workload, folder: Path, wait_s: float | None) -> None:
        self._client, self._load = client, load
        live = client.live
        self._requests = WorkloadRequests(live.driver, folder)
        self._prefix = _new_prefix()  # the key of an earlier probe must not match
        self._words = RandomWords(_SEED)  # the random text for the requests' placeholders
        self._timeout_s = load.timeout.seconds(live.driver.network.units)
        self._within_s = wait_s or load.within.seconds(live.driver.network.units)
        heights = [
            height for facts in live.watch.facts().values() if isinstance(height := facts.get("height"), int)
        ]
        self._first_height = first_searched_height(heights)
        """Where a search of the blocks starts: the lowest height of any node before the write."""
        self._events: list[Mapping[str, Any]] = []
        """The events of the load generator's current workload."""
        live.loads.on_other_event = self._events.append
        self._deadline = 0.0
        """When the retries of the present step end. All nodes share it."""

    def exchanges(self, nodes: Sequence[str]) -> Iterator[Exchange]:
        """Try out the workload: send a write to each node, and read one back. Yield each request's result.

        The write is read back with each lookup that the workload defines, ``read`` and ``find``. Only the
        workload's targets that are among ``nodes`` are tried, or else its first target.
        """
        load, select = self._load, self._client.live.loads.select_nodes
        # ``to`` selects the nodes for writes, ``at`` those for ``find``, ``read_at`` those for ``read``.
        senders = _narrowed(select(load.to), nodes)
        finders = _narrowed(select(load.at), nodes)
        readers = _narrowed(select(load.read_at or load.at), nodes)
        if load.register:
            self._start_step()
            by_node = [list(self._probe_register(node)) for node in senders]
            works = any(all(exchange.ok for exchange in own) for own in by_node)
            yield from (_declined(exchange) if works else exchange for own in by_node for exchange in own)
            return
        number, attempts = self._write(senders)
        yield from attempts
        if number is None:  # no write was acknowledged
            return
        if load.read:
            self._start_step()
            for node in readers:
                request = {"node": node, **self._requests.build(load.read, node)}
                yield from self._read_back("read", request, number)
        if load.find:
            self._start_step()
            for node in finders:
                request = self._requests.read_back_request(load, node)
                if load.find.by_height:
                    yield from self._find_in_blocks(request, number)
                else:
                    yield from self._read_back("find", request, number)

    def _start_step(self) -> None:
        self._deadline = self._client.live.clock.now() + self._within_s

    def _left_s(self) -> float:
        return self._deadline - self._client.live.clock.now()

    def _probe_register(self, node: str) -> Iterator[Exchange]:
        """Run a register workload at one node until its requests are shown to work, or time runs out.

        Yield the result of each request that it defines: the write (``send``), the read and compare-and-swap.
        """
        self._prefix = _new_prefix()  # the registers begin empty
        request = self._requests.send_request(self._load, node)
        requests_by_step = {
            "send": request,
            "read": request["register"]["read"],
            "cas": request["register"]["cas"],
        }
        with self._generator(streams=[{**request, "node": node, "stream": 0}], every=_REGISTER_EVERY_S):
            while True:
                self._client.pause(_RETRY_S)
                results = [event["nodes"][node] for event in self._events]
                problems = register_problems(results, has_cas=bool(requests_by_step["cas"]))
                if not problems or self._left_s() < 0:
                    break
        for step, step_request in requests_by_step.items():
            if step_request:
                exchange = exchange_of(f"{self._load.name} {step}", {**step_request, "node": node}, {})
                yield replace(
                    exchange, error=problems.get(step, ""), outcome="" if step in problems else "works"
                )

    def _write(self, senders: Sequence[str]) -> tuple[int | None, list[Exchange]]:
        """Send a write to each sender; return the number of the first acknowledged one, and the exchanges.

        Starting nodes may refuse, so those that fail get several rounds.
        """
        numbers, acknowledged, exchanges = count(), [], {}
        pending = senders
        for attempt in range(_SEND_ROUNDS):
            if attempt and pending:
                self._client.pause(_RETRY_S)
            for node, number in zip(pending, numbers, strict=False):
                request = {"node": node, **self._requests.send_request(self._load, node)}
                exchange, (kind, reason) = self._send("send", request, number)
                if kind == ACKED:
                    acknowledged.append(number)
                    exchanges[node] = replace(exchange, outcome="acknowledged")
                else:
                    exchanges[node] = replace(exchange, error=f"not acknowledged: {reason}")
            pending = [node for node in pending if not exchanges[node].ok]
        if not acknowledged:
            return None, list(exchanges.values())
        return acknowledged[0], [*map(_declined, exchanges.values())]

    def _read_back(self, step: str, request: Request, number: int) -> Iterator[Exchange]:
        """Read a write back until it is found, then check that a key that was never sent is not found."""
        exchange, (kind, reason) = self._send(step, request, number)
        while kind != ACKED and self._left_s() > 0:
            self._client.pause(_RETRY_S)
            exchange, (kind, reason) = self._send(step, request, number)
        if kind != ACKED:
            yield replace(exchange, error=f"the write was not found within {self._within_s:g} s: {reason}")
            return
        yield replace(exchange, outcome="found")
        exchange, (kind, reason) = self._send(f"{step} control", request, _NEVER_SENT)
        if kind == ACKED:
            yield replace(exchange, error="a key that was never sent counts as found: add 'ok' or 'value'")
        else:
            yield replace(exchange, outcome=f"a key that was never sent is not found ({reason})")

    def _find_in_blocks(self, request: Request, number: int) -> Iterator[Exchange]:
        """Search the chain's blocks for the write with this ``number``; yield the result as one exchange.

        The load generator does the search, but reports only its outcome. The request for the first block is
        therefore sent again, so that the exchange can show a request and its response.
        """
        kind, reason = self._find_with_generator(
            number,
            max(self._left_s(), min(self._within_s, _MIN_SCAN_S)),
            walks=[{**request, "from": self._first_height}],
        )
        first_request = self._first_block_request(request)
        exchange = exchange_of(
            f"{self._load.name} find", first_request, self._client.fetch([first_request])[0]
        )
        searched_range = f"in the blocks from height {self._first_height} on (the first is shown)"
        if kind == ACKED:
            yield replace(exchange, outcome=f"found {searched_range}")
        else:
            yield replace(exchange, error=f"the write was not found {searched_range}: {reason}")

    def _first_block_request(self, template: Request) -> Request:
        """Return the request with which a search of the blocks begins: the one for ``_first_height``.

        ``template`` is the request for a block, with a placeholder for its height.
        """
        request = template
        if "hash" in template:
            # This API serves blocks only by hash. ``template["hash"]`` is the body of the request that comes
            # first, which looks up the hash of a height.
            request = {**template, "post": template["hash"]}
        wants_hex_height = HEX in str(request)  # ``HEX`` is the placeholder for a hexadecimal height
        height = f"{self._first_height:x}" if wants_hex_height else self._first_height
        return at_height(request, height)

    def _send(self, step: str, request: Request, number: int) -> tuple[Exchange, Outcome]:
        """Send one request that writes or reads the key with this ``number``.

        ``step`` is "send" for a write, and otherwise names the read. Return the exchange, which shows the
        request and response to the user, and the outcome as (kind, reason).

        A client program can run only in the load generator, which returns no response to show. HTTP requests
        and commands are sent directly.
        """
        role = f"{self._load.name} {step}"
        is_write = step == "send"
        if "program" in request or "evm" in request:
            if is_write:
                outcome = self._send_with_generator(request, number)
            else:
                outcome = self._find_with_generator(number, within_s=_RETRY_S, lookups=[request])
            return exchange_of(role, request, {}), outcome
        # A probe has only one request stream, which has the number 0.
        key = key_text(self._prefix, (0, number))
        fill = partial(substitute, key=key, number=number, word=self._words.of(0, number))
        query = _fill_placeholders(request, fill, number)
        [reply] = self._client.fetch([{**query, "timeout": self._timeout_s}])
        if not reply["status"] or reply.get("why"):
            kind, reason = UNKNOWN, reply.get("why", "no response")
        elif "command" in request:
            # A command has succeeded, unless the workload expects a value and the output does not have it.
            expected_value = value_of(request)
            kind, reason = expected_value.compare(reply["body"].encode(), fill) if expected_value else DONE
        else:
            classifier = ResponseClassifier(request, finding=not is_write)
            kind, reason = classifier.judge(reply["status"], reply["body"].encode(), fill)
        shown_reason, _, _ = reason.partition(CUT)  # ``CUT`` marks where a long excerpt is cut off
        return exchange_of(role, query, reply), (kind, shown_reason)

    @contextmanager
    def _generator(self, **fields: Any) -> Iterator[None]:
        """Start a workload in the load generator, by default with an interval so long that it sends once.

        ``fields`` are its settings. It runs for the length of the block, and ``_events`` collects its events.
        """
        self._events.clear()
        defaults = {
            "prefix": self._prefix,
            "seed": _SEED,
            "timeout": self._timeout_s,
            "every": _SEND_ONCE_EVERY_S,
        }
        fields = {**defaults, **fields}
        self._client.request("load", load=self._prefix, **fields)
        yield
        self._client.request("drop", load=self._prefix)

    def _send_with_generator(self, request: Request, number: int) -> Outcome:
        """Send the write with this ``number`` through the load generator, and return its outcome.

        The generator only runs periodic streams of requests. So start a stream with a very long interval,
        wait for the result of its first request, and stop it.
        """
        # Request n is due after ``phase`` plus n intervals, so this phase makes the write due at once.
        stream = {**request, "stream": 0, "number": number, "phase": -number * _SEND_ONCE_EVERY_S}
        with self._generator(streams=[stream]):
            while not self._events:
                self._client.pause(0.1)
            self._client.request("unload", self._timeout_s, load=self._prefix)  # stop sending
        # In a result, ``ACKED`` has the acknowledged requests. The two other outcomes are keyed by reason.
        results = [event["nodes"][request["node"]] for event in self._events]
        reasons = [
            reason for result in results for kind in (REFUSED, UNKNOWN) for reason in result.get(kind, ())
        ]
        if any(result.get(ACKED) for result in results):
            return DONE
        return UNKNOWN, "; ".join(reasons)

    def _find_with_generator(
        self, number: int, within_s: float, lookups: Sequence[Request] = (), walks: Sequence[Request] = ()
    ) -> Outcome:
        """Make the load generator search for the write with this ``number``, for up to ``within_s`` seconds.

        Pass either ``lookups``, which are requests that read the key directly, or ``walks``, which are
        requests that read the chain block by block. Return ``DONE`` if the write is found, and otherwise the
        kind of failure and its reason.
        """
        with self._generator(walks=walks):
            numbers_by_stream = {"0": str(number)}  # a probe has only the stream 0
            fields = {"load": self._prefix, "of": numbers_by_stream, "within": within_s, "streams": lookups}
            reply = self._client.request("seek", 2 * within_s, **fields)
            [result] = reply["nodes"].values()  # only one node is searched
        # Events list the writes that were found in ``of``, and those with another value in ``wrong``.
        if any(event.get("wrong") for event in self._events):
            return REFUSED, "it has another value"
        if any(event.get("of") for event in self._events):
            return DONE
        if isinstance(result, str):  # the search itself failed, and this is the reason
            return UNKNOWN, result
        return REFUSED, "the key is absent"
