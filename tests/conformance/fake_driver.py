"""An in-process network of two hosts with different clocks, each with a fake agent.

It represents multi-host drivers and daemon agents. The hosts share a simulated kernel state (partitions and
stopped processes). ``FakeAgent`` is one host's daemon.
"""

from __future__ import annotations

import json
import os
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, ClassVar

from faults.fault import NodeInfo
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError, OnEvent
from runner.networks.agents.reconnecting_link import Pipe, ReconnectingLink
from runner.networks.base import Held, Meanwhile, Missing, NetworkError, Report, describe_nodes, nothing
from runner.networks.description import Group, Network

NAMES = ("n1", "n2", "n3", "n4", "n5")
HOST_OF = {"n1": "east", "n2": "east", "n3": "west", "n4": "west", "n5": "west"}
TICK_S = 0.002


@dataclass
class Clock:
    """A host's monotonic clock, with an offset and a drift."""

    ahead_s: float
    ppm: float

    def now(self) -> float:
        """Return the clock's current time."""
        t = time.monotonic()
        return t + self.ahead_s + t * self.ppm * 1e-6


@dataclass
class World:
    """The kernel state of both hosts. ``cuts`` are enforced by the receiver's host."""

    cuts: dict[str, set[tuple[str, str]]] = field(default_factory=dict)
    status: dict[str, str] = field(default_factory=dict)
    clock_errors: dict[str, float] = field(default_factory=dict)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def reach(self) -> set[tuple[str, str]]:
        """Return the reachable pairs."""
        with self.lock:
            dropped = {p for pairs in self.cuts.values() for p in pairs}
        return {(a, b) for a in NAMES for b in NAMES if a != b} - dropped

    def footprint(self) -> dict[str, Any]:
        """Return the differences from the initial state."""
        with self.lock:
            cuts = {p for pairs in self.cuts.values() for p in pairs}
            return {"cuts": cuts, "status": dict(self.status), "clocks": dict(self.clock_errors)}


class FakeAgent:
    """One host's daemon: a thread that applies changes on schedule and heals when its lease expires."""

    def __init__(self, world: World, host: str, clock: Clock) -> None:
        self.world, self.host, self.clock = world, host, clock
        self.nodes = [n for n in NAMES if HOST_OF[n] == host]
        self.lock = threading.RLock()
        self.run = ""
        self.pid = id(self) & 0xFFFF
        self.seq = 0
        self.kept: list[dict[str, Any]] = []
        self.out: int | None = None
        self.pending: list[dict[str, Any]] = []
        self.generation = -1
        self.until: float | None = None
        self.peers: dict[str, list[str]] = {}
        self.hindered = False
        self.late_s = 0.0
        """How much later than asked it acts; a driver's suite must notice none, its own tests do."""
        self._ended = threading.Event()
        threading.Thread(target=self._keep, name=f"fake {host}", daemon=True).start()

    # -- the pipe

    def connect(self) -> Pipe:
        """A fresh pipe to it."""
        if self.hindered:
            raise ConnectionRefusedError(111, "the way is cut")
        agent_in, runner_out = os.pipe()
        runner_in, agent_out = os.pipe()
        threading.Thread(target=self._serve, args=(agent_in, agent_out), daemon=True).start()
        return Pipe(runner_in, runner_out)

    def cut(self) -> None:
        """Close the pipe that there is, without a word."""
        with self.lock:
            if self.out is not None:
                os.close(self.out)
            self.out = None

    def _serve(self, read: int, write: int) -> None:
        rest, mine = b"", False
        while data := self._read(read):
            *lines, rest = (rest + data).split(b"\n")
            for line in lines:
                request = json.loads(line)
                with self.lock:
                    if not mine:
                        mine = self._welcome(request, write)
                    elif self.out == write:
                        self._request(request)
        os.close(read)
        with self.lock:
            if self.out == write:
                self.cut()
            elif not mine:
                os.close(write)

    @staticmethod
    def _read(fd: int) -> bytes:
        try:
            return os.read(fd, 1 << 16)
        except OSError:
            return b""

    def _welcome(self, request: Mapping[str, Any], write: int) -> bool:
        """Return whether to accept a greeting. Missed events follow the reply."""
        if self.run and request.get("run") != self.run and (self.until or self.out is not None):
            text = f"this host is held by run {self.run}"
            os.write(write, json.dumps({"id": request["id"], "error": text, "kind": "held"}).encode() + b"\n")
            return False
        self.cut()
        self.run, self.out = request["run"], write
        self.kept = [e for e in self.kept if e["seq"] > request.get("seen", 0)]
        self._request(request)
        for event in self.kept:
            self._write(event)
        return True

    def _request(self, request: Mapping[str, Any]) -> None:
        if request["do"] == "ack":
            self.kept = [e for e in self.kept if e["seq"] > request["seq"]]
            return
        try:
            response = {"ok": getattr(self, f"_do_{request['do']}")(request)}
        except LinkError as error:
            response = {"error": str(error), "kind": error.kind}
        self._write({"id": request["id"], **response})
        if request["do"] == "bye":
            self.run, self.generation, self.kept = "", -1, []
            self.cut()

    def _write(self, message: Mapping[str, Any]) -> None:
        if self.out is not None:
            try:
                os.write(self.out, json.dumps(message).encode() + b"\n")
            except OSError:
                self.cut()

    def emit(self, event: str, **fields: Any) -> None:
        """An event, numbered and kept."""
        with self.lock:
            self.seq += 1
            message = {"event": event, "at": self.clock.now(), **fields, "seq": self.seq}
            self.kept.append(message)
            self._write(message)

    # -- requests

    def _do_hello(self, request: Mapping[str, Any]) -> dict[str, Any]:
        now = self.clock.now()
        return {
            "version": 1,
            "pid": self.pid,
            "now": now,
            "wall_ns": time.clock_gettime_ns(time.CLOCK_REALTIME),
            "capabilities": {"nft": True, "vdso": True, "netem": self.host == "east"},
            "rootless": False,
            "generation": self.generation,
        }

    def _do_attach(self, request: Mapping[str, Any]) -> dict[str, Any]:
        names = [n["name"] for n in request["nodes"]]
        missing = [n for n in names if n not in self.nodes]
        if missing:
            raise LinkError(f"no such node: {', '.join(missing)}", "missing")
        return {
            "nodes": {
                n: {"addresses": [address_of(n)], "pids": [100 + NAMES.index(n)], "netns": 1, "shared": False}
                for n in names
            }
        }

    def _do_peers(self, request: Mapping[str, Any]) -> dict[str, Any]:
        self.peers = dict(request["peers"])
        return {}

    def _do_renew(self, request: Mapping[str, Any]) -> dict[str, Any]:
        self.until = self.clock.now() + request["lease"]
        return {"until": self.until}

    def _do_members(self, request: Mapping[str, Any]) -> dict[str, Any]:
        names = request.get("nodes", self.nodes)
        return {n: [{"pid": 100 + NAMES.index(n), "state": self._letter(n), "comm": "fake"}] for n in names}

    def _letter(self, node: str) -> str:
        return {"paused": "T", "down": "Z"}.get(self.world.status.get(node, ""), "S")

    def _do_clock(self, request: Mapping[str, Any]) -> dict[str, Any]:
        errors = self.world.clock_errors
        return {
            n: [
                {
                    "pid": 1,
                    "offset_ns": int(errors.get(n, 0) * 1e9),
                    "error_ns": 1000,
                    "covered": True,
                    "why": "",
                }
            ]
            for n in request["nodes"]
        }

    def _do_sweep(self, request: Mapping[str, Any]) -> dict[str, Any]:
        with self.world.lock:
            lost = set(self.world.cuts.get(self.host, set()))
        names = list(NAMES)
        cut = [[names.index(a), names.index(b)] for a, b in lost]
        return {"at": self.clock.now(), "took_s": 0.0, "reach": {"blocks": [[n] for n in names], "cut": cut}}

    def _do_reconcile(self, request: Mapping[str, Any]) -> dict[str, Any]:
        if request["generation"] <= self.generation:
            raise LinkError("an older generation", "refused")
        self.generation = request["generation"]
        self.pending = sorted(request["changes"], key=lambda c: c["at"])
        return {"generation": self.generation}

    def _do_bye(self, request: Mapping[str, Any]) -> dict[str, Any]:
        self.pending, self.until = [], None
        self._apply({})
        return {"left": []}

    # -- the moment

    def _keep(self) -> None:
        while not self._ended.wait(TICK_S):
            with self.lock:
                now = self.clock.now()
                if self.until is not None and now > self.until:
                    self.until, self.pending = None, []
                    self._apply({})
                    self.emit("lease")
                while self.pending and self.pending[0]["at"] + self.late_s <= now:
                    self._begin(self.pending.pop(0))

    def _begin(self, change: Mapping[str, Any]) -> None:
        at = self.clock.now()
        self._apply(change["state"])
        self.emit(
            "began",
            at=at,
            done=self.clock.now(),
            asked=change["at"],
            generation=self.generation,
            key=change["key"],
            problems=[],
        )

    def _apply(self, state: Mapping[str, Any]) -> None:
        cuts = state.get("cuts") or {"blocks": [], "cut": []}
        blocks = cuts["blocks"]
        dropped = {
            (a, b) for i, j in cuts["cut"] for a in blocks[i] for b in blocks[j] if a != b and b in self.nodes
        }
        foreign = {a for a, _ in dropped} - set(self.nodes)
        assert foreign <= set(self.peers), f"{self.host} never received {foreign} as peers"
        status = {n: s["is"] for n, s in state.get("status", {}).items()}
        clocks = state.get("clocks", {})
        assert set(status) | set(clocks) <= set(self.nodes), "another host's nodes"
        before = {n: s for n, s in self.world.status.items() if n in self.nodes}
        with self.world.lock:
            self.world.cuts[self.host] = dropped
            for node in self.nodes:
                self.world.status.pop(node, None)
                self.world.clock_errors.pop(node, None)
            self.world.status |= status
            self.world.clock_errors |= {n: c["offset_s"] for n, c in clocks.items()}
        self._emit_status_changes(before, status)

    def _emit_status_changes(self, before: Mapping[str, str], status: Mapping[str, str]) -> None:
        event_names = {("paused", True): "paused", ("down", True): "down", ("paused", False): "resumed"}
        for node in self.nodes:
            old, new = before.get(node), status.get(node)
            if old == new:
                continue
            if old is not None:
                extra = {"pid": 1, "why": "heal"} if old == "down" else {"pids": [1], "leaked_s": 0.0}
                self.emit(event_names.get((old, False), "started"), node=node, **extra)
            if new is not None:
                extra = {"gone": [1]} if new == "down" else {"pids": [1]}
                self.emit(event_names[new, True], node=node, leaked_s=0.0, **extra)

    def close(self) -> None:
        """End it."""
        self._ended.set()
        self.cut()


def address_of(node: str) -> str:
    """The address of a node."""
    return f"10.99.0.{NAMES.index(node) + 1}"


class FakeDriver:
    """A driver of two hosts; see ``Driver`` for the contract."""

    lease_s: ClassVar[float] = 2.0

    def __init__(self, agents: Mapping[str, FakeAgent], names: Sequence[str] = NAMES) -> None:
        self._agents = agents
        self.network = Network("fake", (Group("nodes", tuple(names), find={"netns": "$name"}, run=("x",)),))
        self.nodes: Sequence[NodeInfo] = describe_nodes(self.network)
        self.link: Fleet
        self._open = False

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: OnEvent) -> None:
        """Reach both agents."""
        self.link = Fleet(on_event)
        self.link.place({n.name: HOST_OF.get(n.name, "west") for n in self.nodes})
        self._open = True
        try:
            for host, agent in self._agents.items():
                self.link.join(host, _link(host, agent, run, lease_s))
            nodes = [{"name": n.name, "find": {"netns": n.name}} for n in self.nodes]
            found = self.link.request("attach", nodes=nodes)["nodes"]
        except LinkError as error:
            kinds = {"missing": Missing, "held": Held}
            raise kinds.get(error.kind, NetworkError)(str(error)) from None
        self.nodes = tuple(replace(n, address=found[n.name]["addresses"][0]) for n in self.nodes)
        self.link.introduce({n: p["addresses"] for n, p in found.items()})

    def start(self, report: Report, meanwhile: Meanwhile = nothing) -> None:
        """Nothing is started."""

    def set_up_again(self, name: str) -> None:
        """Do nothing: there is no set-up."""

    def close(self) -> list[str]:
        """Heal and let go."""
        if not self._open:
            return []
        self._open = False
        try:
            left = list(self.link.request("bye")["left"])
        except LinkError:
            left = []
        self.link.close()
        return left

    def log_of(self, name: str) -> Path | None:
        """Return no log: fake nodes have none."""
        return None

    @property
    def agent_pid(self) -> int:
        """Return no PID: the fake agent is a thread."""
        return 0

    @property
    def genesis_at(self) -> float | None:
        """Return no genesis: there is no protocol time."""
        return None


def _link(host: str, agent: FakeAgent, run: str, lease_s: float) -> Callable[[OnEvent], ReconnectingLink]:
    return lambda take: ReconnectingLink(host, agent.connect, take, greeting={"run": run}, lease_s=lease_s)


class FakeBench:
    """Two hosts: one clock is 30 s ahead and slow, the other some seconds behind and fast."""

    can = ("pause", "kill", "clock", "daemon", "held")
    names = NAMES

    def __init__(self) -> None:
        self.world = World()
        self.agents = {
            "east": FakeAgent(self.world, "east", Clock(31.5, -40.0)),
            "west": FakeAgent(self.world, "west", Clock(-7.25, 60.0)),
        }

    def driver(self) -> FakeDriver:
        """A new driver of both hosts."""
        return FakeDriver(self.agents)

    def opened(self, driver: Any) -> None:
        """Nothing is to be learnt."""

    def reach(self) -> set[tuple[str, str]]:
        """Return the reachable pairs."""
        return self.world.reach()

    def state(self, node: str) -> Any:
        """Return a node's simulated state."""
        return {"paused": "stopped", "down": "gone"}.get(self.world.status.get(node, ""), "running")

    def clock_error(self, node: str) -> float:
        """Return a node's simulated clock offset."""
        return self.world.clock_errors.get(node, 0.0)

    def footprint(self) -> Any:
        """Return the differences from the initial state."""
        return self.world.footprint()

    def cut(self) -> None:
        """Cut both pipes."""
        for agent in self.agents.values():
            agent.cut()

    def hinder(self, hindered: bool) -> None:
        """Block or unblock new connections to the agent."""
        for agent in self.agents.values():
            agent.hindered = hindered

    def close(self) -> None:
        """End both agents."""
        for agent in self.agents.values():
            agent.close()
