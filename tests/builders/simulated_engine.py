"""The engine without a network: a fake clock, and fake hosts that apply changes exactly on schedule."""

from __future__ import annotations

import heapq
import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

from runner.engine.clock import Events, RunClock
from runner.engine.live_run import LiveRun
from runner.engine.stop_signals import Stop
from runner.networks.agents.link import LinkError
from runner.networks.base import describe_nodes, nothing
from runner.plan.planner import make
from runner.records.run_directory import RunDirectory
from runner.scenario import load
from tests.builders.formats import OWN_CHECKS

EVERY_S = 0.5
FIRST_S = 0.1
"""The first sample comes so long after it was asked for."""
CAN = ("nft", "netem", "htb", "vdso", "keep_down", "dns", "diag_destroy")


class Clock(RunClock):
    """A virtual clock that advances only during waits, and then runs its scheduled callbacks."""

    def __init__(self) -> None:
        super().__init__()
        self.t = 0.0
        self._agenda: list[tuple[float, int, Callable[[], None]]] = []
        self._number = count()

    def now(self) -> float:
        return self.t

    def at(self, t: float, do: Callable[[], None]) -> None:
        """Schedule a callback at this run time."""
        heapq.heappush(self._agenda, (t, next(self._number), do))

    def pass_time(self, seconds: float) -> None:
        """Run the agenda for a time in which the runner is busy, so that events queue up."""
        until = self.t + seconds
        while self._agenda and self._agenda[0][0] <= until:
            at, _, do = heapq.heappop(self._agenda)
            self.t = max(self.t, at)
            do()
        self.t = until

    def next_event(self, events: Events, within_s: float) -> Mapping[str, Any] | None:
        until = self.t + within_s
        while events.empty() and self._agenda and self._agenda[0][0] <= until:
            at, _, do = heapq.heappop(self._agenda)
            self.t = max(self.t, at)
            do()
        if events.empty():
            self.t = until
            return None
        return events.get()


class Hosts:
    """A fake ``Fleet`` for all agents of a network. ``state`` is the applied kernel state."""

    awaits_probe_kill = bool
    several, reachable, unlisted = False, True, frozenset()
    unreachable = awaited = unhealed = frozenset()

    def __init__(self, clock: Clock, names: Sequence[str]) -> None:
        self.clock, self.names = clock, tuple(names)
        self.put: Callable[[Mapping[str, Any]], None]
        self.state: Mapping[str, Any] = {}
        self.asked: list[tuple[float, str, Mapping[str, Any]]] = []
        """(when, request, its fields)"""
        self.refuses: Mapping[str, LinkError] = {}
        """Request → what it is answered."""
        self.silent: frozenset[str] = frozenset()
        """Nodes that do not respond."""
        self.late: frozenset[str] = frozenset()
        """Nodes whose response is outstanding."""
        self.reports: Callable[[str], dict[str, Any]] = lambda node: {}
        """Further fields of a node's response."""
        self.blind = False
        self.halts_at = float("inf")
        self.resumes_at = float("inf")
        self.hello = {"now": clock.to_monotonic(0.0), "pid": 1}
        self.capabilities = {"here": dict.fromkeys(CAN, True)}
        self._generation = -1
        self._pairs: dict[tuple[str, ...], bool | None] = {}
        self._observes = False

    def wall(self, node: str, at: float) -> float:
        return at

    def host_of(self, node: str) -> str:
        return "here"

    def request(self, do: str, **fields: Any) -> Any:
        self.asked.append((self.clock.t, do, fields))
        if do in self.refuses:
            raise self.refuses[do]
        handler = getattr(self, f"_{do}", None)
        return {} if handler is None else handler(**fields)

    def of(self, do: str) -> list[Mapping[str, Any]]:
        """The fields of every request of a kind."""
        return [fields for _, action, fields in self.asked if action == do]

    def emit(self, event: str, **fields: Any) -> None:
        """Report something that happens now."""
        self.put({"event": event, "at": self.clock.to_monotonic(self.clock.t), **fields})

    def _reconcile(self, generation: int, changes: Sequence[Mapping[str, Any]]) -> None:
        self._generation = generation
        for change in changes:
            at = max(self.clock.t, self.clock.from_monotonic(change["at"]))
            self.clock.at(at, lambda change=change: self._begin(generation, change))

    def _begin(self, generation: int, change: Mapping[str, Any]) -> None:
        if generation == self._generation:  # else another took its place
            self.state = change["state"]
            self._beat()
            now = self.clock.to_monotonic(self.clock.t)
            host = {"at": now, "done": now, "raw": now}
            self.emit("began", key=change["key"], asked=change["at"], done=now, hosts={"here": host})

    def _watch(self, pairs: Sequence[Sequence[str]], **_: Any) -> None:
        self._pairs = dict.fromkeys(map(tuple, pairs))
        self._beat()

    def _watched(self, **_: Any) -> Mapping[str, Any]:
        return {"nodes": list(self.names), "missing": {}}

    def _logs(self, **_: Any) -> Mapping[str, Any]:
        self.emit("log_read", nodes=dict.fromkeys(self.names, 0), behind={}, absent=[])
        return {"at": self.clock.to_monotonic(self.clock.t + 0.001)}

    def _beat(self) -> None:
        cuts = self.state.get("cuts") or {"blocks": [], "cut": []}
        cut = {(a, b) for i, j in cuts["cut"] for a in cuts["blocks"][i] for b in cuts["blocks"][j]}
        for pair, reported in self._pairs.items():
            if reported is not (through := pair not in cut):
                self._pairs[pair] = through
                self.emit(
                    "beat", pair=list(pair), through=through, since=self.clock.to_monotonic(self.clock.t)
                )

    def _observe(self, **_: Any) -> None:
        if not self._observes:
            self._observes = True
            self.clock.at(self.clock.t + FIRST_S, lambda: self._sample(first=True))

    def _sample(self, *, first: bool = False) -> None:
        self.clock.at(self.clock.t + EVERY_S, self._sample)
        if self.blind:
            return
        now = self.clock.to_monotonic(self.clock.t)
        answers = {n: "refused" if n in self.silent else True for n in self.names if n not in self.late}
        self.emit(
            "sample",
            answers=answers,
            bodies={n: self._body(n) for n in self.names if n not in self.silent | self.late},
            stamps=dict.fromkeys(self.names, now),
            sockets={"edges": [[a, b, 1, 1] for a in self.names for b in self.names if a < b]},
            reach=self.state.get("cuts") or {"blocks": [list(self.names)], "cut": []},
            swept=now,
            processes=dict.fromkeys(self.names, "running") if first else {},
        )

    def _body(self, node: str) -> str:
        now, is_halted = self.clock.to_monotonic(self.clock.t), self.halts_at < self.clock.t < self.resumes_at
        height = int(self.halts_at if is_halted else self.clock.t)
        point = [height, f"block {height}"]
        chain = {"height": height, "head": point, "finalized": point, "recent": [point], "clock": now}
        return json.dumps(chain | self.reports(node))

    def _fetch(self, gets: Sequence[Mapping[str, Any]], **_: Any) -> Mapping[str, Any]:
        now = self.clock.to_monotonic(self.clock.t)
        return {
            one["key"]: {"status": 200, "body": self._body(one["node"]), "at": now}
            for one in gets
            if one.get("key") in set(self.names) - self.silent - self.late
        }

    def _members(self, nodes: Sequence[str]) -> Mapping[str, Any]:
        return {n: [{"pid": 100 + self.names.index(n)}] for n in nodes}

    def _processes(self, nodes: Sequence[str], **_: Any) -> Mapping[str, Any]:
        down = self.state.get("status") or {}
        states = {n: "none" if n in down else "running" for n in nodes}
        return {"at": self.clock.to_monotonic(self.clock.t), "nodes": states}

    def _invocations(self, **_: Any) -> Mapping[str, Any]:
        return {"nodes": {}}

    def _streams(self, **_: Any) -> Mapping[str, Any]:
        return {"at": self.clock.to_monotonic(self.clock.t), "streams": []}

    def _bye(self, **_: Any) -> Mapping[str, Any]:
        return {"left": []}


class Driver:
    """A fake driver whose nodes are on these hosts; see ``runner.networks.base``."""

    lease_s, agent_pid, genesis_at = 20.0, 0, None

    def __init__(self, network: Any, hosts: Hosts) -> None:
        self.network, self.nodes, self.link = network, describe_nodes(network), hosts

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: Callable[..., None]) -> None:
        self.link.put = on_event

    def start(self, report: Callable[[str], None], meanwhile: Callable[[], None] = nothing) -> None:
        report("started")

    def set_up_again(self, name: str) -> None:
        pass

    def close(self) -> list[str]:
        return list(self.link.request("bye")["left"])

    def log_of(self, name: str) -> None:
        return None


class SimulatedRun:
    """A live run on simulated hosts, with accessors for tests."""

    def __init__(self, live: LiveRun, hosts: Hosts, clock: Clock, written: list[Mapping[str, Any]]) -> None:
        self.live, self.hosts, self.clock, self.written = live, hosts, clock, written

    def events(self, name: str) -> list[Mapping[str, Any]]:
        """Return the journalled events of one kind."""
        return [e for e in self.written if e["event"] == name]

    def when(self, name: str) -> list[float]:
        """Return the times of those events."""
        return [round(e["t"], 3) for e in self.events(name)]

    def end(self) -> tuple[str, str]:
        """Follow the run to its end and heal; why it ended."""
        self.live.follow_timeline(None)
        self.live.finish(self.live.heal(), kept=False)
        (end,) = self.events("end")
        return end["why"], end["detail"]

    def ask(self, at: float, do: str, **message: Any) -> list[tuple[float, Mapping[str, Any]]]:
        """Schedule a control request at this run time.

        Return the list that receives the reply and its time.
        """
        replies: list[tuple[float, Mapping[str, Any]]] = []
        reply = {"reply": lambda reply_data: replies.append((self.clock.t, reply_data))}
        self.clock.at(
            at, lambda: self.hosts.put({"event": "control", "message": {"do": do, **message}, **reply})
        )
        return replies


@contextmanager
def simulated_run(
    monkeypatch: Any,
    folder: Path,
    *,
    lease_s: float | None = None,
    led: bool = False,
    phase: float = 0.0,
    early: str = "",
    needs_all_checks: bool = False,
    watches_deadline: bool = False,
    gate_needs: Any = None,
    watch_s: float | None = None,
    watch_flags: int | None = None,
    **written: Any,
):
    """A run of a scenario with these keys, brought up. ``seatrial=2`` adds the standard checks."""
    document = {
        **({} if "seatrial" in written else OWN_CHECKS),
        "name": "driven",
        "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}},
        "limits": {"lose_quorum": True},
        **written,
    }
    loaded = load(document, file="driven")
    assert loaded.scenario is not None, [str(p) for p in loaded.problems]
    clock = Clock()
    nodes = describe_nodes(loaded.scenario.network)
    hosts = Hosts(clock, [n.name for n in nodes])
    monkeypatch.setattr("runner.engine.live_run.driver_of", lambda network, folder: Driver(network, hosts))
    journal: list[Mapping[str, Any]] = []
    plan = make(loaded.scenario, nodes, 7)
    directory = RunDirectory.create(folder, "driven")
    with LiveRun(
        plan,
        directory,
        lease_s,
        journal.append,
        Stop(),
        led=led,
        clock=clock,
        phase=phase,
        early=early,
        needs_all_checks=needs_all_checks,
        watches_deadline=watches_deadline,
        gate_needs=gate_needs,
        watch_s=watch_s,
        watch_flags=watch_flags,
    ) as live:
        live.bring_up()
        yield SimulatedRun(live, hosts, clock, journal)
