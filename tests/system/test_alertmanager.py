"""An end-to-end trial silences its alerts in a real Alertmanager while its fault is active."""

import os
import signal

import pytest

from tests.builders.alertmanager import PAUSE, alertmanager

pytestmark = [pytest.mark.system, pytest.mark.lab]

SPLIT = """
limits: {lose_quorum: true}
timeline:
  - {at: 500ms, for: %s, partition: halves, name: split}
expect:
  - {always: [{no_conflict: finalized}]}
"""


def silenced(alerts, live):
    """Wait for the silence of the trial, and have an alert under it."""
    while not (found := alerts.silences()):
        assert live.process.poll() is None, live.end()
        PAUSE.wait(0.1)
    assert live.directory.name in found[0]["comment"]
    alerts.fire("Stalled", testnet="alpha")
    while alerts.silenced() != ["Stalled"]:
        PAUSE.wait(0.1)
    return found[0]


def test_alert_is_silenced_during_the_fault_and_delivered_after_the_heal(trial, scenario, tmp_path):
    with alertmanager(tmp_path) as alerts:
        target = f"alertmanager:{alerts.url}?recover=1s,testnet=alpha"
        live = trial(scenario(SPLIT % "3s"), "--json", "--export", target)
        silenced(alerts, live)
        assert alerts.receiver.woken == []
        done = live.end()
        assert done.verdict["verdict"] == "held", done
        assert "did not reach" not in done.err
        alerts.wakes("Stalled")


@pytest.mark.timeout(240)
def test_silence_expires_after_the_runner_is_killed(trial, scenario, tmp_path):
    with alertmanager(tmp_path) as alerts:
        target = f"alertmanager:{alerts.url}?recover=1h,testnet=alpha"
        live = trial(scenario(SPLIT % "10m"), "--export", target)
        silenced(alerts, live)
        os.kill(live.process.pid, signal.SIGKILL)
        assert alerts.receiver.woken == []
        alerts.wakes("Stalled")  # after a minute
