"""The commands that resume a gate, or start it again."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from runner.advised_commands import command
from runner.campaigns.gate.candidate.scope import standard_gate
from runner.campaigns.model import Gate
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

    def start_again(self) -> str:
        """Return the command that starts the same gate again, beside this one."""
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
            "out": None if out == Path("runs") else out,
        }
        return command("gate", *files, **{**stored, **self.options})
