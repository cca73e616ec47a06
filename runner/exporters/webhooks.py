"""The generic JSON webhook, and the POST delivery shared by the notification exporters.

URLs and keys come from the environment, because they grant write access.
"""

from __future__ import annotations

import json
import re
import uuid
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from runner.exporters.exporter import BadTarget, Event, Exporter, PermanentError
from runner.exporters.http_client import HttpStatusError, authorization, reason, secret, send_request
from runner.exporters.notifications import Notice, Notices
from runner.redaction import register
from runner.urls import split_url

Body = Mapping[str, Any]
_PUBLIC = frozenset({"services", "webhooks", "workflows", "triggers", "seatrial"})
MIN_SECRET_LENGTH = 8
"""The minimum length at which a URL component is treated as a secret."""


class Webhook:
    """Posts the payloads that ``bodies`` builds from notices, in order, skipping accepted ones.

    ``rest_s`` returns the rate-limit delay before each batch; notices accumulate during the delay.
    """

    def __init__(
        self,
        url: str,
        bodies: Callable[[Sequence[Notice]], Iterable[Body]],
        *,
        headers: Mapping[str, str] | None = None,
        rest_s: Callable[[], float] = lambda: 0.0,
        min_drain_s: float = 0.0,
    ) -> None:
        """Prepare to post to ``url``, and register the secrets in that URL for redaction.

        ``rest_s`` is a rate limiter: it returns the seconds to wait before the next message. ``min_drain_s``
        is the minimum time to allow for sending the remaining messages at shutdown.
        """
        self.min_drain_s = min_drain_s
        self._url, self._bodies = url, bodies
        self._headers = {"Content-Type": "application/json; charset=utf-8", **(headers or {})}
        _register_address(url)
        self._notices = Notices()
        self._last_batch: Sequence[Event] = ()
        self._pending_notices: list[Notice] = []
        self._unsent_bodies: list[Body] = []
        self._refused: list[str] = []
        self._rate_limit_delay_s = rest_s

    def send(self, events: Sequence[Event]) -> float | None:
        """Turn the events into notices, and post them. Raises RetryableError, PermanentError.

        Return None once they are posted. If the rate limit allows no message yet, keep the notices for a
        later call, and return the seconds to wait.
        """
        # A retry passes the same batch again, which must not be processed twice.
        if events is not self._last_batch:
            self._pending_notices += [notice for event in events for notice in self._notices.of(event)]
            self._last_batch = events
        # Only a new message consults the rate limiter. A retry of unsent payloads does not.
        if self._pending_notices and not self._unsent_bodies:
            wait_s = self._rate_limit_delay_s()
            if wait_s > 0:
                return wait_s
        # ``close`` only flushes the pending notices; the webhook stays usable.
        self.close()
        return None

    def close(self) -> None:
        """Post all pending notices. Raises RetryableError, PermanentError.

        A payload leaves the queue only once it is posted, so a retry continues with it. Payloads that the
        server refused are reported together at the end, with the first one's reason.
        """
        self._unsent_bodies += self._bodies(self._pending_notices)
        self._pending_notices = []
        while self._unsent_bodies:
            self._post(self._unsent_bodies[0])
            del self._unsent_bodies[0]
        if refused := self._refused:
            self._refused = []
            raise PermanentError(refused[0], count=len(refused))

    def _post(self, body: Body) -> None:
        """Post one payload. A rejection is stored, so that the remaining payloads are still sent."""
        text = json.dumps(body, ensure_ascii=False, default=str).encode("utf-8", "replace")
        try:
            send_request("POST", self._url, text, self._headers)
        except HttpStatusError as error:
            self._refused.append(": ".join(part for part in (str(error), reason(error.body)) if part))


def _register_address(url: str) -> None:
    """Register a webhook URL's secrets for redaction: its password, and long parts of its path and query."""
    address = urlsplit(url)
    register(address.password or "")
    for part in re.split(r"[/?&=]", f"{address.path}?{address.query}"):
        if len(part) >= MIN_SECRET_LENGTH and part not in _PUBLIC:
            register(part)


def webhook(where: str) -> Callable[[], Exporter]:
    """Post one JSON object per event to ``SEATRIAL_WEBHOOK_URL``: ``webhook[:VARIABLE]``.

    ``SEATRIAL_WEBHOOK_TOKEN`` adds a bearer token. Respond with 429 or 5xx to request a retry. If a response
    is lost, the event is delivered again with the same ``id``. Each object has ``id``, ``event``, ``time``,
    ``run``, ``scenario``, ``seed`` and ``text``. The events are:

    - ``run-began``, and ``run-lost`` if the trial's process died.
    - ``fault-began``, ``fault-ended`` and ``fault-done`` (an instantaneous fault, such as a restart), with
      ``fault``, ``trial``, ``kind``, ``nodes``, and ``hosts`` if the network has several.
    - ``left-behind``, with the changes that could not be reverted in ``left``, and ``undone`` once they are.
    - ``verdict``, with ``verdict`` and ``reasons``.
    - ``gate``, with ``gate``, ``answer`` and ``reasons``. A gate that tests a candidate adds ``compared`` and
      ``comparisons``, as in ``gate.json``.
    - ``unwell`` (``watch`` skips an unhealthy network) and ``stopped``, with ``why``.
    """
    url = address("webhook", where, "SEATRIAL_WEBHOOK_URL")
    try:
        headers = authorization({"SEATRIAL_WEBHOOK_TOKEN": "Bearer"})
    except OSError as error:
        raise BadTarget(f"SEATRIAL_WEBHOOK_TOKEN_FILE cannot be read: {error.strerror}") from None
    return lambda: Webhook(url, _PayloadBuilder().bodies, headers=headers)


class _PayloadBuilder:
    """Builds generic webhook payloads. A retry has the same ``id``, which allows deduplication."""

    def __init__(self) -> None:
        self._id_prefix, self._number = uuid.uuid4().hex[:12], 0

    def bodies(self, notices: Sequence[Notice]) -> Iterable[Body]:
        for notice in notices:
            self._number += 1
            yield {
                "id": f"{self._id_prefix}-{self._number}",
                "event": notice.event,
                "time": notice.time,
                "run": notice.run,
                "scenario": notice.scenario,
                "seed": notice.seed,
                "text": notice.text,
                **notice.about,
            }


def address(kind: str, where: str, variable: str) -> str:
    """Read a URL from the environment variable ``where``, or else ``variable``.

    Raises BadTarget. ``kind`` is the exporter's name, for the error message. An invalid ``where`` is not
    quoted in that message, because it may be the secret URL itself.
    """
    if where and not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", where):
        raise BadTarget(
            f"the webhook URL is a secret: set it in {variable} and pass --export {kind}, "
            f"or name another variable: {kind}:VARIABLE"
        )
    url = required_secret(where or variable)
    parts = split_url(url)
    if parts.scheme not in ("http", "https") or not parts.hostname or re.search(r"[\s\x00-\x1f]", url):
        raise BadTarget(f"{where or variable} does not contain a valid URL: expected https://…")
    return url


def required_secret(variable: str) -> str:
    """Read a required secret from ``NAME`` or ``NAME_FILE``. Raises BadTarget if it is missing."""
    try:
        value = secret(variable)
    except OSError as error:
        raise BadTarget(f"the file that {variable}_FILE names cannot be read: {error.strerror}") from None
    if not value:
        raise BadTarget(
            f"set {variable} in the environment, or {variable}_FILE to a file that contains the value"
        )
    return value
