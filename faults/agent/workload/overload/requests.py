"""Handles the requests ``overload`` and ``recall``. Each replies once, when all its nodes have a result."""

from __future__ import annotations

import resource
from collections.abc import Callable, Mapping
from functools import partial
from time import monotonic
from typing import Any, Union

from faults.agent.protocol.reply import Refused
from faults.agent.worker.dispatch import Request
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload import number_ranges
from faults.agent.workload.generator import Workload
from faults.agent.workload.keys import validate_prefix
from faults.agent.workload.large_values import words_of
from faults.agent.workload.overload.clients import LargeWrites, RisingReads, RisingWrites
from faults.agent.workload.overload.ramp import Ramp
from faults.agent.workload.scheduler import RequestScheduler
from faults.agent.workload.transports import Done, Transport, TransportFactory

_LOOK_S = 0.1
_LOOKUP_CONNECTIONS = 16
_FOUND = ("of", "unconfirmed", "missing", "wrong", "twice")
Client = Union[LargeWrites, RisingReads, RisingWrites]


class Overloads:
    """The overloads in progress. ``workloads`` are the running ones, by their IDs."""

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        scheduler: RequestScheduler,
        workloads: Mapping[str, Workload],
    ) -> None:
        self._loop, self._nodes, self._scheduler, self._workloads = loop, nodes, scheduler, workloads
        self._running: dict[Request, Callable[[], None]] = {}
        """Each request without a reply → what releases its resources."""

    def send(self, request: Request) -> None:
        """Send the requests of ``streams``, and reply with the outcomes at each of their ``nodes``.

        A stream has read ``calls``, or else the fields of a write as in ``load``, with keys that begin with
        ``prefix``. Its load rises to ``most`` requests in flight within ``seconds``, unless it has the
        ``numbers`` of large values. ``ids`` names the workload whose clients it shares.
        """
        clients: dict[str, Client] = {}

        def close() -> None:
            for client in clients.values():
                client.close()

        try:
            for spec in request.fields["streams"]:
                clients[spec["node"]] = self._client(request, spec)
        except BaseException:
            close()
            raise
        self._running[request] = close
        self._watch(request, clients, {})

    def _watch(self, request: Request, clients: Mapping[str, Client], results: dict[str, Any]) -> None:
        if request not in self._running:
            return
        for node, client in clients.items():
            client.look(monotonic())
            if node not in results and (result := client.report()) is not None:
                results[node] = result
        if len(results) == len(clients):
            self._reply(request, results)
        else:
            self._loop.at(monotonic() + _LOOK_S, partial(self._watch, request, clients, results))

    def _reply(self, request: Request, results: Mapping[str, Any]) -> None:
        if request in self._running:
            self._running.pop(request)()
            request.ok({"nodes": results})

    def _client(self, request: Request, spec: Mapping[str, Any]) -> Client:
        fields, timeout = request.fields, request.seconds("timeout", 5.0)
        descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 2 // len(fields["streams"])
        most = max(1, min(descriptors, int(request.number("most", default=16, least=1, most=65536))))
        ramp = Ramp(self._loop, seconds=request.seconds("seconds", 1.0), most=most, timeout=timeout)
        if "calls" in spec:
            return RisingReads(self._loop, self._nodes, ramp, most, spec["calls"])
        prefix, words = validate_prefix(fields["prefix"]), words_of(fields["seed"], fields.get("grows"))

        def open_transport(done: Done) -> Transport:
            if spec.get("evm") is None and spec.get("program") is None:
                return TransportFactory(self._loop, self._nodes, words, prefix, most).create(spec, done)
            # A second client would use the nonces of the first.
            shared = (one.share(spec["node"], words, done) for one in self._workloads_of(request))
            if (transport := next(filter(None, shared), None)) is None:
                raise Refused(f"node {spec['node']}: the workload has no client here", "missing")
            return transport

        if "numbers" in spec:
            return LargeWrites(self._loop, spec, prefix, timeout, open_transport)
        return RisingWrites(ramp, prefix, int(spec["stream"]), open_transport)

    def _workloads_of(self, request: Request) -> list[Workload]:
        return [self._workloads[one] for one in request.fields.get("ids", ()) if one in self._workloads]

    def recall(self, request: Request) -> None:
        """Read back the keys in ``of``, with ``walks`` or the key lookups in ``streams``, as ``seek`` does.

        Each of the reply's ``nodes`` has its ``result``, and the parts of its ``found`` events.
        """
        fields = request.fields
        found: dict[str, dict[str, Any]] = {}

        def collect(event: dict[str, Any]) -> None:
            if event["event"] == "found" and (event.get("audit") or not fields.get("walks")):
                own = found.setdefault(event["node"], {})
                own["height"] = event.get("height", own.get("height"))
                for name in _FOUND:
                    own.setdefault(name, []).append(event.get(name) or {})

        def done(reply: Mapping[str, Any]) -> None:
            results = {node: {**found.get(node, {}), "result": one} for node, one in reply["nodes"].items()}
            self._loop.at(0.0, partial(self._reply, request, results))  # not from the workload's own timer

        lookups = fields.get("streams") or ()
        request.fields = {**fields, "streams": ()}
        reader = Workload(self._loop, self._nodes, self._scheduler, collect, request, _LOOKUP_CONNECTIONS)
        self._running[request] = reader.close
        for workload in self._workloads_of(request):
            reader.learn_from(workload)
        keys = {int(stream): number_ranges.read(text) for stream, text in fields["of"].items()}
        reader.read_back(keys, request.seconds("within", 30.0), lookups, done)

    def close(self) -> None:
        """End all overloads, whose requests then fail."""
        running, self._running = self._running, {}
        for request, close in running.items():
            close()
            request.failed(Refused("the overload was ended early", "failed"))
