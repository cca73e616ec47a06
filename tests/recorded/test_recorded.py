import pytest

from tests.recorded import store

RUNS = [
    pytest.param(key, number, outcome, id=f"{key.replace('::', ':')}-{number}")
    for key, outcomes in store.outcomes().items()
    for number, outcome in enumerate(outcomes)
]


@pytest.mark.parametrize(("key", "number", "outcome"), RUNS)
def test_a_recorded_run_keeps_its_outcome(key, number, outcome):
    verdict = store.judged(store.files_of(key, number))
    expected = {kind: value for kind, value in outcome.items() if value}
    assert store.outcome(verdict) == expected, verdict["reasons"]


def test_every_entry_has_an_outcome():
    assert RUNS
    assert all(store.outcomes().values())
