"""A shell reads an advised command as it was meant."""

import os
import subprocess
from pathlib import Path

import pytest

from runner.advised_commands import command
from runner.api.errors import InputError
from runner.campaigns.gate.candidate.scope import standard_gate
from runner.campaigns.gate.commands import GateCommands
from runner.campaigns.model import Candidate, Gate
from runner.reports.formatting import wrap


def pasted(line, **env):
    """Return the arguments that ``seatrial`` gets, or None if the shell refuses the line."""
    script = f"seatrial() {{ printf '%s\\0' \"$@\"; }}; {line}"
    done = subprocess.run(
        ["sh", "-c", script],
        env={"PATH": os.environ["PATH"], **env},
        capture_output=True,
        text=True,
        check=False,
    )
    return None if done.returncode else done.stdout.split("\0")[:-1]


@pytest.mark.parametrize("text", ["my runs/a", "it's", "$HOME", "a;b", "*", 'say "x"'])
def test_the_shell_passes_every_value_on_unchanged(text):
    line = command("run", text, param={"a": text}, seed=0, allow_exec=True, keep_failed=False, network=None)
    assert pasted(line) == ["run", text, "--param", f"a={text}", "--seed", "0", "--allow-exec"]


def test_a_secret_is_taken_from_the_environment_or_else_demanded():
    line = command("gate", param={"rpc": "http://me:<secret:rpc>@node"})
    assert pasted(line) is None
    assert pasted(line, SEATRIAL_SECRET_RPC="p w") == ["gate", "--param", "rpc=http://me:p w@node"]


def test_a_command_that_ran_under_sudo_is_advised_with_sudo(monkeypatch):
    monkeypatch.setenv("SUDO_COMMAND", "/venv/bin/seatrial gate")
    monkeypatch.setattr("sys.argv", ["/venv/bin/seatrial", "gate"])
    assert [command("heal"), command("verify")] == ["sudo /venv/bin/seatrial heal", "seatrial verify"]


def test_a_command_is_neither_wrapped_nor_translated_to_python():
    line = command("gate", "my runs/a-long-folder", network="network.yaml", allow_exec=True)
    assert any(one.endswith(line) for one in wrap(f"the gate was interrupted; to resume: {line}", 30))
    assert str(InputError(f"pass --allow-exec: {line}")) == f"pass allow_exec=True: {line}"


def test_a_gate_is_started_again_with_all_that_it_began_with():
    gate = Gate(
        "standard", (), file=str(standard_gate()), network="/my net.yaml", baseline="/runs/last",
        params={"new": "2.0", "token": "<secret:token>"}, candidate=Candidate(allows_same=True),
    )  # fmt: skip
    commands = GateCommands(gate, Path("ci runs/1-standard"), {"allow_exec": True, "sign": Path("key")})
    flags = ["--allow-exec", "--sign", "key"]
    assert pasted(commands.start_again(), SEATRIAL_SECRET_TOKEN="t") == [
        "gate", "--network", "/my net.yaml", "--param", "new=2.0", "--param", "token=t",
        "--baseline", "/runs/last", "--allow-same", "--out", "ci runs", *flags,
    ]  # fmt: skip
    resumed = pasted(commands.resume(), SEATRIAL_SECRET_TOKEN="t")
    assert resumed == ["gate", "ci runs/1-standard", "--param", "token=t", *flags]
