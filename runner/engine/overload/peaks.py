"""Sums up what the nodes' clients report about a rising load. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from itertools import zip_longest
from statistics import fmean
from typing import Any

from runner.records.events.workloads import Peak, Requests
from runner.workload.bitset import Bitset, parse_ranges

Report = Mapping[str, Any]


def requests_of(reports: Collection[Report]) -> Requests:
    """Count the successes, and the failures by reason."""
    failed = sum((Counter(one["failed"]) for one in reports), Counter[str]())
    succeeded = sum(len(Bitset(parse_ranges(one["acked"]))) for one in reports)
    return {"succeeded": succeeded, "failed": dict(failed.most_common(5))}


def peak_of(reports: Collection[Report]) -> Peak:
    """Return the network's highest rate over half of the time, and the limit that most nodes met."""
    rates = [sum(bucket) for bucket in zip_longest(*(one["rates"] for one in reports), fillvalue=0.0)]
    width = max(1, len(rates) // 2)
    rate = max((fmean(rates[start : start + width]) for start in range(len(rates) - width + 1)), default=0.0)
    limits = Counter(one["limit"] for one in reports)
    if 2 * limits["node"] >= len(reports):
        return {"rate": round(rate, 1), "limit": "node"}
    return {"rate": round(rate, 1), "limit": "cpu" if limits["cpu"] >= limits["window"] else "window"}
