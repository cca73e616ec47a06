"""The target of a released alias."""

from runner.records.migration.journals import OWN_LIMITS

_OWN_LIMITS = OWN_LIMITS
