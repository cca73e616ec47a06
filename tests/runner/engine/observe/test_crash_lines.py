"""The agent's reading of panics and excerpts from a node's log."""

import pytest

from faults.agent.logs.crash_line import crash_line, last_words
from faults.agent.logs.line_matching import Block, Interval
from faults.agent.logs.log_excerpt import LogExcerpt
from runner.judge.judge import judge
from tests.builders.journals import Journal, World, expect, names, scenario


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ("ok\npanic: nil map\n\ngoroutine 1:\npanic({0x1})\n\truntime/panic.go:7\n", "panic: nil map"),
        ("thread 'a' panicked at x.rs:1:2:\nbad root\nnote\n", "thread 'a' panicked at x.rs:1:2: bad root"),
        ("Traceback (most recent call last):\n  File 'a'\nKeyError: 3\n", "KeyError: 3"),
        ("d: a.cpp:3: Assertion `tip' failed.", "d: a.cpp:3: Assertion `tip' failed."),
        ("2026-01-01T00:00:00Z stderr F \x1b[31mFATAL\x1b[0m disk\n", "FATAL disk"),
        ("INFO all is well\n", ""),
        ("no such flag: -x\nUsage:\n  -level  one of INFO and FATAL\n", ""),
        ("[Warning] caught an error: code 7, fatal: 0\n", ""),
    ],
)
def test_the_crash_line_is_extracted_from_the_log_written_since_the_last_start(tmp_path, log, expected):
    earlier = "panic: before the restart\n"
    (tmp_path / "0.log").write_text(earlier + log)
    assert crash_line(str(tmp_path / "*.log"), len(earlier)) == expected


def test_full_log_excerpt_keeps_its_first_and_last_lines_and_drops_the_middle():
    kept = LogExcerpt(330)
    for t in range(100):
        kept.add(Block(b"%d" % t, Interval(t, t + 1), set()))
    entries = kept.entries(100.0, lambda block: block.written)
    assert [entry["text"][0] for entry in entries] == ["0", "1", "96", "97", "98", "99"]
    assert entries[-1]["ages"] == [1.0, 0.0]


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ("", ""),
        ("opening\ndata directory is in use\n\n", "data directory is in use"),
        ("[ERROR] no lock\nclosing\nbye\n", "[ERROR] no lock … bye"),
        ("failed to dial\n" + "block\n" * 9, "block"),
        ("no peers are set\nUsage of node:\n" + "  -a  cannot be empty\nMore:\n" * 9, "no peers are set"),
        ("usage: node [-h]\n  [-a]\nnode: error: -a is required\n", "node: error: -a is required"),
        ("unknown flag `x'\nUse btcd -h to show usage\n", "unknown flag `x'"),
        ("Usage: node DIR\n  -a  all\n", "Usage: node DIR"),
        ("Usage: node DIR\n12:00:00 started\nbye\n", "bye"),
    ],
)
def test_the_last_words_are_those_of_the_present_process(tmp_path, log, expected):
    earlier = "error before the restart\n"
    (tmp_path / "0.log").write_text(earlier + log)
    assert last_words(str(tmp_path / "*.log"), len(earlier)) == expected


def test_a_crash_without_a_fatal_line_quotes_the_last_words():
    journal = Journal(World(names(2)), until=20)
    journal.add("exited", 15, node="n1", pid=7, code=1, expected=False, last_words="directory is in use")
    verdict = judge(scenario(expect("always", "no_crash")), journal.events())
    assert "directory is in use" in verdict.expectations[0].causes[0].seen[0].text
