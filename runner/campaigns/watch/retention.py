"""Compresses and deletes old trial data to keep the history within its size and age limits.

Journals are compressed first, which all readers support. The verdicts of trials that injected faults are
always kept: they are small, and a trial is meaningless without one.
"""

from __future__ import annotations

import shutil
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from runner.campaigns.watch.history import HistoryEntry
from runner.records.compression import compress
from runner.records.run_directory import RunDirectory

ALWAYS_KEPT = frozenset({"verdict.json"})
MIN_FREE_BYTES = 1_000_000
"""Minimum free disk space for starting a trial, in bytes."""


@dataclass(frozen=True)
class StoredRun:
    """A run folder: its name, which starts with a timestamp, and its deletable size in bytes.

    ``is_idle``: the run injected no faults. ``is_packed``: it has no uncompressed journal.
    """

    run: str
    size: int
    ended: datetime
    is_idle: bool = False
    is_packed: bool = False


@dataclass(frozen=True)
class Retention:
    """Size and age limits; None means unlimited."""

    most_bytes: float | None = None
    most_s: float | None = None

    def to_pack(self, stored: Collection[StoredRun], free: float) -> str:
        """Return the name of the run whose journal to compress next, or "" if there is none to compress.

        Journals are compressed, oldest first, while space is short. That is so if the ``stored`` runs exceed
        the size limit, or if the ``free`` bytes on the disk would not fit one more trial.
        """
        size_limit = float("inf") if self.most_bytes is None else self.most_bytes
        used_bytes = sum(stored_run.size for stored_run in stored)
        if used_bytes <= size_limit and free >= required_bytes(stored):
            return ""
        uncompressed_names = [
            stored_run.run for stored_run in stored if stored_run.size and not stored_run.is_packed
        ]
        return min(uncompressed_names, default="")  # a name starts with the run's timestamp

    def to_drop(self, stored: Iterable[StoredRun], now: datetime) -> list[str]:
        """Return the runs to prune: all expired ones, then enough to meet the size limit.

        ``most_s`` is the age limit and ``most_bytes`` the size limit. For the size limit, runs that injected
        no faults (``is_idle``) go first, then the oldest. A run's name (``run``) starts with its timestamp.
        """
        cutoff = None if self.most_s is None else now - timedelta(seconds=self.most_s)
        prunable = [stored_run for stored_run in stored if stored_run.size]
        dropped = [stored_run for stored_run in prunable if cutoff and stored_run.ended < cutoff]
        remaining = sorted(
            (stored_run for stored_run in prunable if stored_run not in dropped),
            key=lambda stored_run: (not stored_run.is_idle, stored_run.run),
        )
        used_bytes = sum(stored_run.size for stored_run in remaining)
        while remaining and self.most_bytes is not None and used_bytes > self.most_bytes:
            dropped.append(remaining.pop(0))
            used_bytes -= dropped[-1].size
        return [stored_run.run for stored_run in dropped]


KEEP_ALL = Retention()


def required_bytes(stored: Iterable[StoredRun]) -> float:
    """Estimate the bytes for one more trial from the largest uncompressed run."""
    return max([MIN_FREE_BYTES, *(s.size for s in stored if not s.is_packed)])


def is_full(trials: Path, past: Collection[HistoryEntry]) -> bool:
    """Return whether the disk that holds the folder ``trials`` lacks space for one more trial."""
    return shutil.disk_usage(trials).free < required_bytes(stored(trials, past))


def stored(trials: Path, past: Collection[HistoryEntry]) -> list[StoredRun]:
    """Describe each run folder in ``trials``, using its entry in the history ``past``.

    An interrupted trial has no entry, so its folder's modification time serves as its end.
    """
    entries_by_run = {item.result.run: item for item in past if item.result.run}
    runs = []
    for folder in sorted(p for p in trials.iterdir() if p.is_dir()):
        entry = entries_by_run.get(folder.name)
        ended = entry.ended if entry else datetime.fromtimestamp(folder.stat().st_mtime, UTC)
        # A trial that found the network unhealthy injected no faults.
        is_idle = entry is not None and entry.result.unhealthy
        size = _droppable_size(folder)
        is_packed = not RunDirectory(folder).journal.is_file()  # no uncompressed journal is left
        runs.append(StoredRun(folder.name, size, ended, is_idle, is_packed))
    return runs


def apply_retention(trials: Path, past: Collection[HistoryEntry], kept: Retention, now: datetime) -> None:
    """Compress journals, then prune the runs that still exceed the limits in ``kept``. Raises OSError.

    ``trials`` contains the run folders, and ``past`` is their history. A pruned run keeps only its verdict,
    or nothing if it injected no faults (``is_idle``).
    """
    stored_runs = {stored_run.run: stored_run for stored_run in stored(trials, past)}
    try:
        # While space is short, ``to_pack`` names the next run to compress.
        while run := kept.to_pack(stored_runs.values(), shutil.disk_usage(trials).free):
            compress(RunDirectory(trials / run).journal)
            stored_runs[run] = replace(stored_runs[run], size=_droppable_size(trials / run), is_packed=True)
    finally:  # prune even if compression fails, as it does on a full disk
        for run in kept.to_drop(stored_runs.values(), now):
            drop(trials / run, with_verdict=stored_runs[run].is_idle)


def drop(folder: Path, *, with_verdict: bool = False) -> None:
    """Delete everything in a run folder but the verdict, and the folder if it is then empty.

    ``with_verdict`` deletes the verdict too. It is for failed health checks, which are numerous and already
    have a line in the history.
    """
    paths: Iterable[Path] = folder.iterdir() if with_verdict else _droppable(folder)
    for path in paths:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path, ignore_errors=True)
        else:
            path.unlink(missing_ok=True)
    with suppress(OSError):
        folder.rmdir()


def _droppable(folder: Path) -> list[Path]:
    return [p for p in folder.iterdir() if p.name not in ALWAYS_KEPT]


def _droppable_size(folder: Path) -> int:
    return sum(map(_size, _droppable(folder)))


def _size(path: Path) -> int:
    """Return the disk usage of a file or directory tree in bytes."""
    files = path.rglob("*") if path.is_dir() and not path.is_symlink() else [path]
    return sum(file.lstat().st_blocks * 512 for file in files)  # st_blocks counts 512-byte units
