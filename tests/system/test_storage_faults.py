"""Storage faults from scenario to verdict, and their clean-up after SIGKILL of the runner."""

import contextlib
from pathlib import Path

import pytest

from tests.builders.agent_lab import wait_for
from tests.system.conftest import Footprint

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.root, pytest.mark.timeout(180)]

WRITER = "cd $data; while sleep 0.3; do echo record | tee -a wal; sync wal; done"
NODES = f"{{count: 13, run: [sh, -c, '{WRITER}']}}"
FAULTS = """
limits: {lose_quorum: true}
expect: [{always: no_crash}]
timeline:
  - {at: 2s, for: LENGTH, power_loss: n1}
  - {at: 2s, for: LENGTH, crash_point: {of: n2, nth: 2, then: power_loss}}
  - {at: 2s, for: LENGTH, fsync: {of: n3, stall: true}}
  - {at: 2s, for: LENGTH, fsync: {of: n4, delay: 1s}}
  - {at: 2s, for: LENGTH, fsync: {of: n5, fail: true}}
  - {at: 2s, for: LENGTH, damage: {of: n6, flip: 2}}
  - {at: 2s, for: LENGTH, backup: n7}
  - {at: 2s, for: LENGTH, crash_point: {of: n8, log: record}}
  - {at: 2s, for: LENGTH, crash_point: {of: n9, then: pause}}
  - {at: 2s, for: LENGTH, crash_point: {of: n10, files: absent}}
  - {at: 2s, for: LENGTH, crash_point: {of: n11, files: absent, then: pause}}
  - {at: 2s, for: LENGTH, fsync: {of: n12, files: absent, stall: true}}
  - {at: 2s, for: LENGTH, fsync: {of: n13, nth: 1000, fail: true}}
"""


def loop_devices(folder: Path) -> list[Path]:
    found = []
    for file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):
            found += [file] if str(folder) in file.read_text() else []
    return found


@pytest.mark.core
def test_storage_fault_is_verified_only_if_the_node_triggers_it(trial, scenario):
    ended = trial(scenario(FAULTS.replace("LENGTH", "5s"), network=NODES), "--json").end()
    found = {f["targets"][0]: (f["effective"], f["healed"]) for f in ended.verdict["faults"]}
    assert found == {f"n{i}": (True if i < 10 else None, True) for i in range(1, 14)}, str(ended)
    assert ended.code == 3, str(ended)
    assert "0 fsync calls matched 'absent'" in str(ended.verdict)


def test_no_processes_or_loop_devices_remain_after_the_runner_is_killed(trial, scenario, tmp_path):
    live = trial(scenario(FAULTS.replace("LENGTH", "100s"), network=NODES))
    for number in range(1, 10):
        live.wait_event("storage", node=f"n{number}")
    footprint = Footprint(live)
    assert len(loop_devices(tmp_path)) == 2
    live.process.kill()
    live.process.wait()
    footprint.assert_gone(30)
    assert wait_for(lambda: not loop_devices(tmp_path), 30)
