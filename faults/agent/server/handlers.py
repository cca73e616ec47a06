"""The agent's request server. It replies once to each request, or forwards it to the monitor process.

This module only connects the components that implement the requests.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, Protocol

from faults.agent.address_aliases import Alias
from faults.agent.clock.reconciler import Clocks, ClockTracer
from faults.agent.conditions.cuts.receiver_tables import ReceiverPartitions, ssh_connection
from faults.agent.conditions.kind import Host
from faults.agent.conditions.limits.reconciler import LimitsReconciler
from faults.agent.conditions.limits.usage import Usage
from faults.agent.conditions.registry import make_reconcilers
from faults.agent.discovery.location import NodeLocation, host_addresses
from faults.agent.discovery.lookup import read_description
from faults.agent.discovery.remote_nodes import read_peers
from faults.agent.disks.overlay import is_real_root, protect
from faults.agent.event_loop import Loop, now
from faults.agent.kernel.members import ExcludedProcesses
from faults.agent.kernel.spawn import Stdio
from faults.agent.lab_network import Lab
from faults.agent.node_state import Node, read_env, read_spec
from faults.agent.processes.auxiliary_commands import Command, execute
from faults.agent.processes.crash_watch import CrashWatch
from faults.agent.processes.executables import identify, in_steps
from faults.agent.processes.invocations import describe_nodes
from faults.agent.processes.reconciler import Nodes
from faults.agent.processes.replacement import finish_replacement, finish_start
from faults.agent.processes.spawner_client import Spawner
from faults.agent.protocol.channel import Channel
from faults.agent.protocol.json_lines import LineReader, LineWriter, encode
from faults.agent.protocol.reply import Refused, Reply
from faults.agent.protocol.request_fields import command_field, read_line, string_field, string_mapping_field
from faults.agent.scheduling.schedule import StaleGeneration
from faults.agent.scheduling.timeline import Timeline
from faults.agent.server.host_features import machine_facts
from faults.agent.server.undo_handlers import undo_all
from faults.agent.tracking.alias_watch import AliasWatch
from faults.agent.tracking.attachment import AttachedNodes
from faults.agent.tracking.tracker import NodeTracker, describe
from faults.agent.undo import Record, UndoLog

_SWITCH = "@switch"
_MONITOR_SUFFIXES = (b'"monitor":true}', b'"monitor": true}')
"""Line suffixes that identify a request for the monitor process without parsing it."""
_OWN_REPLIES = (b'{"id":0,', b'{"id": 0,')
"""Prefixes of the monitor process's replies to the agent's own requests (ID 0)."""


class NodeClaims(Protocol):
    """A daemon's exclusive claims on its nodes, which keep other runs from injecting faults into them."""

    def take(self, places: Iterable[NodeLocation]) -> None:
        """Claim exactly these nodes. Raises Refused if another run has claimed one of them."""

    def follow(self, places: Iterable[NodeLocation]) -> None:
        """Update the claims after nodes have moved."""


class Server:
    """An agent, which runs until its channel closes.

    ``monitor_fd`` is the socket to the monitor process, or None. With a ``run`` ID, the agent discovers
    existing nodes through ``attach``. Otherwise it creates nodes in its own namespaces.
    """

    def __init__(
        self,
        loop: Loop,
        channel: Channel,
        *,
        rootless: bool,
        undo: UndoLog,
        tracer: ClockTracer | None,
        no_tracer_reason: str,
        monitor_fd: int | None,
        no_monitor_reason: str,
        run: str | None = None,
        claims: NodeClaims | None = None,
    ) -> None:
        """Create and connect the agent's components, then start reading requests from ``channel``.

        Without a ``run`` ID, the agent creates its own network of local nodes (the lab). With one, it
        attaches to existing nodes. The ``no_…_reason`` texts explain a missing clock tracer or monitor
        process.
        """
        self._claims = claims
        self._rootless = rootless
        self._has_tracer = tracer is not None
        self._loop = loop
        self._channel = channel
        self._undo = undo
        self.foreign = ExcludedProcesses()
        """The processes that never belong to a node."""
        self._lab = Lab() if run is None else None
        self._clocks = Clocks(self._loop, tracer, no_tracer_reason, self.emit, undo)
        self._spawners: dict[str, Spawner] = {}
        """The fork servers by name."""
        self._nodes = Nodes(self._loop, self.emit, self.foreign, self._clocks, self._spawners, undo)

        # Apply the faults: each reconciler applies one kind, and the timeline decides when.
        self._reconcilers = make_reconcilers(Host(loop, self.emit, self._nodes, undo, run))
        self._host_capabilities: dict[str, Any] = {}
        limits = next(
            reconciler for reconciler in self._reconcilers if isinstance(reconciler, LimitsReconciler)
        )
        self._usage = Usage(self._loop, self._nodes, limits)
        cuts = ReceiverPartitions(run, undo, ssh_connection()) if run is not None else None
        self._timeline = Timeline(self._loop, self.emit, self._nodes, self._clocks, self._reconcilers, cuts)

        # Discover existing nodes, follow them when they restart or move, and detect crashes.
        self._attached = AttachedNodes(self._nodes, self.foreign, undo)
        self._tracker = NodeTracker(
            loop, self.emit, self._nodes, self._attached, self._clocks, self._timeline
        )
        self._tracker.moved = self._on_nodes_moved
        self._alias_watch = AliasWatch(
            loop,
            lambda: self._nodes.places,
            self._on_addresses_changed,
            self._share_aliases,
            self._report_short_flows,
        )
        self._crashes = CrashWatch(
            loop, self.emit, self._nodes.all, self.foreign, lambda: self._timeline.next_at
        )
        self._clocks.pids_of = self._nodes.listed_pids
        self._ended = False

        # Connect to the monitor process, which observes the nodes, and then to the client.
        self._monitor: LineWriter | None = None
        self._no_monitor_reason = no_monitor_reason
        if monitor_fd is not None:
            self._monitor = LineWriter(self._loop, monitor_fd, self._monitor_exited)
            LineReader(self._loop, monitor_fd, self._from_monitor, self._monitor_exited)
        channel.open(self._handle_line, loop.stop)

    def run(self) -> None:
        """Serve requests until the agent is shut down (``bye`` or ``end``) or the client disconnects."""
        self._loop.run()
        if self._ended:
            self._channel.drain()
        else:  # the client is gone, but keep the nodes' data for inspection
            self._nodes.storage.close()

    @property
    def has_conditions(self) -> bool:
        """Whether any condition is active or scheduled, so that healing would have an effect."""
        return self._timeline.has_conditions

    @property
    def lease_left(self) -> float:
        """The seconds until the lease of the active faults expires, or 0 without a lease."""
        return self._timeline.lease_left

    @property
    def awaits_lease(self) -> bool:
        """Whether a lease is held, or the heal after its expiry has not been reported yet."""
        return self._timeline.awaits_lease

    def emit(self, event: str, **fields: Any) -> None:
        """Send an event."""
        self._channel.send(encode({"event": event, "at": round(now(), 6), **fields}))

    # --- request dispatch

    def _handle_line(self, line: bytes) -> None:
        """Handle a request, or forward it to the monitor process if its ``monitor`` field is true."""
        # Fast path: a line that ends with that field is forwarded without being parsed.
        if line.endswith(_MONITOR_SUFFIXES) and self._monitor:
            self._monitor.write(line)
            return
        try:
            request, non_finite = read_line(line)
            reply, action = Reply(self._channel, request["id"]), str(request["do"])
        except (ValueError, KeyError, TypeError, RecursionError):
            self.emit("problem", text="the agent ignored a line that is not a valid request")
            return
        if non_finite:
            reply.error(f"{action}: {non_finite} is not a finite number", "refused")
        elif request.get("monitor") is not True:
            self._dispatch(action, request, reply)
        elif self._monitor:
            self._monitor.write(line)
        else:
            reply.error(f"the monitor process is unavailable: {self._no_monitor_reason}", "missing")

    def _dispatch(self, action: str, request: Mapping[str, Any], reply: Reply) -> None:
        """Call the handler ``_do_ACTION``, and convert any exception to an error reply.

        A handler either returns the result to send, or returns None and replies later through ``reply``.
        """
        handler: Callable[..., Any] | None = getattr(self, f"_do_{action}", None)
        try:
            if handler is None:
                raise Refused(f"unknown request {action!r}", "missing")
            result = handler(request, reply)
            if result is not None:
                reply.ok(result)
        except Refused as problem:
            reply.error(str(problem), problem.kind)
        except KeyError as problem:
            reply.error(f"{action}: {problem} is missing", "refused")
        except LookupError as problem:
            reply.error(str(problem), "missing")
        except StaleGeneration as problem:
            reply.error(str(problem), "refused")
        except (TypeError, ValueError, AttributeError, ArithmeticError) as problem:
            reply.error(f"{action}: {problem}", "refused")
        except OSError as problem:
            file_suffix = f" ({problem.filename})" if isinstance(problem.filename, str) else ""
            reply.error(f"{action}: {problem.strerror or problem}{file_suffix}", "failed")
        except Exception as problem:  # always reply, or the client would wait forever
            reply.error(f"{action}: {type(problem).__name__}: {problem}", "failed")

    # --- requests: a handler returns the result, or None where the reply comes later

    def _do_hello(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Return the agent's clocks, capabilities and addresses.

        ``now`` is the monotonic time, and ``wall_ns`` is CLOCK_REALTIME at that instant. The runner repeats
        the request to estimate clock offsets. ``generation`` is that of the last accepted schedule. Each of
        ``capabilities`` is true, false or the reason why it is missing; ``links`` names the shaping
        mechanism, or is empty.
        """
        self._host_capabilities = self._host_capabilities or machine_facts(self._reconcilers)
        # The keys stand for partitions (nft) and clock skew (vdso).
        features = {
            "nft": self._timeline.can_cut,
            "vdso": self._has_tracer,
            "monitor": self._monitor is not None,
        }
        return {
            "pid": os.getpid(),
            "now": now(),
            "wall_ns": time.clock_gettime_ns(time.CLOCK_REALTIME),
            "capabilities": {**features, **self._host_capabilities},
            "addresses": host_addresses(),
            "rootless": self._rootless,
            "generation": self._timeline.generation,
            **self._channel.greeting(),
        }

    def _do_create(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Create the namespaces of new local ``nodes``, each a ``Spec``, and return their addresses."""
        if self._lab is None:
            raise Refused("a host agent does not support 'create'; use 'attach' for existing nodes")
        specs = [read_spec(raw) for raw in request["nodes"]]
        taken_names = set(self._nodes.all)
        for spec in specs:
            if spec.name in taken_names:
                raise Refused(f"there are two nodes named {spec.name!r}")
            taken_names.add(spec.name)
        for spec, location in zip(specs, self._lab.add(len(specs))):
            location.ports = spec.ports
            self._nodes.all[spec.name] = Node(spec, location)
        self._send_nodes_to_monitor()
        return {"addresses": {created.name: self._nodes[created.name].location.address for created in specs}}

    def _do_protect(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Make a ``folder`` read-only for the local nodes and their commands."""
        self._require_lab()
        protect(str(request["folder"]))
        return {}

    def _do_share(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Show a ``snapshot`` in a local ``node``'s data folder. Until ``mount``, ``upper`` gets writes."""
        self._require_lab()
        spec, volumes = self._nodes[request["node"]].spec, self._nodes.volumes
        if not spec.data:
            raise Refused(f"{spec.name} has no data folder")
        volumes.share(spec.name, spec.data, str(request["snapshot"]), str(request["upper"]))
        self._nodes.disks.resets[spec.name] = partial(volumes.discard_changes, spec.name, spec.data)
        return {"renames_folders": is_real_root()}

    def _do_mount(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Mount a local ``node``'s volume and overlay ahead of its start, because that can take long."""
        self._require_lab()
        spec = self._nodes[request["node"]].spec
        self._nodes.volumes.mount(spec.name, spec.data, spec.disk)
        return {}

    def _require_lab(self) -> None:
        if self._lab is None:
            raise Refused("a host agent mounts nothing")

    def _do_attach(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Discover existing nodes, start tracking them, and return their locations.

        Each of ``nodes`` is a ``Spec`` with the further fields of ``tracking.attachment``. The error kind is
        ``missing`` if a node was not found, ``refused`` if its ``find`` is ambiguous, and ``held`` if another
        run has it. The request is valid at any time: active cuts and link conditions apply at once, and the
        runner then sends the node's other conditions.
        """
        # Only an agent that creates its own nodes has a lab.
        if self._lab is not None:
            raise Refused("a local agent does not support 'attach'; use 'create'")
        new_nodes = self._attached.attach(request["nodes"], self._claims.take if self._claims else None)
        for node in new_nodes:
            self._nodes.peers.pop(node.name, None)  # the node may have moved here from another host
            self._tracker.register(node)
        self._alias_watch.start()
        self._on_addresses_changed()  # the new nodes may share a namespace with nodes that have link faults
        return {"nodes": describe(self._nodes, new_nodes)}

    def _do_leave(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Release nodes that have moved to another host.

        The agent reverts their conditions, but starts no node that is down. It uses their last addresses
        until the next ``peers``.
        """
        if self._lab is not None:
            raise Refused("a local agent does not support 'leave': its nodes cannot move to another host")
        # Nodes already listed as remote (``peers``) are skipped. The reply's ``left`` lists undo failures.
        names = [name for name in request["nodes"] if name not in self._nodes.peers]
        self._timeline.require_nodes(names)
        self._tracker.leave(names, lambda problems: reply.ok({"left": problems}))

    def _do_peers(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Replace the list of nodes on other hosts. The runner sends it before the first ``reconcile``.

        ``peers`` maps names to addresses. ``ports`` has their declared ports, which a cut from a node in a
        shared namespace needs. ``aliases`` has the rows of the other hosts' ``aliases`` events.
        """
        peers = read_peers(request["peers"], request.get("ports") or {}, self._nodes.all)
        self._nodes.peers.clear()
        self._nodes.peers.update(peers)
        self._alias_watch.set_remote(request.get("aliases") or ())
        self._on_addresses_changed()
        return {}

    def _on_addresses_changed(self) -> None:
        if not self._ended:
            self._timeline.follow_peers()
            self._send_nodes_to_monitor()

    def _share_aliases(self, aliases: list[Alias]) -> None:
        self.emit("aliases", aliases=aliases)

    def _report_short_flows(self, since: float, flows: list[tuple[Any, ...]]) -> None:
        if faulted := [flow for flow in flows if self._timeline.concerns(flow[0], moved=True)]:
            self.emit("short_flows", since=since, flows=faulted)

    def _do_refind(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Rediscover externally replaced nodes. Each value is a ``find`` as in ``attach``, or null.

        Null means that no replacement exists yet, and ``logs`` has new log paths. The request is valid even
        before the new container has started. The previous instance is restored and released, the active
        faults apply to the replacement, and a ``place`` event follows.
        """
        if self._lab is not None:
            raise Refused("a local agent does not support 'refind': its nodes are never replaced externally")
        self._timeline.require_nodes(request["nodes"])
        for name, log in string_mapping_field(request, "logs").items():
            if name in request["nodes"]:
                self._nodes[name].spec = self._nodes[name].spec._replace(log=log)
        self._tracker.rediscover(
            {name: None if raw is None else read_description(raw) for name, raw in request["nodes"].items()}
        )
        return {}

    def _do_replaced(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Resume the start of a node whose container the runner has replaced."""
        self._timeline.require_nodes([request["node"]])
        # ``gone`` is the runner's finding on whether the node's data was lost, and ``why`` its evidence.
        finish_replacement(self.emit, self._nodes[request["node"]], request["gone"], str(request["why"]))
        return {}

    def _do_start_ended(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Record the result of a start that the runner performed, and return whether it was interrupted."""
        self._timeline.require_nodes([request["node"]])
        return {"interrupted": finish_start(self._nodes[request["node"]], string_field(request, "error"))}

    def _do_resume_stop(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Take over a graceful stop from the runner.

        This answers a ``stop_due`` event, unless the platform performs the stop. ``running`` is whether the
        process ``pid`` still ran.
        """
        self._timeline.require_nodes([request["node"]])
        return {"running": self._nodes.resume_stop(request["node"], int(request["pid"]))}

    def _do_describe(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Update node specifications once addresses are known, effective from the next start."""
        specs = [read_spec(raw) for raw in request["nodes"]]
        self._timeline.require_nodes(updated.name for updated in specs)
        for spec in specs:
            node = self._nodes[spec.name]
            node.spec = spec
            node.location.ports = spec.ports or node.location.ports
        self._send_nodes_to_monitor()
        return {}

    def _do_spawner(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Start a fork server for nodes, and return its pid. ``spawner_client`` has its protocol."""
        name = str(request["name"])
        if name in self._spawners:
            raise Refused(f"the spawner {name!r} already exists")
        spawner = Spawner(self._loop, self.emit, name, exited=self._nodes.exited, lost=self._spawner_lost)
        try:
            argv = command_field(request)
            cwd, log = string_field(request, "cwd"), string_field(request, "log")
            spawner.start(argv, read_env(request), cwd, log)
        except OSError as problem:
            raise Refused(str(problem), "failed") from None
        self._spawners[name] = spawner
        return {"pid": spawner.pid}

    def _spawner_lost(self, name: str) -> None:
        """Forget a fork server that has exited, watch its nodes directly, and report the problem."""
        self._spawners.pop(name, None)
        self._nodes.orphan(name)
        self.emit("problem", text=f"the spawner {name} has exited: its nodes cannot be restarted")

    def _do_command(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Run a set-up command to completion, and reply with its exit code and output.

        With ``node``, it runs in that node's network namespace. The reply has ``code``, and at most 64 KiB of
        stdout in ``out``.
        """
        Command(self._loop, self.foreign, reply.either).run(
            command_field(request),
            env=read_env(request),
            cwd=string_field(request, "cwd"),
            namespace=self._namespace_of(request.get("node")),
            log=string_field(request, "log"),
            timeout=float(request.get("timeout") or 0),
        )

    def _do_exec(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Start a user's command, and reply with its pid.

        It runs in the network namespace of ``node``, or of the switch for ``@switch``. Its standard streams
        are paths of files or FIFOs. The event ``exec-exit`` reports its exit code.
        """
        execute(
            self._loop,
            self.foreign,
            self.emit,
            command_field(request),
            env=read_env(request),
            cwd=string_field(request, "cwd"),
            stdio=Stdio(*(string_field(request, name) for name in ("stdin", "stdout", "stderr"))),
            namespace=self._namespace_of(request.get("node")),
            answer=reply.either,
        )

    def _do_start(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Start nodes, and reply with their pids and errors once every start has finished.

        The active conditions apply to them. An attached node can be started only if it has a ``run`` command.
        """
        names = self._requested_nodes(request)
        pending = set(names)
        result: dict[str, dict[str, Any]] = {"pids": {}, "errors": {}}

        def on_start_result(name: str, pid: int | None, error: str | None) -> None:
            pending.discard(name)
            if error is not None:
                result["errors"][name] = error
            elif pid is not None:
                result["pids"][name] = pid
            if not pending:
                reply.ok(result)

        for name in names:
            self._nodes.start(name, why="first", done=on_start_result)
        if not names:
            reply.ok(result)

    def _do_stop(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Stop nodes permanently, and reply when their processes are gone."""
        names = self._requested_nodes(request)
        within = float(request.get("within", 5.0))
        self._nodes.stop(names, request.get("signal", "term"), within, partial(reply.ok, {}))

    def _do_members(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Return the pid, state and command name of each process of the requested nodes."""
        by_node = self._nodes.members(self._nodes[node] for node in self._requested_nodes(request))
        return {
            name: [{"pid": member.pid, "state": member.state, "comm": member.comm} for member in members]
            for name, members in by_node.items()
        }

    def _do_programs(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Reply with the hashes of the programs that the nodes run."""
        by_node = self._nodes.members(self._nodes[node] for node in self._requested_nodes(request))
        identify(
            self._loop,
            {name: [member.pid for member in members] for name, members in by_node.items()},
            reply.ok,
        )

    def _do_invocations(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Reply with what each process of the nodes executes and, with ``details``, how it was started.

        The details may hold secrets, so the runner never stores them.
        """
        nodes = [self._nodes[node] for node in self._requested_nodes(request)]
        work = describe_nodes(nodes, self._nodes.members(nodes), details=bool(request.get("details")))
        in_steps(self._loop, work, reply.ok)

    def _do_watched(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Return which nodes are watched for crashes, and which run without their program."""
        return self._crashes.coverage()

    def _do_clock(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Reply with the measured clock offset of each of the nodes' processes."""
        self._clocks.measure([self._nodes[name] for name in self._requested_nodes(request)], reply.either)

    def _do_usage(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Reply with the nodes' CPU, memory and disk measurements; see ``conditions.limits.usage``."""
        speeds = {name: int(speed) for name, speed in (request.get("speeds") or {}).items()}
        self._usage.measure(self._requested_nodes(request), speeds, reply.ok)

    def _do_renew(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Extend the lease of the active faults to ``lease`` seconds from now, and return its expiry time."""
        return {"until": self._timeline.renew(float(request["lease"]))}

    def _do_reconcile(self, request: Mapping[str, Any], reply: Reply) -> dict[str, Any]:
        """Replace the scheduled fault changes with the request's, whose version number is ``generation``.

        Each of ``changes`` has its time ``at``, a ``key`` that names it, a ``state`` and ``events``; see
        ``scheduling.timeline``. One invalid change rejects the whole request.
        """
        generation = int(request["generation"])
        self._timeline.reconcile(generation, request["changes"])
        return {"generation": generation}

    def _do_bye(self, request: Mapping[str, Any], reply: Reply) -> None:
        """Heal and shut down, and reply with whatever could not be undone. Attached nodes keep running."""
        self.end("bye", lambda problems: reply.ok({"left": problems}))

    def end(self, key: str, on_ended: Callable[[list[str]], None]) -> None:
        """Heal, stop the agent's own processes and stop serving. Pass undo failures to ``on_ended``.

        ``key`` labels the healing change in its event.
        """

        def stop_own_nodes(errors: list[str]) -> None:
            """Kill the nodes that the agent created, once pending operations end, then shut down."""
            # Discovered nodes were not created by the agent, and keep running.
            own_nodes = [name for name, node in self._nodes.all.items() if not node.location.is_discovered]
            self._nodes.when_quiet(
                lambda: self._nodes.stop(own_nodes, "kill", 0.0, partial(shut_down, errors))
            )

        def shut_down(errors: list[str]) -> None:
            """Close all components, undo the remaining records, report the failures, and stop the loop."""
            for spawner in list(self._spawners.values()):
                spawner.close()
            self._clocks.close()
            self._timeline.close()
            self._ended = True
            # A lab's records are undone outside its PID namespace, where the recorded PIDs are valid.
            failed_records: list[Record] = []
            if self._lab is None:
                _, failed_records = undo_all(self._undo.open(), self._undo.done)
            undo_errors = [
                f"{record['what']} (record {record['n']}): {record['why']}" for record in failed_records
            ]
            on_ended([*errors, *undo_errors])
            self._loop.stop()

        self._timeline.heal(key, stop_own_nodes)

    def _requested_nodes(self, request: Mapping[str, Any]) -> list[str]:
        """Return the request's nodes without duplicates, or all nodes if it omits ``nodes``."""
        requested: Iterable[str] | None = request.get("nodes")
        names = list(self._nodes.all if requested is None else dict.fromkeys(requested))
        self._timeline.require_nodes(names)
        return names

    def _namespace_of(self, node: str | None) -> int | None:
        """Return a node's network namespace descriptor, or None for the agent's own namespace."""
        if node is None or node == _SWITCH:
            return None
        self._timeline.require_nodes([node])
        return self._nodes[node].location.namespace

    def _on_nodes_moved(self) -> None:
        """Announce the nodes' new namespaces and addresses to other runs and the monitor process."""
        if self._claims:
            self._claims.follow(self._attached.places())
        self._send_nodes_to_monitor()

    # --- the monitor process

    def _from_monitor(self, line: bytes) -> None:
        """Forward a line of the monitor process to the client, unless it answers the agent itself."""
        if not line.startswith(_OWN_REPLIES):
            self._channel.send(line)

    def _send_nodes_to_monitor(self) -> None:
        """Send the monitor process the current locations and ports of all local and remote nodes."""
        if self._monitor is None:
            return
        nodes = [_describe_for_monitor(node) for node in self._nodes.all.values()]
        # List the nodes of other hosts without a namespace, in case they have moved away from this host.
        nodes += [{"name": name, "ns": None} for name in self._nodes.peers]
        # The addresses of the nodes on other hosts, which the protocol calls ``far``.
        remote = {
            name: location.addresses for name, location in self._nodes.peers.items() if location.address
        }
        ports = {name: dict(location.ports) for name, location in self._nodes.places.items()}
        request = {
            "do": "nodes",
            "nodes": nodes,
            "far": remote,
            "ports": ports,
            "aliases": [*self._alias_watch.aliases],
        }
        # The ID 0 marks a request of the agent itself.
        self._monitor.write(encode({"id": 0, "monitor": True, **request}))

    def _monitor_exited(self) -> None:
        if self._monitor is not None:
            self._monitor, self._no_monitor_reason = None, "it has exited"
            self.emit("problem", text="the monitor process has exited: the nodes are no longer observed")


def _describe_for_monitor(node: Node) -> dict[str, Any]:
    """Describe a node of this host for the monitor process's ``nodes`` request."""
    location = node.location
    description: dict[str, Any] = {
        "name": node.name,
        "address": location.address,
        "ns": f"/proc/{os.getpid()}/fd/{location.namespace}",  # the path of its network namespace
        "others": location.others,  # its secondary addresses
        "data": node.spec.data,
        "log": node.spec.log,
        "contained": isinstance(location, NodeLocation) and location.contained,
    }
    if location.shared:  # a shared namespace does not identify the node, so list its processes
        description["pids"] = sorted(node.known)
    elif location.subnets:
        description["subnets"] = location.subnets
    if location.has_no_namespace:
        description["away"] = True
    return description | dict(location.cgroup_and_sandbox)
