"""The load generator's request handlers."""

from __future__ import annotations

import resource
import socket
from collections.abc import Callable

from faults.agent.monitor.agent_stream import AgentStream
from faults.agent.monitor.dispatch import Request, dispatch_request
from faults.agent.monitor.event_loop import MonitorLoop
from faults.agent.monitor.node_registry import WatchedNodes
from faults.agent.reply import Refused
from faults.agent.workload import number_ranges
from faults.agent.workload.generator import Workload
from faults.agent.workload.scheduler import RequestScheduler

_MOST_CONNECTIONS = 256
"""Connection limit per node and workload; lowered to fit RLIMIT_NOFILE."""


class WorkloadServer:
    """All workloads by name, sharing one connection to the monitor process."""

    def __init__(self, loop: MonitorLoop, connection: socket.socket) -> None:
        self._loop = loop
        self._link = AgentStream(loop, connection, self._handle_line, loop.stop)
        self._nodes = WatchedNodes()
        self._turns = RequestScheduler(loop)
        self._loads: dict[str, Workload] = {}
        self._nodes.on_change(self._moved)
        self._known: dict[str, Callable[[Request], None]] = {
            "nodes": self._do_nodes,
            "load": self._do_load,
            "unload": self._do_unload,
            "hand_over": self._do_hand_over,
            "acknowledged": self._do_acknowledged,
            "seek": self._do_seek,
            "drop": self._do_drop,
        }

    def _handle_line(self, line: bytes) -> None:
        dispatch_request(self._link, line, self._known, "the load generator")

    def _do_nodes(self, request: Request) -> None:
        self._nodes.put(request.fields["nodes"])
        request.ok({})

    def _do_load(self, request: Request) -> None:
        name = str(request.fields["load"])
        if name in self._loads:
            raise Refused(f"the workload {name!r} already exists")
        streams = len(request.fields.get("streams") or ()) + len(request.fields.get("reads") or ()) + 1
        files = resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 2
        max_connections = max(4, min(_MOST_CONNECTIONS, files // streams))
        self._loads[name] = Workload(
            self._loop, self._nodes, self._turns, self._link.send, request, max_connections
        )
        request.ok({})

    def _moved(self, names: frozenset[str]) -> None:
        for load in self._loads.values():
            load.moved(names)

    def _load(self, request: Request) -> Workload:
        name = str(request.fields["load"])
        load = self._loads.get(name)
        if load is None:
            raise Refused(f"there is no workload {name!r}", "missing")
        return load

    def _do_unload(self, request: Request) -> None:
        self._load(request).stop(request.ok)

    def _do_hand_over(self, request: Request) -> None:
        self._load(request).hand_over(request.fields["of"])
        request.ok({})

    def _do_acknowledged(self, request: Request) -> None:
        self._load(request).relayed(request.fields["keys"])
        request.ok({})

    def _do_seek(self, request: Request) -> None:
        of = {int(stream): number_ranges.read(text) for stream, text in request.fields["of"].items()}
        within = request.seconds("within", 30.0)
        self._load(request).read_back(of, within, request.fields.get("streams") or (), request.ok)

    def _do_drop(self, request: Request) -> None:
        load = self._loads.pop(str(request.fields["load"]), None)
        if load is not None:
            load.close()
        request.ok({})

    def close(self) -> None:
        """Close all workloads and release their resources."""
        for load in self._loads.values():
            load.close()
        self._turns.close()
        self._nodes.close()
