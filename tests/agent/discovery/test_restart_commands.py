"""Host commands that stop and restart a node, when the stop command is slow."""

from types import SimpleNamespace

from faults.agent.discovery.restart_commands import finish_wait, run_restart_command, run_stop_command
from faults.agent.event_loop import Loop
from faults.agent.node_state import DOWN, RUNNING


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
