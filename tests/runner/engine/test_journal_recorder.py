"""Writing the journal during a run."""

import os
from types import SimpleNamespace

import pytest

from runner.engine.journal_recorder import JournalRecorder
from runner.records.journal import Reader
from runner.records.run_directory import DirectoryError, RunDirectory


def test_journal_can_be_read_repeatedly_while_it_is_written(tmp_path):
    record = JournalRecorder(RunDirectory.create(tmp_path, "halves"))
    record.write({"t": 0.0, "event": "run", "schema": 0})
    assert [e["event"] for e in record] == ["run"]
    record.write({"t": 1.0, "event": "sample"})
    assert [[e["event"] for e in record] for _ in range(2)] == [["run", "sample"]] * 2
    record.close()


@pytest.mark.parametrize("shortage", [{"f_bavail": 1000}, {"f_favail": 0}])
def test_journal_takes_no_evidence_after_the_disk_was_full(tmp_path, monkeypatch, shortage):
    directory = RunDirectory.create(tmp_path, "halves")
    record = JournalRecorder(directory)
    record.write({"t": 0.0, "event": "run", "schema": 0})
    record.write({"t": 1.0, "event": "exited", "node": "n1"})
    with monkeypatch.context() as patch:
        disk = {"f_frsize": 4096, "f_blocks": 10**7, "f_bavail": 10**6, "f_files": 999, "f_favail": 99}
        patch.setattr(os, "statvfs", lambda _: SimpleNamespace(**disk | shortage))
        record.write({"t": 2.0, "event": "exited", "node": "n2"})
        with pytest.raises(DirectoryError):
            RunDirectory.create(tmp_path, "next")
    record.write({"t": 3.0, "event": "exited", "node": "n3"})
    record.write({"t": 4.0, "event": "end", "why": "abort", "cause": "node_exited", "detail": ""})
    record.close()
    _, *exits, end = Reader(directory.journal)
    assert [one["node"] for one in exits] == ["n1"]
    assert (end["why"], end["cause"]) == ("error", "")


@pytest.mark.parametrize(("node", "counts"), [("n1", False), ("starved", True)])
def test_exit_for_want_of_space_counts_only_if_a_fault_took_the_space(tmp_path, node, counts):
    record = JournalRecorder(RunDirectory.create(tmp_path, "halves"), tenants={"n1"})
    record.write({"t": 0.0, "event": "run", "schema": 0})
    record.write({"t": 1.0, "event": "exited", "node": node, "last_words": "wal: no space left on device"})
    assert [one["event"] for one in record] == ["run", "exited"][: 1 + counts]
    assert bool(record.directory_problem()) != counts
    record.close()


@pytest.mark.parametrize(("node", "counts"), [("rootless", False), ("n2", True)])
def test_failed_rename_counts_only_if_no_overlay_explains_it(tmp_path, node, counts):
    record = JournalRecorder(RunDirectory.create(tmp_path, "halves"), has_limited_overlay="rootless".__eq__)
    record.write({"t": 1.0, "event": "exited", "node": node, "last_words": "db: invalid cross-device link"})
    assert bool(record.directory_problem()) != counts
    record.close()
