"""The devnet's append-only log, and its recovery after a crash."""

import resource

import pytest

from runner.devnet.disk import Disk


def test_appended_records_are_read_back_after_reopening(tmp_path):
    Disk(str(tmp_path)).append([["b", 1], ["v", 2]])
    again = Disk(str(tmp_path))
    again.append([["c", 3]])
    assert again.read() == [["b", 1], ["v", 2], ["c", 3]]


def test_torn_last_record_is_truncated_and_overwritten(tmp_path):
    disk = Disk(str(tmp_path))
    disk.append([["b", 1]])
    with (tmp_path / "chain.log").open("ab") as file:
        file.write(b'["v", 2')
    disk = Disk(str(tmp_path))
    assert disk.read() == [["b", 1]]
    disk.append([["v", 3]])
    assert Disk(str(tmp_path)).read() == [["b", 1], ["v", 3]]


def test_partial_write_on_a_full_disk_is_rolled_back(tmp_path):
    disk = Disk(str(tmp_path))
    disk.append([["b", 1]])
    limit = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (12, limit[1]))
    try:
        with pytest.raises(OSError, match="File too large"):
            disk.append([["t", "x" * 20]])
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limit)
    disk.append([["t", "y"]])
    assert disk.read() == [["b", 1], ["t", "y"]]


def test_corrupt_lines_are_skipped(tmp_path):
    (tmp_path / "chain.log").write_bytes(b'{}\nnonsense\n\xff\n[]\n["b",1]\n')
    assert Disk(str(tmp_path)).read() == [["b", 1]]
