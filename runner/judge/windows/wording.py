"""The explanation of a result, which has no say in the result itself."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from runner.evidence.findings.evidence import Coverage
from runner.evidence.findings.share import names
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.judge.excuses import host_stalls
from runner.judge.excuses.table import Excuse
from runner.judge.signals import sample_results
from runner.judge.signals.sample_results import SampleResult
from runner.judge.windows.window import Window


class Wording(NamedTuple):
    """The texts and figures of a ``Resolution``."""

    reason: str
    remedy: str = ""
    start: float | None = None
    distance: float | None = None
    unit: str = ""
    coverage: tuple[Coverage, ...] = ()
    caveats: tuple[str, ...] = ()
    failed_at: float | None = None
    course: str = ""
    recurs: bool = False


def excused(failure: str, excuse: Excuse) -> Wording:
    """Add why a failure does not count."""
    return Wording(f"{failure}; not counted as a violation, because {excuse.cause}", excuse.remedy)


def nothing_examined(samples: Sequence[SampleResult]) -> Wording:
    """Explain a window in which no sample had a result."""
    result = sample_results.nothing_examined(samples)
    return Wording(result.reason, result.remedy)


def cut_short(window: Window, detail: str = "") -> Wording:
    """Explain a window that was open when the run ended."""
    result = window.incomplete()
    return Wording(result.reason + detail, result.remedy)


def with_stalls(window: Window, reason: str, remedy: str) -> Wording:
    """Name the host stalls that probably caused a gap."""
    frame = window.frame
    stalls = frame.stalls.between(window.onset, window.end)
    lost_s = sum(one.lost_s for one in stalls if one.is_severe and one.cause != "unobserved")
    if remedy == host_stalls.REMEDY or lost_s < RESOLUTION_S:
        return Wording(reason, remedy)
    return Wording(
        f"{reason} ({frame.stalls.describe(window.onset, window.end, frame.zero)})",
        "; otherwise ".join(filter(None, (host_stalls.REMEDY, remedy))),
    )


def without_result(nodes: list[str]) -> str:
    """Name the nodes that were unknown at every sample."""
    return f"no result in this window for {names(nodes)}"


def pass_caveats(window: Window) -> list[str]:
    """Name the nodes that a pass says little about."""
    unchecked = window.unchecked_nodes()
    caveats = [without_result(unchecked)] if unchecked else []
    if starting := window.still_starting():
        caveats.append(f"the run ended during the start-up grace of {names(starting)}")
    if window.restarted_late:
        caveats.append(
            f"the run ended too soon after a fault to show a halt at {names(window.restarted_late)}"
        )
    if window.slow_starts:
        caveats.append(
            f"'ready.within' excused missing responses of {names(list(window.slow_starts))} for up to "
            f"{max(window.slow_starts.values()):.0f} s after a start"
        )
    return caveats
