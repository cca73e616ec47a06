"""Interrupted starts through a real agent, as the node itself sees them."""

import pytest

from faults.agent.conditions.interrupted_starts import fleeting_states
from faults.agent.conditions.interrupted_starts.fleeting_states import MAX_ENTRY_CHANGES, WORK_S, PhaseWait
from tests.agent.storage.test_power import start
from tests.builders.agent_lab import wait_for

SLOW_LOADER = """
import os, sys, time
os.chdir(sys.argv[1])
time.sleep(0.3)
if os.path.exists("migrating"):
    print("half migrated", flush=True)
elif os.path.exists(sys.argv[1] + ".new"):
    open("migrating", "w").close()
    time.sleep(5)
    os.remove("migrating")
print("up", flush=True)
time.sleep(1000)
"""
ACTIVE = {"interrupted_starts": {"a": True}}


@pytest.mark.lab
def test_only_new_processes_are_killed_and_only_until_the_heal(agent, tmp_path):
    log = start(agent, tmp_path, SLOW_LOADER, disk=None)
    assert wait_for(lambda: "up" in log.read_text(), 30)
    first = agent.members("a")
    agent.change(1, ACTIVE)
    (tmp_path / "data/written").touch()
    agent.change(2, ACTIVE)
    assert agent.members("a") == first

    (tmp_path / "data.new").touch()
    agent.change(3, ACTIVE, events=[{"do": "restart", "nodes": ["a"]}])
    assert wait_for(lambda: "half migrated" in log.read_text(), 60)
    agent.change(4)
    agent.event("storage", what="interrupted_start_end")
    assert wait_for(lambda: agent.members("a"), 30)


@pytest.mark.parametrize(
    ("readings", "is_over"),
    [
        ([(0.0, True, 1), (0.0, True, 1)], True),
        ([(0.0, False, 1), (WORK_S, False, 1)], True),
        ([(0.0, False, 1), (0.0, False, 1)], False),  # it waits for a CPU or for its disk
        ([(0.0, True, 1), (1.0, True, 2)], False),  # it has just created a file
        ([(0.0, False, 1), (0.0, False, 2 + MAX_ENTRY_CHANGES)], True),
    ],
)
def test_a_kill_spares_the_instant_between_two_file_operations(monkeypatch, readings, is_over):
    wait, results = PhaseWait(1, is_watched=True), []
    for cpu_s, is_asleep, entry_changes in readings:
        monkeypatch.setattr(fleeting_states, "_activity", lambda _, seen=(cpu_s, is_asleep): seen)
        results.append(wait.is_over(list, entry_changes))
    assert results == [False, is_over]
