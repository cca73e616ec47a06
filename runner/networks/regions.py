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
        """Return the one-way delay in seconds from region ``here`` to ``there``; 0 within a region."""
        if here == there:
            return 0.0
        return self.rtt_ms[here, there] / 2000  # half the round trip, from milliseconds to seconds


@functools.cache
def region_sets() -> Mapping[str, RegionSet]:
    """Return all region sets by name."""
    sets = (_read(path) for path in sorted(FOLDER.glob("*.toml")))
    return MappingProxyType({region_set.name: region_set for region_set in sets})


def _read(path: Path) -> RegionSet:
    """Load a region set. Each row of its ``rtt_ms`` has the RTTs to the regions listed before it."""
    import tomllib  # slow to import, and most scenarios have no regions

    document = tomllib.loads(path.read_text(encoding="utf-8"))
    regions = document["places"]
    rtt_ms: dict[tuple[str, str], float] = {}
    for position, region in enumerate(regions):
        row = zip(list(regions)[:position], document["rtt_ms"][region], strict=True)
        for other_region, milliseconds in row:
            rtt_ms[region, other_region] = rtt_ms[other_region, region] = milliseconds
    return RegionSet(path.stem, document["about"], document["source"], regions, rtt_ms)
