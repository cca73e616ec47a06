"""Only the evaluator and the listed reservations decide a window."""

import re
from pathlib import Path

import pytest

from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.spans import Spans
from runner.judge.signals.signal import Signal
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.frame import Frame

ROOT = Path(__file__).parents[4]


@pytest.mark.parametrize("samples", [[], [(10.5, Finding(Answer.UNKNOWN, "", neutral=True))]])
def test_the_evaluator_passes_no_window_without_a_passing_sample(samples):
    frame = Frame("", 10, 10, 11, 0, 10, ((10, 11),))
    evaluation = Evaluation(Signal(0.5).extend(samples), frame, Spans(frame.spans))
    assert evaluation.throughout()[0] is evaluation.recovers() is Answer.UNKNOWN


def test_only_one_module_builds_the_result_of_a_window():
    sources = (ROOT / "runner/judge").rglob("*.py")
    builders = {file.name for file in sources if re.search(r"\bResolution\(", file.read_text())}
    assert builders == {"window_result.py", "sample_results.py"}  # the second defines it
