"""Names the two releases, so that a waiver for one upgrade fits no later one."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence

from runner.judge.comparison.trial import ComparedTrial
from runner.records.events.run import ProgramsEvent

_INTERPRETER = re.compile(r"(^|/)(sh|bash|dash|env|python[\d.]*)$|^/usr/bin/(node|java)$")
_FOLDER = re.compile(r"(?<![\w$}:/])/(?:[^/\s]+/)+")
MAX_LENGTH = 60


def release_names(trial: ComparedTrial, programs: Sequence[ProgramsEvent]) -> tuple[str, str]:
    """Return the names of the previous release and of the candidate.

    They are the versions that the nodes report, if those differ. A name in the network file, such as ``old``,
    may serve every release, so it gets a hash of the previous version's programs and commands.
    """
    upgraded = {node for period in trial.periods for node in period.candidate}
    groups = [group for group in trial.scenario.network.groups if group.versions and not group.waits]
    reports = [
        [
            trial.index.reports.get(node.name, [])
            for node in trial.index.nodes
            if node.name in upgraded and node.group == group.name
        ]
        for group in groups
    ]
    reported = [{_before_and_after(own) for own in nodes if own} for nodes in reports]
    if all(len(pairs) == 1 for pairs in reported):
        old, new = zip(*(pair for pairs in reported for pair in pairs), strict=True)
        if all(
            one != other and len(one + other) < 2 * MAX_LENGTH for one, other in zip(old, new, strict=True)
        ):
            return _joined(old), _joined(new)
    names = {group.name for group in groups}
    hashes = {
        row["sha256"] or row["program"]
        for event in programs
        for row in event["programs"]
        if row["group"] in names and not row.get("version") and not _INTERPRETER.search(row["program"])
    }
    # The same release may lie in another folder in the next gate.
    commands = _FOLDER.sub("", repr([(group.run, sorted(group.env.items())) for group in groups]))
    digest = hashlib.sha256(repr((sorted(hashes), commands)).encode()).hexdigest()[:8]
    previous = _joined([group.version or "previous" for group in groups])
    return f"{previous}@{digest}", _joined([[*group.versions][-1] for group in groups])


def _before_and_after(reports: Sequence[tuple[float, str]]) -> tuple[str, str]:
    """Return the versions that a node reported around its upgrade, even if it was rolled back later."""
    first = reports[0][1]
    return first, next((version for _, version in reversed(reports) if version != first), first)


def _joined(names: Sequence[str]) -> str:
    return " and ".join(dict.fromkeys(names))
