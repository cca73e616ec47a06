"""File damage changes exactly what it reports, and nothing outside the data directory."""

import os

import pytest

from faults.agent.storage.damage import back_up, damage_file, restore
from tests.agent.storage.test_power import line, start

LOG = b"record" * 10 + bytes(3 << 20)


def test_truncation_ignores_preallocated_space_and_older_files(tmp_path):
    for name in ("a.wal", "b.wal", "db"):
        (tmp_path / name).write_bytes(LOG)
    os.utime(tmp_path / "a.wal", (1, 1))
    outcome = damage_file(str(tmp_path), "truncate", "*.wal", 7, 0)
    assert (outcome["verified"], outcome["file"], outcome["offsets"]) == (True, "b.wal", [53])
    assert [p.stat().st_size for p in sorted(tmp_path.iterdir())] == [len(LOG), 53, len(LOG)]


def test_the_seed_determines_the_flipped_bits(tmp_path):
    (file := tmp_path / "wal").write_bytes(LOG)
    offsets = damage_file(str(tmp_path), "flip", "*", 3, 5)["offsets"]
    changes = {at: (byte ^ LOG[at]).bit_count() for at, byte in enumerate(file.read_bytes()[:60])}
    assert [at for at, bits in changes.items() if bits] == offsets
    assert sum(changes.values()) == 3
    damage_file(str(tmp_path), "flip", "*", 3, 5)
    assert file.read_bytes() == LOG


def test_file_damage_skips_symlinks_and_hard_links(tmp_path):
    (data := tmp_path / "data").mkdir()
    (outside := tmp_path / "outside").write_text("kept")
    (data / "soft").symlink_to(outside)
    (data / "folder").symlink_to(tmp_path)
    (data / "hard").hardlink_to(outside)
    assert damage_file(str(data), "truncate", "*", 1, 0)["verified"] is None
    assert outside.read_text() == "kept"


def test_restoring_a_backup_is_not_verified_if_it_changes_no_data(tmp_path):
    (data := tmp_path / "data").mkdir()
    assert restore(str(data))["verified"] is False
    back_up(str(data))
    assert restore(str(data))["verified"] is None


@pytest.mark.lab
def test_a_node_restarts_with_its_damaged_data(agent, tmp_path):
    log = start(agent, tmp_path, disk=None)
    for step, (do, wal) in enumerate([("backup", "Su"), ("truncate", "SuS"), ("restore", "Su")], 1):
        operation = {"do": do, "files": "wal", "count": 1, "seed": 0}
        agent.change(2 * step, {"status": {"a": {"is": "down", "disk": [operation]}}})
        agent.change(2 * step + 1)
        assert agent.event("storage", what=do)["verified"] is True
        assert f"'wal': '{wal}'" in line(log, step + 1)


def test_a_file_pattern_may_start_with_dot_slash(tmp_path):
    (tmp_path / "db").write_bytes(b"record")
    assert damage_file(str(tmp_path), "truncate", "./db", 1, 0)["verified"] is True
