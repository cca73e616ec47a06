"""Host commands that stop and restart a node, when its supervisor is slow."""

from types import SimpleNamespace

import pytest

from faults.agent.discovery.supervisor_state import SupervisorState
from faults.agent.event_loop import Loop
from faults.agent.node_state import DOWN, RUNNING
from faults.agent.processes import restart_commands
from faults.agent.processes.restart_commands import finish_wait, run_restart_command, run_stop_command


def test_process_that_a_slow_stop_command_will_kill_does_not_count_as_restarted(tmp_path):
    def command(text, first="true"):
        return ("sh", "-c", f"{first}; echo {text} >> {tmp_path}/log")

    go = tmp_path / "go"
    spec = SimpleNamespace(
        down=command("down", f"while ! test -e {go}; do sleep 0.01; done"),
        back=command("back"),
        state=(),
    )
    node = SimpleNamespace(
        name="n1",
        spec=spec,
        command_queue=[],
        restart_offset=None,
        on_external_start=None,
        replacement=None,
        desired=SimpleNamespace(status=DOWN),
    )
    loop, problems, seen = Loop(), [], []
    run_stop_command(loop, node, problems.append)
    node.desired.status = RUNNING
    run_restart_command(loop, node, lambda pid, why: seen.append((pid, why)))
    finish_wait(node, 7)  # restarted by the engine's restart policy before it was disabled
    assert seen == []
    go.touch()
    while node.command_queue:
        loop.step(0.1)
    assert (tmp_path / "log").read_text().split() == ["down", "back"]
    finish_wait(node, 8)
    assert (seen, problems) == ([(8, None)], [])


@pytest.mark.parametrize(
    ("polls", "runs_command"),
    [
        ({7: "running"}, False),
        ({4: "running", 7: "restarting"}, False),
        ({1: "restarting", 7: "restarting"}, True),
        ({7: "running", 40: "running"}, True),
        ({1: "exited"}, True),
    ],
)
def test_a_slow_engine_is_left_to_apply_its_restart_policy(monkeypatch, polls, runs_command):
    clock, queued = [0], []
    monkeypatch.setattr(restart_commands, "now", lambda: clock[-1])
    monkeypatch.setattr(restart_commands, "enqueue", lambda loop, node, command: queued.append(command))
    node = SimpleNamespace(spec=SimpleNamespace(back=("back",)), exit_count=1, restart_offset=None)
    restart = restart_commands._CommandRestart(None, node, None, None, delegate=None, overdue=None)
    for t, status in polls.items():
        clock.append(t)
        restart._start_if_stopped(SupervisorState(status))
    assert len(queued) == runs_command
