"""The agent's real workload code on a virtual clock. Only its sockets and timers are replaced."""

from __future__ import annotations

import heapq
import json
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cache, partial
from itertools import count
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

from faults.agent.queries.model import Exchange, HttpQuery, QueryResult
from faults.agent.worker.event_loop import MonitorLoop, MonitorTimer
from faults.agent.workload import handlers
from faults.agent.workload.request_template import RandomWords
from tests.truth.store_api import StoreApi

LONGEST_REQUEST_S = 300.0
HOST = "local"
_words = cache(RandomWords)


class VirtualLoop(MonitorLoop):
    """An event loop that jumps from timer to timer."""

    def __init__(self) -> None:
        self.now = 0.0
        self._timers, self._order = [], count()

    def advance(self, until: float) -> None:
        while self._timers and self._timers[0][0] <= until:
            when, _, timer = heapq.heappop(self._timers)
            self.now = max(self.now, when)
            if timer.call is not None:
                timer.call()
        self.now = max(self.now, until)


class _Turns:
    """Sends each request exactly on time."""

    def __init__(self, loop: VirtualLoop) -> None:
        self._loop = loop
        self._timers: dict[Any, MonitorTimer] = {}

    def add(self, at: float, send: Callable[[float], float]) -> None:
        self._timers[send] = self._loop.at(at, lambda: self.add(send(self._loop.now), send))

    def remove(self, sends: set[Any]) -> None:
        for send in sends & self._timers.keys():
            self._timers.pop(send).cancel()

    def max_lag(self, who: str) -> float:
        return 0.0


class _Pool:
    """The connections to one node."""

    def __init__(
        self, api: StoreApi, loop: VirtualLoop, _: Any, to: HttpQuery, most: int, *calls: Any
    ) -> None:
        self._api, self._loop, self._node = api, loop, to.node
        self._answered, self._failed = calls
        self._closed = False

    def ask(self, token: Any, data: bytes, until: float) -> None:
        status, body, delay_s = self._api.serve(self._node, data, self._loop.now)

        def settle() -> None:
            if self._closed:
                return
            if status:
                self._answered(token, self._loop.now, status, body.encode())
            else:
                self._failed(token, body != "refused", body)

        self._loop.at(until if body == "timeout" else self._loop.now + delay_s, settle)

    def look(self, _: Any) -> None:
        """Do nothing: time-outs are scheduled with their requests."""

    reset = look

    def close(self) -> None:
        self._closed = True


class _Asker:
    """Single requests, whose time-outs the caller handles."""

    def __init__(self, api: StoreApi, loop: VirtualLoop, _: Any) -> None:
        self._api, self._loop = api, loop

    def ask(self, question: HttpQuery, timeout: float, done: Callable[[QueryResult], None]) -> Exchange:
        exchange = Exchange(question, done)
        self._try(exchange)
        return exchange

    def _try(self, exchange: Exchange) -> None:
        status, body, delay_s = self._api.serve(exchange.query.node, exchange.query.data, self._loop.now)
        at = self._loop.now + delay_s
        if body != "timeout":
            fetched = QueryResult(at, status, body.encode()) if status else QueryResult(at, why=body)
            self._loop.at(at, partial(exchange.settle, fetched))
        elif exchange.done is not None:  # a paused node responds when it is resumed
            self._loop.at(at + 0.25, partial(self._try, exchange))

    def close(self) -> None:
        """Do nothing: there are no connections."""


class VirtualAgent:
    """The link to the workload process: ``request`` advances the clock until the reply is there."""

    several = False

    def __init__(self) -> None:
        self.loop = VirtualLoop()
        self.on_event: Callable[[dict[str, Any]], None]
        self._replies: list[dict[str, Any]] = []
        self._take: Callable[[bytes], None]

    def connect(self, loop: Any, connection: Any, take: Callable[[bytes], None], stop: Any) -> VirtualAgent:
        self._take = take
        return self

    def send(self, message: dict[str, Any]) -> None:
        if "event" in message:
            self.on_event({**message, "host": HOST})
        else:
            self._replies.append(message)

    def clocks(self) -> dict[str, dict[str, float]]:
        return {HOST: {"offset_s": 0.0, "error_s": 0.0}}

    def request(self, do: str, *, meanwhile: Any = None, **fields: Any) -> Any:
        deadline = self.loop.now + fields.get("within_s", LONGEST_REQUEST_S)
        self._take(json.dumps({"id": 1, "do": do, **fields}).encode())
        while not self._replies:
            assert self.loop.now < deadline, f"the agent did not reply to '{do}' in time"
            self.loop.advance(self.loop.now + 0.1)
        reply = self._replies.pop()
        assert "ok" in reply, reply
        return reply["ok"]


@cache
def _agent_modules() -> list[Any]:
    prefixes = (
        "faults.agent.workload.",
        "faults.agent.worker.event_loop",
        "faults.agent.queries.model",
    )
    return [module for name, module in sys.modules.items() if name.startswith(prefixes)]


@contextmanager
def virtual_agent(api: StoreApi) -> Iterator[VirtualAgent]:
    """Yield an agent whose requests go to the hidden store."""
    agent = VirtualAgent()
    replacements = {
        "monotonic": lambda: agent.loop.now,
        "AgentStream": agent.connect,
        "WatchedNodes": lambda: SimpleNamespace(on_change=lambda call: None),
        "CpuPressure": lambda: SimpleNamespace(fraction=lambda: 0.0),
        "RequestScheduler": _Turns,
        "Pool": partial(_Pool, api),
        "QueryRouter": partial(_Asker, api),
        "RandomWords": _words,
    }
    with ExitStack() as stack:
        for module in _agent_modules():
            for name in replacements.keys() & vars(module).keys():
                stack.enter_context(patch.object(module, name, replacements[name]))
        handlers.WorkloadServer(agent.loop, None)
        yield agent
