"""What a gate's decision says about its waivers: how they changed, and which would accept its failures."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from itertools import pairwise
from typing import Any

from runner.campaigns.trials.history import Entry, History
from runner.campaigns.trials.waiver_changes import WaiverRecord, declared_in
from runner.records.pasted_lines import ListPlace
from runner.reports.digest.waiver_changes import WAIVE, flow_mapping


@dataclass(frozen=True)
class WaiverState:
    """``shared`` has the waivers for the failures of the previous version."""

    changes: Sequence[Mapping[str, Any]] = ()
    judged_again: Sequence[Mapping[str, Any]] = ()
    declared: Sequence[Any] = ()
    """The entries of the network's ``waive``."""
    shared: Sequence[Mapping[str, Any]] = ()

    @classmethod
    def of(cls, history: History, shared: Sequence[Mapping[str, Any]]) -> WaiverState:
        """Derive the state from a gate's trials and its records of waivers."""
        entries = [entry for _, entry in sorted(history.entries.items())]
        changes = [
            {
                "after": [
                    _named(entry)
                    for entry in entries[: after.after]
                    if entry.attempt.trial.role != "previous"
                ],
                "added": [asdict(one) for one in after.declared if one not in before.declared],
                "removed": [asdict(one) for one in before.declared if one not in after.declared],
                "supersedes": {"answer": after.answer, "evidence": after.evidence},
            }
            for before, after in pairwise([WaiverRecord(0, ()), *history.waivers])
            if after.after
        ]
        judged_again = [
            {
                **_named(entry),
                "was": entry.as_run,
                "is": "missing" if entry.is_missing else entry.result.outcome,
                "reason": entry.result.reasons[0] if entry.is_missing else "",
            }
            for entry in entries
            if entry.as_run and entry.attempt.trial.role != "previous"
        ]
        declared = [one.waiver for one in declared_in(history.waivers) if one.key == WAIVE]
        return cls(changes, judged_again, declared, shared)

    def to_json(self, place: ListPlace, again: str) -> dict[str, Any]:
        """Return the keys of ``gate.json``. ``again`` is the command that resumes the gate."""
        data: dict[str, Any] = {}
        if self.changes:
            data |= {"waiver_changes": list(self.changes), "judged_again": list(self.judged_again)}
        if self.shared:
            lines = place.lines(WAIVE, [*map(flow_mapping, self.shared)], [*map(flow_mapping, self.declared)])
            data["to_waive"] = {
                "waivers": list(self.shared),
                "text": place.instruction(WAIVE),
                "lines": lines,
                "command": again,
                "extends_last_key": place.state == "last",
            }
        return data


def _named(entry: Entry) -> dict[str, str]:
    return {"trial": str(entry.attempt.trial), "run": entry.attempt.run}
