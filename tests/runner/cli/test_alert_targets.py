"""Unreachable chat and Alertmanager targets do not affect a trial."""

import json
import socket

import pytest

KINDS = ("slack", "mattermost", "rocketchat", "webhook")


@pytest.fixture
def closed_address():
    """An address with no listener for the duration of the test."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{held.getsockname()[1]}"


def test_unreachable_alert_targets_do_not_change_the_verdict(call, engine, closed_address, monkeypatch):
    monkeypatch.setattr("runner.exporters.dispatcher.DRAIN_TIMEOUT_S", 0.5)
    monkeypatch.setattr("runner.exporters.pagerduty.MIN_DRAIN_S", 0.5)
    monkeypatch.setenv("SEATRIAL_PAGERDUTY_KEY", "k" * 32)
    for kind in KINDS:
        monkeypatch.setenv(f"SEATRIAL_{kind.upper()}_URL", f"{closed_address}/a-secret")
    engine.runs = [("violated", 1)]
    targets = [*KINDS, f"pagerduty:{closed_address}", f"alertmanager:{closed_address},testnet=alpha"]
    done = call("run", "good.yaml", "--json", *(argument for t in targets for argument in ("--export", t)))
    assert done.exit_code == 1
    assert json.loads(done.stdout)["verdict"] == "violated"
    for target in targets[:-1]:  # Alertmanager is asked for nothing, as no fault came
        assert f"events did not reach {target}: Connection refused" in done.stderr
    assert "a-secret" not in done.stdout + done.stderr


def test_alertmanager_silence_without_matchers_is_rejected_before_the_run(call, engine):
    done = call("run", "good.yaml", "--export", "alertmanager:http://127.0.0.1:9093")
    assert done.exit_code == 2
    assert "such as testnet=alpha" in done.stderr
    assert engine.asked == []
