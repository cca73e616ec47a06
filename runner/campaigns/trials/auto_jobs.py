"""``--jobs auto``: measures the running trials, and admits another one while it fits on this machine.

Trials with the same network and workloads are of one *kind*, and are expected to cost the same. The first
trial of a kind is measured before others start. Trials and other programs together may use ``CPU_SHARE`` of
the CPUs, within the affinity and the cgroup limits. Lasting host stalls lower the number of trials by one.

A trial is *starved* if it ran beside others, is inconclusive without a crash or conflict, and stalls explain
that: the judge says so, a fault or command failed in a run with stalls, or stalls took ``STARVED_SHARE`` of
the run. A starved trial is replaced, but every rule except ``inconclusive`` still examines it; a search runs
its schedules again. From then on, also after a resume, at most two thirds as many trials run at once.

A gate's long trial counts towards none of these numbers, but its CPU and memory do.
"""

from __future__ import annotations

import json
import math
import re
import time
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from statistics import fmean, median_low

from runner.campaigns.model import GateTrial, Result
from runner.campaigns.trials.host_usage import Host, Usage
from runner.input_files import read_json
from runner.judge.excuses.host_stalls import NEIGHBOUR, REMEDY
from runner.limits import MAX_JOBS
from runner.records.exit_codes import ABORTED, INCONCLUSIVE
from runner.records.run_directory import RunDirectory
from runner.records.verdict import Verdict

PERIOD_S = 1.0
"""The time between two measurements, and at least between two starts, because a start is a burst of work."""
MEASURE_S = 3.0
"""How long a trial is measured from its steady state before others of its kind may start."""
REVIEW_S, STALLED_SHARE = 10.0, 0.25
"""After each such period, one trial fewer may run if stalls took this fraction of it, and otherwise one more.

Every restart and read-back causes brief stalls, which end before a lower limit could take effect."""
CPU_SHARE = 0.9
JOBS_PER_CORE = 4
MEMORY_MARGIN, EARLY_MEMORY_MARGIN = 1.25, 2.0
"""Factors on the peak memory of a kind. The second applies until one of its trials has run to its end."""
STARVED_SHARE = 0.1
"""A trial that lost this fraction of its time to host stalls may have failed in any way because of them."""
_EVENT = re.compile(rb'"event": ?"(steady|host_stall|sample)"')


@dataclass
class _Kind:
    cores: float = 0.0
    """The mean CPU use of its latest finished trial."""
    start_cores: float = 0.0
    """The mean CPU use of its latest trial up to the steady state."""
    steady_cores: float = 0.0
    """The CPU use of its first trial in the steady state. Until a trial has ended, none is taken to need
    less, because the first step often restarts the nodes, which then do little for a while."""
    peak_memory: int = 0
    is_measured: bool = False
    memory_margin: float = EARLY_MEMORY_MARGIN


@dataclass
class _Trial:
    kind: _Kind
    pid: int
    run: RunDirectory
    began: float
    crowd: int = 1
    """The most trials that have run at once during this one, including itself."""
    cpu_s: float = 0.0
    recent_cores: deque[float] = field(default_factory=lambda: deque(maxlen=5))
    """Long enough to outvote the burst of read calls that precedes the steady state in a comparison."""
    memory: int = 0
    tree: Usage | None = None
    steady: tuple[float, float] | None = None
    """The time and ``cpu_s`` at its steady state."""
    cores: float = 0.0
    """The mean CPU use since then."""
    lost_s: float = 0.0
    node_memory: dict[str, int] = field(default_factory=dict)
    offset: int = 0

    def read_journal(self, now: float, *, with_memory: bool) -> None:
        """Take the steady state, the host stalls and the nodes' memory from the journal's new lines."""
        with suppress(OSError, ValueError, LookupError), self.run.journal.open("rb") as journal:
            journal.seek(self.offset)
            while (line := journal.readline()).endswith(b"\n"):
                self.offset += len(line)
                name = match[1] if (match := _EVENT.search(line, 0, 120)) else b""
                if name == b"steady":
                    self.steady = now, self.cpu_s
                    if not self.kind.is_measured:
                        self.kind.steady_cores = median_low(self.recent_cores or [0.0])
                    self.kind.start_cores = self.cpu_s / max(now - self.began, PERIOD_S)
                elif name == b"host_stall":
                    stall = json.loads(line)
                    self.lost_s += 0.0 if stall.get("cause") == NEIGHBOUR else stall["lost_s"]
                elif name and with_memory:
                    changed = json.loads(line).get("resources", {})
                    self.node_memory |= {node: used[0] if used else 0 for node, used in changed.items()}


class AutoJobs:
    """Limits the trials of one campaign. ``kinds`` maps series to kinds; any others share one kind.

    With ``containers``, nodes are not descendants of their trial's process. Their memory then comes from the
    journal, and all CPU time outside the trials' processes is charged to the trials.
    """

    def __init__(
        self,
        kinds: Mapping[str, str],
        *,
        containers: bool = False,
        note: Callable[[str], None] = lambda text: None,
        host: Host | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._host, self._clock, self._note, self._containers = host or Host(), clock, note, containers
        by_key = {key: _Kind() for key in kinds.values()}
        self._kinds = {series: by_key[key] for series, key in kinds.items()}
        self._other_kind = self._kinds.get("", _Kind())
        self._running: dict[GateTrial, _Trial] = {}
        self.ceiling = min(MAX_JOBS, math.ceil(JOBS_PER_CORE * self._host.cores))
        """The most trials at once. Only a starved trial changes it, and always downwards."""
        self._limit = self.ceiling
        """Falls while host stalls last, and rises again afterwards."""
        self._reviewed_at, self._stalled_s, self._recent_jobs = clock(), 0.0, 0
        self._measured_at, self._idle_s = clock(), self._host.idle_s()
        self._idle_cores = self._foreign_cores = 0.0
        self._free_memory = self._most = 0
        self._may_start = False
        self.background: GateTrial | None = None
        """The trial that takes no slot. Until it runs, ``admits`` answers for that trial."""
        self._apart: set[str] = set()

    @property
    def _jobs(self) -> int:
        """The number of running trials that take a slot."""
        return len(self._running) - (self.background in self._running)

    def set_apart(self, series: str) -> None:
        """Give a series a kind of its own, because its costs say nothing about other trials."""
        if series not in self._apart:
            self._apart.add(series)
            self._kinds[series] = _Kind()

    def admits(self, series: str) -> bool:
        """Return whether a trial of this series fits beside the running ones. A single trial always does."""
        trials, kind = self._running.values(), self._kinds.get(series, self._other_kind)
        is_background = self.background is not None and self.background not in self._running
        if not self._jobs:
            return True
        if not self._may_start or (self._jobs >= min(self._limit, self.ceiling) and not is_background):
            return False
        if not all(trial.kind.is_measured for trial in trials):
            return False
        budget = min(CPU_SHARE * self._host.cores, CPU_SHARE * self._host.cpus - self._foreign_cores)
        cores = sum(map(self._demand, trials))
        growth = sum(trial.kind.peak_memory * trial.kind.memory_margin - trial.memory for trial in trials)
        memory = self._free_memory - growth
        if not kind.is_measured:  # it may be much larger than the others, so leave it most of the machine
            return cores <= budget / 2 and memory >= 3 * sum(trial.memory for trial in trials)
        has_cpu = self._cores(kind) <= min(budget - cores, self._idle_cores)
        if is_background:  # other programs come and go, and the jobs give way as they end
            has_cpu = 2 * self._cores(kind) <= CPU_SHARE * self._host.cores
        return has_cpu and kind.peak_memory * kind.memory_margin <= memory

    def _demand(self, trial: _Trial) -> float:
        cores = max(trial.cores or self._cores(trial.kind), trial.kind.steady_cores)
        return cores if trial.steady else max(cores, trial.kind.start_cores)

    def _cores(self, kind: _Kind) -> float:
        running = (trial.cores for trial in self._running.values() if trial.kind is kind)
        return max(kind.steady_cores, fmean([cores for cores in (kind.cores, *running) if cores] or [0.0]))

    def begin(self, trial: GateTrial, pid: int, run: Path) -> None:
        """Start to measure the trial with this process and run folder."""
        kind = self._kinds.get(trial.series, self._other_kind)
        imports = self._host.trees([pid]).get(pid)  # of a process that was started in advance
        self._running[trial] = _Trial(kind, pid, RunDirectory(run), self._clock(), tree=imports)
        self._may_start = False
        for key, one in self._running.items():
            one.crowd = max(one.crowd, self._jobs + (key == self.background))
        if self._jobs > max(self._most, 1):
            self._most = self._jobs
            self._note(f"--jobs auto: {self._most} trials at once")

    def measure(self) -> None:
        """Measure the machine and the running trials, if that is due."""
        now, trials = self._clock(), self._running.values()
        if (elapsed_s := now - self._measured_at) < PERIOD_S:
            return
        idle_s, trees = self._host.idle_s(), self._host.trees(trial.pid for trial in trials)
        self._idle_cores = (idle_s - self._idle_s) / elapsed_s
        self._measured_at, self._idle_s, self._may_start = now, idle_s, True
        self._free_memory = self._host.free_memory()
        foreign_s = (self._host.cpus - self._idle_cores) * elapsed_s
        for trial in trials:
            before, trial.tree = trial.tree, trees.get(trial.pid, trial.tree)
            used_s = max(0.0, trial.tree.cpu_s - (before.cpu_s if before else 0.0)) if trial.tree else 0.0
            trial.cpu_s += used_s
            trial.recent_cores.append(used_s / elapsed_s)
            foreign_s -= used_s
        foreign_s = max(0.0, foreign_s)
        if not self._containers:
            self._foreign_cores = (self._foreign_cores + foreign_s / elapsed_s) / 2
        for trial in trials:
            trial.cpu_s += foreign_s / len(trials) if self._containers else 0.0
            self._update(trial, now)
        self._recent_jobs = max(self._recent_jobs, self._jobs)
        if (reviewed_s := now - self._reviewed_at) >= REVIEW_S:
            is_stalled = self._stalled_s >= STALLED_SHARE * reviewed_s
            self._limit = max(1, self._recent_jobs - 1) if is_stalled else min(self._limit + 1, self.ceiling)
            self._reviewed_at, self._stalled_s, self._recent_jobs = now, 0.0, 0

    def _update(self, trial: _Trial, now: float) -> None:
        lost_s = trial.lost_s
        trial.read_journal(now, with_memory=self._containers)
        self._stalled_s += (trial.lost_s - lost_s) / len(self._running)
        trial.memory = (trial.tree.memory if trial.tree else 0) + sum(trial.node_memory.values())
        trial.kind.peak_memory = max(trial.kind.peak_memory, trial.memory)
        if trial.steady and (steady_s := now - trial.steady[0]) >= MEASURE_S:
            trial.cores = (trial.cpu_s - trial.steady[1]) / steady_s
            trial.kind.is_measured = True

    def end(self, result: Result, *, cancelled: bool = False) -> int:
        """Stop measuring a trial. Return how many trials ran at once if that starved it, and otherwise 0."""
        if not (trial := self._running.get(result.trial)):  # its process could not be started
            return 0
        self._update(trial, self._clock())
        del self._running[result.trial]
        if trial.steady and trial.tree:
            trial.kind.is_measured, trial.kind.steady_cores = True, 0.0
            trial.kind.cores = trial.cores or trial.cpu_s / max(result.took_s, PERIOD_S)
            if result.held:
                trial.kind.memory_margin = MEMORY_MARGIN
        if cancelled or trial.crowd == 1 or not _stalls_explain(result, trial.run, trial.lost_s):
            return 0
        self.back_off(trial.crowd)
        self._note(f"--jobs auto: {result.trial} was starved; now at most {self.ceiling} at once")
        return trial.crowd

    def back_off(self, crowd: int) -> None:
        """Stay below ``crowd`` trials from now on, so that starved trials cannot recur for ever."""
        self.ceiling = max(1, min(self.ceiling, crowd * 2 // 3))


def _stalls_explain(result: Result, run: RunDirectory, lost_s: float) -> bool:
    """Return whether a trial is inconclusive because of host stalls, which took ``lost_s`` from it."""
    if result.counts or result.exit_code not in (INCONCLUSIVE, ABORTED):
        return False
    try:
        verdict = Verdict.from_json(read_json(run.verdict))
    except OSError, ValueError:
        return False
    if verdict.incidents:  # a crash or a fork is not put down to the host
        return False
    is_doubted = any(one.remedy.startswith(REMEDY) for one in verdict.expectations)
    was_late = bool(lost_s and {"fault", "command"} & set(verdict.gaps))
    return is_doubted or was_late or lost_s > STARVED_SHARE * result.took_s
