"""The commands that resume a gate, start it again, or investigate its refusal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from runner.advised_commands import command
from runner.campaigns.gate.candidate.rules import overdue_stops
from runner.campaigns.gate.candidate.scope import standard_gate
from runner.campaigns.gate.candidate.shared_trials import scenario_names
from runner.campaigns.gate.decision import Decision
from runner.campaigns.model import Candidate, Gate, Result
from runner.campaigns.trials.trial_records import TRIALS
from runner.records.run_directory import RunDirectory
from runner.redaction import placeholders
from runner.scenario.files.bundled_examples import ExampleError


@dataclass(frozen=True)
class GateCommands:
    """``options`` has the flags of this session that the gate's ``folder`` does not store."""

    gate: Gate
    folder: Path
    options: Mapping[str, object] = field(default_factory=dict)

    def resume(self) -> str:
        """Return the command that continues the gate."""
        secrets = {name: value for name, value in self.gate.params.items() if placeholders.labels_in(value)}
        return command("gate", self.folder, param=secrets, **self.options)

    def to_investigate(self, decision: Decision, results: Sequence[Result]) -> dict[str, str]:
        """Return the commands that run a refusal's scenarios again, and that keep its network running."""
        if decision.answer != "do not launch":
            return {}
        trials = [*results, *decision.interrupted]
        candidate = self.gate.candidate or Candidate()
        failed = [
            one for one in trials if one.outcome == "violated" or one.damage or overdue_stops(candidate, one)
        ]
        compared = decision.differences.comparisons if decision.differences else ()
        different = {run for one, _ in compared if one.status == "different" for run in one.trials}
        refusing = {one.trial.series for one in (*failed, *(one for one in trials if one.run in different))}
        series = (one.name for one in self.gate.series if one.name in refusing and one.times)
        # A sweep's values follow the first space.
        names = dict.fromkeys(scenario_names(name.partition(" ")[0] for name in series))
        commands = {"only": self.start_again(only=[*names], budget=None, sign=None)} if names else {}
        violations = [one for one in failed if one.outcome == "violated"]
        # A failed rollback counts as held, but its run has the exit code of a violation.
        violations += (one for one in trials if one.run in different and one.exit_code == 1)
        if violated := next((one for one in violations if one.run), None):
            commands["keep"] = command(
                "run",
                RunDirectory(self.folder / TRIALS / violated.run).scenario,
                seed=violated.seed,
                fail_early=True,
                keep_on_violation=True,
                allow_exec=self.options.get("allow_exec"),
            )
        return commands

    def start_again(self, **changes: object) -> str:
        """Return the command that starts the same gate again, beside this one, with changed flags."""
        gate, files = self.gate, [self.gate.file]
        with suppress(ExampleError):
            if gate.network and Path(gate.file) == standard_gate():
                files = []
        out = self.folder.parent if self.folder.name not in ("", "..") else self.folder.resolve().parent
        stored = {
            "network": gate.network,
            "param": gate.params,
            "baseline": gate.baseline,
            "allow_same": bool(gate.candidate and gate.candidate.allows_same),
            "only": gate.only,
            "out": None if out == Path("runs") else out,
        }
        return command("gate", *files, **{**stored, **self.options, **changes})
