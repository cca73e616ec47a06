"""Commands that the agent runs on its host."""

import pytest

from faults.agent.discovery import host_command

pytestmark = pytest.mark.quick


def test_a_failed_command_is_reported_with_its_last_line_even_after_long_output(monkeypatch):
    monkeypatch.setattr(host_command, "host_ancestor", lambda: None)
    failure = host_command.run(["sh", "-c", "seq 10000; exit 1"], within_s=30)
    assert failure == "sh -c seq 10000; exit 1: 10000"
