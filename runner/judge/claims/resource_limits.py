"""Evidence of resource limits: the CPU, memory and disk usage of nodes during and after a fault.

A limit that the node never approached is reported as unproved: neither effective nor disproved. The kernel's
cgroup settings (``cpu_limit``, ``memory_limit``, ``disk_limit``) count where they are reported.

A sample describes one model state. Samples started during a change are ignored, and an early sample alone is
insufficient because the limit may have been removed since.

Disk throughput is measured with a test write. It must be as low as requested with the limit and clearly
higher without it. An inherently slow disk proves neither injection nor heal.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import pairwise
from typing import Any

from faults.model import ResourceLimits
from faults.quantities import format_bytes, format_percent
from runner.judge.claims.claim import Claim
from runner.judge.claims.link_sampling import own_effect
from runner.judge.claims.measurement import (
    OPEN_PHASE_SAMPLE_S,
    SETTLE_S,
    Measurement,
    Phase,
    Schedule,
    future_activations,
)
from runner.judge.claims.result import TOLERANCE_S, ClaimResult, all_healed, as_commanded
from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Interval, Occurrence
from runner.plan.model import Plan, PlannedTrial
from runner.records.events.evidence import UsageCheckEvent
from runner.records.events.writing import emit
from runner.records.verdict import Evidence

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
USE_BEFORE_END_S = 0.4
"""Lead time of the last sample before a phase ends. Responses are slow on a busy host."""
SECOND_SAMPLE_S = 1.0
USAGE_WITHIN_S = 15.0
SPEED_S = 1.3
"""The time needed to measure the throughput of a throttled disk."""


def limits_claim(account: JournalIndex, trial: Occurrence, interval: Interval) -> ClaimResult:
    """Verify the resource limits in one interval of a fault occurrence."""
    end = account.closed if interval.end is None else interval.end
    nodes = [n for n in trial.targets if interval.units is None or n in interval.units]
    evidence: list[Evidence] = []
    whys: list[str] = []
    answers: list[bool | None] = []
    lefts: list[tuple[bool | None, str]] = []
    begun, ended = account.line.near(interval.start), account.line.near(end)
    since, until = begun.done if begun else interval.start, ended.at if ended else end + TOLERANCE_S
    for node in nodes:
        for part, wanted in _limits(account, node, interval.start, end):
            looks = _samples(account, node, since, until)
            if part in ("cpu", "memory"):  # a node that is down has no processes that could be limited
                looks = [x for x in looks if account.line.status(float(x["at"]), node) != "down"]
            if part == "disk_bytes_s":
                agrees, seen, why = _disk_rate(looks, wanted, _unthrottled_samples(account, node))
            else:
                agrees, seen, why = _ACTIVE_CHECKS[part](looks, wanted)
                if agrees and float(looks[-1]["at"]) < (since + until) / 2:
                    agrees, why = (
                        None,
                        f"{LABELS[part]} usage was not sampled in the second half of the fault",
                    )
            answers.append(agrees)
            at = float(looks[-1]["at"]) if looks else interval.start
            evidence.append(
                Evidence(f"{LABELS[part]} of {node}", _describe_limit(part, wanted), seen, at, agrees)
            )
            if agrees is None:
                whys.append(f"{node}: {why}")
            if not trial.permanent:
                lefts.append(_verify_heal(account, node, part, wanted, end, evidence))
    effective = False if False in answers else (None if whys or not answers else True)
    healed, left = all_healed(lefts)
    why = (
        "" if effective is not None else (whys[0] if whys else "the targets' resource usage was not measured")
    )
    measured = ClaimResult(effective, healed, evidence=tuple(evidence), why=why, why_left=left)
    return as_commanded(account, interval, end, measured)


def _limits(account: JournalIndex, node: str, start: float, end: float) -> Iterator[tuple[str, Any]]:
    """Yield the modeled limits that start or end with the interval, or all limits if none does."""
    middle = account.line.state((start + end) / 2).get("limits", {}).get(node, {})
    before = account.line.state(start - 0.01).get("limits", {}).get(node, {})
    after = account.line.state(end + TOLERANCE_S).get("limits", {}).get(node, {})
    own = [p for p in middle if middle[p] != before.get(p) or middle[p] != after.get(p)]
    yield from ((p, middle[p]) for p in own or middle)


def _samples(account: JournalIndex, node: str, start: float, end: float) -> list[UsageSample]:
    found = (e["nodes"].get(node) for e in account.usages)
    return [look for look in found if look and start <= float(look["at"]) <= end]


def _describe_limit(part: str, wanted: Any) -> str:
    if part == "cpu":
        return f"at most {format_percent(wanted)} of a core"
    if part == "disk_full":
        return "full"
    return f"at most {format_bytes(wanted)}{'/s' if part == 'disk_bytes_s' else ''}"


# -- during the fault


def _cpu(looks: Sequence[UsageSample], quota: float) -> CheckResult:
    shares = list(_cpu_usage(looks))
    if not shares:
        return None, "not measured", "CPU usage was not measured"
    share, throttled = max(s for s, _ in shares), sum(t for _, t in shares)
    if why := _unlimited(looks, "cpu_limit"):
        return False, why, ""
    seen = f"used {format_percent(round(share, 4))} of a core and was throttled for {throttled:.2f} s"
    if share > quota * SLACK:
        return False, seen, ""
    if throttled > 0:
        return True, seen, ""
    return (
        None,
        seen,
        f"the node used at most {format_percent(round(share, 4))} of a core and was never throttled, so the "
        f"quota of {format_percent(quota)} had no effect; add a workload, or lower 'cpu'",
    )


def _unlimited(looks: Sequence[UsageSample], what: str) -> str:
    """Describe how many samples found no cgroup limit, or return an empty string if none did."""
    free = sum(what in look and look[what] is None for look in looks)
    return f"the cgroup had no limit in {free} of {len(looks)} samples" if free else ""


def _cpu_usage(looks: Sequence[UsageSample]) -> Iterator[tuple[float, float]]:
    """Yield (cores used, seconds throttled) between consecutive samples."""
    for a, b in pairwise(looks):
        took, used = float(b["at"]) - float(a["at"]), float(b["cpu_s"]) - float(a["cpu_s"])
        if took >= MIN_SAMPLE_GAP_S and used >= 0 and a.get("cpu_of") == b.get("cpu_of"):
            back = float(b.get("cpu_throttled_s") or 0.0) - float(a.get("cpu_throttled_s") or 0.0)
            yield used / took, max(0.0, back)


def _memory(looks: Sequence[UsageSample], limit: int) -> CheckResult:
    if not looks:
        return None, "not measured", "memory usage was not measured"
    if why := _unlimited(looks, "memory_limit"):
        return False, why, ""
    most = max(int(look.get("memory") or 0) for look in looks)
    told = [int(look["memory_limit"]) for look in looks if look.get("memory_limit") is not None]
    refused = max(int(look.get("memory_failures") or 0) for look in looks)
    seen = f"used {format_bytes(most)}" + (f" of {format_bytes(told[-1])}" if told else "")
    seen += f", and hit the memory limit {refused} times" if refused else ""
    if most > limit * MEMORY_SLACK or any(t > limit * MEMORY_SLACK for t in told):
        return False, seen, ""
    if told or refused:
        return True, seen, ""
    return None, seen, f"the node never reached the memory limit; peak usage was {format_bytes(most)}"


def _disk_full(looks: Sequence[UsageSample], wanted: bool) -> CheckResult:
    tried = [look["disk"] for look in looks if look.get("disk")]
    if not tried:
        return None, "not measured", "no test write to the data folder was attempted"
    if any(d.get("written") for d in tried):
        return False, "a test write to the data folder succeeded", ""
    others = [str(d.get("why")) for d in tried if ENOSPC_TEXT not in str(d.get("why")).lower()]
    if others:
        return None, others[0], f"a test write to the data folder failed, but not with ENOSPC: {others[0]}"
    return True, str(tried[-1]["why"]), ""


def _disk_rate(looks: Sequence[UsageSample], wanted: int, free: Sequence[UsageSample]) -> CheckResult:
    """Verify a disk throughput limit against ``free``, the samples taken without a limit."""
    speeds, why = _speeds(looks, "accepts_bytes_s")
    # An upper bound is informative only if it is within the limit.
    speeds += [most for most in _speeds(looks, "most_bytes_s")[0] if most <= wanted * SLACK]
    if not speeds:
        return None, "not measured", f"disk throughput was not measured{why}"
    seen = f"{format_bytes(max(speeds))}/s"
    if max(speeds) > wanted * SLACK:
        return False, seen, ""
    if why := _unlimited(looks, "disk_limit"):
        return False, f"{seen}, but {why}", ""
    others, why = _speeds(free, "bytes_s")
    if not others:
        return None, seen, f"disk throughput without the limit was not measured{why}"
    seen += f", without the limit {format_bytes(max(others))}/s"
    if max(others) < wanted * MIN_SPEEDUP:
        return (
            None,
            seen,
            f"the disk reaches only {format_bytes(max(others))}/s without the limit, too close to the limit "
            f"of {format_bytes(wanted)}/s to verify it; lower 'disk'",
        )
    return True, seen, ""


def _speeds(looks: Sequence[UsageSample], of: str) -> tuple[list[int], str]:
    """Return the measured rates in bytes/s and a message suffix with the last error, if any."""
    disks = [look.get("disk") or {} for look in looks]
    whys = [str(d["why"]) for d in disks if d.get("why")]
    return [int(d[of]) for d in disks if d.get(of)], f": {whys[-1]}" if whys else ""


def _unthrottled_samples(account: JournalIndex, node: str) -> list[UsageSample]:
    """Return the node's samples taken while the model had no disk throughput limit on it."""
    looks = _samples(account, node, 0.0, float("inf"))
    return [k for k in looks if not _limit(account, float(k["at"]), node, "disk_bytes_s")]


def _limit(account: JournalIndex, t: float, node: str, part: str) -> Any:
    return account.line.state(t).get("limits", {}).get(node, {}).get(part)


_ACTIVE_CHECKS: Mapping[str, Callable[[Sequence[UsageSample], Any], CheckResult]] = {
    "cpu": _cpu,
    "memory": _memory,
    "disk_full": _disk_full,
}


# -- after the fault


def _verify_heal(
    account: JournalIndex, node: str, part: str, wanted: Any, end: float, evidence: list[Evidence]
) -> tuple[bool | None, str]:
    """Check that a limit was removed as far as the model requires. Return (result, problem)."""
    left = _limit(account, end + TOLERANCE_S, node, part)
    if left == wanted:
        return None, f"another fault applies the same limit to {node}'s {LABELS[part]}"
    ended = account.line.near(end)
    looks = _samples(account, node, ended.done if ended else end, float("inf"))
    if not looks:
        return None, f"the resource usage of {node} was not measured after the heal"
    if part == "disk_bytes_s":
        # Require a smaller speedup while another fault still throttles the disk.
        agrees, seen = _free_rate(looks, wanted, wanted * (MIN_SPEEDUP if left is None else SLACK))
    else:
        agrees, seen = _HEAL_CHECKS[part](looks, wanted)
    evidence.append(
        Evidence(f"{LABELS[part]} of {node} after the heal", "no limit", seen, looks[0]["at"], agrees)
    )
    return agrees, "" if agrees else f"{node}'s {LABELS[part]} after the heal: {seen}"


def _free_cpu(looks: Sequence[UsageSample], quota: float) -> tuple[bool | None, str]:
    told = [look["cpu_limit"] for look in looks if "cpu_limit" in look]
    if told:
        return told[-1] is None or told[-1] > quota, f"limit {told[-1]}" if told[-1] else "no limit"
    shares = list(_cpu_usage(looks))
    if any(s > quota * SLACK for s, _ in shares):
        return True, f"used {format_percent(round(max(s for s, _ in shares), 4))} of a core"
    if looks[-1].get("cpu_of") == "processes":
        return True, "no longer in a limiting cgroup"
    if any(t > 0 for _, t in shares):
        return False, "still throttled"
    return None, "no evidence that the limit was removed"


def _free_memory(looks: Sequence[UsageSample], limit: int) -> tuple[bool | None, str]:
    told = [look["memory_limit"] for look in looks if "memory_limit" in look]
    if told:
        return told[-1] is None or told[-1] > limit, f"limit {format_bytes(told[-1])}" if told[
            -1
        ] else "no limit"
    most = max(int(look.get("memory") or 0) for look in looks)
    if most > limit * MEMORY_SLACK or looks[-1].get("memory_peak") is None:
        return True, f"uses {format_bytes(most)}, with no cgroup limit"
    return None, "no evidence that the limit was removed"


def _free_disk(looks: Sequence[UsageSample], wanted: bool) -> tuple[bool | None, str]:
    tried = [look["disk"] for look in looks if look.get("disk")]
    if not tried:
        return None, "no test write was attempted"
    last = tried[-1]
    if last.get("written"):
        return True, "a test write succeeded"
    return (False if ENOSPC_TEXT in str(last.get("why")).lower() else None), str(last.get("why"))


def _free_rate(looks: Sequence[UsageSample], wanted: int, least: float) -> tuple[bool | None, str]:
    told = [look["disk_limit"] for look in looks if "disk_limit" in look]
    if told and told[-1] is not None and told[-1] <= wanted:
        return False, f"limit {format_bytes(told[-1])}/s"
    speeds, why = _speeds(looks, "bytes_s")
    if not speeds:
        return None, f"disk throughput was not measured{why}"
    seen = f"{format_bytes(max(speeds))}/s"
    if max(speeds) > least:
        return True, seen
    return (
        None,
        f"{seen}, too close to the former limit of {format_bytes(wanted)}/s; the disk itself may be slow",
    )


_HEAL_CHECKS: Mapping[str, Callable[[Sequence[UsageSample], Any], tuple[bool | None, str]]] = {
    "cpu": _free_cpu,
    "memory": _free_memory,
    "disk_full": _free_disk,
}


class UsageMeasurement(Measurement):
    """Measurement of resource usage and disk throughput before, during and after a fault."""

    compares = True

    def __init__(self, schedule: Schedule) -> None:
        super().__init__(schedule)
        self._on: dict[str, Mapping[str, ResourceLimits]] = {}
        """Limits by node, for each occurrence that is active or awaits its heal check."""

    def forget(self, trials: Collection[str]) -> None:
        """Discard the state of these fault occurrences."""
        for trial in trials:
            self._on.pop(trial, None)

    def before(self, plan: Plan, trials: Sequence[PlannedTrial], room_s: float) -> None:
        """Sample the baseline usage of the nodes that will be limited."""
        limits: dict[str, ResourceLimits] = {}
        for trial in trials:
            for t in future_activations(trial, self._run.timeline()):
                limits |= own_effect(trial, self._run.names, t).on_nodes(ResourceLimits)
        if limits:
            self._sample(limits)

    def begun(self, phase: Phase) -> None:
        """Schedule samples at the start and end of the phase, or two samples after a fault ends."""
        for trial in phase.plan.trials:
            if "starved" not in trial.fault.claims():
                continue
            if phase.has(trial):
                self._on[trial.name] = own_effect(trial, self._run.names, phase.change.at_s).on_nodes(
                    ResourceLimits
                )
                self._during(trial.name, phase)
            elif trial.name in self._on:
                limits = self._on[trial.name]
                for at in (phase.now_s + SETTLE_S, phase.now_s + SETTLE_S + SECOND_SAMPLE_S):
                    self._run.at(at, partial(self._sample, limits, trial.name))

    def _during(self, trial: str, phase: Phase) -> None:
        limits, first = self._on[trial], phase.now_s + SETTLE_S
        last = (
            phase.now_s + OPEN_PHASE_SAMPLE_S if phase.until_s is None else phase.until_s - USE_BEFORE_END_S
        )
        slow = any(one.disk_bytes_s for one in limits.values())
        timed = slow and last - first >= SPEED_S
        if slow and not timed:
            self._run.missed(f"the phase is too short to measure disk throughput for '{trial}'")
        self._run.at(first, partial(self._sample, limits, timed=timed))
        if timed and last - first >= 2 * SPEED_S:
            self._run.at(last - SPEED_S, partial(self._sample, limits))
        if last >= first:
            self._run.at(last, partial(self._sample, limits, timed=False))

    def _sample(self, limits: Mapping[str, ResourceLimits], ended: str = "", timed: bool = True) -> None:
        """Sample the usage of the nodes in ``limits`` and, if ``timed``, their disk throughput.

        ``ended`` names the occurrence whose heal this verifies, if any.
        """
        self._on.pop(ended, None)
        speeds = {n: one.disk_bytes_s for n, one in limits.items() if timed and one.disk_bytes_s}
        self._run.ask("usage", self._record, nodes=list(limits), speeds=speeds, within_s=USAGE_WITHIN_S)

    def _record(self, found: Mapping[str, Any]) -> None:
        moved = {n: {**u, "at": self._run.journalled(u["at"])} for n, u in found.items()}
        emit(self._run.write, UsageCheckEvent, nodes=moved)


CLAIMS = (
    Claim("starved", limits_claim, of=ResourceLimits.key, lapses=("limits",), measure=UsageMeasurement),
)
