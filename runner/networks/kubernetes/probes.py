"""Liveness and startup probes: their thresholds, and the kubelet's record of the kills that they cause."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from math import inf
from typing import Any

from runner.networks.base import NetworkError
from runner.networks.container_exits import SIGNALLED, ExitAudit
from runner.networks.description import Group
from runner.networks.discovery import LIVENESS_LABEL
from runner.networks.kubernetes.api_client import Json
from runner.networks.kubernetes.node_container import identify
from runner.networks.kubernetes.pods import Pod, Probe

_FATAL = (132, 133, 134, 135, 136, 139)
"""The exit codes for signals such as SIGABRT and SIGSEGV."""
_STATUS_S, _DELIVERY_S = 10.0, 2.0
"""The time allowed for an exit to show in its pod's status, and for an event to reach the journal."""


def liveness_label(group: Group, pod: Pod) -> Mapping[str, str]:
    """Return the label that tells plans after how many seconds of failures the node's probe can kill it."""
    main = identify(group, pod)
    probes = (pod.probes.get((name, "liveness")) for name in ([main] if main else pod.declared_images))
    limits = [probe.failing_s + probe.timeout_s for probe in probes if probe]
    return {LIVENESS_LABEL: f"{min(limits):g}"} if limits else {}


class ProbeKills:
    """Explains exits of containers. ``events`` lists the namespace's events; ``wall`` is ``Fleet.wall``."""

    def __init__(
        self, audit: ExitAudit, events: Callable[[], Sequence[Json]], wall: Callable[[str, float], float]
    ) -> None:
        self._audit, self._events, self._wall = audit, events, wall
        self._began = time.monotonic()
        self._last_kill: dict[str, float] = {}
        self._checked_at: dict[str, float] = {}
        self._pending_until = -inf

    def check(self, node: str, pod: Pod, container: str, code: int | None) -> None:
        """Emit ``probe_kill`` if a probe caused a container's last exit, or may have. This blocks."""
        probes = {kind: probe for (name, kind), probe in pod.probes.items() if name == container}
        if probes and code not in _FATAL:
            events = self._list_events()
            recent = self._recent(node, pod, container, events)
            for kind, probe in probes.items():
                if kills := [
                    at for at, reason, text in recent if reason == "Killing" and f"{kind} probe" in text
                ]:
                    self._last_kill[node] = at = max(kills)
                    self._audit.report_probe_kill(
                        node, at, probe=f"{kind} probe", **probe._asdict(), certain=True
                    )
                    break
            else:  # the kubelet drops a pod's events when there are many
                failing = [
                    k for k in probes if events is None or any(f"{k} probe failed" in e[2] for e in recent)
                ]
                if failing and code in (0, *SIGNALLED):
                    bounds = Probe(pod.grace_s + 2.0, 0.0)._asdict()
                    self._audit.report_probe_kill(
                        node, None, probe=f"{failing[0]} probe", **bounds, certain=False
                    )
        self._checked_at[node] = time.monotonic()

    def is_pending(self, nodes: Iterable[tuple[str, Pod, str]]) -> bool:
        """Return whether a ``probe_kill`` may yet follow for some (node, pod, container). May block."""
        probed = [(node, pod, name) for node, pod, name in nodes if any(name == key[0] for key in pod.probes)]
        now = time.monotonic()
        if not probed or now < self._pending_until:
            return bool(probed)
        listed: list[Sequence[Json] | None] = [None]
        request = threading.Thread(target=lambda: listed.append(self._list_events()), daemon=True)
        request.start()
        request.join(_DELIVERY_S)  # the caller must keep renewing the lease
        for node, pod, container in probed:
            checked_at = self._checked_at.get(node, -inf)
            exited_at = self._audit.last_unexpected_exit(node) or -inf
            recent = self._recent(node, pod, container, listed[-1])
            kills = [at for at, reason, text in recent if reason == "Killing" and "probe" in text]
            due = [checked_at + _DELIVERY_S, *(at + pod.grace_s + _STATUS_S for at in kills)]
            if max(due) > now or (exited_at > checked_at and exited_at + _STATUS_S > now):
                self._pending_until = now + 1.0
                return True
        return False

    def _list_events(self) -> Sequence[Json] | None:
        try:
            return self._events()
        except NetworkError:
            return None

    def _recent(
        self, node: str, pod: Pod, container: str, events: Sequence[Json] | None
    ) -> list[tuple[float, Any, str]]:
        """Return the (time, reason, message) of a container's events since its last explained kill."""
        offset_s = self._wall(node, self._began) - self._began
        return [
            (at, event.get("reason"), str(event.get("message")).lower())
            for event in events or ()
            if event["involvedObject"].get("uid") == pod.uid
            and event["involvedObject"].get("fieldPath") == f"spec.containers{{{container}}}"
            and event.get("lastTimestamp")
            and (at := datetime.fromisoformat(event["lastTimestamp"]).timestamp() + 0.5 - offset_s)
            > self._last_kill.get(node, self._began) + 0.5
        ]
