"""On other systems than Linux, commands that need a live network explain what to do."""

import pytest

from runner.cli.main import _run


@pytest.mark.parametrize("command", ["run", "doctor", "inject", "gate"])
def test_macos_gets_a_clear_message(monkeypatch, capsys, command):
    monkeypatch.setattr("sys.platform", "darwin")
    assert _run([command]) == 4
    assert "needs Linux, and this system is macOS" in capsys.readouterr().err


@pytest.mark.parametrize("arguments", [["explain", "kill"], ["run", "--help"]])
def test_offline_commands_are_not_refused(monkeypatch, arguments):
    monkeypatch.setattr("runner.cli.main._on_linux", lambda: False)
    assert _run(arguments) == 0
