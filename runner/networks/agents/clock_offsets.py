"""Converts timestamps in the agent protocol between host clocks and the runner's clock.

Each agent uses its host's CLOCK_MONOTONIC. The conversion error is bounded by half a round trip plus the
possible drift since the offset was measured. The module is pure, except that ``ClockOffset`` stores its best
measurement.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from faults.conditions.condition import node_condition_kinds

DRIFT = 100e-6
"""The assumed maximum drift between the clocks of two ordinary machines, in seconds per second."""
TIMESTAMP_FIELDS = frozenset({"at", "from", "to", "since", "asked", "done", "until", "now", "swept"})
BY_NAME = ("fetch", "usage")
"""Requests that return a mapping of results, each with its own timestamps."""

TimeConverter = Callable[[float], float]


class ClockOffset:
    """The best estimate so far of a host's monotonic clock minus the runner's."""

    def __init__(self) -> None:
        self.offset_s = 0.0
        self._half_round_trip_s = float("inf")
        self._measured_at = 0.0
        self._wall_offset_s = 0.0

    def exchange(self, before: float, after: float, hello: Mapping[str, Any]) -> None:
        """Update the estimate from a ``hello`` round trip, unless that would widen the error bound.

        ``before`` and ``after`` are the runner's send and receive times. The reply ``hello`` has the host's
        monotonic time (``now``) and its wall time (``wall_ns``).
        """
        half_round_trip_s = (after - before) / 2
        if half_round_trip_s > self.error_s(after):
            return
        # Assume that the host read its clock halfway through the round trip.
        self.offset_s = float(hello["now"]) - (before + after) / 2
        self._half_round_trip_s, self._measured_at = half_round_trip_s, after
        self._wall_offset_s = float(hello["wall_ns"]) / 1e9 - float(hello["now"])

    def error_s(self, now: float) -> float:
        """Return the error bound of ``offset_s`` at ``now``; infinite before the first exchange."""
        return self._half_round_trip_s + DRIFT * max(0.0, now - self._measured_at)

    def to_runner(self, at: float) -> float:
        """Convert a monotonic timestamp from the host's clock to the runner's."""
        return at - self.offset_s

    def to_host(self, at: float) -> float:
        """Convert a monotonic timestamp from the runner's clock to the host's."""
        return at + self.offset_s

    def wall(self, at: float) -> float:
        """Convert a runner monotonic timestamp to the host's CLOCK_REALTIME, in seconds."""
        return self.to_host(at) + self._wall_offset_s


def convert_timestamps(message: Mapping[str, Any], move: TimeConverter) -> dict[str, Any]:
    """Convert the timestamps of an agent's reply or event to another clock, with the function ``move``."""
    converted: dict[str, Any] = {
        key: move(value) if key in TIMESTAMP_FIELDS and _is_number(value) else value
        for key, value in message.items()
    }
    # A sample's connection table and reachability result each have a timestamp of their own.
    for section in ("sockets", "reach"):
        if isinstance(converted.get(section), Mapping) and "at" in converted[section]:
            converted[section] = {**converted[section], "at": move(converted[section]["at"])}
    # These sections of a sample map each query or node to a timestamp.
    for section in ("dispatched", "stamps", "sent", "born"):
        if isinstance(converted.get(section), Mapping):
            converted[section] = {
                key: move(value) if _is_number(value) else value for key, value in converted[section].items()
            }
    return converted


def convert_reply(do: str, reply: Any, move: TimeConverter) -> Any:
    """Convert the timestamps in an agent's reply to a request of type ``do`` to the runner's clock."""
    if not isinstance(reply, Mapping):
        return reply
    if do == "attach":
        return {
            "nodes": {name: convert_timestamps(location, move) for name, location in reply["nodes"].items()}
        }
    # These replies map names to results, each of which has its own timestamps.
    if do in BY_NAME:
        return {
            name: convert_timestamps(result, move) if isinstance(result, Mapping) else result
            for name, result in reply.items()
        }
    return convert_timestamps(reply, move)


def moved_state(state: Mapping[str, Any], move: TimeConverter) -> dict[str, Any]:
    """Convert the timestamps in a desired fault state to another clock, with the function ``move``.

    Only the sections with per-node conditions are converted. See ``NetworkModel.describe`` for the format.
    """
    kinds = node_condition_kinds()
    converted = dict(state)
    for key, section in state.items():
        if key in kinds:
            converted[key] = {node: kinds[key].moved(condition, move) for node, condition in section.items()}
    return converted


def _is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)
