"""Superseded definitions that an earlier release let programs import.

Only ``faults/aliases.txt`` refers to this package. No product code imports it, which ``lint-imports`` checks.
"""
