"""A cluster that is not prepared for trials is refused before anything is deployed."""

from types import SimpleNamespace

import pytest

from runner.networks.base import NetworkError
from runner.networks.kubernetes import rbac


@pytest.mark.parametrize(("is_allowed", "namespace"), [(False, "seatrial"), (True, "default")])
def test_missing_rights_or_agents_namespace_are_not_worth_a_repeat(monkeypatch, is_allowed, namespace):
    monkeypatch.setattr(rbac, "_is_allowed", lambda *_: is_allowed)
    cluster = SimpleNamespace(list=lambda _: ([{"metadata": {"name": namespace}}], ""))
    with pytest.raises(NetworkError) as refusal:
        rbac.require_for_deployment(cluster, "seatrial")
    assert refusal.value.cause == "not_created"
