"""Superseded definitions that an earlier release let programs import.

``faults/aliases.txt`` refers to this package. Product code imports only ``earlier_predicates``, to run a
plug-in of the first releases; ``lint-imports`` checks that.
"""
