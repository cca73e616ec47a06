"""Executes the gRPC calls that the agents schedule, over connections that the agents forward.

Runs use ``translator`` instead. This relay remains for programs that were written against it.
"""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache, partial
from itertools import count
from pathlib import Path
from typing import Any
from weakref import WeakValueDictionary

from faults.agent.monitor.queries.runner_calls import GRACE_S, INVALID_CALL, RELAY_LATE
from runner.legacy.grpc_relay.caller import Caller, Outcome
from runner.legacy.grpc_relay.tunnel import Tunnel
from runner.networks.agents.grpc_client.schema import InvalidQuery, Schema
from runner.networks.agents.link import LinkError

_SCHEDULING = ("key", "node", "post", "every", "timeout")


class GrpcDispatcher:
    """The gRPC queries of a fleet. ``request(host, do, **fields)`` addresses a host's monitor process."""

    def __init__(self, request: Callable[..., Any], host_of: Callable[[str], str]) -> None:
        self._request, self._host_of = request, host_of
        self._query_ids: dict[str, int] = {}
        """A query's settings as JSON → the ID by which the agent refers to it."""
        self._callers: dict[int, Caller] = {}
        """Query ID → the object that makes its calls."""
        self._tunnels: WeakValueDictionary[int, Tunnel] = WeakValueDictionary()
        """Stream ID → the connection that an agent forwards to a node."""
        self._counter = count()
        """The source of both query IDs and stream IDs."""
        self._load_schema = cache(Schema.from_file)
        self._closed = False

    def register(self, do: str, entry: Mapping[str, Any]) -> dict[str, Any]:
        """Create a caller for the gRPC query ``entry`` of a request of type ``do``. Raises LinkError.

        Return the entry for the agent, which only schedules the calls and refers to the query by its ID.
        """
        host = self._host_of(entry["node"])
        # Queries that differ only in their parameters (``post``) share one caller, and thus one channel.
        identity = json.dumps([do, host, {**entry, "post": None}], sort_keys=True)
        query_id = self._query_ids.setdefault(identity, next(self._counter))
        if query_id not in self._callers:
            try:
                schema = self._load_schema(Path(entry["descriptors"])) if entry.get("descriptors") else None
            except InvalidQuery as error:
                raise LinkError(str(error), "refused") from None
            self._callers[query_id] = Caller(entry, schema, partial(self._connect, host, entry))
        return {"call": query_id, **{key: entry[key] for key in _SCHEDULING if key in entry}}

    def _connect(self, host: str, entry: Mapping[str, Any]) -> Tunnel:
        """Open a tunnel through the agent on ``host`` to the node that ``entry`` queries."""
        if self._closed:
            raise InvalidQuery("the run has ended")
        stream_id = next(self._counter)
        forward = partial(self._request, host, "forward", node=entry["node"], stream=stream_id)
        tunnel = self._tunnels[stream_id] = Tunnel(
            forward, {field: entry.get(field) for field in ("host", "port", "tls")}
        )
        return tunnel

    def take(self, event: Mapping[str, Any]) -> None:
        """Start the call that a ``call`` event requests, or pass a ``forwarded`` event to its tunnel.

        This runs in a link's reader thread.
        """
        if event["event"] == "call":
            # No pool: calls to silent nodes must not delay the others.
            with suppress(RuntimeError):  # out of threads; the agent reports the call as late
                threading.Thread(target=self._reply, args=(event,), name="grpc-call", daemon=True).start()
        elif (tunnel := self._tunnels.get(event["stream"])) is not None:
            tunnel.receive(event)

    def _reply(self, event: Mapping[str, Any]) -> None:
        """Execute the call that an agent requested, and send the outcome back to that agent."""
        with suppress(LinkError):
            self._request(event["host"], "called", call=event["call"], **self._outcome(event))

    def _outcome(self, event: Mapping[str, Any]) -> Outcome:
        """Execute the gRPC call that an agent's event requests, unless the event has arrived too late."""
        if time.monotonic() - event["at"] > GRACE_S:
            return {"why": RELAY_LATE}
        try:
            return self._callers[event["query"]].call(event["post"], event["timeout"])
        except Exception as error:  # InvalidQuery, or whatever a server's descriptors provoke in protobuf
            return {"why": f"{INVALID_CALL}{error}"}

    def close(self) -> None:
        """Close all channels."""
        self._closed = True
        for caller in list(self._callers.values()):
            caller.close()
