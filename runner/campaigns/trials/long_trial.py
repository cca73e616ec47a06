"""Runs one trial with ``watch`` beside a gate's other trials, for as long as they last.

The trial takes no job's slot. It runs last on an existing network, and if ``--jobs auto`` finds no room for
two networks. A trial in a pod cannot be kept waiting, so there it lasts for its ``watch``, and takes a pod.

A trial that overloads the host runs alone, except for the long trial. It waits until that trial is only
watching, and the long trial then judges no liveness until the overload has ended.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from runner.campaigns.model import Gate, GateTrial
from runner.campaigns.trials.trial_pool import TrialPool
from runner.engine.trial_request import TrialRequest
from runner.engine.watch_flags import Flag, WatchFlags


class LongTrial:
    """Starts the trials of a pool, and keeps the long one running while others remain or ``goes_on()``."""

    def __init__(self, gate: Gate, pool: TrialPool, goes_on: Callable[[], bool]) -> None:
        self._pool, self._goes_on, self._slots = pool, goes_on, pool.parallel
        self._series = {series.name: series for series in gate.series}
        self._is_local = not (gate.image or pool.arguments)  # no other process can inherit the flags
        self._flags: WatchFlags | None = None
        self._trial: GateTrial | None = None

    @contextmanager
    def shared(self) -> Iterator[None]:
        """Let the trials that start inside the block inherit the flags."""
        if not (self._is_local and any(series.is_long for series in self._series.values())):
            yield
            return
        self._flags = flags = WatchFlags()
        self._pool.processes.inherited += (flags.descriptor,)
        try:
            yield
        finally:
            self._flags = None
            flags.close()

    def in_order(self, waiting: Sequence[GateTrial]) -> list[GateTrial]:
        """Return the pending trials with the long ones first, or last if they cannot run beside others."""

        def rank(trial: GateTrial) -> int:
            series = self._series[trial.series]
            has_company = not series.shares and (self._is_local or self._slots > 1)
            return 0 if not series.is_long else -1 if has_company else 1

        return sorted(waiting, key=rank)

    def must_wait(self, trial: GateTrial, waiting: Sequence[GateTrial]) -> bool:
        """Return whether a trial must let the other ``waiting`` ones go first."""
        series = self._series[trial.series]
        if series.overloads_host:
            is_watching = self._flags is not None and self._flags[Flag.IS_WATCHING]
            running = (one for one in self._pool.running if self._series[one.series].is_long)
            return any(one != self._trial or not is_watching for one in running)
        others = [one for one in waiting if not self._series[one.series].is_long]
        # ``--jobs auto`` must measure one network before it can tell whether a second one fits.
        is_unmeasured = self._pool.processes.auto is not None and not self._pool.running
        return series.is_long and bool(others) and bool(series.shares or is_unmeasured)

    def offer(self, trial: GateTrial, request: Callable[[], TrialRequest]) -> bool:
        """Start a trial if it has room, and return whether it did. Raises DirectoryError."""
        self._follow_pool()  # the long trial may just have ended, and this one replace it
        pool, series, auto = self._pool, self._series[trial.series], self._pool.processes.auto
        others = [one for one in pool.running if one != self._trial]
        if others and any(self._series[one.series].overloads_host for one in (trial, *others)):
            return False
        if series.overloads_host and auto:
            auto.set_apart(series.name)
        flags = self._flags if series.is_long and self._trial is None else None
        if flags:
            self._adopt(trial)
            flags[Flag.GATE_GOES_ON], flags[Flag.IS_WATCHING] = True, False
        if pool.has_room(series.network_key, series.name):
            made = request()
            options = replace(made.options, watch_flags=flags.descriptor) if flags else made.options
            pool.offer(trial, replace(made, options=options), series.network_key)
        self._follow_pool()
        return trial in pool.running

    def update(self, waiting: Sequence[GateTrial], *, may_go_on: bool) -> None:
        """Tell the long trial whether the gate goes on, given the trials that are ``waiting`` to start."""
        self._follow_pool()
        if self._flags and self._trial:
            others = [one for one in (*waiting, *self._pool.running) if one != self._trial]
            network = self._series[self._trial.series].shares
            is_in_the_way = bool(network) and any(
                self._series[one.series].shares == network for one in others
            )
            goes_on = bool(others) or (may_go_on and self._goes_on())
            self._flags[Flag.GATE_GOES_ON] = goes_on and not is_in_the_way

    def _follow_pool(self) -> None:
        running = self._pool.running
        if self._trial not in running:
            self._adopt(None)
        if self._flags:
            is_overloaded = any(self._series[one.series].overloads_host for one in running)
            self._flags[Flag.HOST_IS_OVERLOADED] = is_overloaded and len(running) > 1

    def _adopt(self, trial: GateTrial | None) -> None:
        self._trial, self._pool.parallel = trial, self._slots + (trial is not None)
        if self._pool.processes.auto:
            self._pool.processes.auto.background = trial
