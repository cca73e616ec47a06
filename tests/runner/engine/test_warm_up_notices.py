"""A long warm-up is explained once, and then recalled."""

from runner.reports.progress import ProgressReporter
from tests.builders.simulated_engine import simulated_run


def test_the_required_conditions_are_printed_once_and_the_waiting_notice_every_15_s(monkeypatch, tmp_path):
    expect = [{"before": "faults", "within": "2m", "hold": "1s", "that": ["height >= 60", {"agree": "head"}]}]
    with simulated_run(
        monkeypatch, tmp_path, expect=expect, timeline=[{"at": "1s", "for": "1s", "kill": "n1"}]
    ) as run:
        run.end()
    reporter = ProgressReporter()
    lines = [line.text for event in run.written for line in reporter.feed(event) if line.setup]
    (needs,) = [line for line in lines if line.startswith("the steady state needs")]
    assert all(part in needs for part in ("height >= 60", "agree", "head", "2m"))
    assert sum(line.startswith("waiting") and "height" in line for line in lines) == 4
