"""Conformance bench for a two-host driver: the ``AttachBench`` network, managed by two agents."""

from __future__ import annotations

from runner.networks.base import Driver
from tests.conformance.attach_bench import AttachBench
from tests.conformance.cuttable_pipes import Cuttable
from tests.two_hosts import TwoHosts


class TwoHostsBench(AttachBench):
    """Two nodes on one host and three on the other."""

    def driver(self) -> Driver:
        """A new driver of both."""
        return _TwoHosts(self, self._network)


class _TwoHosts(Cuttable, TwoHosts):
    """The driver itself."""
