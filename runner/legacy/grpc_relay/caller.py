"""Executes one gRPC query repeatedly, and reports each outcome like that of an HTTP query."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Mapping
from itertools import islice
from typing import Any

import grpc
from grpc_reflection.v1alpha.reflection_pb2 import ServerReflectionRequest, ServerReflectionResponse

from faults.agent.monitor.queries.http_parser import MAX_BODY
from faults.agent.monitor.queries.runner_calls import RELAY_LATE
from runner.legacy.grpc_relay.tunnel import Tunnel
from runner.networks.agents.grpc_client.schema import InvalidQuery, Method, Schema
from runner.redaction import redact

Outcome = dict[str, Any]
"""The fields of a ``called`` request: ``status``, ``body`` and ``why``."""

_HTTP_STATUS = {
    **dict.fromkeys(("INVALID_ARGUMENT", "FAILED_PRECONDITION", "OUT_OF_RANGE"), 400),
    **{"UNAUTHENTICATED": 401, "PERMISSION_DENIED": 403, "NOT_FOUND": 404, "RESOURCE_EXHAUSTED": 429},
    **{"UNIMPLEMENTED": 501, "UNAVAILABLE": 503},
}
_FRAME_BYTES = 5


class Caller:
    """The channel of a ``fetch`` entry. Without a ``schema``, each new channel uses reflection."""

    def __init__(
        self, entry: Mapping[str, Any], schema: Schema | None, connect: Callable[[], Tunnel]
    ) -> None:
        """Prepare the query that ``entry`` describes. ``connect`` opens a tunnel to the query's node."""
        self._entry, self._schema, self._connect = entry, schema, connect
        self._metadata = tuple((name.lower(), value) for name, value in entry.get("headers", {}).items())
        self._lock = threading.Lock()
        self._connection: tuple[Tunnel, grpc.Channel] | None = None
        self._method: Method | None = None
        self._timeout_s = self._call_started_at = 0.0
        self._link_s_before_call = 0.0
        """The tunnel's total time spent waiting for the agent, as of the start of the current call."""

    def call(self, params: Any, timeout_s: float) -> Outcome:
        """Call the gRPC method and return the outcome. Raises InvalidQuery.

        If a reused channel turns out to be broken, the call is repeated once on a new channel.
        """
        with self._lock:
            self._timeout_s = timeout_s
            while True:
                reused = self._connection is not None
                connection = self._connection or self._open_channel()
                self._connection = connection
                tunnel, _ = connection
                try:
                    return self._call_and_decode(params)
                except grpc.RpcError as error:
                    outcome = self._failure_outcome(error, tunnel)
                    code = error.code().name
                # Close a broken channel. Reusing it would wait for grpcio's reconnect backoff, which would
                # count as the node's downtime.
                has_tunnel_closed = bool(tunnel.why)
                if code == "UNAVAILABLE" or has_tunnel_closed:
                    self.close()
                # An old channel may have broken only because the node restarted, so try a new one.
                was_closed = self._connection is None
                should_retry = reused and was_closed
                if not should_retry:
                    return outcome

    def _open_channel(self) -> tuple[Tunnel, grpc.Channel]:
        """Open a tunnel to the node, and a gRPC channel through that tunnel."""
        tunnel, entry = self._connect(), self._entry
        self._method = None  # resolve the method again: the node may now run another version
        host = (entry.get("tls") or {}).get("server_name") or entry.get("host") or "127.0.0.1"
        authority_host = f"[{host}]" if ":" in host else host  # an IPv6 address needs brackets
        options = {
            "grpc.default_authority": f"{authority_host}:{entry['port']}",
            "grpc.max_receive_message_length": MAX_BODY,
            "grpc.enable_http_proxy": 0,
            "grpc.enable_retries": 0,
        }
        # The channel itself is plaintext, because the agent adds TLS.
        return tunnel, grpc.insecure_channel(f"unix-abstract:{tunnel.name}", list(options.items()))

    def _start_call(self, method: str, request: bytes) -> Any:
        """Start a gRPC call, and return an iterator over its serialized response messages.

        Every method is called as a streaming one. On the wire, a unary response is a stream of one message.
        """
        assert self._connection is not None
        tunnel, channel = self._connection
        self._call_started_at = time.monotonic()
        # ``link_s`` is the tunnel's total wait for the agent. Its growth during the call shows whether a
        # timeout is the fault of the runner or of the node.
        self._link_s_before_call = tunnel.link_s
        invoke: grpc.UnaryStreamMultiCallable[bytes, bytes] = channel.unary_stream(f"/{method}")
        return invoke(request, timeout=self._timeout_s, metadata=self._metadata)

    def _reflect(self, **field: Any) -> list[bytes]:
        """Send a server reflection request, and return the serialized file descriptors."""
        request = ServerReflectionRequest(**field).SerializeToString()
        for version in ("v1alpha", "v1"):  # their messages are identical
            call = self._start_call(
                f"grpc.reflection.{version}.ServerReflection/ServerReflectionInfo", request
            )
            try:
                response = ServerReflectionResponse.FromString(next(call, b""))
                return list(response.file_descriptor_response.file_descriptor_proto)
            except grpc.RpcError as error:
                if error.code() == grpc.StatusCode.NOT_FOUND:  # other servers put this into the response
                    return []
                if error.code() != grpc.StatusCode.UNIMPLEMENTED:
                    raise
            finally:
                call.cancel()
        raise InvalidQuery("the server does not offer reflection; set 'descriptors' to a descriptor set")

    def _call_and_decode(self, params: Any) -> Outcome:
        """Call the method, and return its response as a JSON body of at most ``MAX_BODY`` bytes."""
        name = self._entry["grpc"]
        method = self._method = self._method or Method(self._schema or Schema(self._reflect), name)
        call = self._start_call(name, method.encode(params))
        size = 0
        messages: list[bytes] = []
        try:
            message_limit = self._entry.get("messages") if method.is_stream else None
            for message in islice(call, message_limit):
                messages.append(message)
                size += _FRAME_BYTES + len(message)
                if size > MAX_BODY:
                    return {"why": "too large"}
        except grpc.RpcError as error:
            if messages and method.is_stream and error.code() == grpc.StatusCode.DEADLINE_EXCEEDED:
                raise InvalidQuery(
                    "the stream did not end in time; limit it with 'messages', or increase 'timeout'"
                ) from None
            raise
        finally:
            call.cancel()
        if not method.is_stream and len(messages) != 1:
            raise InvalidQuery(f"the unary method returned {len(messages)} messages; check 'descriptors'")
        documents = [method.decode(message) for message in messages]
        body = json.dumps(documents if method.is_stream else documents[0], sort_keys=True)
        return {"status": 200, "body": body} if len(body) <= MAX_BODY else {"why": "too large"}

    def _failure_outcome(self, error: grpc.RpcError, tunnel: Tunnel) -> Outcome:
        """Convert a gRPC error to an outcome, whose ``why`` is the reason for the failure.

        A timeout is not always the node's fault. The call passes through a tunnel from the runner to the
        agent, and the runner itself may be slow. If such a delay exceeds half of the time allowed, the reason
        is ``RELAY_LATE`` instead of "timeout".
        """
        code, details = error.code().name, error.details() or ""
        overrun_s = time.monotonic() - self._call_started_at - self._timeout_s
        if code == "DEADLINE_EXCEEDED" or (code == "CANCELLED" and overrun_s >= 0):
            waited_for_agent_s = tunnel.link_s - self._link_s_before_call
            runner_delay_s = max(waited_for_agent_s, overrun_s)
            return {"why": RELAY_LATE if runner_delay_s > self._timeout_s / 2 else "timeout"}
        if code == "RESOURCE_EXHAUSTED" and "larger than max" in details:
            return {"why": "too large"}
        # If the tunnel has closed, its reason is the cause.
        if tunnel.why:
            return {"why": tunnel.why}
        if code == "UNAVAILABLE" and tunnel.name in details:
            return {"why": "no gRPC connection; check the port and 'tls'"}
        status = _HTTP_STATUS.get(code, 500)
        # Absent blocks and rate limits are recognized by their bare status.
        return {"status": status, "why": "" if status in (404, 429) else f"{code}: {redact(details)[:200]}"}

    def close(self) -> None:
        """Close the channel, which cancels a call in flight."""
        connection, self._connection = self._connection, None
        if connection is not None:
            tunnel, channel = connection
            tunnel.close()
            channel.close()
