"""Fact history that was not retained is unknown, never an empty history that passes."""

import pytest

from runner.evidence.observed.fact_history import FactHistory, HistoryNotRetained

REPORTS = [("n1", {"height": 7, "mood": "good", "final": [3, "aa"]}, {})]


@pytest.fixture
def memory():
    history = FactHistory(frozenset({"height"}))
    history.record(1.0, REPORTS)
    history.record(2.0, [("n1", {"height": None, "mood": None, "final": None}, {})])
    return history


def test_history_is_retained_for_a_fact_that_was_requested_in_advance(memory):
    assert memory.number("height", "n1", 1.0) == 7
    assert memory.decreases.get("height", ()) == ()


@pytest.mark.parametrize(
    "ask",
    [
        lambda memory: memory.series("final"),
        lambda memory: memory.ledgers.get("final"),
        lambda memory: memory.decreases.get("final", ()),
        lambda memory: memory.texts.get("mood"),
        lambda memory: memory.interval_estimators.get("final"),
    ],
)
def test_reading_fact_history_that_was_not_retained_raises_an_error(memory, ask):
    with pytest.raises(HistoryNotRetained):
        ask(memory)
    everything = FactHistory()
    everything.record(1.0, REPORTS)
    ask(everything)
