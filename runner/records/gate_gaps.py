"""What a candidate's gate cannot test, and the lines of a network file that close or accept each gap."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

import yaml

GapCause = Literal[
    "blind", "no_quorum", "no_data", "no_start", "host", "checks", "same_candidate", "total_stop"
]


@dataclass(frozen=True)
class Gap:
    """A reason to stop with *cannot tell*. ``text`` gives the problem and its remedies."""

    cause: GapCause
    text: str
    add: Mapping[str, Any] = field(default_factory=dict)
    """The keys to add to the network file, with their values."""


def lines_to_add(gaps: Iterable[Gap]) -> list[str]:
    """Return one line of YAML for each key that some gap needs."""
    keys: dict[str, Any] = {}
    for key, value in (item for gap in gaps for item in gap.add.items()):
        earlier = keys.get(key)
        if isinstance(earlier, list):
            keys[key] = earlier + [entry for entry in value if entry not in earlier]
        else:
            keys[key] = earlier | value if isinstance(earlier, dict) else value
    # A list around the value keeps it in flow style, and a scalar free of an end-of-document marker.
    return [
        f"{key}: {yaml.safe_dump([value], default_flow_style=True, sort_keys=False, width=1 << 30)[1:-2]}"
        for key, value in keys.items()
    ]
