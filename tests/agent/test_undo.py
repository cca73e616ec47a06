"""The undo log reads the records that every release wrote."""

import json
from pathlib import Path

from faults.agent.undo import FILE, UndoLog, read_open


def test_stored_clock_record_names_its_tracer(tmp_path: Path) -> None:
    record = {"n": 1, "what": "clock", "node": "n1", "inode": 7}
    (tmp_path / FILE).write_text(json.dumps({**record, "keeper": 42}) + "\n")
    log = UndoLog(str(tmp_path))
    assert log.open() == read_open(str(tmp_path)) == [{**record, "tracer": 42}]
    log.close()
