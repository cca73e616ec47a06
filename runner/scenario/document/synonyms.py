"""Common chaos-engineering terms for Seatrial's names, which ``explain`` and the hints understand."""

from __future__ import annotations

import re
from collections.abc import Collection

_TERMS = {
    "agree": ("no fork", "no forks", "one chain", "same head", "consensus", "converged", "in sync"),
    "clock": ("skew", "clock skew", "time skew", "clock drift", "clock offset"),
    "cut": ("blackhole", "firewall"),
    "damage": ("disk corruption", "bit flip"),
    "dns": ("dns failure",),
    "expect": ("expectation", "assertion", "invariant"),
    "fsync": ("slow disk", "disk latency", "io delay"),
    "isolate": ("disconnect", "unplug"),
    "kill": ("crash", "sigkill", "sigterm", "pod kill", "shutdown", "terminate"),
    "leak": ("injection lag", "inject lag"),
    "limits": ("blast radius",),
    "link": ("latency", "bandwidth", "packet loss", "netem", "throttle", "network delay", "slow network"),
    "never_back": ("no rollback", "no revert", "monotonic"),
    "no_conflict": ("safety",),
    "no_crash": ("no panic",),
    "nothing_lost": ("no data loss", "no loss", "no lost writes", "durability", "durable"),
    "nothing_twice": ("no duplicates", "exactly once", "at most once"),
    "partition": ("network partition", "split brain", "netsplit", "split"),
    "pause": ("sigstop", "hang", "suspend"),
    "progress": ("liveness", "no halt", "no stall", "new blocks"),
    "recovery": ("deadline", "recovery deadline"),
    "reset": ("connection reset", "tcp reset"),
    "restart": ("reboot",),
    "serves": ("availability",),
    "standard checks": ("standard", "standard check", "standard checks", "format", "not checked"),
    "starve": ("oom", "stress", "disk full", "cgroup", "cpu stress", "memory pressure"),
    "stop": ("graceful stop", "graceful shutdown", "stop timeout", "grace period"),
    "timeline": ("nemesis", "fault schedule"),
    "up": ("alive", "online", "healthy"),
    "waive": ("waiver", "waivers"),
}
SYNONYMS = {term: topic for topic, terms in _TERMS.items() for term in terms}
_IN_CONTEXT = {
    "count": ("replicas", "size"),
    "delay": ("latency", "lag"),
    "expect": ("assert", "checks"),
    "for": ("duration",),
    "kill": ("stop", "down"),
    "link": ("delay", "drop", "lag", "slow"),
    "loss": ("packet loss", "drop"),
    "of": ("target", "node"),
    "offset": ("skew", "shift"),
    "pause": ("freeze", "sleep"),
    "pick": ("count", "number"),
    "rate": ("bandwidth",),
    "run": ("command", "cmd", "exec"),
    "timeline": ("faults", "steps"),
    "within": ("timeout", "deadline"),
}
"""Terms that mean a name only in the places where that name is valid."""


def topic_for(term: str) -> str | None:
    """Return the topic that covers a term, ignoring case and the separator between words."""
    return SYNONYMS.get(re.sub(r"[-_\s]+", " ", term.lower()))


def synonym_among(term: str, names: Collection[str]) -> str:
    """Return the one of ``names`` that a term means, or ""."""
    stem = _stem(term)
    entries = (*_IN_CONTEXT.items(), *_TERMS.items())
    return next((name for name, terms in entries if name in names and stem in map(_stem, terms)), "")


def _stem(term: str) -> str:
    return re.sub(r"[-_\s]|s$", "", term.lower())
