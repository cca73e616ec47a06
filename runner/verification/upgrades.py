"""Evidence of upgrades: the version started, the version that a node reports, and the rollback."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from faults.conditions.versions import Version
from runner.evidence.findings.share import names
from runner.records.events.nodes import StartedEvent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.overlaps import REMEDY, overtaken_upgrade
from runner.verification.process_age import first_sample_after, verify_new_processes
from runner.verification.result import TOLERANCE_S, ClaimResult, three_valued

CHECK_VERSION = "check the version's program, or set 'config_only: true' if only its configuration differs"
GRACE_S = 2.0
"""Grace period after which an event counts as missing. Within it, the run may have ended first."""


def version_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that an upgrade took effect in one interval of a fault occurrence, and was then rolled back.

    The upgrade is verified if each target was restarted with the new version, and has only new processes. It
    is disproved if a node later started with another version, ran a process that the agent did not report, or
    reported a wrong version itself.
    """
    start = interval.start
    end = index.closed if interval.end is None else interval.end
    nodes = [node for node in occurrence.targets if interval.units is None or node in interval.units]

    # Find the nodes that were started with the requested version.
    versions = _requested_versions(index, nodes, start)
    if not versions and (earlier := _replaced_versions(index, nodes, start)):
        return _return_to_first_version(index, earlier, start)
    down = [node for node in nodes if _is_down(index, node, start, end)]
    running_since = {
        node: _running_version_since(index, node, versions[node], start, end)
        for node in nodes
        if node in versions and node not in down
    }
    # Per node, why its start does not count: a wipe or another upgrade came first. Empty otherwise.
    overlap_reasons = {
        node: overtaken_upgrade(index, node, versions[node], (start, end), t)
        for node, t in running_since.items()
    }
    # Node → the time from which it ran the new version.
    upgraded = {node: t for node, t in running_since.items() if t is not None and not overlap_reasons[node]}

    # Check the processes of those nodes, and the rollback.
    evidence, unverified_reasons = _upgrade_evidence(index, occurrence, versions, upgraded, start, end)
    # A node that another fault keeps down is exempt, provided that some other node was upgraded.
    exempt = down if upgraded else []
    not_upgraded = [node for node in nodes if node not in upgraded and node not in exempt]
    healed, healed_at, heal_problem = _verify_rollback(index, nodes, versions, start, end)
    if (
        occurrence.has_lasting_effect and healed_at == end == index.healing
    ):  # the version stays after the final heal
        healed, healed_at = None, None

    # Combine the findings into one result, with the first reason that applies.
    disproved = any(item.agrees is False for item in evidence)
    unverified = bool(not_upgraded or unverified_reasons) or not nodes
    overlap_reason = next(filter(None, overlap_reasons.values()), "")
    unverified_reason = unverified_reasons[0] if unverified_reasons else ""
    return ClaimResult(
        effective=three_valued(disproved=disproved, unverified=unverified),
        healed=healed,
        effective_at=max(upgraded.values(), default=None),
        healed_at=healed_at,
        evidence=tuple(evidence),
        why=overlap_reason or _unreported_reason(not_upgraded, versions) or unverified_reason,
        why_left=heal_problem,
        remedy=REMEDY if overlap_reason else CHECK_VERSION if disproved else "",
    )


def _requested_versions(index: JournalIndex, nodes: list[str], start: float) -> dict[str, str]:
    """Return the version that each node should run once the upgrade scheduled for ``start`` is applied.

    The versions come from the desired state of the network change that was scheduled for that time. If the
    journal has no such change, they come from the desired state just after ``start``.
    """
    change = index.model_timeline.near(start)
    state = change.state if change is not None else index.model_timeline.state(start + TOLERANCE_S)
    return {node: str(version) for node, version in state.get("versions", {}).items() if node in nodes}


def _replaced_versions(index: JournalIndex, nodes: list[str], start: float) -> dict[str, str]:
    """Return the versions to which earlier steps had upgraded these nodes."""
    change = index.model_timeline.near(start)
    state = index.model_timeline.state(change.at - 1e-6) if change else {}
    return {node: str(version) for node, version in state.get("versions", {}).items() if node in nodes}


def _return_to_first_version(index: JournalIndex, earlier: dict[str, str], start: float) -> ClaimResult:
    """Verify a step that only ends the ``earlier`` upgrades of its targets."""
    is_back, back_at, problem = _verify_rollback(index, list(earlier), earlier, start, start)
    expected = "the first version"
    seen = problem or f"{names(list(earlier), 6)}: started as {expected}"
    evidence = Evidence("programs", expected, seen, back_at, is_back)
    return ClaimResult(is_back, healed=None, effective_at=back_at, evidence=(evidence,), why=problem)


def _upgrade_evidence(
    index: JournalIndex,
    occurrence: Occurrence,
    versions: dict[str, str],
    upgraded: dict[str, float],
    start: float,
    end: float,
) -> tuple[list[Evidence], list[str]]:
    """Return the evidence for or against the reported upgrades, and the reasons why any are unverified.

    ``versions`` has each node's requested version, and ``upgraded`` the time from which it ran that version.
    The fault lasts from ``start`` to ``end``.
    """
    counterexamples: list[Evidence] = []
    unverified_reasons: list[str] = []
    for node, upgraded_at in upgraded.items():
        counterexamples += _wrong_starts(index, occurrence, node, versions[node], (upgraded_at, end))
    for node, upgraded_at in upgraded.items():
        if upgraded_at > start:  # a node that already ran the version needs no new processes
            are_new, reason = verify_new_processes(index, node, since=start, reported_at=upgraded_at)
            if are_new is False:
                counterexamples.append(_stale_process(node, upgraded_at, occurrence, reason))
            elif are_new is None:
                unverified_reasons.append(reason)
    for node, upgraded_at in upgraded.items():
        counterexamples += _unreported_processes(index, occurrence, node, (max(upgraded_at, start), end))
    if counterexamples or not upgraded:
        return counterexamples, unverified_reasons
    expected = ", ".join(sorted(set(versions.values())))
    text = f"{names(list(upgraded), 6)}: started as {expected}"
    started = Evidence("programs", expected, seen=text, at_s=max(upgraded.values()), agrees=True)
    return [started, *_self_reported_versions(index, versions, upgraded, start, end)], unverified_reasons


def _stale_process(node: str, t: float, occurrence: Occurrence, finding: str) -> Evidence:
    """Build evidence that the monitor process contradicts a reported restart."""
    expected = f"only processes started after '{occurrence.name}' began"
    return Evidence(f"sampled processes of {node}", expected, finding, t, False)


def _unreported_processes(
    index: JournalIndex, occurrence: Occurrence, node: str, span: tuple[float, float]
) -> Iterator[Evidence]:
    """Yield evidence against an upgrade if the node's processes were replaced without the agent's report.

    Each sample in the period ``span`` has the start time of the node's processes (``born``). If that time
    changes between two samples, the node has restarted. The agent must then have reported a lifecycle event,
    such as a start. Otherwise it is unknown which version the new processes run.
    """
    report_times = [float(event["t"]) for event in index.lifecycle_events if event.get("node") == node]
    start, end = span
    samples = [
        candidate
        for candidate in index.sampled_processes.get(node, ())
        if start + TOLERANCE_S < candidate.t < end - TOLERANCE_S and candidate.born
    ]
    for previous, sample in pairwise(samples):
        if sample.born == previous.born:
            continue
        was_reported = any(previous.t - GRACE_S <= t <= sample.t for t in report_times)
        if not was_reported:
            since = float(sample.born or 0.0) - index.start
            text = f"an unreported process has been running since {since:.2f} s"
            expected = "the processes that the upgrade started"
            subject = f"processes of {node} while '{occurrence.name}' was active"
            yield Evidence(subject, expected=expected, seen=text, at_s=sample.t, agrees=False)


def _unreported_reason(nodes: list[str], versions: dict[str, str]) -> str:
    """Describe the nodes whose start with the new version was not reported; empty if there are none."""
    if not nodes:
        return ""
    version = versions.get(nodes[0], "another version")
    return (
        f"the agent did not report that {names(nodes)} {'was' if len(nodes) == 1 else 'were'} started as "
        f"{version}"
    )


def _is_down(index: JournalIndex, node: str, start: float, end: float) -> bool:
    """Check whether the model has the node down for the whole interval."""
    # The 10 ms margins leave out the states just before and just after the interval.
    return all(
        change.status().get(node) == "down"
        for change in index.model_timeline.between(start + 0.01, end - 0.01)
    )


def _starts(index: JournalIndex, node: str, start: float, end: float) -> Iterator[StartedEvent]:
    """Yield the node's ``started`` events in the time range."""
    for event in index.lifecycle_events:
        if event["event"] == "started" and event.get("node") == node and start <= float(event["t"]) <= end:
            yield event


def _running_version_since(
    index: JournalIndex, node: str, version: str, start: float, end: float
) -> float | None:
    """Return the time in the interval from which the node ran the version; None if unreported."""
    earlier_starts = list(_starts(index, node, float("-inf"), start - TOLERANCE_S))
    if earlier_starts and earlier_starts[-1].get("version") == version:
        return start
    events = _starts(index, node, start - TOLERANCE_S, end)
    return next((float(event["t"]) for event in events if event.get("version") == version), None)


def _wrong_starts(
    index: JournalIndex, occurrence: Occurrence, node: str, version: str, span: tuple[float, float]
) -> Iterator[Evidence]:
    """Yield evidence of starts with another version while ``version`` should be running."""
    since, end = span
    # The extra millisecond skips the start at ``since`` itself.
    for event in _starts(index, node, since + 1e-3, end - TOLERANCE_S):
        is_same_container = event.get("why") == "supervisor" and "version" not in event
        if event.get("version") != version and not is_same_container:
            t = float(event["t"])
            started_version = event.get("version") or "its original version"
            text = (
                f"{node} was started as {started_version} at {t - index.start:.2f} s while "
                f"'{occurrence.name}' was active"
            )
            yield Evidence(f"program of {node}", expected=version, seen=text, at_s=t, agrees=False)


def _self_reported_versions(
    index: JournalIndex, versions: dict[str, str], upgraded: dict[str, float], start: float, end: float
) -> Iterator[Evidence]:
    """Yield evidence for or against an upgrade from the versions that the nodes report themselves.

    A node may report "1.4.2" for the version that the scenario calls "new", so a different text alone proves
    nothing. It disproves the upgrade only if it is the name of another version in this run, or if the node
    reported the same text before its restart and its code is not known to differ. Nodes that report no
    version are skipped.

    ``versions`` has each node's requested version, and ``upgraded`` the time from which it ran that version.
    The fault lasts from ``start`` to ``end``.
    """
    known_versions = {
        str(version) for event in index.lifecycle_events if (version := event.get("version")) is not None
    }
    agreeing: list[str] = []
    reported: set[str] = set()
    for node, upgraded_at in upgraded.items():
        reports = index.reports.get(node, ())
        earlier_versions = [version for t, version in reports if t < start]
        later_reports = [(t, version) for t, version in reports if upgraded_at < t <= end]
        if not later_reports or (node, versions[node]) in index.config_only:
            continue
        t, last_version = later_reports[-1]
        # The node was restarted for the upgrade, but reports the same version as before the fault.
        unchanged = bool(earlier_versions) and earlier_versions[-1] == last_version and upgraded_at > start
        if unchanged and _has_own_executable(index, node, versions[node]):
            continue  # as with a build from a branch
        if last_version != versions[node] and (last_version in known_versions or unchanged):
            text = f"{node} {'still reports' if unchanged else 'reports'} version {last_version}"
            subject = f"version that {node} reports"
            yield Evidence(subject, expected=versions[node], seen=text, at_s=t, agrees=False)
        else:
            agreeing.append(node)
            reported.add(last_version)
    if agreeing:
        expected = ", ".join(sorted({versions[node] for node in agreeing}))
        yield Evidence(
            "versions that nodes report",
            expected=expected,
            seen=f"{names(agreeing, 6)}: {', '.join(sorted(reported))}",
            at_s=end,
            agrees=True,
        )


def _has_own_executable(index: JournalIndex, node: str, version: str) -> bool:
    """Return whether a node's version starts or runs other code than its initial version does.

    A file that only one version was seen to run is no difference: the other may have loaded it later.
    """
    group = next(one.group for one in index.nodes if one.name == node)
    initial, own = (index.executables.get((group, name)) for name in ("", version))
    before, after = (index.running_code.get((group, name), set()) for name in ("", version))
    return bool(initial and own and initial.isdisjoint(own)) or bool(before - after and after - before)


def _verify_rollback(
    index: JournalIndex, nodes: list[str], versions: dict[str, str], start: float, end: float
) -> tuple[bool | None, float | None, str]:
    """Check that the nodes were restarted with the right version when a temporary upgrade ended.

    Return three values: whether all were rolled back (None if unknown), the time of the last rollback, and a
    description of any problem. ``versions`` has each node's version during the upgrade, which lasts from
    ``start`` to ``end``.
    """
    rollback_times = _rollback_times(index, nodes, versions, end)
    if rollback_times is None:
        return None, None, "another fault keeps the targets down"
    for node, t in rollback_times.items():
        # The time ``end`` marks a node that keeps its version, and so needs no new processes.
        if t is not None and t != end:
            are_new, finding = verify_new_processes(index, node, since=end, reported_at=t)
            # Old processes disprove the rollback, unless they started (``born``) even before the upgrade.
            # The node then never changed its version, and had nothing to roll back.
            sample = first_sample_after(index, node, t)
            unchanged = sample is not None and sample.born is not None and sample.born < start - TOLERANCE_S
            if are_new is False and not unchanged and not _has_crashed(index, node, t):
                return False, None, f"{node} was reported as rolled back, but {finding}"
    unreported = [node for node, t in rollback_times.items() if t is None]
    if not unreported:
        return True, max((t for t in rollback_times.values() if t is not None), default=end), ""
    problem = f"the agent did not report the rollback of {names(unreported)}"
    # A missing report disproves the rollback only if the run went on for long enough. A crash of the first
    # node ends the run while the others may still be stopping, or getting their containers.
    due = min(
        max(end, index.processes.stop_end(node, end - TOLERANCE_S, end + GRACE_S)) for node in unreported
    )
    if index.observed_until - due < GRACE_S or index.end_reason == "violated":
        return None, None, problem
    return False, None, problem


def _has_crashed(index: JournalIndex, node: str, started: float) -> bool:
    """Return whether a start soon ended in a crash, which a busy agent reports after the next sample."""
    exits = (one for one in index.lifecycle_events if one["event"] == "exited" and one["node"] == node)
    return any(started < one["t"] <= started + 2 * GRACE_S and one.get("expected") is False for one in exits)


def _rollback_times(
    index: JournalIndex, nodes: list[str], versions: dict[str, str], end: float
) -> dict[str, float | None] | None:
    """Return the time at which each node was rolled back, after an upgrade that ended at ``end``.

    A node's time is that of its next start with the version that it should then run. It is None if no such
    start was reported. It is ``end`` if the node needs no rollback, because it should keep the version that
    it has in ``versions``.

    Return None instead of a mapping if the rollback cannot be checked, because another fault keeps one of the
    nodes down for the rest of the run.
    """
    after_heal = end + TOLERANCE_S
    versions_after = index.model_timeline.state(after_heal).get("versions", {})
    rollback_times: dict[str, float | None] = {}
    for node in nodes:
        # Unless another upgrade is still active, the node must return to the version of its first start.
        first_start = next(_starts(index, node, float("-inf"), float("inf")), None)
        expected = versions_after.get(node, first_start.get("version") if first_start else None)
        if expected == versions.get(node):
            rollback_times[node] = end
            continue
        if index.model_timeline.status(after_heal, node) == "down" and not _comes_back(index, node, end):
            return None
        later_starts = _starts(index, node, end - TOLERANCE_S, index.last_t)
        rollback_times[node] = next(
            (float(event["t"]) for event in later_starts if event.get("version") == expected), None
        )
    return rollback_times


def _comes_back(index: JournalIndex, node: str, end: float) -> bool:
    """Check whether the model brings the node up at some time after ``end``."""
    return any(
        change.status().get(node) != "down"
        for change in index.model_timeline.changes
        if change.at > end + TOLERANCE_S
    )


CLAIMS = (Claim("version", version_claim, of=Version.key),)
