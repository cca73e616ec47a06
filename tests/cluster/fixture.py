"""The fixtures ``cluster`` and ``lone_cluster``. All test workers on this machine share one cluster."""

from __future__ import annotations

import contextlib
import fcntl
import os
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.cluster import layout, lifecycle

if TYPE_CHECKING:
    from tests.cluster.client import Cluster


@pytest.fixture(scope="session")
def running_cluster() -> Iterator[Cluster]:
    """The cluster whose kubeconfig SEATRIAL_CLUSTER names, else one that is started here."""
    with found() as one:
        yield one


@contextlib.contextmanager
def found() -> Iterator[Cluster]:
    """The same outside of fixtures."""
    pytest.importorskip("kubernetes")
    from tests.cluster.client import Cluster

    if given := os.environ.get("SEATRIAL_CLUSTER"):
        yield Cluster(Path(given), own=False)
        return
    if why := lifecycle.unavailable_reason():
        pytest.skip(f"{why}; or name a cluster's kubeconfig in SEATRIAL_CLUSTER")
    with lifecycle.used():
        yield Cluster(layout.KUBECONFIG, own=True)


@pytest.fixture
def cluster(running_cluster: Cluster) -> Iterator[Cluster]:
    """A shared cluster whose hosts stay up. Other tests use it concurrently, in their own namespaces."""
    if not running_cluster.own:
        yield running_cluster
        return
    with lifecycle.locked(lifecycle.CALM, fcntl.LOCK_SH):
        yield running_cluster


@pytest.fixture
def lone_cluster(running_cluster: Cluster) -> Iterator[Cluster]:
    """A cluster for exclusive use, whose hosts may be powered off or disconnected."""
    if not running_cluster.own:
        pytest.skip("tests do not modify the nodes of an external cluster")
    with lifecycle.locked(lifecycle.CALM, fcntl.LOCK_EX):
        try:
            yield running_cluster
        finally:
            for machine in layout.MACHINES:
                lifecycle.plug(machine, into=True)
                lifecycle.restore_power(machine)
