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
    assert store.outcome(verdict) == outcome, verdict["reasons"]
