"""Predicates see placed observations. The import linter cannot see what they read from their view."""

import re
from pathlib import Path

import runner.predicates


def test_no_predicate_reads_restart_times_or_the_duration_of_a_sample():
    raw_times = re.compile(r"memory\.(restarts|placement)|now\.took_s|view\.seam")
    sources = Path(runner.predicates.__file__).parent.rglob("*.py")
    assert [path.name for path in sources if raw_times.search(path.read_text())] == []
