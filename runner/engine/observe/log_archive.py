"""The node logs in a run directory: records when they grow, stores excerpts of others, and redacts all."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import Any

from faults.agent.logs.container_logs import size_of
from runner.records.log_times import EXCERPT_SUFFIX, Growth, write_log_times
from runner.redaction.log_files import mark_unredacted, redact_logs

POLL_S = 0.05
POLL_PER_LOG_S = 0.001
MAX_STEPS = 200_000
"""For all logs together. Beyond its share, a log's steps are merged in pairs."""


class LogArchive:
    """The ``logs`` folder of a run. ``now`` reads the run's clock."""

    def __init__(self, folder: Path, now: Callable[[], float]) -> None:
        self._folder, self.now = folder, now
        self._paths: dict[str, str] = {}
        self._growth: dict[str, list[Growth]] = {}
        self._polled_at = 0.0
        self._folder_variants = {folder, folder.absolute(), folder.resolve()}

    def watch(self, node: str, log: Path) -> bool:
        """Record the growth of a log if it is written directly into the folder; return whether it is."""
        mark_unredacted(self._folder)
        is_inside = log.parent in self._folder_variants and not log.is_symlink()
        if is_inside:
            self._paths[node] = str(self._folder / log.name)
        return is_inside

    def poll_if_due(self) -> None:
        """Record which logs have grown, at a rate that falls with their number."""
        if self._paths and self.now() - self._polled_at >= max(POLL_S, POLL_PER_LOG_S * len(self._paths)):
            self._poll()

    def _poll(self) -> None:
        """Record which logs have grown since the last poll, so that their lines can be dated later.

        Each record is a step: the log's new size, and the interval in which it reached that size. To bound
        the memory use, a log with too many steps has each two neighbours merged into one.
        """
        previous_poll, self._polled_at = self._polled_at, self.now()
        for node, path in self._paths.items():
            steps, size = self._growth.setdefault(node, []), size_of(path)
            if steps and 0 < size < steps[-1].size:  # the log was truncated
                steps.clear()
            if size > (steps[-1].size if steps else 0):
                steps.append(Growth(size, previous_poll, self.now()))
            # Each log may use an equal part of ``MAX_STEPS``. Merging in pairs needs an even number of steps.
            if len(steps) % 2 == 0 and len(steps) * len(self._paths) > MAX_STEPS:
                steps[:] = [
                    later._replace(start=earlier.start)
                    for earlier, later in zip(steps[::2], steps[1::2], strict=True)
                ]

    def add_excerpt(self, node: str, entries: Sequence[Mapping[str, Any]], requested_at: float) -> None:
        """Store an agent's excerpt of a node's log, and record when each part of it was written.

        Each entry has lines (``text``), and the ``ages`` in seconds of its start and end. Ages count back
        from ``requested_at``, the run-clock time at which the excerpt was requested.
        """
        path = self._folder / f"{node}{EXCERPT_SUFFIX}"
        self._paths[node], self._growth[node] = str(path), []
        with suppress(OSError), path.open("wb") as file:
            for entry in entries:
                file.write("".join(f"{line}\n" for line in entry["text"]).encode(errors="replace"))
                start, end = (max(0.0, requested_at - age) for age in entry["ages"])
                self._growth[node].append(Growth(file.tell(), start, end))

    def close(self) -> None:
        """Redact the logs, and write the times of their lines."""
        self._poll()
        shifts = redact_logs(self._folder)
        times = {
            node: [_shifted(step, shifts.get(self._paths[node], ())) for step in steps]
            for node, steps in self._growth.items()
            if steps
        }
        self._paths, self._growth = {}, {}  # a second call would mistake the redaction for a truncation
        if times:
            with suppress(OSError):  # without the file, the report uses the lines' own timestamps
                write_log_times(self._folder, times)


def _shifted(step: Growth, shifts: Sequence[tuple[int, int]]) -> Growth:
    """Return a growth step whose size refers to the redacted log instead of the original one.

    Masking a secret changes the length of a line, and so moves all later lines. ``shifts`` has sorted pairs
    of (original offset, total size change up to that offset). For example, with the pair (100, -8), a size of
    150 becomes 142.
    """
    index = bisect_right(shifts, (step.size, inf))
    if index == 0:
        return step
    _, size_change = shifts[index - 1]
    return step._replace(size=step.size + size_change)
