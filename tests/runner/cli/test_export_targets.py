"""``--export``: targets receive a trial's events and never affect its result."""

import json

import pytest

pytestmark = pytest.mark.long


def test_textfile_export_contains_the_verdict(call, engine, folder):
    engine.runs = [("violated", 1)]
    done = call("run", "good.yaml", "--export", "textfile:seatrial.prom")
    assert done.exit_code == 1
    text = (folder / "seatrial.prom").read_text()
    assert 'seatrial_verdict{scenario="pair",verdict="violated"} 1.0' in text
    assert "did not reach" not in done.stderr


@pytest.mark.parametrize("target", ["textfile:~/seatrial.prom", "ecs:~/events.json"])
def test_tilde_is_expanded_in_export_paths(call, engine, folder, monkeypatch, target):
    """The shell does not expand a tilde in this position."""
    monkeypatch.setenv("HOME", str(folder / "home"))
    (folder / "home").mkdir()
    assert call("run", "good.yaml", "--export", target).exit_code == 0
    assert (folder / "home" / target.partition("/")[2]).exists()


def test_failing_export_target_is_reported_and_does_not_change_the_verdict(call, engine):
    done = call("run", "good.yaml", "--json", "--export", "textfile:not/there.prom")
    assert done.exit_code == 0
    assert json.loads(done.stdout)["verdict"] == "held"
    assert "4 of 4 events did not reach textfile:not/there.prom: No such file or directory" in done.stderr


@pytest.mark.parametrize(
    ("target", "message"),
    [
        ("grafana:1", "unknown exporter 'grafana'"),
        ("prometheus:", "expected a port"),
        ("prometheus:70000", "expected a port"),
        ("textfile:seatrial.txt", "FILE.prom"),
    ],
)
@pytest.mark.parametrize("command", ["run", "gate", "sweep", "watch", "explore"])
def test_invalid_export_target_is_rejected_before_anything_starts(
    call, engine, folder, command, target, message
):
    done = call(command, "good.yaml", "--export", target)
    assert done.exit_code == 2
    assert message in done.stderr
    assert engine.asked == []
    assert not (folder / "runs").exists()


def test_json_output_and_export_to_stdout_are_mutually_exclusive(call, engine):
    done = call("run", "good.yaml", "--json", "--export", "ecs:-")
    assert done.exit_code == 2
    assert "standard output" in done.stderr
    assert engine.asked == []


def test_dashboard_command_prints_grafana_json(call):
    done = call("dashboard")
    assert done.exit_code == 0
    assert json.loads(done.stdout)["title"] == "Seatrial"
