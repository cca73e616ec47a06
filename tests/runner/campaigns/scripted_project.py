"""A project whose trials follow a script. They run in-process, and write real run folders."""

import json
from dataclasses import dataclass
from functools import cache

from runner.campaigns.scheduler import TrialProcesses
from runner.campaigns.trials.trial_processes import ProcessExit
from runner.engine.input_hashes import InputHashes, digest
from runner.records.run_directory import DirectoryError, RunDirectory
from runner.scenario import load

SCENARIO = """seatrial: 2
name: crash
network: {driver: local, nodes: {count: 3, run: [./node, node.toml]}, observe: {http: /, ports: {api: 80},
  facts: {finalized: [n, hash]}}}
timeline: [{at: 0s, for: 1s, kill: n3, name: crash}]
expect:
  - {after: crash, within: 9s, that: up, name: recovers}
  - {always: {no_conflict: finalized}, name: safe}
"""
FILES = {"s.yaml": SCENARIO, "node": "starts within 9s", "node.toml": "timeout = 9s".ljust(40)}
"""Editing a file replaces its ``9s``."""

KINDS = {
    # kind: verdict, exit code, result of 'recovers', result of 'safe', why the run ended
    "held": ("held", 0, "held", "held", "plan"),
    "slow": ("held", 0, "held", "held", "plan"),
    "late": ("violated", 1, "violated", "held", "plan"),
    "fork": ("violated", 1, "held", "violated", "plan"),
    "late, then fork": ("violated", 1, "violated", "violated", "plan"),
    "late, cut short": ("violated", 4, "violated", "held", "timeout"),
    "late, unobserved": ("violated", 1, "violated", "unknown", "plan"),
    "unobserved": ("inconclusive", 3, "held", "unknown", "plan"),
    "down": ("inconclusive", 3, "unknown", "unknown", "abort"),
    "interrupted": ("inconclusive", 4, "unknown", "held", "interrupt"),
}


@dataclass
class Started:
    """The truth about a started trial. ``stored``: its verdict reached the disk."""

    series: str
    kind: str
    inputs: frozenset
    after_reset: bool
    stored: bool = False
    options: tuple = ()


class Project:
    """Input files, and every trial that was started on them. ``script`` returns the next trial's kind."""

    def __init__(self, path, script):
        self.path, self.script = path, script
        self.edited, self.started = frozenset(), []
        for name, text in FILES.items():
            (path / name).write_text(text)
        (path / "node").chmod(0o755)

    def toggle(self, name):
        """Edit a file, or restore it."""
        self.edited ^= {name}
        (self.path / name).write_text(FILES[name].replace("9s", "8s") if name in self.edited else FILES[name])

    def scenario(self):
        return _scenario(self.path, "s.yaml" in self.edited)


@cache
def _scenario(path, edited):
    loaded = load(path / "s.yaml")
    assert loaded.scenario, loaded.problems
    return loaded.scenario


class ScriptedTrials(TrialProcesses):
    """Ends one trial per ``wait``. Like real trials, they outlive a gate that fails."""

    def __init__(self, project):
        super().__init__()
        self._project, self._pending, self._was_reset = project, [], False

    def __len__(self):
        return len(self._pending)

    def start(self, key, argv, **how):
        self._was_reset = True
        self._pending.append(lambda: ProcessExit(key, 0, "", ""))

    def begin(self, trial, series, *, out, words, run=""):
        project, kind = self._project, self._project.script()
        truth = Started(series.name, kind, project.edited, self._was_reset, options=tuple(words))
        project.started.append(truth)
        self._was_reset = False
        scenario = project.scenario()
        inputs = scenario, InputHashes(scenario), digest(str(project.path / "node"))
        self._pending.append(lambda: self._end(trial, truth, RunDirectory(out / run), words, inputs))

    def wait(self, within_s=0):
        return [self._pending.pop(0)()] if self._pending else []

    def _end(self, trial, truth, run, words, inputs):
        if truth.kind == "interrupted":
            self.stop("Ctrl-C")
        elif self.stopped and truth.kind == "held":
            truth.kind = "interrupted"
        verdict, code, recovers, safe, why = KINDS[truth.kind]
        if recovers == "violated" and {"--brief", "--fail-early"} & set(words):
            safe, why = "held", "violated"
        elif verdict == "held" and "--brief" in words:
            why = "decided"
        recovery = {"recovery_s": 5.0 if truth.kind == "slow" else 1.0, "within_s": 9}
        data = {
            "seatrial": "", "schema": 0, "run": run.path.name, "scenario": {"name": "crash"}, "seed": 1,
            "verdict": verdict, "exit_code": code, "reasons": [truth.kind], "sampled_s": 0.5,
            "expectations": [
                {"name": "recovers", "phase": "after", "verdict": recovers, "reason": "", **recovery},
                {"name": "safe", "phase": "always", "verdict": safe, "reason": ""},
            ],
        }  # fmt: skip
        try:
            _store(run, *inputs, why, data)
            truth.stored = True
        except DirectoryError as error:
            return ProcessExit(trial, 4, "", str(error))
        return ProcessExit(trial, code, json.dumps(data), "")


def _store(run, scenario, hashes, program, why, verdict):
    run.path.mkdir()
    (run.path / "report.html").touch()
    events = [
        {"event": "run", "schema": 0},
        {"event": "programs", "programs": [{"group": "nodes", "program": "/opt/node", "sha256": program}]},
        *([] if why == "abort" else [{"event": "steady", "zero": 1}]),
        {"event": "end", "why": why},
    ]
    run.write(run.scenario, json.dumps(scenario.resolved))
    hashes.record_start(run)
    run.write(run.journal, "".join(json.dumps({"t": 1, **event}) + "\n" for event in events))
    run.write(run.verdict, json.dumps(verdict))
