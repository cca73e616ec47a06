"""Fixtures that start an agent for a test and always stop it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.builders.agent_client import Agent
from tests.builders.agent_lab import Lab, started_as
from tests.builders.monitor_lab import MonitorClient


@pytest.fixture
def agent() -> Iterator[Agent]:
    with Agent() as started:
        yield started


@pytest.fixture
def lab(agent: Agent) -> Iterator[Lab]:
    """Six running nodes."""
    instance = Lab(agent, 6)
    yield instance
    instance.close()


@pytest.fixture(params=["root", "nobody"])
def anyones(request: pytest.FixtureRequest) -> Iterator[Agent]:
    """An agent of root, and one of an ordinary user."""
    with started_as(request.param) as started:
        yield started


@pytest.fixture
def monitor(lab):
    """A monitor process for the test's ``lab``. It must exit cleanly."""
    client = MonitorClient(lab)
    yield client
    assert client.close() == 0
