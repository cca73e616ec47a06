"""The journal of a script, in the order in which the runner receives its events.

The real planner, sample merger, observers, sampler, final audit and workload code write their parts.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from dataclasses import replace
from itertools import count
from math import inf
from typing import Any

from runner.engine import journal_entries
from runner.engine.observe.polling import Observation
from runner.judge.signals.expressions import patterns
from runner.networks.agents.routing import SampleMerger
from runner.plan.changes import changes
from runner.plan.model import Plan
from runner.scenario.model import Scenario
from tests.truth.edges.monitor import Monitors
from tests.truth.edges.scenarios import LINE
from tests.truth.edges.scripts import BEGIN, LASTING, NODES, ROUND_S, Script
from tests.truth.edges.store import Store
from tests.truth.edges.world import SUPERVISOR_S, connections
from tests.truth.faults import DELAY_S, Event, event
from tests.truth.scenarios import driver_of
from tests.truth.workload import send_workload

LOG_READ_S = 0.05
LAG_PERIOD_S = 5.0
"""The connection to the far host stalls once in each such period."""


class Recorder:
    """Plays the engine and the agents."""

    def __init__(self, script: Script, scenario: Scenario, plan: Plan) -> None:
        self._script, self._scenario, self._plan = script, scenario, plan
        self._hosts = {"near": NODES[:2], "far": NODES[2:]} if script.lag_s else {"near": NODES}
        self._host_of = {node: host for host, nodes in self._hosts.items() for node in nodes}
        self.store = Store(script)
        self.monitors = Monitors(script, self.store)

    def journal(self) -> list[Event]:
        script, over = self._script, self._script.over
        nodes = [replace(node, host=self._host_of[node.name]) for node in self._plan.nodes]
        watched = {"watches_processes": True, "log_patterns": list(patterns(self._scenario))}
        events = [
            event(0, "run", **journal_entries.header(self._plan, nodes, "edges"), **watched),
            self._at(0, "steady", zero=script.zero, learnt={"hold_s": 3.0, "interval_s": script.block_s}),
            *self._steps(),
            *self._processes(),
            *self._lines(),
            *self._link_checks(),
        ]
        if script.stall[0] < inf:
            since, until = (script.zero + t for t in script.stall)
            span = {"from": since, "to": until}
            events.append(event(until, "host_stall", **span, lost_s=until - since, cause="suspended"))
        if self._scenario.workload:
            events += send_workload(self._scenario, self.store, script.zero, script.zero + over)
        return [
            *self._with_samples(events),
            self._at(over + 0.1, "heal", why="plan"),
            self._at(over + 0.2, "watched", nodes=NODES, missing={}),
            self._at(over + 0.25, "log_read", nodes=dict.fromkeys(NODES, 1000), behind={}),
            *self._final_stop(over + 0.25),
            self._at(over + 0.3, "healed", left=[]),
            self._at(over + 0.3, "end", why="plan", detail="", kept=False, over=script.zero + over + 0.2),
        ]

    def _at(self, t: float, name: str, /, **fields: Any) -> Event:
        return event(self._script.zero + t, name, **fields)

    def _arrival(self, t: float, host: str) -> float:
        phase_s = (t + self._script.seed * 0.37) % LAG_PERIOD_S
        return t + max(0.0, self._script.lag_s - phase_s) if host == "far" else t

    def _with_samples(self, events: list[Event]) -> Iterator[Event]:
        script, order = self._script, count()
        observation, merger = Observation(self._scenario, NODES), SampleMerger(list(self._hosts), NODES)
        driver = driver_of(self._scenario, self.monitors)
        observation.begin(driver, swept=False)
        queue: list[tuple[float, int, str, Event | None]] = []

        def post(t: float, host: str, message: Event) -> None:
            heapq.heappush(queue, (round(self._arrival(t, host), 6), next(order), host, message))

        for one in sorted(events, key=lambda one: one["t"]):
            post(one["t"], self._host_of.get(one.get("node", ""), ""), one)
        for t in (ROUND_S * n for n in range(1, int((script.zero + script.over) / ROUND_S) + 1)):
            if not script.stall[0] < t - script.zero < script.stall[1]:
                heapq.heappush(queue, (t, next(order), "", None))
        while queue:
            t, _, host, message = heapq.heappop(queue)
            if message is None:
                for number, (host, nodes) in enumerate(self._hosts.items()):
                    sample = self.monitors.sample(nodes, t + 0.002 * number)
                    post(sample["at"] + sample["took_s"], host, sample)
            elif message["event"] == "sample":
                for merged in merger.take(host, message):
                    if script.has_standard or script.topic == "isolation":
                        pairs = connections(script, merged["at"] - script.zero)
                        merged["sockets"] = {"edges": [[a, b, 10, 1] for a, b in pairs]}
                    fields = observation.convert_sample(merged, merged["at"], self.monitors, None, {})
                    yield event(merged["at"], "sample", **fields)
                    observation.update_queries(driver, swept=False)
            else:
                observation.follow(message)
                yield message
        for fact, nodes in observation.audit(NODES, self.monitors.fetch).items():
            yield self._at(script.over + 0.05, "audit", fact=fact, nodes=nodes)

    def _steps(self) -> Iterator[Event]:
        zero, end = self._script.zero, self._script.heal
        for change in changes(self._plan):
            t, state = zero + change.at_s, change.model.describe()
            times = {"asked": t, "at": t + 0.001, "done": t + 0.003}
            yield event(t + 0.004, "model", state=state, **times, key=change.key, events=list(change.events))
        for occurrence in self._plan.occurrences:
            step = journal_entries.step(occurrence, zero)
            yield self._at(0.01, "step", **step)
            if occurrence.kind == "request":
                member = {"change": 1, "trial": "hit", "nodes": step["targets"], "stake": 0.0, "leaves": True}
                yield self._at(BEGIN + 0.004, "membership", **member, done=False)
                yield self._at(end, "membership", **member, done=True)
                result = {"of": "step", "status": "succeeded", "from": zero + BEGIN, "output": {}, "why": ""}
                yield self._at(end, "activity", trial="hit", name="hit", **result)
                yield self._at(end + 0.01, "step", **{**step, "end": zero + end})

    def _processes(self) -> Iterator[Event]:
        script, at = self._script, self._at
        for node in NODES:
            if (script.step, node) != ("join", "n3"):
                yield event(0.1, "started", node=node, pid=7, why="first")
        for node, (paused, resumed) in script.pauses.items():
            yield at(paused + 0.005, "paused", node=node, pids=[7], leaked_s=0.003)
            yield at(resumed + 0.005, "resumed", node=node, pids=[7], leaked_s=0.003)
        for node, (signalled, exited, _, started, _) in script.outages.items():
            if script.step == "join":
                yield at(started, "started", node=node, pid=8, why="first")
                continue
            if script.is_graceful:
                yield at(signalled + 0.002, "stopping", node=node, signal="term", timeout_s=10.0)
                yield at(exited, "stopped", node=node, took_s=exited - signalled, code=0, forced=False)
            yield at(exited, "exited", node=node, pid=7, code=0 if script.is_graceful else -9, expected=True)
            if script.step in LASTING:
                yield at(exited + 0.002, "down", node=node, gone=[7], leaked_s=exited - signalled)
            if script.step == "wipe":
                yield at(exited + 0.004, "wiped", node=node, gone=True, why="")
            yield at(
                started, "started", node=node, pid=8, why="heal" if script.step in LASTING else "restart"
            )
        if script.topic == "crash" and script.at < inf:
            yield at(script.at, "exited", node=script.node, pid=8, code=-6, expected=False)
            yield at(script.at + SUPERVISOR_S, "started", node=script.node, pid=9, why="supervisor")

    def _final_stop(self, t: float) -> Iterator[Event]:
        script, at = self._script, self._at
        if script.has_standard and not script.is_graceful and script.step != "leave":
            code = -11 if script.shows("bad stop", "n3", t) else 0
            yield at(t, "final_stop", nodes=["n3"])
            yield at(t + 0.002, "stopping", node="n3", signal="term", timeout_s=10.0)
            yield at(t + 0.02, "stopped", node="n3", took_s=0.018, code=code, forced=False)
            yield at(t + 0.02, "exited", node="n3", pid=8, code=code, expected=True)
            yield at(t + 0.03, "log_read", nodes=dict.fromkeys(NODES, 1000), behind={})

    def _link_checks(self) -> Iterator[Event]:
        counts = {
            "sent": 400,
            "received": 400,
            "duplicated": 0,
            "reordered": 0,
            "corrupted": 0,
            "doubt": None,
        }
        for name, _, node, start, end in self._script.faults("link"):
            for t, trial, delay_s in ((-1, None, 0), (start, name, DELAY_S), (end, name, 0)):
                stats = dict.fromkeys(("min", "median", "p90", "max"), delay_s + 5e-5)
                pairs = {f"{node} {peer}": counts | {"delay_s": stats} for peer in NODES if peer != node}
                span = {"from": self._script.zero + t + 0.05, "to": self._script.zero + t + 0.35}
                yield self._at(t + 0.37, "links_check", trial=trial, pairs=pairs, **span)

    def _lines(self) -> Iterator[Event]:
        script = self._script
        lines = {script.node: script.at} if script.topic == "line" and script.at < inf else {}
        if script.topic == "banner":
            lines = {node: one.listens for node, one in script.outages.items()}
            if script.at < inf:  # only the old process logs it, just before it exits
                lines[script.node] = script.outages[script.node].exited - 2 * LOG_READ_S
        for node, t in lines.items():
            read_before = (script.zero + t) // LOG_READ_S * LOG_READ_S
            span = {"from": read_before}
            yield event(read_before + LOG_READ_S, "log", **span, node=node, pattern=LINE, text=LINE)
