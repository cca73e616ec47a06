"""Stateful property test: no gate, sweep or search succeeds where a simple reference model would not.

Each seed gives a campaign and a script of trials, edits and resumes. The script runs undisturbed, and then
once for each of its writes and each way to fail there.

    python -m tests.runner.campaigns.reference_model 10000
"""

import itertools
import json
import math
import random
import shutil
import sys
import tempfile
from collections import Counter
from contextlib import suppress
from dataclasses import asdict
from fractions import Fraction
from pathlib import Path

import pytest

from runner.api.searches import SearchResult
from runner.api.sweeps import outcome_of
from runner.campaigns import resume, scheduler
from runner.campaigns.errors import SetupError
from runner.campaigns.explore.search import Search
from runner.campaigns.explore.search_space import SearchSpace
from runner.campaigns.explore.trials import Interrupted, SearchError
from runner.campaigns.gate import state
from runner.campaigns.gate.folder import GateFolder, GateFolderError
from runner.campaigns.model import Baseline, Gate, Reset, Rules, Series
from runner.campaigns.sweeps.sweep import Sweep, SweepFolder
from runner.campaigns.sweeps.sweep_setup import require_same_inputs
from runner.campaigns.trial_identity import of_scenario
from runner.campaigns.trials import trial_pool
from runner.campaigns.trials.history import read_history
from runner.records.run_directory import DirectoryError, RunDirectory
from runner.records.verdict import FaultVerdict, Interval
from tests.runner.campaigns.scripted_project import FILES, KINDS, Project, ScriptedTrials

FAILURES = ("gate killed", "all killed", "disk full")
_WRITE = RunDirectory.write


class Killed(BaseException):
    """SIGKILL: the gate has no chance to write anything more."""


def model_launches(gate, baseline, started, present):
    """Decide from the truth about all started trials; ``present`` are the inputs of the last session."""
    kinds = [(t, "lost" if not t.stored else t.kind) for t in started]
    held = [t for t, kind in kinds if kind in ("held", "slow")]
    bad = [t for t, kind in kinds if "late" in kind or kind == "fork" or (kind == "down" and t.after_reset)]
    unknown = sum(kind != "interrupted" for _, kind in kinds) - len(held) - len(bad)
    inputs = {t.inputs for t in held + bad}
    if unknown > gate.rules.inconclusive or len(inputs) != 1 or not inputs <= present:
        return False
    if gate.rules.never and any(t.kind != "late" for t in bad):
        return False
    for series in gate.series:
        good, failed = (sum(t.series == series.name for t in trials) for trials in (held, bad))
        required = math.ceil(series.times * gate.rules.held)
        if good < required or failed > series.times - required:
            return False
        if (gate.rules.never or baseline) and good + failed < series.times:
            return False
        if baseline and (good + failed < 5 or "s.yaml" in held[0].inputs):
            return False
    return not (baseline and all(t.kind == "slow" for t in held + bad))


class GateHistory:
    """One history. The write numbered ``fail_at`` fails in the manner ``failure``."""

    sessions = 3

    def __init__(self, path, seed, fail_at=0, failure=""):
        self._rng = rng = random.Random(seed)
        self._fail_at, self._failure, self._is_failing, self.writes = fail_at, failure, False, 0
        self._trouble, self._edits = rng.choice((0, 0.2, 0.5)), rng.choice((0, 0.3))
        self._project = Project(path, self._next_kind)
        compares, shares = rng.random() < 0.12, rng.choice(("", "", "testnet"))
        self._usual = rng.choice(("held", "slow")) if compares else "held"
        sizes = [rng.choice((2, 5, 5))] if compares else rng.choice(([1], [2], [2], [3], [1, 1], [2, 1]))
        series = [Series(f"s{i}", str(path / "s.yaml"), n, shares=shares) for i, n in enumerate(sizes)]
        never = rng.choice(((), ("no_conflict",)))
        rules = Rules(Fraction(1, rng.randint(1, 2)), never, rng.randint(0, 2), 0.5 if compares else None)
        self._gate = Gate("g", tuple(series), rules, brief=rng.random() < 0.5, reset=Reset(("reset",)))
        identities = {"s0": of_scenario(self._project.scenario())}
        self._baseline = Baseline("old", {"s0": {"recovers": [1.0] * 5}}, identities) if compares else None
        self._folder = GateFolder(path / "gate")
        self._label = f"seed {seed}, {failure or 'no failure'} at write {fail_at}"
        self._present = set()

    def play(self):
        """Run all sessions, check each against the model, and return the last decision."""
        shutil.rmtree(self._folder.path, ignore_errors=True)
        answer = "never decided"
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(RunDirectory, "write", lambda *arguments: self._write(*arguments))
            patch.setattr(trial_pool, "LOCK_EXPIRY_S", 0)
            patch.setattr("os.fsync", lambda descriptor: None)
            # Parsing the same scenario again would take most of the time.
            patch.setattr(resume, "scenario_of", lambda series: self._project.scenario())
            patch.setattr(resume, "network_file_of", lambda file: "")
            for _ in range(self.sessions):
                self._is_failing, self._present = False, {self._project.edited}
                with suppress(Killed, DirectoryError, GateFolderError, SetupError):
                    answer = self._session()
                self._maybe_edit(self._edits)
                if self._rng.random() < 0.2 and self._folder.path.exists():
                    (self._folder.path / "gate.json").write_text("{")
        return answer

    def _session(self):
        gate, baseline, path, started = self._gate, self._baseline, self._folder.path, self._project.started
        answer = scheduler.CampaignScheduler(
            gate, self._folder, parallel=self._rng.randint(1, 2), baseline=baseline,
            trials=lambda: ScriptedTrials(self._project),
            prepare=lambda: resume.prepare_gate(gate, path, baseline),
        ).run().answer  # fmt: skip
        assert state.load(path).decision.answer == answer, f"{self._label}: the folder gives another decision"
        expected = model_launches(gate, baseline, started, self._present)
        assert expected or answer != "launch", f"{self._label}: false launch after {started}"
        if not (self._failure or self._edits or baseline):
            assert expected == (answer == "launch"), f"{self._label}: {answer} after {started}"
        return answer

    def _next_kind(self):
        self._maybe_edit(self._edits / 2)
        return self._rng.choice(list(KINDS)) if self._rng.random() < self._trouble else self._usual

    def _maybe_edit(self, probability):
        if self._rng.random() < probability:
            self._project.toggle(self._rng.choice(list(FILES)))
            self._present.add(self._project.edited)

    def _write(self, directory, path, text):
        self.writes += 1
        self._is_failing |= self.writes == self._fail_at
        of_trial = path.parents[1].name == "trials"
        if self._is_failing and (
            self._failure == "disk full" or (of_trial and self._failure == "all killed")
        ):
            raise DirectoryError(f"{path}: cannot be written: No space left on device")
        if self._is_failing and not of_trial:
            raise Killed
        _WRITE(directory, path, text)


class SweepHistory(GateHistory):
    """A sweep loses no started trial, and exits 0 only with comparable, conclusive trials at every value."""

    def _session(self):
        one, path, started = self._gate.series[0], self._folder.path, self._project.started
        sweep = Sweep("s", one.file, "", {"a": ["1", "2"]}, min(one.times, 2), first_seed=7)
        gate = sweep.gate()
        session = scheduler.CampaignScheduler(
            gate, SweepFolder(path, sweep), parallel=self._rng.randint(1, 2), whole=True, first_seed=7,
            trials=lambda: ScriptedTrials(self._project), prepare=lambda: require_same_inputs(gate, path),
        )  # fmt: skip
        session.run()
        code, label = outcome_of(session, gate)[0], f"{self._label}: after {started}"
        conclusive = [t for t in started if t.stored and KINDS[t.kind][0] != "inconclusive"]
        expected = Counter((t.series, KINDS[t.kind][0]) for t in conclusive)
        for results in (session.results, read_history(path).results):
            assert Counter((r.trial.series, r.outcome) for r in results if r.counts) == expected, label
        assert max(Counter(t.series for t in conclusive).values(), default=0) <= sweep.times, label
        if code == 0:
            assert {t.series for t in conclusive} == {s.name for s in gate.series}, label
            assert len({t.inputs for t in conclusive}) == 1, label
        assert code == 0 or self._failure or self._edits or self._trouble, label
        return code


class KillTrials(ScriptedTrials):
    """Scripted trials that report one verified kill, because a search must inject its faults to pass."""

    def _end(self, trial, truth, run, *arguments):
        ended = super()._end(trial, truth, run, *arguments)
        if truth.stored and truth.kind != "down":
            kill = FaultVerdict("crash", "kill", ("n3",), (Interval(0, 0),), effective=True, healed=True)
            verdict = json.loads(run.verdict.read_text())
            run.verdict.write_text(json.dumps({**verdict, "faults": [asdict(kill)]}))
        return ended


class SearchHistory(GateHistory):
    """A search records every trial, resets between trials, and exits 0 only if most held and none failed."""

    sessions = 1

    def _session(self):
        path, started, resets = self._folder.path, self._project.started, bool(self._gate.series[0].shares)
        (path / "trials").mkdir(parents=True)
        space = SearchSpace([{"for": {"any": ["1s", "2s", "3s"]}, "kill": {"pick": 1}}], 1)
        search = Search(
            self._project.scenario(), space, path, 1, self._rng.randint(1, 2),
            reset=Reset(("reset",)) if resets else None, processes=lambda: KillTrials(self._project),
        )  # fmt: skip
        try:
            search.run(most=3, within_s=None)
            code = SearchResult(search).exit_code
        except Interrupted, SearchError:
            code = 4
        label, attempts = f"{self._label}: after {started}", read_history(path).entries.values()
        assert [entry.attempt.ending is not None for entry in attempts] == [True] * len(started), label
        assert [t.after_reset for t in started[1:]] == [resets] * len(started[1:]), label
        outcomes = Counter(KINDS[t.kind][0] if t.stored else "inconclusive" for t in started)
        assert code == 4 or (code == 1) == bool(outcomes["violated"]), label
        if code == 0:
            assert outcomes["held"] >= max(outcomes["inconclusive"], 1), label
            assert len({t.inputs - {"s.yaml"} for t in started if t.kind in ("held", "slow")}) == 1, label
        assert code == 0 or self._failure or self._edits or self._trouble, label
        return code


def histories(path, seed, kind=GateHistory):
    """Yield the decision of each history of a seed."""
    plain = kind(path, seed)
    yield plain.play()
    for write, failure in itertools.product(range(1, plain.writes + 1), FAILURES):
        yield kind(path, seed, write, failure).play()


def sampled(path, seed, kind=GateHistory):
    """Return the decision of one history of a seed, which fails at a random write or not at all."""
    rng = random.Random(-seed)
    return kind(path, seed, *((rng.randint(1, 20), rng.choice(FAILURES)) if seed % 3 else ())).play()


def main(count):
    """Check half of the histories exhaustively by write, and half over as many different seeds."""
    for kind in (GateHistory, SweepHistory, SearchHistory):
        with tempfile.TemporaryDirectory() as folder:
            seeds = itertools.count(count)
            every = (answer for seed in seeds for answer in histories(Path(folder), seed, kind))
            found = Counter(sampled(Path(folder), seed, kind) for seed in range(count // 2))
            found.update(itertools.islice(every, count - count // 2))
        print(f"{kind.__name__}: {found.total()} histories, no false success: {dict(found)}")


if __name__ == "__main__":
    main(int(sys.argv[1]))
