"""A held run says how far an optional fault took effect."""

import pytest

from runner.reports.digest.passes import fault_items


@pytest.mark.parametrize("agrees", [[], [False], [True], [False, True]], ids=str)
def test_a_fault_that_hit_some_node_is_not_called_untriggered(agrees):
    fault = {"name": "stall", "kind": "fsync", "evidence": [{"agrees": one} for one in agrees]}
    (item,) = fault_items({"faults": [fault]}, is_brief=True)
    assert ("never triggered" in item.text) is not any(agrees)
