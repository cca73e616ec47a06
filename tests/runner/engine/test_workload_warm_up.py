"""The wait for a workload's clients."""

import pytest

from runner.engine.workload_warm_up import WarmUp


@pytest.mark.parametrize(
    ("outcomes", "waits"),
    [
        ({"refused": {"unfunded": "0"}}, True),
        ({"refused": {"no funds": "0"}, "causes": {"client_failed": "0"}}, False),
        ({"acked": "0"}, False),
    ],
)
def test_senders_that_need_funds_are_awaited_until_each_is_acknowledged(outcomes, waits):
    warm_up = WarmUp(0.0, ["n1", "n2"], {}, 30.0, funding_s=60.0)
    warm_up.handle_event({"event": "load", "nodes": {"n1": {"acked": "0"}, "n2": outcomes}})
    assert bool(warm_up.awaited_client(80.0)) == waits
    assert not warm_up.awaited_client(91.0)
