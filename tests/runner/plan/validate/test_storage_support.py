"""Plans reject storage faults that the network cannot support."""

from dataclasses import replace

import pytest

from runner.plan.model import PlanError
from runner.plan.planner import make
from tests.builders.plans import nodes, scenario, step


@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        ("power_loss", {}),
        ("backup", {}),
        ("damage", {"flip": 1}),
        ("fsync", {"fail": True}),
        ("crash_point", {"log": "saved"}),
    ],
)
def test_the_data_of_an_existing_network_is_never_touched(kind, fields):
    local = scenario(step("x", kind, {"of": "n1", **fields}, "10s", "5s"))
    with pytest.raises(PlanError, match="does not support 'driver: attach'"):
        make(replace(local, network=replace(local.network, driver="attach")), nodes(4), 1)
