"""Input validation of ``seatrial watch``."""

import pytest
from typer.testing import CliRunner

from runner.cli.app import app
from tests.runner.cli.valid_scenario import GOOD

GATE = "seatrial: 2\ngate: launch\nscenarios: [{file: good.yaml}]\n"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["good.yaml"], "starts its own network, but 'watch' needs an existing network"),
        (["gate.yaml"], "starts its own network"),
        (["gate.yaml", "good.yaml"], "gate.yaml is a gate file, which has its own scenarios"),
        (["good.yaml", "--quiet-hours", "22-6"], "--quiet-hours: invalid hours '22-6'"),
        (["good.yaml", "--time-zone", "Nowhere"], "--time-zone: unknown time zone 'Nowhere'"),
        (
            ["good.yaml", "--error-budget", "3"],
            "--error-budget: invalid error budget '3': expected violated trials ('3 in 24h'",
        ),
    ],
)
def test_invalid_watch_input_is_rejected_with_the_fix(arguments, message, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "good.yaml").write_text(GOOD)
    (tmp_path / "gate.yaml").write_text(GATE)
    done = CliRunner().invoke(app, ["watch", *arguments])
    assert (done.exit_code, message in done.stderr) == (2, True), done.stderr
    assert not (tmp_path / "runs").exists()
