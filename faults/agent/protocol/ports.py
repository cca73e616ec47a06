"""Parsing and resolution of node ports, given by declared name or by number."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Union

Ports = Mapping[str, int]
"""A node's declared ports: name → number."""
Port = Union[str, int]
"""A port reference: a declared name or a number."""
HEARTBEAT_PORT, SCAN_PORT = 9, 19


def read_ports(node: str, raw: Any) -> Ports:
    """Parse a node's declared ports. Raises ValueError."""
    ports = raw or {}
    if not isinstance(ports, Mapping):
        raise ValueError(f"{node}: 'ports' must map names to numbers, not {ports!r:.60}")
    for number in ports.values():
        if not _is_number(number):
            raise ValueError(f"{node}: {number!r} is not a valid port")
    return dict(ports)


def read_port_references(raw: Any) -> tuple[Port, ...]:
    """Parse a non-empty list of port references. Raises ValueError."""
    if not isinstance(raw, (list, tuple)) or not raw:
        raise ValueError(f"'ports' must be a list of names and numbers, not {raw!r:.60}")
    for port in raw:
        if not (isinstance(port, str) and port) and not _is_number(port):
            raise ValueError(f"{port!r:.60} is not a valid port")
    return tuple(raw)


def number_of(ports: Ports, asked: Port) -> int | None:
    """Return the number of the port ``asked``, a name or a number; None if ``ports`` lacks the name."""
    return ports.get(asked) if isinstance(asked, str) else asked


def numbers(ports: Ports, asked: Iterable[Port]) -> frozenset[int]:
    """Resolve port references to numbers, skipping names that ``ports`` does not declare."""
    return frozenset(number for port in asked if (number := number_of(ports, port)) is not None)


def _is_number(value: Any) -> bool:
    """Return whether a value is a valid port number."""
    return isinstance(value, int) and not isinstance(value, bool) and 0 < value < 65536
