"""When the queries behind a sample's changes were sent and answered, in seconds from its start."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.engine.observe.queries import NodeQuery
from runner.records.events.observations import NodeEntry


def by_fact(
    sample: Mapping[str, Any], entry: NodeEntry, queries: Sequence[NodeQuery]
) -> dict[str, list[float]]:
    """Return the interval of each changed fact, if all queries that provide it have a new response."""
    at, stamps, times_s = sample["at"], sample.get("stamps", {}), {}
    for fact in {**entry.get("facts", {}), **entry.get("points", {})}:
        sources = [query for query in queries if fact in query.observer.facts]
        if sources and all(query.is_polled and query.key in stamps for query in sources):
            sent = min(_sent(sample, query) for query in sources)
            answered = max(stamps[query.key] for query in sources)
            times_s[fact] = [round(sent - at, 4), round(answered - at, 4)]
    return times_s


def _sent(sample: Mapping[str, Any], query: NodeQuery) -> float:
    round_start = sample.get("sent", {}).get(query.key, sample["at"])
    # A query with parameters is as old as the responses that they come from.
    return float(
        round_start if query.awaits_parameters else sample.get("dispatched", {}).get(query.key, round_start)
    )
