"""Maintains an Alertmanager silence during planned faults and a recovery period.

One silence covers all of the command's faults. It is short and renewed regularly, so it expires soon if the
runner is killed and never hides a fault that could not be healed.
API v2: https://github.com/prometheus/alertmanager/blob/main/api/v2/openapi.yaml
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Any

from pydantic_core import PydanticCustomError

from faults.fields import parse_duration
from runner.exporters.alertmanager_matchers import Matcher, matchers
from runner.exporters.exporter import BadTarget, Event, Exporter, PermanentError, RetryableError
from runner.exporters.http_client import (
    HttpStatusError,
    authorization,
    parse_server_url,
    reason,
    request_with_headers,
)
from runner.exporters.notifications import Notice, Notices, describe_targets

SECRETS = {"SEATRIAL_ALERTMANAGER_TOKEN": "Bearer", "SEATRIAL_ALERTMANAGER_LOGIN": "Basic"}
SILENCE_TTL_S = 60.0
"""The lifetime of a silence that is not renewed."""
RENEW_S = 15.0
EARLY_S = 2.0
"""The tolerance beyond which a silence that ended early counts as expired by an operator."""
RECOVER_S = 300.0
SHOWN_FAULTS = 5


class Silences:
    """Silences the matching alerts. Raises OSError if a secret cannot be read."""

    def __init__(
        self,
        url: str,
        chosen: Sequence[Matcher],
        recover_s: float,
        *,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Prepare a silence for the alerts that match ``chosen``. It outlasts the faults by ``recover_s``."""
        self._api = f"{url.rstrip('/')}/api/v2"
        self._matchers = [matcher.to_json() for matcher in chosen]
        self._recover_s, self._clock = recover_s, clock
        self._headers = {"Content-Type": "application/json", **authorization(SECRETS)}
        self._notices = Notices()
        self._last_batch: Sequence[Event] = ()
        self._active_faults: dict[tuple[str, str], str] = {}
        """(run, occurrence) → a description of each active fault."""
        self._comment = ""
        self._recovered_at = 0.0
        self._is_in_sync = True
        """Whether the silence in Alertmanager is believed to match the desired state."""
        self._renewed_at = 0.0
        self._expired_by_operator = False
        """Whether an operator expired the silence; it is not recreated until the next run."""
        self._id, self._ends_at = "", 0.0
        self._server_epoch: datetime | None = None
        """Alertmanager's time at local clock zero. Its clock decides expiry, even if skewed."""

    def send(self, events: Sequence[Event]) -> float | None:
        """Update the silence from the events and renew it when due. Raises RetryableError, PermanentError.

        Return the seconds until the next renewal, or None if no fault is active.
        """
        # A retry passes the same batch again, which must not be processed twice.
        if events is not self._last_batch:
            self._last_batch = events
            for event in events:
                for notice in self._notices.of(event):
                    self._handle_notice(notice)
        if self._active_faults and self._clock() >= self._renewed_at + RENEW_S:
            self._is_in_sync = False
        self._reconcile()
        return self._renewed_at + RENEW_S - self._clock() if self._active_faults else None

    def close(self) -> None:
        """Leave the silence active for the recovery period. Raises RetryableError, PermanentError."""
        if self._active_faults:
            self._end(list(self._active_faults))
        self._reconcile()

    def _handle_notice(self, notice: Notice) -> None:
        """Update the desired Alertmanager silence from one notification about a run."""
        # ``trial`` names the fault occurrence.
        key = (notice.run, str(notice.about.get("trial", "")))
        match notice.event:
            case "run-began":
                self._expired_by_operator = False
            case "fault-began" | "fault-done":
                attributes = notice.about
                self._active_faults[key] = (
                    f"scenario {notice.scenario}, fault {attributes['trial']} ({attributes['kind']}) on "
                    f"{describe_targets(attributes)}, run {notice.run}"
                )
                self._comment, self._is_in_sync = _comment(self._active_faults.values()), False
                if notice.event == "fault-done":  # an instantaneous fault, such as a restart
                    self._end([key])
            case "fault-ended":
                self._end([key])
            case "run-lost":
                self._end([(run, fault) for run, fault in self._active_faults if run == notice.run])
                self._recovered_at += SILENCE_TTL_S  # the faults last until the agents' leases expire
            # A fault could not be healed, so the silence must end at once.
            case "left-behind":
                self._end([(run, fault) for run, fault in self._active_faults if run == notice.run])
                self._recovered_at = 0.0

    def _end(self, ended: Sequence[tuple[str, str]]) -> None:
        """Mark faults as ended and start the recovery period."""
        for key in ended:
            self._active_faults.pop(key, None)
        self._recovered_at, self._is_in_sync = self._clock() + self._recover_s, False

    def _reconcile(self) -> None:
        """Reconcile the silence with the desired state. Raises RetryableError, PermanentError."""
        if self._is_in_sync:
            return
        try:
            self._update_silence()
        except HttpStatusError as error:
            detail = reason(error.body)
            raise PermanentError(f"{error}: {detail}" if detail else str(error)) from None
        self._is_in_sync, self._renewed_at = True, self._clock()

    def _update_silence(self) -> None:
        """Create, extend or expire the silence, unless an operator has expired it."""
        existing = self._fetch_silence()
        now = self._clock()
        # While faults are active, the silence is short and renewed. Then it lasts for the recovery period.
        ends_at = now + SILENCE_TTL_S if self._active_faults else self._recovered_at
        if self._expired_by_operator:
            return
        if ends_at <= now:
            if existing:
                self._request("DELETE", f"/silence/{self._id}")
                self._id = ""
            return
        silence = {
            "matchers": self._matchers,
            "startsAt": existing["startsAt"] if existing else self._timestamp(now),
            "endsAt": self._timestamp(ends_at),
            "createdBy": "Seatrial",
            "comment": self._comment,
            **({"id": self._id} if existing else {}),
        }
        self._id = self._request("POST", "/silences", silence)["silenceID"]
        self._ends_at = ends_at

    def _fetch_silence(self) -> Mapping[str, Any]:
        """Fetch the silence; return an empty mapping if it is absent or expired."""
        if not self._id:
            # Any response's ``Date`` header gives the server's clock, which the first silence needs.
            if self._server_epoch is None:
                self._request("GET", "/status")
            return {}
        try:
            silence: Mapping[str, Any] = self._request("GET", f"/silence/{self._id}")
        except HttpStatusError as error:
            if error.status != 404:
                raise
            return {}  # Alertmanager restarted and lost the silence
        if silence["status"]["state"] != "expired":
            return silence
        self._id = ""
        # A silence that ended earlier than requested was expired by an operator.
        ended_at = datetime.fromisoformat(silence["endsAt"])
        self._expired_by_operator |= ended_at < self._to_server_time(self._ends_at - EARLY_S)
        return {}

    def _request(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> Any:
        """Send an API request and return its JSON. The ``Date`` header updates the server's clock offset."""
        encoded_body = None if body is None else json.dumps(body).encode()
        response, headers = request_with_headers(method, self._api + path, encoded_body, self._headers)
        with suppress(TypeError, ValueError):
            self._server_epoch = parsedate_to_datetime(headers["Date"]) - timedelta(seconds=self._clock())
        try:
            return json.loads(response or b"null")
        except ValueError:
            raise RetryableError("the server's response is not a valid Alertmanager response") from None

    def _to_server_time(self, monotonic_s: float) -> datetime:
        """Convert a local monotonic time to Alertmanager's wall clock."""
        epoch = self._server_epoch or datetime.now(UTC) - timedelta(seconds=self._clock())
        return epoch + timedelta(seconds=monotonic_s)

    def _timestamp(self, monotonic_s: float) -> str:
        return self._to_server_time(monotonic_s).isoformat()


def _comment(faults: Collection[str]) -> str:
    """Return the silence's comment, which lists the first few active faults."""
    omitted = len(faults) - SHOWN_FAULTS
    shown = list(faults)[:SHOWN_FAULTS]
    if omitted > 0:
        shown.append(f"{omitted} more")
    return f"Planned fault injection by Seatrial: {'; '.join(shown)}"


def alertmanager(where: str) -> Callable[[], Exporter]:
    """Silence the testnet's alerts while a fault is active: ``alertmanager:URL[?recover=10m],MATCHERS``.

    Separate matchers with commas: ``testnet=alpha,job=~"chain|p2p",severity!=info``. Put double quotes around
    values that contain spaces, commas or quotes. A target without a restrictive matcher is rejected. To
    authenticate, set ``SEATRIAL_ALERTMANAGER_LOGIN`` or ``SEATRIAL_ALERTMANAGER_TOKEN``.

    ``recover`` is how long the silence outlasts the last fault (default: 5 minutes). Its creator is
    ``Seatrial``, and its comment lists the scenario, the faults, their targets and the run. If you expire it,
    Seatrial does not recreate it until the next run. An alert with ``for: 0s`` and a very short
    ``group_wait`` may be sent before the silence exists. Tested with Alertmanager 0.25.
    """
    match = re.match(r"[^\s,]*", where)
    address = match[0] if match else ""
    expected = "expected a URL and label matchers, such as 'alertmanager:https://HOST:9093,testnet=alpha'"
    url = parse_server_url(address, expected, SECRETS, asks=True)
    label_matchers = matchers(where[len(address) :])
    recover_s = _recover_s(url.query)
    return lambda: Silences(f"{url.scheme}://{url.netloc}{url.path}", label_matchers, recover_s)


def _recover_s(query: str) -> float:
    """Parse the recovery period, in seconds, from the URL's query. Raises BadTarget."""
    if not query:
        return RECOVER_S
    name, _, text = query.partition("=")
    with suppress(PydanticCustomError):
        duration = parse_duration(text)
        if name == "recover" and not duration.is_protocol:
            return duration.seconds()
    raise BadTarget(f"'?{name}' is not valid: expected a recovery period, such as ?recover=10m")
