"""The first keys of a scenario that is judged by its own expectations only.

Prefer a plain ``seatrial: 2``. Use these for a test of one predicate, window or result, which the standard
checks would otherwise decide too. They are not for users: ``resolved`` is the metadata of a stored scenario.
The loader therefore skips the checks for unused definitions and templates, and ignores ``sweep``.
"""

from runner.scenario.validation import RESOLVED, STANDARD

OWN_CHECKS = {"seatrial": 2, RESOLVED: {STANDARD: []}}
OWN_CHECKS_YAML = f"{RESOLVED}: {{{STANDARD}: []}}\n"
"""Append this line to the text of a scenario, so that no other line moves."""
