"""Region sets: latencies between cloud regions, for emulating geographically spread networks.

Each file in ``region_sets`` cites its source and lists round-trip times (RTT). A link's delay is half the
RTT. No delay is added within a region.
"""

from __future__ import annotations

import functools
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType

FOLDER = Path(__file__).parent / "region_sets"


@dataclass(frozen=True)
class RegionSet:
    """A latency table: ``places`` maps regions to locations, and ``rtt_ms`` ordered pairs to RTTs."""

    name: str
    about: str
    source: str
    places: Mapping[str, str]
    rtt_ms: Mapping[tuple[str, str], float]

    def one_way_s(self, here: str, there: str) -> float:
        """Return the one-way delay between two regions in seconds; 0 within a region."""
        if here == there:
            return 0.0
        return self.rtt_ms[here, there] / 2000


@functools.cache
def region_sets() -> Mapping[str, RegionSet]:
    """Return all region sets by name."""
    sets = (_read(path) for path in sorted(FOLDER.glob("*.toml")))
    return MappingProxyType({one.name: one for one in sets})


def _read(path: Path) -> RegionSet:
    import tomllib  # slow to import, and most scenarios have no regions

    written = tomllib.loads(path.read_text(encoding="utf-8"))
    regions = written["places"]
    rtt_ms: dict[tuple[str, str], float] = {}
    for number, here in enumerate(regions):
        row = zip(list(regions)[:number], written["rtt_ms"][here], strict=True)
        for other_region, milliseconds in row:
            rtt_ms[here, other_region] = rtt_ms[other_region, here] = milliseconds
    return RegionSet(path.stem, written["about"], written["source"], regions, rtt_ms)
