"""A wheel works without the checkout."""

import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[1]


def test_a_wheel_has_type_markers_and_working_examples(tmp_path):
    builders = pytest.importorskip("hatchling.builders.wheel", reason="install the 'dev' extra")
    (wheel,) = builders.WheelBuilder(str(ROOT)).build(directory=str(tmp_path), versions=["standard"])
    site = tmp_path / "site"
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(site)
        assert {"runner/py.typed", "faults/py.typed", "seatrial/py.typed"} <= set(archive.namelist())
        assert not [name for name in archive.namelist() if "__pycache__" in name]
        assert archive.getinfo("runner/examples/attach/network.sh").external_attr >> 16 & 0o100

    def seatrial(*arguments):
        env = {**os.environ, "PYTHONPATH": str(site)}
        command = [sys.executable, "-m", "seatrial", *arguments]
        return subprocess.check_output(command, cwd=tmp_path, env=env, text=True)

    assert str(site / "runner/examples/etcd/halves.yaml") in seatrial("list")
    seatrial("init", "--from", "spacemesh")
    assert (tmp_path / "scenarios/spacemesh/recording/recorded.tar.xz").is_file()
    assert ": ok" in seatrial("check", "scenarios/spacemesh/halves.yaml")
