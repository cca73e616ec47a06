"""The undo record from which a killed node is restarted if its agent dies."""

import errno
from types import SimpleNamespace

import pytest

from faults.agent.discovery.restart_records import RestartRecord
from faults.agent.undo import UndoLog


def test_record_is_closed_on_restart_even_if_it_could_not_be_rewritten(tmp_path, monkeypatch):
    def fail_on_full_disk(what, **fields):
        raise OSError(errno.ENOSPC, "No space left on device")

    undo_log = UndoLog(str(tmp_path))
    location = SimpleNamespace(name="n1", inode=1, shared=False, what=("unit", "node.service"))
    record = RestartRecord(undo_log, location, {"back": ["true"]})
    record.record_undo()
    monkeypatch.setattr(undo_log, "record_undo", fail_on_full_disk)
    with pytest.raises(OSError, match="No space left"):
        record.follow()
    assert [entry["node"] for entry in undo_log.open()] == ["n1"]
    record.done()
    assert undo_log.open() == []
    undo_log.close()
