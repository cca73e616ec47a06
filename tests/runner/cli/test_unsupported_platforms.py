"""On other systems than Linux, commands that need a live network explain what to do."""

import pytest

from runner.cli.main import _run


@pytest.mark.parametrize("command", ["run", "doctor", "inject", "gate"])
def test_linux_only_commands_exit_with_4_on_macos_and_name_the_platform(monkeypatch, capsys, command):
    monkeypatch.setattr("sys.platform", "darwin")
    assert _run([command]) == 4
    assert "needs Linux, and this system is macOS" in capsys.readouterr().err


@pytest.mark.parametrize("arguments", [["explain", "kill"], ["run", "--help"]])
def test_explain_and_help_work_on_platforms_other_than_linux(monkeypatch, arguments):
    monkeypatch.setattr("runner.cli.main._on_linux", lambda: False)
    assert _run(arguments) == 0
