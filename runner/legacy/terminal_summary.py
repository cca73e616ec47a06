"""Parts of the earlier terminal output of runs and gates."""

from collections.abc import Mapping
from typing import Any

NEXT_STEPS = "  next: seatrial judge (or replay) "
MIN_FAILED_ROWS = 5
MAX_GRAPHS = 2
MAX_WORKLOADS = 2


def headline(gate: Mapping[str, Any]) -> list[str]:
    """Return the reasons to print directly under a gate's decision.

    The table of rules follows them, so a reason that the table already shows as evidence is left out. For a
    launch, the reasons are caveats, and all of them are returned.
    """
    if gate["answer"] == "launch":
        return list(gate["reasons"])
    in_rule_lines = {
        text
        for rule in gate.get("rules", ())
        if rule["status"] != "not applicable"
        for text in rule["evidence"]
    }
    return [reason for reason in gate["reasons"] if reason not in in_rule_lines]
