"""The names of the facts that Seatrial measures at each node, and of newer derived facts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

RESOURCE_FACTS = ("memory", "open_files", "threads")
"""In the order of a sample's ``resources``."""
USAGE_FACTS = ("cpu_time", "bytes_sent", "disk_usage", "disk_written", "log_size")
"""In the order of a sample's ``usage``."""
MEASURED_FACTS = (*RESOURCE_FACTS, *USAGE_FACTS)
COUNTER_FACTS = frozenset(USAGE_FACTS) - {"disk_usage"}
"""These never fall, also not across a restart."""
FINALITY_LAG = "finality_lag"
UNITS = {
    **{"memory": "bytes", "open_files": "files", "threads": "threads", FINALITY_LAG: "blocks"},
    **{fact: "s" if fact == "cpu_time" else "bytes" for fact in USAGE_FACTS},
}
"""The built-in facts whose names are not reserved: a query's fact of that name replaces one at all nodes."""
NO_PROCESSES = "none of its processes could be measured"
UNKNOWN_BECAUSE = {
    "bytes_sent": "its traffic could not be counted, or attributed to other nodes",
    "disk_usage": "it is down, or its 'data' folder is undeclared, unreadable or too large",
    "disk_written": f"its data is on a tmpfs, or {NO_PROCESSES}",
    "log_size": "its 'log' is undeclared or unreadable",
}


def measurements(sample: Mapping[str, Any]) -> Iterator[tuple[str, Mapping[str, Any], int]]:
    """Yield each measured fact of a sample, the changed rows by node, and the fact's index in a row.

    A row, or a value in it, is None if it is unknown.
    """
    for key, facts in (("resources", RESOURCE_FACTS), ("usage", USAGE_FACTS)):
        if rows := sample.get(key):
            for index, fact in enumerate(facts):
                yield fact, rows, index
