"""The load generator's request handlers. Each request names its workload in ``load``.

Every host receives every workload, because a host that sends nothing may still read writes back.
"""

from __future__ import annotations

import resource
import socket
from collections.abc import Callable

from faults.agent.protocol.reply import Refused
from faults.agent.worker.agent_stream import AgentStream
from faults.agent.worker.dispatch import Request, dispatch_request
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload import number_ranges
from faults.agent.workload.generator import Workload
from faults.agent.workload.overload.requests import Overloads
from faults.agent.workload.scheduler import RequestScheduler

_MAX_CONNECTIONS = 256
"""Connection limit per node and workload; lowered to fit RLIMIT_NOFILE."""


class WorkloadServer:
    """All workloads by name, sharing one connection to the monitor process."""

    def __init__(self, loop: MonitorLoop, connection: socket.socket) -> None:
        self._loop = loop
        self._link = AgentStream(loop, connection, self._handle_line, loop.stop)
        self._nodes = WatchedNodes()
        self._scheduler = RequestScheduler(loop)
        self._workloads: dict[str, Workload] = {}
        self._overloads = Overloads(loop, self._nodes, self._scheduler, self._workloads)
        self._nodes.on_change(self._on_namespaces_replaced)
        self._handlers: dict[str, Callable[[Request], None]] = {
            "nodes": self._do_nodes,
            "load": self._do_load,
            "unload": self._do_unload,
            "hand_over": self._do_hand_over,
            "acknowledged": self._do_acknowledged,
            "seek": self._do_seek,
            "drop": self._do_drop,
            "overload": self._overloads.send,
            "recall": self._overloads.recall,
            "relieve": self._do_relieve,
        }

    def _handle_line(self, line: bytes) -> None:
        dispatch_request(self._link, line, self._handlers, "the load generator")

    def _do_nodes(self, request: Request) -> None:
        self._nodes.put(request.fields["nodes"])
        request.ok({})

    def _do_load(self, request: Request) -> None:
        """Start a workload, sharing half of the open-file limit among its streams and readers.

        ``at``, ``every`` and ``timeout`` schedule the requests, ``prefix`` begins their keys, and ``seed``
        determines their words. Each of ``streams``, ``reads``, ``finds`` and ``walks`` has a ``node`` and a
        request (see ``transports``). A stream also has its index, ``stream``. ``executions`` lists the
        endpoints that report how their nodes ran EVM contracts.
        """
        name = str(request.fields["load"])
        if name in self._workloads:
            raise Refused(f"the workload {name!r} already exists")
        # Each stream and reader has its own connections. The extra share also keeps the divisor above 0.
        transport_count = (
            len(request.fields.get("streams") or ()) + len(request.fields.get("reads") or ()) + 1
        )
        soft_limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        descriptor_budget = soft_limit // 2
        min_connections = 4
        max_connections = max(min_connections, min(_MAX_CONNECTIONS, descriptor_budget // transport_count))
        self._workloads[name] = Workload(
            self._loop, self._nodes, self._scheduler, self._link.send, request, max_connections
        )
        request.ok({})

    def _on_namespaces_replaced(self, names: frozenset[str]) -> None:
        for workload in self._workloads.values():
            workload.moved(names)

    def _workload_of(self, request: Request) -> Workload:
        name = str(request.fields["load"])
        workload = self._workloads.get(name)
        if workload is None:
            raise Refused(f"there is no workload {name!r}", "missing")
        return workload

    def _do_unload(self, request: Request) -> None:
        """Stop a workload's requests, and reply with each node's ``sent`` once all outcomes are reported."""
        self._workload_of(request).stop(request.ok)

    def _do_hand_over(self, request: Request) -> None:
        """Hand nodes over to another host's load generator; ``of`` maps each to its first request there.

        The other generator reads blocks from the beginning, because duplicate detection needs the whole
        chain.
        """
        self._workload_of(request).hand_over(request.fields["of"])
        request.ok({})

    def _do_acknowledged(self, request: Request) -> None:
        """Look up the keys that were acknowledged on other hosts."""
        self._workload_of(request).relayed(request.fields["keys"])
        request.ok({})

    def _do_seek(self, request: Request) -> None:
        """Start the final read-back of the keys in ``of`` and ``optional``, and reply when it ends.

        Both map a stream to ranges of request numbers. ``streams`` has the key lookups; without them, the
        chains are audited. The reply maps each of ``nodes`` to true, or to the reason for an incomplete read.
        """
        required, optional = (
            {int(stream): number_ranges.read(text) for stream, text in ranges_by_stream.items()}
            for ranges_by_stream in (request.fields["of"], request.fields.get("optional") or {})
        )
        within_s = request.seconds("within", 30.0)
        self._workload_of(request).read_back(
            required,
            within_s,
            lookup_specs=request.fields.get("streams") or (),
            done=request.ok,
            optional_keys=optional,
        )

    def _do_drop(self, request: Request) -> None:
        """Close and forget a workload, if it exists."""
        workload = self._workloads.pop(str(request.fields["load"]), None)
        if workload is not None:
            workload.close()
        request.ok({})

    def _do_relieve(self, request: Request) -> None:
        """End all overloads at once."""
        self._overloads.close()
        request.ok({})

    def close(self) -> None:
        """Close all workloads and release their resources."""
        self._overloads.close()
        for workload in self._workloads.values():
            workload.close()
        self._scheduler.close()
        self._nodes.close()
