"""One gRPC query to one node: its method's types, and the conversion of its requests and responses."""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from typing import Any

from grpc_reflection.v1alpha.reflection_pb2 import ServerReflectionRequest, ServerReflectionResponse

from faults.agent.queries.http_parser import MAX_BODY
from runner.networks.agents.grpc_client.schema import InvalidQuery, Method, Schema
from runner.redaction.placeholders import reveal

Fetch = Callable[[Mapping[str, Any]], Mapping[str, Any]]
"""Sends the query with these fields changed, and returns the agent's response."""
Files = dict[tuple[str, str], list[bytes]]
"""A reflection request's field and value → the serialized file descriptors."""


class CallFailed(Exception):
    """The node failed a reflection request. ``response`` is the agent's response."""

    def __init__(self, response: Mapping[str, Any]) -> None:
        super().__init__(response.get("why", ""))
        self.response = response


class TypeMissing(Exception):
    """A conversion needs reflection, but must not wait for the node."""


class Service:
    """Converts between JSON and the messages of a method. Creating it raises InvalidQuery or CallFailed.

    Without a ``schema``, types come from ``files``, and from reflection until ``fetch`` is set to None.
    """

    def __init__(self, name: str, schema: Schema | None, files: Files, fetch: Fetch | None) -> None:
        self.files, self.fetch = dict(files), fetch
        self._method = Method(schema or Schema(self._reflect), name)

    def request(self, params: Any) -> dict[str, Any]:
        """Return the fields of the agent's query that carry a request. Raises InvalidQuery."""
        return {
            "message": b64encode(self._method.encode(reveal(params))).decode(),
            "stream": self._method.is_stream,
        }

    def body(self, received: str) -> str:
        """Convert the agent's list of messages to the JSON that observers read. Raises InvalidQuery."""
        documents = [self._method.decode(message) for message in _messages(received)]
        if not self._method.is_stream and len(documents) != 1:
            raise InvalidQuery(f"the unary method returned {len(documents)} messages; check 'descriptors'")
        body = json.dumps(documents if self._method.is_stream else documents[0], sort_keys=True)
        if len(body) > MAX_BODY:
            raise CallFailed({"status": 0, "why": "too large"})
        return body

    def _reflect(self, **field: Any) -> list[bytes]:
        """Return the protobuf file descriptors that a reflection request yields, using the cache ``files``.

        The single keyword argument is the request, such as ``file_containing_symbol="pkg.Service"``. Raises
        TypeMissing if the descriptors are not cached and the node must not be queried (``fetch`` is None).
        """
        (key,) = field.items()  # the request's only field, as (name, value)
        if key not in self.files:
            if self.fetch is None:
                raise TypeMissing
            request = ServerReflectionRequest(**field).SerializeToString()
            self.files[key] = _reflect(self.fetch, request)
        return self.files[key]


def _messages(received: str) -> list[bytes]:
    """Decode the agent's JSON list of base64-encoded messages."""
    return [b64decode(message) for message in json.loads(received)]


def _reflect(fetch: Fetch, request: bytes) -> list[bytes]:
    """Send a server reflection request, and return the serialized file descriptors."""
    for version in ("v1alpha", "v1"):  # their messages are identical
        method = f"grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"
        message = b64encode(request).decode()
        response = fetch({"grpc": method, "message": message, "stream": True, "messages": 1})
        if response["status"] == 200:
            reply = ServerReflectionResponse.FromString(b"".join(_messages(response["body"])))
            return list(reply.file_descriptor_response.file_descriptor_proto)
        # NOT_FOUND: the symbol is unknown. Other servers report this inside the response.
        if response["status"] == 404:
            return []
        # 501 is UNIMPLEMENTED: try the next version of the reflection API.
        if response["status"] != 501:
            raise CallFailed(response)
    raise InvalidQuery("the server does not offer reflection; set 'descriptors' to a descriptor set")
