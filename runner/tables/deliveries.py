"""The deliveries of messages, with one row per message and node that had to receive it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from runner.judge.figures.propagation import Spread, spreads
from runner.judge.judge import index_of
from runner.scenario.model import Scenario
from runner.state.history import History
from runner.state.occurrences import Event

COLUMNS = (
    *("time_s", "pattern", "message", "phase", "origin", "node"),
    *("delivered", "delay_ms", "observed_ms", "timestamped"),
)


def delivery_rows(scenario: Scenario, journal: Iterable[Event]) -> list[tuple[Any, ...]]:
    """Return a row for each message that a ``propagates`` check traced, and each node that had to receive it.

    The journal is read twice.
    """
    index, _ = index_of(journal)
    history = History(index, about=frozenset())  # no fact's history is needed
    for event in journal:
        history.feed(event)
    units = {**scenario.network.units, **(index.header.get("units") or {})}
    # A spread holds the messages that match one log pattern, and when each node logged them.
    spread_by_pattern = spreads(scenario, index, history, units)
    return [
        row for pattern, spread in spread_by_pattern.items() for row in _rows(pattern, spread, index.start)
    ]


def _rows(pattern: str, spread: Spread, timeline_start: float) -> Iterator[tuple[Any, ...]]:
    """Yield a row of ``COLUMNS`` for each message and each node that had to receive it.

    A sighting is a node's first log line about a message. The node with the earliest sighting is the
    message's origin, and delays count from that sighting.
    """
    for message, phase, receivers in spread.messages:
        origin, first_seen_at = message.first_sighting()
        message_cells = round(first_seen_at - timeline_start, 6), pattern, message.id, phase, origin
        observed_ms = round(1000 * (spread.end - first_seen_at), 3)  # how long the message was watched for
        for node in receivers:
            sighting = message.sightings.get(node)
            is_delivered = sighting is not None
            delay_ms: float | None = None
            are_both_timestamped: bool | None = None
            if sighting is not None:
                are_both_timestamped = None not in (sighting.stamp, message.sightings[origin].stamp)
                delay_ms = round(1000 * (sighting.t - first_seen_at), 3)
            yield *message_cells, node, is_delivered, delay_ms, observed_ms, are_both_timestamped
