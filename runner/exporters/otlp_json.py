"""Pure builders for OTLP messages in the JSON encoding.

IDs are hexadecimal, enums are numbers, and 64-bit integers are strings:
https://github.com/open-telemetry/opentelemetry-proto/blob/main/docs/specification.md#json-protobuf-encoding
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any

from runner.exporters.metrics import Family

CUMULATIVE = 2
Message = dict[str, Any]


def attributes(about: Mapping[str, Any]) -> list[Message]:
    """Encode attributes (strings, numbers, booleans, lists), omitting None values."""
    return [{"key": name, "value": _value(value)} for name, value in about.items() if value is not None]


def _value(value: Any) -> Message:
    """Encode a value as an OTLP ``AnyValue``. Raises TypeError for other types."""
    match value:
        case bool():
            return {"boolValue": value}
        case int() if abs(value) < 2**63:
            return {"intValue": str(value)}
        case int():  # a seed may exceed 64 bits
            return {"stringValue": str(value)}
        case float():
            return {"doubleValue": value}
        case str():
            return {"stringValue": value}
        case list() | tuple():
            return {"arrayValue": {"values": [_value(item) for item in value]}}
    raise TypeError(f"an attribute cannot be {type(value).__name__}")


def nanoseconds(wall: str | datetime) -> str:
    """Convert a datetime or RFC 3339 string to Unix nanoseconds, as a decimal string."""
    parsed = datetime.fromisoformat(wall) if isinstance(wall, str) else wall
    microseconds = round(parsed.timestamp() * 1e6)
    return f"{microseconds}000"


def metrics(
    resource: Message, families: Iterable[Family], now: datetime, start: datetime | None = None
) -> Message:
    """Build a metrics request. ``start`` is the time at which the counters were zero."""
    encoded = [_metric(family, nanoseconds(now), nanoseconds(start or now)) for family in families]
    return {"resourceMetrics": [{"resource": resource, "scopeMetrics": [_scope("metrics", encoded)]}]}


def logs(resource: Message, records: Sequence[Message]) -> Message:
    """Build an export request for log records."""
    return {"resourceLogs": [{"resource": resource, "scopeLogs": [_scope("logRecords", records)]}]}


def traces(resource: Message, spans: Sequence[Message]) -> Message:
    """Build an export request for spans."""
    return {"resourceSpans": [{"resource": resource, "scopeSpans": [_scope("spans", spans)]}]}


def _scope(name: str, content: Sequence[Message]) -> Message:
    return {"scope": {"name": "seatrial"}, name: content}


def _metric(family: Family, now: str, start: str) -> Message:
    """Encode a counter as a cumulative sum, and any other metric as a gauge."""
    points = [
        {"attributes": attributes(labels), "timeUnixNano": now, "asDouble": float(value)}
        for labels, value in family.samples
    ]
    data: Message = {"dataPoints": points}
    if family.kind == "counter":
        for point in points:
            point["startTimeUnixNano"] = start
        data |= {"aggregationTemporality": CUMULATIVE, "isMonotonic": True}
    return {
        "name": family.name,
        "description": family.about,
        "sum" if family.kind == "counter" else "gauge": data,
    }
