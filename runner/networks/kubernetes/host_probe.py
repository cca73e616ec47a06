"""Checks whether the API server can reach a host that the runner is disconnected from.

For an exec request, the API server dials the host's kubelet. Since Kubernetes 1.36, a failed dial produces an
HTTP 500 response. Older servers accept the stream first and report the failure on channel 3 as it ends:
immediately if there is no route, or after 30 s if the host is silent. That exceeds the reconnect timeout, so
a separate no-op command probes the host in the background.
"""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Callable

from runner.networks.base import NetworkError
from runner.networks.kubernetes.exec_stream import ExecStream

MAX_AGE_S = 60.0
"""The maximum age of a probe, from its start. An older probe may reflect an earlier outage."""
_DIAL_ERRORS = ("error dialing backend", "error sending request")
"""The dial error messages of the API server and of its kubelet client."""


def dial_failure(stderr: str) -> str:
    """Extract the cause from a kubelet dial error; return an empty string for other errors."""
    return stderr.rpartition(": ")[2] if any(message in stderr for message in _DIAL_ERRORS) else ""


class HostProbes:
    """Runs at most one probe per reconnecting host. ``execute`` starts the no-op command."""

    def __init__(self, execute: Callable[[str], socket.socket]) -> None:
        self._execute = execute
        self._attempted_hosts: set[str] = set()
        """Hosts with an earlier connection attempt; the first attempt needs no probe."""
        self._probes: dict[str, tuple[ExecStream, float]] = {}

    def unreachable_reason(self, host: str) -> str:
        """Return why the API server cannot reach a host, or an empty string if that is not known.

        Call this at each attempt to connect to the host. The answer comes from a probe, a no-op command that
        runs on the host in the background: one call starts it, and a later call collects its result. Unless
        that result is a failure, the next probe starts at once. The very first attempt needs no probe.
        """
        if host not in self._attempted_hosts:
            self._attempted_hosts.add(host)
            return ""
        if host not in self._probes:
            return self._start_probe(host)
        probe, started_at = self._probes[host]
        reason = ""
        is_fresh = time.monotonic() - started_at < MAX_AGE_S  # an old probe may be of an earlier outage
        if is_fresh:
            has_finished = probe.wait(0)
            if not has_finished:
                return ""
            reason = dial_failure(str((probe.status or {}).get("message", "")))
        self._close_probe(host)
        return reason or self._start_probe(host)

    def end(self) -> None:
        """Cancel all probes."""
        for host in list(self._probes):
            self._close_probe(host)

    def _start_probe(self, host: str) -> str:
        """Start a background probe of the host, and return an empty string.

        If the API server reports at once that it cannot reach the host's kubelet, return the cause instead,
        so that the caller does not wait for the same failure again.
        """
        try:
            stream = ExecStream(self._execute(host))
        except NetworkError as error:
            return dial_failure(str(error))
        os.close(stream.write_fd)  # the command needs no input
        self._probes[host] = stream, time.monotonic()
        return ""

    def _close_probe(self, host: str) -> None:
        """Abort a host's probe, and close its output pipe."""
        probe, _ = self._probes.pop(host)
        probe.end()
        os.close(probe.read_fd)
