"""Converts the gRPC queries of requests to serialized messages, and the agents' responses back to JSON.

The agents make the calls on their own schedule, so a busy runner delays samples but loses none.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from faults.agent.queries.model import HEIGHT, INVALID_CALL, SCHEMA_PENDING, substitute_height
from runner.networks.agents.grpc_client.schema import InvalidQuery, Schema
from runner.networks.agents.grpc_client.service import CallFailed, Files, Service, TypeMissing
from runner.networks.agents.link import LinkError
from runner.redaction import redact

REFLECTION_TIMEOUT_S = 10.0
MIN_TIMEOUT_S = 0.01
LINK_GRACE_S = 5.0
MAX_REASON_CHARS = 240
_TARGET = ("node", "port", "grpc")

Send = Callable[..., Any]
"""Sends a request to the monitor processes: ``send(do, fields, within_s)``. Raises LinkError."""


@dataclass
class _Polled:
    """A query of the current ``observe`` request."""

    entry: dict[str, Any]
    service: Service | None = None
    error: str = SCHEMA_PENDING
    """The outcome while the types are missing."""
    is_loading: bool = False
    is_stale: bool = False
    """Whether the node may have restarted, with other types, since they were loaded."""
    received: str = ""
    """The latest messages. The agent does not repeat unchanged ones."""
    decoded_by: Service | None = None
    """The service that has converted ``received``."""

    @property
    def is_template(self) -> bool:
        """Whether the parameters still lack a height or a fact."""
        return bool(self.entry.get("pending")) or HEIGHT in str(self.entry.get("post"))


class GrpcTranslator:
    """The gRPC queries of a fleet."""

    def __init__(self, send: Send) -> None:
        self._send, self._load_schema = send, cache(Schema.from_file)
        self._polled: dict[str, _Polled] = {}
        self._amending = threading.Lock()

    def request(self, do: str, fields: Mapping[str, Any], within_s: float) -> Any:
        """Send a request to the agents, with its gRPC queries serialized, and return their reply.

        ``do`` is the type of the request:

        - ``fetch`` runs queries once.
        - ``amend`` changes polled queries. ``fields["of"]`` maps query keys to the changes.
        - ``heights`` sets the block heights to query next. ``fields["of"]`` maps query keys to the heights.
        - Any other type, such as ``observe``, replaces the polled queries with those in ``fields["fetch"]``.

        Raises LinkError.
        """
        if do == "fetch":
            return self._fetch(fields, within_s)
        if do == "amend":
            with self._amending:
                changes = {key: self._apply_amendment(key, change) for key, change in fields["of"].items()}
                return self._send(do, {"of": changes}, within_s)
        if do == "heights":
            heights = fields["of"]
            grpc_queries = {key: self._polled[key] for key in heights if key in self._polled}
            calls = {key: self._request_fields(query, heights[key]) for key, query in grpc_queries.items()}
            return self._send(do, {**fields, "calls": calls}, within_s)
        agent_queries = self._register(fields.get("fetch") or ())
        return self._send(do, {**fields, "fetch": agent_queries}, within_s)

    def _register(self, entries: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
        """Replace the polled gRPC queries; return the entries for the agent, with serialized requests."""
        polled: dict[str, _Polled] = {}
        agent_entries: list[Mapping[str, Any]] = []
        for entry in entries:
            if "grpc" in entry:
                key = _query_key(entry)
                query = polled[key] = self._new_query(entry, previous=self._polled.get(key))
                agent_entries.append({**entry, **self._request_fields(query)})
            else:
                agent_entries.append(entry)
        self._polled = polled
        return agent_entries

    def _new_query(self, entry: Mapping[str, Any], previous: _Polled | None) -> _Polled:
        """Create the state of a polled gRPC query, which replaces ``previous``, the query with its key.

        Its ``service``, which converts between JSON and protobuf, comes from the descriptor set that the
        entry names. Without one, the previous query's service is reused until the types are reloaded.
        """
        schema = self._schema(entry)
        query = _Polled(dict(entry))
        if schema is not None:
            with suppress(InvalidQuery):  # reported with the first sample
                query.service = Service(entry["grpc"], schema, files={}, fetch=None)
        elif previous is not None and previous.entry["grpc"] == entry["grpc"]:
            query.service, query.is_stale = previous.service, True
        if previous is not None:
            query.received = previous.received  # keep the last response: the agent omits unchanged ones
        return query

    def _schema(self, entry: Mapping[str, Any]) -> Schema | None:
        """Load the descriptor set that a query names; None if it has none. Raises LinkError if invalid."""
        try:
            return self._load_schema(Path(entry["descriptors"])) if entry.get("descriptors") else None
        except InvalidQuery as error:
            raise LinkError(str(error), "refused") from None

    def _apply_amendment(self, key: str, change: Mapping[str, Any]) -> Mapping[str, Any]:
        """Update a polled gRPC query, and add its newly serialized request to the change."""
        if key not in self._polled:
            return change
        self._polled[key].entry.update(change)
        return {**change, **self._request_fields(self._polled[key], change.get("height"))}

    def _request_fields(self, polled: _Polled, height: int | str | None = None) -> dict[str, Any]:
        """Serialize a polled query's gRPC request, and return the query fields that carry it to the agent.

        ``height`` is the block height to request, if the query has one. If no request can be built, return
        ``{"message": None}``, on which the agent only connects to the node.
        """
        if polled.service is None:  # the protobuf types are not loaded yet
            return {"message": None}
        awaits_fact = polled.entry.get("pending")
        if awaits_fact or (polled.is_template and height is None):  # a parameter is missing
            return {"message": None}
        params = polled.entry.get("post")
        try:
            return polled.service.request(params if height is None else substitute_height(params, height))
        except Exception as error:
            polled.error = _failure_text(_error_response(error))
            return {"message": None}

    # -- samples

    def decode(self, sample: Mapping[str, Any]) -> dict[str, Any]:
        """Return a copy of an agent's sample in which the gRPC responses are JSON instead of protobuf.

        A sample has two mappings by query key. ``answers`` has True for a response, or else the reason for
        the failure. ``bodies`` has the responses that changed since the previous sample.

        Decoding needs the node's protobuf types. They are marked as stale if the node may have restarted,
        because it may then run another version. Types are loaded in the background, so this method never
        blocks.
        """
        answers, bodies = dict(sample.get("answers", {})), dict(sample.get("bodies", {}))
        for key, polled in self._polled.items():
            has_new_process = polled.entry["node"] in sample.get("born", ())
            polled.is_stale |= has_new_process
            # Move a new protobuf response out of the sample. ``_decode_response`` puts the JSON in its place.
            if key in bodies:
                polled.received, polled.decoded_by = bodies[key], None
                bodies[key] = ""
            outcome = answers.get(key)
            if outcome == SCHEMA_PENDING:  # the agent has no serialized request to send yet
                answers[key] = polled.error
                self._load_types_in_background(key, polled, received="")
            elif outcome is True:
                answers[key] = self._decode_response(key, polled, bodies)
                if "tickets" in sample:  # a ``parameters`` event: the sample still needs this response
                    polled.decoded_by = None
            elif outcome is not None:
                answers[key] = redact(outcome)[:MAX_REASON_CHARS]
                may_have_restarted = outcome in ("refused", "reset")
                polled.is_stale |= may_have_restarted
        return {**sample, "answers": answers, "bodies": bodies}

    def _decode_response(self, key: str, polled: _Polled, bodies: dict[str, str]) -> bool | str:
        """Store a query's latest response in ``bodies[key]`` as JSON; return True, or the reason for failure.

        ``polled.received`` has the serialized response, and ``polled.service`` is the protobuf-to-JSON
        converter. If that converter has already decoded the response (``decoded_by``), ``bodies`` is left
        unchanged. Missing or stale protobuf types are loaded in the background, for a later sample.
        """
        service = polled.service
        if polled.is_stale or service is None:
            self._load_types_in_background(key, polled, polled.received)
        if service is None:
            return polled.error
        try:
            if polled.decoded_by is not service:
                bodies[key] = service.body(polled.received)
                polled.decoded_by = service
        except TypeMissing:
            self._load_types_in_background(key, polled, polled.received)
            return SCHEMA_PENDING
        except Exception as error:
            return _failure_text(_error_response(error))
        return True

    def _load_types_in_background(self, key: str, polled: _Polled, received: str) -> None:
        """Start a thread that loads a query's protobuf types, unless one is running.

        ``key`` identifies the query. ``received`` is a serialized response whose types are loaded too, or
        empty.
        """
        if polled.is_loading:
            return
        polled.is_loading = True
        try:
            threading.Thread(target=self._load_types, args=(key, polled, received), daemon=True).start()
        except RuntimeError:  # out of threads; the next sample tries again
            polled.is_loading = False

    def _load_types(self, key: str, polled: _Polled, received: str) -> None:
        """Load the protobuf types that a polled query needs. This blocks, so it runs in a background thread.

        ``received`` is the query's latest serialized response, or empty. On success, the query gets a new
        JSON/protobuf converter (``polled.service``), and the agent gets the serialized request. On failure,
        the reason is stored in ``polled.error``, and a later sample tries again.
        """
        # Reuse the descriptor files that are already loaded, unless the node may have restarted.
        files = polled.service.files if polled.service and not polled.is_stale else {}
        was_stale, polled.is_stale = polled.is_stale, False
        try:
            service = self._service(polled.entry, files, lambda: REFLECTION_TIMEOUT_S)
            # Convert a response and a request once, so that reflection loads every type that they use.
            with suppress(InvalidQuery):  # reported when the message is converted again
                if received:
                    service.body(received)
                service.request(substitute_height(polled.entry.get("post"), 0))  # any height will do
            service.fetch = None  # turn off reflection, so that later conversions never wait for the node
            polled.service = service
            # Unless the query was replaced meanwhile, an empty amendment sends its serialized request.
            if self._polled.get(key) is polled:
                self.request("amend", {"of": {key: {}}}, LINK_GRACE_S)
        except Exception as error:
            # Status 0 means no response. Leave it to the agent's own polls to report a silent node.
            is_silent = isinstance(error, CallFailed) and not error.response["status"]
            polled.error = SCHEMA_PENDING if is_silent else _failure_text(_error_response(error))
            polled.is_stale |= was_stale
        finally:
            polled.is_loading = False

    # -- single calls

    def _service(self, entry: Mapping[str, Any], files: Files, time_left: Callable[[], float]) -> Service:
        """Create the JSON/protobuf converter for the gRPC query ``entry``.

        ``files`` holds descriptors that are already loaded. ``time_left`` gives the timeout of each request
        to the node.
        """

        def fetch(change: Mapping[str, Any]) -> Mapping[str, Any]:
            timeout_s = max(time_left(), MIN_TIMEOUT_S)
            # ``change`` has the serialized request, which replaces the JSON parameters in ``post``.
            gets = [{**entry, **change, "post": None, "pending": None}]
            replies = self._send("fetch", {"gets": gets, "timeout": timeout_s}, timeout_s + LINK_GRACE_S)
            return dict(replies[_query_key(entry)])

        return Service(entry["grpc"], self._schema(entry), files, fetch)

    def _fetch(self, fields: Mapping[str, Any], within_s: float) -> dict[str, Any]:
        """Run a ``fetch`` request's queries once, and return their responses by key.

        Each gRPC call has its own thread, so that a silent node delays no other. Queries that still lack a
        parameter (``pending``) go to the agent with the non-gRPC ones.
        """
        grpc_queries = [entry for entry in fields["gets"] if "grpc" in entry and not entry.get("pending")]
        other_queries = [entry for entry in fields["gets"] if "grpc" not in entry or entry.get("pending")]
        with ThreadPoolExecutor(len(grpc_queries) + 1, thread_name_prefix="grpc") as pool:
            futures = {
                _query_key(query): pool.submit(self._call, query, fields.get("timeout", 1.0))
                for query in grpc_queries
            }
            replies = (
                self._send("fetch", {**fields, "gets": other_queries}, within_s) if other_queries else {}
            )
            return {**replies, **{key: future.result() for key, future in futures.items()}}

    def _call(self, entry: Mapping[str, Any], timeout_s: float) -> dict[str, Any]:
        """Make the gRPC call that the query ``entry`` describes, and return the response with a JSON body.

        A LinkError is raised; any other failure is returned as an error response.
        """
        descriptor_files = self._loaded_descriptors(entry)
        deadline = time.monotonic() + timeout_s
        try:
            service = self._service(entry, descriptor_files, time_left=lambda: deadline - time.monotonic())
            assert service.fetch is not None
            serialized_request = service.request(entry.get("post"))  # ``post`` has the JSON parameters
            response = service.fetch(serialized_request)
            if response["status"] != 200:
                raise CallFailed(response)
            return {**response, "body": service.body(response["body"])}
        except LinkError:
            raise
        except Exception as error:
            return {"at": time.monotonic(), **_error_response(error)}

    def _loaded_descriptors(self, entry: Mapping[str, Any]) -> Files:
        """Return the protobuf descriptors that the query ``entry`` can reuse, to save reflection requests.

        They come from a polled query with the same node, port and method. The result is empty if no such
        query has up-to-date descriptors.
        """
        for query in self._polled.values():
            has_same_target = all(query.entry.get(field) == entry.get(field) for field in _TARGET)
            if has_same_target and query.service and not query.is_stale:
                return query.service.files
        return {}


def _query_key(entry: Mapping[str, Any]) -> str:
    return str(entry.get("key") or entry["node"])


def _error_response(error: Exception) -> dict[str, Any]:
    """Convert an exception to a failed response: its ``status`` (0 if there is none) and reason (``why``).

    Any exception is accepted, because a server's descriptors can make protobuf raise almost anything.
    """
    if isinstance(error, CallFailed):
        return {**error.response, "why": redact(str(error))[:MAX_REASON_CHARS]}
    is_transient = isinstance(error, TypeMissing | LinkError)
    return {"status": 0, "why": SCHEMA_PENDING if is_transient else f"{INVALID_CALL}{error}"}


def _failure_text(response: Mapping[str, Any]) -> str:
    """Format a failed response as ``status CODE: REASON``, leaving out a part that is missing."""
    status_text = f"status {response['status']}" if response["status"] else ""
    return ": ".join(filter(None, (status_text, response["why"])))
