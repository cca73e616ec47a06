"""Common chaos-engineering terms that ``seatrial explain`` accepts in place of its own topics."""

from __future__ import annotations

import re

_TERMS = {
    "clock": ("skew", "clock skew", "time skew", "clock drift", "clock offset"),
    "cut": ("blackhole", "firewall"),
    "dns": ("dns failure",),
    "expect": ("expectation", "assertion", "invariant"),
    "kill": ("crash", "sigkill", "sigterm", "pod kill"),
    "leak": ("injection lag", "inject lag"),
    "limits": ("blast radius",),
    "link": ("latency", "bandwidth", "packet loss", "netem", "throttle"),
    "no_conflict": ("safety",),
    "partition": ("network partition", "split brain", "netsplit"),
    "pause": ("sigstop", "hang", "suspend"),
    "progress": ("liveness",),
    "recovery": ("deadline", "recovery deadline"),
    "reset": ("connection reset", "tcp reset"),
    "restart": ("reboot",),
    "serves": ("availability",),
    "standard checks": ("standard", "standard check", "standard checks", "format", "not checked"),
    "starve": ("oom", "stress", "disk full", "cgroup"),
    "stop": ("graceful stop", "graceful shutdown", "stop timeout", "grace period"),
    "timeline": ("nemesis", "fault schedule"),
    "waive": ("waiver", "waivers"),
}
SYNONYMS = {term: topic for topic, terms in _TERMS.items() for term in terms}


def topic_for(term: str) -> str | None:
    """Return the topic that covers a term, ignoring case and the separator between words."""
    return SYNONYMS.get(re.sub(r"[-_\s]+", " ", term.lower()))
