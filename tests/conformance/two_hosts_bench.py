"""A driver of two hosts on the bench: the network of ``AttachBench``, which two agents have in hand."""

from __future__ import annotations

from runner.networks.base import Driver
from tests.conformance.attach_bench import AttachBench
from tests.conformance.cuttable_pipes import Cuttable
from tests.two_hosts import TwoHosts


class TwoHostsBench(AttachBench):
    """Two nodes on the one host and three on the other."""

    def driver(self) -> Driver:
        """A new driver of both."""
        return _TwoHosts(self, self._network)


class _TwoHosts(Cuttable, TwoHosts):
    """The driver itself."""
