import pytest

from tests.agent.workload.evm.world import World


@pytest.fixture
def world(monkeypatch):
    return World(monkeypatch)
