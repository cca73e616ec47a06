"""Common chaos-engineering terms for Seatrial's names, which ``explain`` and the hints understand."""

from __future__ import annotations

import re
from collections.abc import Collection
from functools import lru_cache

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
    "about": ("description",),
    "activity": ("action", "probe", "provider"),
    "address": ("ip",),
    "at": ("time", "start at"),
    "cometbft": ("tendermint", "cosmos"),
    "count": ("replicas", "size"),
    "delay": ("latency", "lag"),
    "docker": ("compose", "docker compose"),
    "driver": ("type", "backend"),
    "env": ("environment",),
    "every": ("interval", "period"),
    "expect": ("assert", "checks"),
    "find": ("selector",),
    "for": ("duration",),
    "from": ("source", "src"),
    "http": ("url", "endpoint"),
    "kill": ("stop", "down"),
    "kubernetes": ("k8s",),
    "link": ("delay", "drop", "lag", "slow"),
    "loss": ("packet loss", "drop"),
    "memory": ("mem", "ram"),
    "of": ("target", "node"),
    "offset": ("skew", "shift"),
    "parameters": ("vars", "variables"),
    "pause": ("freeze", "sleep"),
    "pick": ("count", "number", "random"),
    "rate": ("bandwidth", "tps", "rps"),
    "ready": ("healthcheck", "readiness"),
    "run": ("command", "cmd", "exec", "binary"),
    "scenarios": ("tests", "experiments"),
    "seatrial": ("version",),
    "send": ("use", "preset"),
    "sides": ("groups",),
    "that": ("check", "condition", "assert"),
    "timeline": ("faults", "steps", "events", "schedule"),
    "times": ("count",),
    "to": ("destination", "dst"),
    "up": ("all up",),
    "use": ("preset",),
    "within": ("timeout", "deadline"),
    "workload": ("load", "traffic"),
}
"""Terms that mean a name only in the places where that name is valid."""


def topic_for(term: str) -> str | None:
    """Return the topic that covers a term, ignoring case and the separator between words."""
    return SYNONYMS.get(re.sub(r"[-_\s]+", " ", term.lower()))


def synonym_among(term: str, names: Collection[str]) -> str:
    """Return the one of ``names`` that a term means, or ""."""
    return next((name for name in meanings_of(term) if name in names), "")


@lru_cache(maxsize=256)
def meanings_of(term: str) -> tuple[str, ...]:
    """Return the names that a term can mean, in any part of a file."""
    stem = _stem(term)
    return tuple(name for name, terms in (*_IN_CONTEXT.items(), *_TERMS.items()) if stem in map(_stem, terms))


def _stem(term: str) -> str:
    return re.sub(r"[-_\s]|s$", "", term.lower())
