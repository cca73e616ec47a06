"""Sends events to an Elasticsearch or OpenSearch data stream through the bulk API.

Each document has a unique ID and uses the ``create`` action, so retries are idempotent.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from runner.exporters.elastic_common_schema import Documents
from runner.exporters.exporter import Event, PermanentError, RetryableError
from runner.exporters.http_client import RETRYABLE_STATUSES, HttpStatusError, authorization, send_request
from runner.exporters.json_lines import line

MAX_BULK_BYTES = 5_000_000
"""The size limit for one bulk request."""
ALREADY_EXISTS = 409
"""The status for a document that an earlier attempt already created."""
SECRETS = {"SEATRIAL_ELASTICSEARCH_API_KEY": "ApiKey", "SEATRIAL_ELASTICSEARCH_LOGIN": "Basic"}
"""Environment variable → authentication scheme. ``NAME_FILE`` reads the value from a file."""

KEYWORD = {"type": "keyword", "ignore_above": 1024}
MAPPINGS = {
    "properties": {
        "@timestamp": {"type": "date"},
        "message": {"type": "text"},
        "ecs": {"properties": {"version": KEYWORD}},
        "event": {
            "properties": {
                **dict.fromkeys(("id", "kind", "module", "dataset", "action", "outcome"), KEYWORD),
                "sequence": {"type": "long"},
            }
        },
        "seatrial": {
            "properties": {
                **dict.fromkeys(
                    ("run", "scenario", "seed", "fault", "trial", "kind", "nodes", "verdict"), KEYWORD
                ),
                "data": {"type": "object", "enabled": False},
            }
        },
    }
}


class Elasticsearch:
    """Sends to a data stream of the server at ``url``. Raises OSError where a secret cannot be read."""

    def __init__(self, url: str, stream: str) -> None:
        self._url, self._stream = url.rstrip("/"), stream
        self._headers = authorization(SECRETS)
        self._documents = Documents()
        self._last_batch: Sequence[Event] = ()
        self._unsent: list[tuple[str, bytes]] = []
        self._refused: list[str] = []
        self._has_template = False
        self._template_error = ""
        """The reason that the server rejected the index template."""

    def send(self, events: Sequence[Event]) -> None:
        """Send the batch's documents that are not yet accepted. Raises RetryableError, PermanentError,
        OSError.
        """
        # A retry passes the same batch again, and continues with the unsent documents.
        if events is not self._last_batch:
            documents = (document for event in events for document in self._documents.of(event))
            self._unsent = [(document["event"]["id"], line(document)) for document in documents]
            self._last_batch, self._refused = events, []
        if not self._has_template:
            self._put_template()
        while self._unsent:
            batch = list(_next_batch(self._unsent))
            retries, reason = self._bulk(batch)
            self._unsent = retries + self._unsent[len(batch) :]
            if retries:
                raise RetryableError(reason)
        if self._refused:
            raise PermanentError(
                self._refused[0] + self._template_error, count=min(len(self._refused), len(events))
            )

    def close(self) -> None:
        """Do nothing, since no connection is kept open."""

    def _put_template(self) -> None:
        """Install the index template, unless one has its name. Tolerate rejection by the server."""
        template = {
            "index_patterns": [self._stream],
            "data_stream": {},
            "priority": 500,
            "template": {"mappings": MAPPINGS},
        }
        body = json.dumps(template).encode()
        try:
            self._request("PUT", f"/_index_template/{self._stream}?create=true", body, "application/json")
        except PermanentError as error:
            if "already exists" not in str(error):
                self._template_error = f" (the server also rejected the index template: {error})"
        self._has_template = True

    def _bulk(self, batch: Sequence[tuple[str, bytes]]) -> tuple[list[tuple[str, bytes]], str]:
        """Send one bulk request; return the documents to retry and the reason."""
        body = b"".join(line({"create": {"_id": document_id}}) + encoded for document_id, encoded in batch)
        response = self._request("POST", f"/{self._stream}/_bulk", body, "application/x-ndjson")
        retries, reason = [], ""
        for document, item in zip(batch, response["items"], strict=True):
            result = item["create"]
            status = int(result["status"])
            if status in RETRYABLE_STATUSES:
                retries.append(document)
                reason = _reason(result)
            elif status >= 400 and status != ALREADY_EXISTS:
                self._refused.append(_reason(result))
        return retries, reason

    def _request(self, method: str, path: str, body: bytes, content_type: str) -> Any:
        """Send a request and return its JSON response. Raises RetryableError, PermanentError."""
        headers = {"Content-Type": content_type, "Accept": "application/json", **self._headers}
        try:
            return json.loads(send_request(method, self._url + path, body, headers))
        except HttpStatusError as error:
            raise PermanentError(_describe_rejection(error)) from None
        except ValueError as error:
            raise RetryableError(
                f"the server's response is not a valid Elasticsearch response ({type(error).__name__})"
            ) from None


def _next_batch(documents: Sequence[tuple[str, bytes]]) -> Iterator[tuple[str, bytes]]:
    """Yield the leading documents that fit in one request, and always at least one."""
    total_bytes = 0
    for document_id, encoded in documents:
        is_first = total_bytes == 0
        total_bytes += len(encoded)
        if total_bytes > MAX_BULK_BYTES and not is_first:
            return
        yield document_id, encoded


def _describe_rejection(error: HttpStatusError) -> str:
    """Describe a rejected request, using the server's error message if there is one."""
    try:
        return _reason({"status": error.status, "error": json.loads(error.body)["error"]})
    except ValueError, TypeError, KeyError, AttributeError:
        return str(error)


def _reason(response: Mapping[str, Any]) -> str:
    """Format the status, error type and reason of an Elasticsearch response or bulk item."""
    error = response.get("error") or {}
    return f"{response['status']} {error.get('type', '')}: {error.get('reason', '')}"
