"""Evidence of resource limits: the CPU, memory and disk usage of nodes during and after a fault.

A limit that the node never approached is reported as unproved: neither effective nor disproved. The kernel's
cgroup settings (``cpu_limit``, ``memory_limit``, ``disk_limit``) count where they are reported.

A sample describes one model state. Samples started during a change are ignored, and an early sample alone is
insufficient because the limit may have been removed since.

Disk throughput is measured with a test write. It must be as low as requested with the limit and clearly
higher without it. An inherently slow disk proves neither injection nor heal.

CPU time and write throughput may be at most 1.2 times their limits, and the node must have been throttled.
Memory use may be at most 1.05 times the limit that the kernel reports. On a full disk, a write to the data
folder must fail with ENOSPC; see also ``full_disks``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any

from faults.model import ResourceLimits
from faults.quantities import format_bytes, format_percent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.result import TOLERANCE_S, ClaimResult, all_healed, as_commanded, three_valued

SLACK = 1.2
"""Allowed overshoot factor. CPU quotas are enforced per period, disk rates per 0.1 s slice."""
MIN_SPEEDUP = 1.5
"""The factor by which unthrottled disk throughput must exceed the limit to be distinguishable."""
MIN_SAMPLE_GAP_S = 0.3
"""The minimum time between two samples from which CPU usage is computed."""
MEMORY_SLACK = 1.05
ENOSPC_TEXT = "no space left"
LABELS = {"cpu": "CPU", "memory": "memory", "disk_full": "disk", "disk_bytes_s": "disk throughput"}

UsageSample = Mapping[str, Any]
"""One node's ``usage`` response, with ``at`` on the run clock."""
CheckResult = tuple[bool | None, str, str]
"""A check's result, its observation, and the reason if it is inconclusive."""


def limits_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify the resource limits in one interval of a fault occurrence.

    Each limit of each target is checked against the usage samples during the interval and, unless the fault
    is permanent, after its heal.
    """
    end = index.closed if interval.end is None else interval.end
    # ``interval.units`` is set if the interval applies to only some of the targets.
    nodes = [target for target in occurrence.targets if interval.units is None or target in interval.units]
    evidence: list[Evidence] = []
    unverified_reasons: list[str] = []
    results: list[bool | None] = []
    heals: list[tuple[bool | None, str]] = []
    # Samples count from when the injection was fully applied (``done``) until the removal began (``at``).
    injection, removal = index.model_timeline.near(interval.start), index.model_timeline.near(end)
    since = injection.done if injection else interval.start
    until = removal.at if removal else end + TOLERANCE_S
    for node in nodes:
        limits = _limits(index, occurrence, node, interval.start, end)
        if not limits:
            unverified_reasons.append(f"{node}: the journal has no limit that lasted for the whole fault")
        for kind, limit in limits.items():
            samples = _samples_while_limited(index, node, kind, since, until)
            agrees, finding, reason = _verify_limit(index, node, kind, limit, samples, span=(since, until))
            results.append(agrees)
            at = float(samples[-1]["at"]) if samples else interval.start
            evidence.append(
                Evidence(f"{LABELS[kind]} of {node}", _describe_limit(kind, limit), finding, at, agrees)
            )
            if agrees is None:
                unverified_reasons.append(f"{node}: {reason}")
            if not occurrence.permanent:
                heals.append(_verify_heal(index, node, kind, limit, end, evidence))
    effective = three_valued(disproved=False in results, unverified=bool(unverified_reasons) or not results)
    healed, heal_problem = all_healed(heals)
    why_unverified = ""
    if effective is None:
        why_unverified = next(iter(unverified_reasons), "the targets' resource usage was not measured")
    measured = ClaimResult(
        effective, healed, evidence=tuple(evidence), why=why_unverified, why_left=heal_problem
    )
    return as_commanded(index, interval, end, measured)


def _verify_limit(
    index: JournalIndex,
    node: str,
    kind: str,
    limit: Any,
    samples: Sequence[UsageSample],
    span: tuple[float, float],
) -> CheckResult:
    """Verify a node's ``limit`` on the resource ``kind``, from its samples during the fault's time ``span``.

    Return (result, observation, reason). The result is None if inconclusive, and only then is there a reason.
    """
    if kind == "disk_bytes_s":
        return _disk_rate(samples, limit, _unthrottled_samples(index, node))
    agrees, finding, reason = _ACTIVE_CHECKS[kind](samples, limit)
    # Early samples alone are not enough, because the limit may have been removed since.
    start, end = span
    midpoint = (start + end) / 2
    if agrees and float(samples[-1]["at"]) < midpoint:
        return None, finding, f"{LABELS[kind]} usage was not sampled in the second half of the fault"
    return agrees, finding, reason


def _limits(
    index: JournalIndex, occurrence: Occurrence, node: str, start: float, end: float
) -> dict[str, Any]:
    """Return resource → limit, for the limits to verify on a node in one interval of a fault occurrence.

    The journal records only the combined limits of all active faults, so the occurrence's own must be
    inferred. Take the limits that last the whole interval, and keep those on the resources that this
    occurrence limits.
    """
    lasting = _lasting_limits(index, node, start, end)
    own_kinds = _limited_resources(index, occurrence, node, start, end)
    own_limits = {kind: limit for kind, limit in lasting.items() if kind in own_kinds}
    return own_limits or lasting  # if none can be attributed to this occurrence, check them all


def _lasting_limits(index: JournalIndex, node: str, start: float, end: float) -> dict[str, Any]:
    """Return resource → limit, for the limits that apply to a node during all of ``start`` to ``end``.

    An overlapping fault may tighten a limit for part of that time, so take each limit's loosest value. For
    example, a CPU limit of 50% that drops to 10% for a while gives 50%. A resource that is limited only part
    of the time is left out.
    """
    timeline = index.model_timeline
    # Look at the model's states from the fault's own change until just before its removal.
    injection = timeline.near(start)
    injected_at = injection.at if injection else start + TOLERANCE_S
    states = timeline.states(injected_at, max(injected_at, end - TOLERANCE_S))
    limits_per_state = [_node_limits(state, node) for state in states]
    return {
        kind: max(limits[kind] for limits in limits_per_state)
        for kind in limits_per_state[0]
        if all(kind in limits for limits in limits_per_state)
    }


def _limited_resources(
    index: JournalIndex, occurrence: Occurrence, node: str, start: float, end: float
) -> set[str]:
    """Return the resources that a fault occurrence may have limited on a node from ``start`` to ``end``.

    The journal names the occurrence's numeric limits, such as ``cpu``, but does not say whether it filled the
    disk. So assume that it may have, with one exception: the occurrence has numeric limits, and the disk was
    full both before and after it. Another fault filled the disk in that case.
    """
    numeric_fields = occurrence.drawn_fields
    kinds = {"disk_bytes_s" if field == "disk" else field for field in numeric_fields}
    just_before, just_after = start - 0.01, end + TOLERANCE_S
    is_full_anyway = all(_limit(index, t, node, "disk_full") for t in (just_before, just_after))
    if numeric_fields and is_full_anyway:
        return kinds
    return kinds | {"disk_full"}


def _samples_while_limited(
    index: JournalIndex, node: str, kind: str, start: float, end: float
) -> list[UsageSample]:
    """Return the node's usage samples in the time range that can show a limit on the resource ``kind``."""
    samples = _samples(index, node, start, end)
    if kind not in ("cpu", "memory"):
        return samples
    # A node that is down has no processes whose CPU or memory could be limited.
    return [sample for sample in samples if index.model_timeline.status(float(sample["at"]), node) != "down"]


def _samples(index: JournalIndex, node: str, start: float, end: float) -> list[UsageSample]:
    """Return the node's usage samples in the time range."""
    samples = (event["nodes"].get(node) for event in index.usages)
    return [sample for sample in samples if sample and start <= float(sample["at"]) <= end]


def _describe_limit(kind: str, limit: Any) -> str:
    if kind == "cpu":
        return f"at most {format_percent(limit)} of a core"
    if kind == "disk_full":
        return "full"
    return f"at most {format_bytes(limit)}{'/s' if kind == 'disk_bytes_s' else ''}"


# -- during the fault


def _cpu(samples: Sequence[UsageSample], quota: float) -> CheckResult:
    """Verify a CPU quota: usage stayed within it, and the node was throttled.

    Return (result, observation, reason). The result is None if inconclusive, and only then is there a reason.
    """
    usage = list(_cpu_usage(samples))
    if not usage:
        return None, "not measured", "CPU usage was not measured"
    peak = max(cores for cores, _ in usage)
    throttled_s = sum(seconds for _, seconds in usage)
    if problem := _unlimited(samples, "cpu_limit"):
        return False, problem, ""
    finding = f"used {format_percent(round(peak, 4))} of a core and was throttled for {throttled_s:.2f} s"
    if peak > quota * SLACK:
        return False, finding, ""
    if throttled_s > 0:
        return True, finding, ""
    return (
        None,
        finding,
        f"the node used at most {format_percent(round(peak, 4))} of a core and was never throttled, so the "
        f"quota of {format_percent(quota)} had no effect; send it more requests, or lower 'cpu'",
    )


def _unlimited(samples: Sequence[UsageSample], resource: str) -> str:
    """Describe how many samples found no cgroup limit, or return an empty string if none did."""
    count = sum(resource in sample and sample[resource] is None for sample in samples)
    return f"the cgroup had no limit in {count} of {len(samples)} samples" if count else ""


def _cpu_usage(samples: Sequence[UsageSample]) -> Iterator[tuple[float, float]]:
    """Yield (cores used, seconds throttled) between consecutive samples."""
    for earlier, later in pairwise(samples):
        elapsed_s = float(later["at"]) - float(earlier["at"])
        cpu_s = float(later["cpu_s"]) - float(earlier["cpu_s"])
        # Skip samples that are too close together, span a counter reset, or have different sources
        # (``cpu_of``).
        if elapsed_s >= MIN_SAMPLE_GAP_S and cpu_s >= 0 and earlier.get("cpu_of") == later.get("cpu_of"):
            throttled_s = float(later.get("cpu_throttled_s") or 0.0) - float(
                earlier.get("cpu_throttled_s") or 0.0
            )
            yield cpu_s / elapsed_s, max(0.0, throttled_s)


def _memory(samples: Sequence[UsageSample], limit: int) -> CheckResult:
    """Verify a memory limit: usage stayed within it, and the cgroup reports or enforced it.

    Return (result, observation, reason). The result is None if inconclusive, and only then is there a reason.
    """
    if not samples:
        return None, "not measured", "memory usage was not measured"
    if problem := _unlimited(samples, "memory_limit"):
        return False, problem, ""
    peak = max(int(sample.get("memory") or 0) for sample in samples)
    reported_limits = [
        int(sample["memory_limit"]) for sample in samples if sample.get("memory_limit") is not None
    ]
    failures = max(int(sample.get("memory_failures") or 0) for sample in samples)
    finding = f"used {format_bytes(peak)}"
    if reported_limits:
        finding += f" of {format_bytes(reported_limits[-1])}"
    if failures:
        finding += f", and hit the memory limit {failures} times"
    if peak > limit * MEMORY_SLACK or any(reported > limit * MEMORY_SLACK for reported in reported_limits):
        return False, finding, ""
    if reported_limits or failures:
        return True, finding, ""
    return None, finding, f"the node never reached the memory limit; peak usage was {format_bytes(peak)}"


def _disk_full(samples: Sequence[UsageSample], limit: bool) -> CheckResult:
    """Verify a full disk: every test write failed with ENOSPC.

    Return (result, observation, reason). The result is None if inconclusive, and only then is there a reason.
    ``limit`` is unused; the checks of all resources share this signature.
    """
    attempts = [sample["disk"] for sample in samples if sample.get("disk")]
    if not attempts:
        return None, "not measured", "no test write to the data folder was attempted"
    if any(attempt.get("written") for attempt in attempts):
        return False, "a test write to the data folder succeeded", ""
    other_errors = [
        str(attempt.get("why")) for attempt in attempts if ENOSPC_TEXT not in str(attempt.get("why")).lower()
    ]
    if other_errors:
        return (
            None,
            other_errors[0],
            f"a test write to the data folder failed, but not with ENOSPC: {other_errors[0]}",
        )
    return True, str(attempts[-1]["why"]), ""


def _disk_rate(samples: Sequence[UsageSample], limit: int, unthrottled: Sequence[UsageSample]) -> CheckResult:
    """Verify a disk throughput limit: the disk kept to it, and is clearly faster without it.

    Return (result, observation, reason). The result is None if inconclusive, and only then is there a reason.
    """
    # ``accepts_bytes_s`` is the rate until write() returns. A test write that timed out gives only an upper
    # bound, ``most_bytes_s``, which is informative only if it is within the limit.
    speeds, error_suffix = _speeds(samples, "accepts_bytes_s")
    upper_bounds, _ = _speeds(samples, "most_bytes_s")
    speeds += [bound for bound in upper_bounds if bound <= limit * SLACK]
    if not speeds:
        return None, "not measured", f"disk throughput was not measured{error_suffix}"
    finding = f"{format_bytes(max(speeds))}/s"
    if max(speeds) > limit * SLACK:
        return False, finding, ""
    if missing_limit := _unlimited(samples, "disk_limit"):
        return False, f"{finding}, but {missing_limit}", ""

    # A slow disk keeps to the limit by itself, so compare with the samples that were taken without it.
    baseline, error_suffix = _speeds(unthrottled, "bytes_s")
    if not baseline:
        return None, finding, f"disk throughput without the limit was not measured{error_suffix}"
    finding += f", without the limit {format_bytes(max(baseline))}/s"
    if max(baseline) < limit * MIN_SPEEDUP:
        return (
            None,
            finding,
            f"the disk reaches only {format_bytes(max(baseline))}/s without the limit, "
            f"too close to the limit of {format_bytes(limit)}/s to verify it; lower 'disk'",
        )
    return True, finding, ""


def _speeds(samples: Sequence[UsageSample], key: str) -> tuple[list[int], str]:
    """Return the rates, in bytes/s, that the samples' disk test writes report in the field ``key``.

    The second result is a message suffix with the last test write's error, or empty if none failed.
    """
    disks = [sample.get("disk") or {} for sample in samples]
    errors = [str(disk["why"]) for disk in disks if disk.get("why")]
    speeds = [int(disk[key]) for disk in disks if disk.get(key)]
    error_suffix = f": {errors[-1]}" if errors else ""
    return speeds, error_suffix


def _unthrottled_samples(index: JournalIndex, node: str) -> list[UsageSample]:
    """Return the node's samples taken while the model had no disk throughput limit on it."""
    samples = _samples(index, node, 0.0, float("inf"))
    return [sample for sample in samples if not _limit(index, float(sample["at"]), node, "disk_bytes_s")]


def _limit(index: JournalIndex, t: float, node: str, kind: str) -> Any:
    """Return the model's limit of one kind on a node at the time ``t``, or None."""
    return _node_limits(index.model_timeline.state(t), node).get(kind)


def _node_limits(state: Mapping[str, Any], node: str) -> Mapping[str, Any]:
    """Return a node's limits in one state of the model, by kind."""
    limits: Mapping[str, Any] = state.get("limits", {}).get(node, {})
    return limits


_ACTIVE_CHECKS: Mapping[str, Callable[[Sequence[UsageSample], Any], CheckResult]] = {
    "cpu": _cpu,
    "memory": _memory,
    "disk_full": _disk_full,
}


# -- after the fault


def _verify_heal(
    index: JournalIndex, node: str, kind: str, limit: Any, end: float, evidence: list[Evidence]
) -> tuple[bool | None, str]:
    """Check that a node's ``limit`` on the resource ``kind`` was removed when its fault ended, at ``end``.

    Return (removed, problem). ``removed`` is None if that is unknown, and ``problem`` is empty if it is True.
    If the node was sampled after the heal, also append the observation to ``evidence``.

    Other faults may change the node's limits later. So go through the periods after the heal in which the
    node should have a looser limit or none, until the samples of one give a clear result.
    """
    if _limit(index, end + TOLERANCE_S, node, kind) == limit:
        return None, f"another fault applies the same limit to {node}'s {LABELS[kind]}"
    decision: Evidence | None = None
    for start, until, remaining_limit in _relaxed_periods(index, node, kind, limit, end):
        samples = _samples(index, node, start, until)
        if not samples:
            continue
        if kind == "disk_bytes_s":
            # Require a smaller speedup while another fault still throttles the disk.
            speedup = MIN_SPEEDUP if remaining_limit is None else SLACK
            agrees, finding = _disk_rate_restored(samples, limit, minimum=limit * speedup)
        else:
            agrees, finding = _HEAL_CHECKS[kind](samples, limit)
        subject = f"{LABELS[kind]} of {node} after the heal"
        decision = Evidence(subject, "no limit", finding, samples[0]["at"], agrees)
        if agrees is not None:
            break  # in a later period, another fault's heal could hide that this one failed
    if decision is None:
        return None, f"the resource usage of {node} was not measured after the heal"
    evidence.append(decision)
    problem = "" if decision.agrees else f"{node}'s {LABELS[kind]} after the heal: {decision.seen}"
    return decision.agrees, problem


def _relaxed_periods(
    index: JournalIndex, node: str, kind: str, limit: Any, end: float
) -> Iterator[tuple[float, float, Any]]:
    """Yield the periods after a heal at ``end`` in which samples can show that ``limit`` is gone.

    Each is (start, end, remaining limit). The remaining limit comes from another fault, and is looser than
    ``limit`` or None.

    While another fault applies an equal or stricter limit, the removal cannot be seen. Skip such periods
    directly after the heal, and stop at the first later one.
    """
    was_relaxed = False
    for start, until, remaining_limit in _limit_periods(index, node, kind, end):
        if remaining_limit is None or remaining_limit > limit:
            was_relaxed = True
            yield start, until, remaining_limit
        elif was_relaxed:
            return


def _limit_periods(
    index: JournalIndex, node: str, kind: str, since: float
) -> Iterator[tuple[float, float, Any]]:
    """Split the time from ``since`` on into periods in which a node's limit on ``kind`` stays the same.

    Yield (start, end, limit), where the limit is None if there is none. The time that the agents take to
    apply a change belongs to no period. A period also ends a little early, because a sample takes some time.
    """
    # The agents begin to apply a change at its ``at``, and have finished at its ``done``.
    first_change = index.model_timeline.near(since)
    changed_at, start = (first_change.at, first_change.done) if first_change else (since, since)
    limit = _limit(index, changed_at, node, kind)
    for change in index.model_timeline.between(changed_at, float("inf")):
        next_limit = _node_limits(change.state, node).get(kind)
        if next_limit != limit:
            yield start, change.at - TOLERANCE_S, limit
            start, limit = change.done, next_limit
    yield start, float("inf"), limit


def _cpu_restored(samples: Sequence[UsageSample], quota: float) -> tuple[bool | None, str]:
    """Check that a CPU quota is gone: by the cgroup's setting if it is reported, else by the usage.

    ``quota`` is the former limit, in cores. Return (result, observation); the result is None if inconclusive.
    """
    limits = [sample["cpu_limit"] for sample in samples if "cpu_limit" in sample]
    if limits:
        last_limit = limits[-1]
        finding = f"limit {last_limit}" if last_limit else "no limit"
        return last_limit is None or last_limit > quota, finding
    usage = list(_cpu_usage(samples))
    if any(cores > quota * SLACK for cores, _ in usage):
        return True, f"used {format_percent(round(max(cores for cores, _ in usage), 4))} of a core"
    # The CPU time came from the processes rather than from a cgroup.
    if samples[-1].get("cpu_of") == "processes":
        return True, "no longer in a limiting cgroup"
    if any(throttled_s > 0 for _, throttled_s in usage):
        return False, "still throttled"
    return None, "no evidence that the limit was removed"


def _memory_restored(samples: Sequence[UsageSample], limit: int) -> tuple[bool | None, str]:
    """Check that a memory limit is gone: by the cgroup's setting if it is reported, else by the usage.

    ``limit`` is the former limit, in bytes. Return (result, observation); the result is None if inconclusive.
    """
    limits = [sample["memory_limit"] for sample in samples if "memory_limit" in sample]
    if limits:
        last_limit = limits[-1]
        finding = f"limit {format_bytes(last_limit)}" if last_limit else "no limit"
        return last_limit is None or last_limit > limit, finding
    peak = max(int(sample.get("memory") or 0) for sample in samples)
    # A sample without ``memory_peak`` is taken to mean that the node has no memory cgroup.
    if peak > limit * MEMORY_SLACK or samples[-1].get("memory_peak") is None:
        return True, f"uses {format_bytes(peak)}, with no cgroup limit"
    return None, "no evidence that the limit was removed"


def _disk_space_restored(samples: Sequence[UsageSample], limit: bool) -> tuple[bool | None, str]:
    """Check that the disk is no longer full, by the last test write.

    Return (result, observation); the result is None if inconclusive. ``limit`` is unused; the checks of all
    resources share this signature.
    """
    attempts = [sample["disk"] for sample in samples if sample.get("disk")]
    if not attempts:
        return None, "no test write was attempted"
    last = attempts[-1]
    if last.get("written"):
        return True, "a test write succeeded"
    error = str(last.get("why"))
    if ENOSPC_TEXT in error.lower():
        return False, error
    return None, error


def _disk_rate_restored(
    samples: Sequence[UsageSample], limit: int, minimum: float
) -> tuple[bool | None, str]:
    """Check that a disk throughput limit is gone: the disk must be faster than ``minimum`` bytes/s.

    ``limit`` is the former limit, in bytes/s. Return (result, observation).
    """
    limits = [sample["disk_limit"] for sample in samples if "disk_limit" in sample]
    if limits and limits[-1] is not None and limits[-1] <= limit:
        return False, f"limit {format_bytes(limits[-1])}/s"
    speeds, detail = _speeds(samples, "bytes_s")
    if not speeds:
        return None, f"disk throughput was not measured{detail}"
    finding = f"{format_bytes(max(speeds))}/s"
    if max(speeds) > minimum:
        return True, finding
    return (
        None,
        f"{finding}, too close to the former limit of {format_bytes(limit)}/s; the disk itself may be slow",
    )


_HEAL_CHECKS: Mapping[str, Callable[[Sequence[UsageSample], Any], tuple[bool | None, str]]] = {
    "cpu": _cpu_restored,
    "memory": _memory_restored,
    "disk_full": _disk_space_restored,
}


CLAIMS = (Claim("starved", limits_claim, of=ResourceLimits.key, lapses=("limits",)),)
