"""Driver-to-agent connections that tests can break, for all drivers of existing networks."""

from __future__ import annotations

from runner.networks.agents.reconnecting_link import Pipe
from runner.networks.agents.transports import AgentWay
from runner.networks.description import Network
from runner.networks.existing_base import FoundDriver


class Pipes:
    """The part of a bench that has the pipes in its hands."""

    def __init__(self) -> None:
        self._pipes: list[Pipe] = []
        self.hindered = False

    def made(self, pipe: Pipe) -> Pipe:
        """A pipe that a driver made."""
        self._pipes.append(pipe)
        return pipe

    def cut(self) -> None:
        """End every pipe."""
        pipes, self._pipes = self._pipes, []
        for pipe in pipes:
            pipe.end()

    def hinder(self, hindered: bool) -> None:
        """Block or unblock new connections to the agent."""
        self.hindered = hindered


class Cuttable(FoundDriver):
    """A driver with its pipes in the bench's hands."""

    def __init__(self, bench: Pipes, network: Network) -> None:
        super().__init__(network, folder="/")
        self._bench = bench

    def _pipe(self, way: AgentWay) -> Pipe:
        if self._bench.hindered:
            raise ConnectionRefusedError(111, "the way is cut")
        return self._bench.made(super()._pipe(way))
