"""The loss of the run directory during a trial is reported immediately, with the results so far."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import time

import pytest

pytestmark = [pytest.mark.system, pytest.mark.lab]

LONG = (
    "timeline:\n  - {at: 500ms, for: 500ms, pause: s1, name: nap}\n  - {at: 60s, for: 1s, pause: s1}\n"
    "expect:\n  - {after: nap, within: 1s, hold: 500ms, that: up}\n"
)
SLEEPERS = "{names: s, count: 3, run: [sleep, 1000]}"


def test_deleted_run_directory_ends_the_trial_with_partial_results(trial, scenario):
    live = trial(scenario(LONG, network=SLEEPERS), "--json")
    live.at(3.5)
    folder = live.directory
    shutil.rmtree(folder)
    since = time.monotonic()
    ended = live.end(40)
    assert time.monotonic() - since < 25
    assert ended.code == 4, str(ended)
    assert f"{folder} has been deleted" in ended.err
    verdict = ended.verdict
    assert "deleted" in str(verdict["reasons"])
    assert [(e["name"], e["verdict"]) for e in verdict["expectations"]] == [("after nap", "held")]


def test_full_disk_ends_the_trial_with_partial_results(trial, scenario, tmp_path):
    """The run directories are on a small tmpfs."""
    disk = tmp_path / "runs0"
    disk.mkdir()
    small = ["mount", "-t", "tmpfs", "-o", "size=4m", "small", str(disk)]
    if subprocess.run(small, capture_output=True, check=False).returncode:
        pytest.skip("needs to mount")
    try:
        live = trial(scenario(LONG, network=SLEEPERS), "--json")
        live.at(3.5)
        with contextlib.suppress(OSError), (disk / "filler").open("wb", buffering=0) as file:
            while file.write(bytes(4096)):
                pass
        ended = live.end(40)
        assert ended.code == 4, str(ended)
        assert "the output disk is full" in str(ended.verdict["reasons"])
        assert [e["verdict"] for e in ended.verdict["expectations"]] == ["held"]
    finally:
        subprocess.run(["umount", "-l", str(disk)], check=False)
