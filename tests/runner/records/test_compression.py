"""A compressed journal reads like a plain one, and interrupted compression loses no data."""

import lzma

import pytest

from runner.records import compression
from runner.records.journal import JournalError, Reader
from runner.records.run_directory import RunDirectory, runs_in

TEXT = '{"t":0.0,"event":"run","schema":0}\n' + '{"t":1.0,"event":"end"}\n' * 5000


@pytest.fixture
def journal(tmp_path):
    file = tmp_path / "run" / "journal.jsonl"
    file.parent.mkdir()
    file.write_text(TEXT)
    return file


def test_compressed_journal_is_readable_under_its_original_path(journal):
    before = list(Reader(journal))
    compression.compress(journal)
    assert [p.name for p in journal.parent.iterdir()] == ["journal.jsonl.xz"]
    assert list(Reader(journal)) == before
    assert runs_in(journal.parent.parent) == [journal.parent]
    assert RunDirectory(journal.parent).has_journal


def test_interrupted_compression_keeps_the_original_journal(journal, monkeypatch):
    monkeypatch.setattr(compression.os, "fsync", lambda _: (_ for _ in ()).throw(KeyboardInterrupt))
    with pytest.raises(KeyboardInterrupt):
        compression.compress(journal)
    assert {p.name: p.read_text() for p in journal.parent.iterdir()} == {"journal.jsonl": TEXT}


@pytest.mark.parametrize("damaged", [lzma.compress(TEXT.encode())[:-40], b"no such thing"])
def test_corrupt_compressed_journal_gives_an_error_naming_the_file(journal, damaged):
    journal.unlink()
    compression.compressed_path(journal).write_bytes(damaged)
    with pytest.raises(JournalError, match=r"journal\.jsonl: the journal cannot be read: .* is damaged"):
        list(Reader(journal))
