"""Existing data: how it is identified, copied, and counted against the free space."""

import os
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from faults.agent.disks.data_folder import copy
from runner.campaigns.trial_identity import differences, of_scenario
from runner.campaigns.trials import disk_space
from runner.networks.agents.link import LinkError
from runner.networks.base import NetworkError, nothing
from runner.networks.snapshot_sharing import SharedSnapshots
from runner.networks.snapshots import survey
from runner.records.run_directory import MIN_FREE_BYTES, DirectoryError
from runner.scenario.loader import load

MIB = 1 << 20
SCENARIO = """seatrial: 2
network: {driver: local, nodes: {count: 2, run: [x, $data], snapshot: FOLDER}}
timeline: [{for: 1s, pause: n1}]
limits: {lose_quorum: true}
"""


class WithoutOverlayfs:
    def request(self, do, **_):
        if do == "share":
            raise LinkError("no such device", "failed")


@pytest.fixture
def snapshot(tmp_path):
    (tmp_path / "old/db").mkdir(parents=True)
    (tmp_path / "old/db/blocks").write_bytes(b"b" * MIB)
    return tmp_path / "old"


def scenario_on(folder):
    loaded = load(SCENARIO.replace("FOLDER", str(folder)))
    assert not loaded.problems
    return loaded.scenario


def share(snapshot, run):
    for name in ("n1", "n2"):
        (run / "data" / name).mkdir(parents=True)
    sharing = SharedSnapshots(scenario_on(snapshot).network, run, WithoutOverlayfs(), Path)
    sharing.share(Path(), lambda _: None, nothing)
    return run / "data/n1"


def test_a_copy_keeps_holes(snapshot, tmp_path):
    with open(snapshot / "map", "wb") as file:
        for offset in (0, 8 * MIB):
            os.pwrite(file.fileno(), b"data", offset)
        file.truncate(16 * MIB)
    copy(str(snapshot), str(tmp_path / "copy"))
    assert (tmp_path / "copy/map").read_bytes() == (snapshot / "map").read_bytes()
    assert (tmp_path / "copy/map").stat().st_blocks * 512 < MIB


def test_no_link_leads_a_write_to_existing_data(snapshot, tmp_path):
    (cold := tmp_path / "cold").mkdir()
    (cold / "ancient").write_text("a")
    (cold / "back").symlink_to(snapshot / "db/blocks")
    (snapshot / "db/cold").symlink_to("../../cold")
    (snapshot / "absolute").symlink_to(snapshot / "db/blocks")
    (snapshot / "dangling").symlink_to(tmp_path / "absent")
    (snapshot / "hard").hardlink_to(cold / "ancient")
    before, data = survey(snapshot).digest, share(snapshot, tmp_path / "run")
    for name in ("db/cold/ancient", "db/cold/back", "absolute", "dangling", "hard"):
        with open(data / name, "a") as file:
            file.write("!")
    assert (data / "db/cold/ancient").read_text() == "a!"
    assert (data / "db/blocks").read_text().endswith("b!!")
    assert survey(snapshot).digest == before
    assert not (tmp_path / "absent").exists()


def test_a_run_cannot_be_inside_its_snapshot(snapshot):
    with pytest.raises(NetworkError):
        share(snapshot, snapshot / "run")


def test_a_changed_snapshot_is_another_input(snapshot):
    scenario = scenario_on(snapshot)
    before = of_scenario(scenario)
    assert not differences(before, of_scenario(scenario))
    (snapshot / "db/blocks").write_text("other")
    assert differences(before, of_scenario(scenario))


def test_each_node_needs_room_for_its_largest_file(snapshot, tmp_path, monkeypatch):
    monkeypatch.setattr(disk_space, "can_reflink", lambda *_: False)
    free = iter([MIN_FREE_BYTES + 7 * MIB, MIN_FREE_BYTES + MIB])
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=next(free)))
    assert disk_space.trials_that_fit(scenario_on(snapshot), tmp_path / "runs") == 3
    with pytest.raises(DirectoryError):
        disk_space.trials_that_fit(scenario_on(snapshot), tmp_path / "runs")


def test_removing_a_trials_data_follows_no_link(snapshot, tmp_path):
    (tmp_path / "run/data/n1").mkdir(parents=True)
    (tmp_path / "run/data/n2").symlink_to(snapshot)
    (tmp_path / "run/data/n1").chmod(0)
    disk_space.remove_data(tmp_path / "run")
    assert not any((tmp_path / "run").iterdir())
    assert (snapshot / "db/blocks").exists()
