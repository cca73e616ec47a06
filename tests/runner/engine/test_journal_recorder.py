"""Writing the journal during a run."""

from runner.engine.journal_recorder import JournalRecorder
from runner.records.run_directory import RunDirectory


def test_journal_can_be_read_repeatedly_while_it_is_written(tmp_path):
    record = JournalRecorder(RunDirectory.create(tmp_path, "halves"))
    record.write({"t": 0.0, "event": "run", "schema": 0})
    assert [e["event"] for e in record] == ["run"]
    record.write({"t": 1.0, "event": "sample"})
    assert [[e["event"] for e in record] for _ in range(2)] == [["run", "sample"]] * 2
    record.close()
