"""A rejecting cut needs a refusal from the time when it was active."""

import pytest

from tests.runner.verification.test_link_faults import SIDES, fault, healthy_journal


@pytest.mark.parametrize(
    ("since", "until", "effective"), [(11, 11.1, True), (9, 11, None), (19.5, 20.2, None)]
)
def test_a_refusal_counts_only_inside_the_fault(since, until, effective):
    journal = healthy_journal().step("bad", "cut", 10.0, 20.0, claims=("rejected",))
    journal.model(10.0, {"rejects": {"blocks": SIDES, "cut": [[0, 1, {"ports": []}]]}}).model(20.0, {})
    journal.add("rejected", until, trial="bad", pair=["n1", "n3"], to=until, **{"from": since})
    assert fault(journal)[0].effective is effective
