"""The rule that a candidate differs from the version that it replaces. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from runner.campaigns.gate.rules import Rule
from runner.campaigns.model import Result
from runner.records.running_programs import SAME_CANDIDATE

NAME = "candidate"


def rules(results: Sequence[Result], *, allows_same: bool) -> list[Rule]:
    """Return the rule, unless the candidate differs or a trial has stopped the gate because it does not."""
    found = {result.identity.running.is_candidate_same for result in results}
    if allows_same:
        text = "--allow-same accepts a candidate that is identical to the previous version"
        if True in found:
            text = (
                "the candidate is identical to the previous version, so no change was tested (--allow-same)"
            )
        return [Rule(NAME, applies=False, caveats=[text])]
    is_reported = any(SAME_CANDIDATE in result.gaps for result in results)
    return [Rule(NAME, gaps=[SAME_CANDIDATE.text])] if True in found and not is_reported else []
