"""``--brief`` ends a recovered trial although one of its faults had no effect."""

from types import SimpleNamespace

import pytest

from runner.engine import early_end
from runner.predicates.predicate import Answer
from runner.records.verdict import FaultVerdict, Interval
from tests.builders.journals import expect, scenario


@pytest.mark.parametrize(
    ("effective", "healed", "at", "result"),
    [
        (True, True, 5.0, "decided"),
        (None, None, 5.0, ""),
        (None, None, 9.0, "decided"),
        (False, True, 9.0, "decided"),
        (True, None, 9.0, ""),
        (None, False, 9.0, ""),
    ],
)
def test_only_evidence_that_may_still_come_is_awaited(monkeypatch, effective, healed, at, result):
    fault = FaultVerdict("f", "pause", ("n1",), (Interval(1.0, None, 2.0),), "plan", effective, healed)
    recovered = SimpleNamespace(
        name="after faults", phase="after", state="held", answer=Answer.HELD, verdict="held"
    )
    verdict = SimpleNamespace(expectations=[recovered], faults=[fault])
    monkeypatch.setattr(early_end, "judge", lambda *_, **__: verdict)
    monkeypatch.setattr(early_end, "closes_at", lambda *_: 2.0)
    watch = SimpleNamespace(pending=lambda now: [recovered])
    check = early_end.EarlyEnd("decided", scenario(expect("after", "up", of="faults")), watch)
    assert check.check(None, at, at, []) == result
