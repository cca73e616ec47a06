"""The released path of ``ScanTimes``."""

from runner.records.migration.journals import BEATS_S, SAME_S, ScanTimes

__all__ = ["BEATS_S", "SAME_S", "ScanTimes"]
